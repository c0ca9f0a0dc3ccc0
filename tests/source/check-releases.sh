#!/bin/sh
# Messages name only real releases: the present one, and those of tests/releases/commits. A message is any text in
# double quotes in src/ and fuse/. That includes the column of releases in FORMATS.
# FORMAT_FLOOR is the last format of a release from which the upgrade is tested, and the simulator plays that format.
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
    grep -qF "AC_INIT([rgkvfs], [$version])" configure.ac || grep -q "^$version " tests/releases/commits ||
        { echo "${place%:*}: $version is no release"; bad=1; }
done

floor=$(sed -n 's/^ *FORMAT_FLOOR = FORMAT_\([A-Z_]*\),.*/\1/p' src/base/format.h)
formats=$(sed -n 's/^ *X(\([A-Z_]*\), "\([0-9.]*\)".*/\2 \1/p' src/base/format.h)
release=$(echo "$formats" | sed -n "s/ $floor\$//p")
[ "$(echo "$formats" | grep "^$release " | tail -n 1)" = "$release $floor" ] ||
    { echo "FORMAT_FLOOR is not the last format of a release"; bad=1; }
[ -e "tests/releases/upgrade-$release.sh" ] || { echo "no script tests the upgrade from $release, the floor"; bad=1; }
exit $bad
