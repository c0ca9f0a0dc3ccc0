#!/bin/sh
# Messages name only real releases: the present one, and those from which an upgrade is tested. A message is any text
# in double quotes in src/ and fuse/. That includes the column of releases in FORMATS.
# The simulator runs each of those releases, too.
set -eu
cd "${top_srcdir:-.}"
bad=0

# The lines with a version after an opening quote, as FILE:LINE:VERSION. Comments may name any version.
versions() {
    find src fuse -type f ! -name '*.md' -exec awk '
        /^ *(\/\*|\* |\/\/|# )/ { next }
        {
            line = $0
            gsub(/\\.|\047"\047|\/\* .*|version=0\.0\.4/, " ", line) # That version is of the format of Prometheus.
            gsub(/\/csi-[a-z]+:v[0-9.]+|csi_version = "[0-9.]+"/, " ", line) # Those are of Kubernetes.
            n = split(line, parts, "\"")
            for (i = 2; i <= n; i += 2)
                for (rest = parts[i]; match(rest, /[0-9][0-9.]*[0-9]/); rest = substr(rest, RSTART + RLENGTH))
                    if (substr(rest, RSTART, RLENGTH) ~ /^[0-9]+\.[0-9]+\.[0-9]+$/)
                        print FILENAME ":" FNR ":" substr(rest, RSTART, RLENGTH)
        }' {} +
}

found=$(versions)
echo "$found" | grep -q '^src/base/format.h:' || { echo "the releases of FORMATS were not found"; bad=1; }
for place in $found; do
    version=${place##*:}
    grep -qF "AC_INIT([rgkvfs], [$version])" configure.ac || [ -e "tests/releases/upgrade-$version.sh" ] ||
        { echo "${place%:*}: $version is no release"; bad=1; }
done

# The name of the newest format that release $1 knows.
newest_format() {
    sed -n 's/^ *X(\([A-Z_]*\), "\([0-9.]*\)".*/\2 \1/p' src/base/format.h | awk -v release="$1" '
        function number(version) { split(version, v, "."); return (v[1] * 1000 + v[2]) * 1000 + v[3] }
        number($1) <= number(release) { name = $2 }
        END { print "FORMAT_" name }'
}

simulated=$(sed -n '/ formats\[\] = /,/};/p' tests/sim/upgrades.c)
while read -r release _; do
    format=$(newest_format "$release")
    echo "$simulated" | grep -qw "$format" ||
        { echo "tests/sim/upgrades.c: formats[] lacks $format, the format of release $release"; bad=1; }
done <tests/releases/commits
exit $bad
