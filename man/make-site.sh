#!/bin/sh
# Builds the manual as a static web site with search, and fails if a link leads to no page or heading. Sphinx does the
# work, from a copy of the Markdown that has the index as its first page and the benchmarks as an additional page.
#
#   make-site.sh DIRECTORY       replaces DIRECTORY with the site; open its index.html, which needs no server
set -eu
man=$(dirname "$0") site=$1
command -v sphinx-build >/dev/null ||
    { echo "Sphinx is missing. As root, run: sh tests/packages.sh --html" >&2 && exit 1; }
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT

cp "$man"/*.svg "$man"/*.png "$man"/conf.py "$copy"
for page in "$man"/rgkv*.md; do
    sed 's,](README\.md,](index.md,g; s,](\.\./tests/bench/README\.md,](benchmarks.md,g' "$page" >"$copy/${page##*/}"
done
# The benchmarks' links into the sources become plain text.
sed -E 's,]\(\.\./\.\./man/,](,g; s,\[([^]]*)\]\(\.\./[^)]*\),\1,g' "$man/../tests/bench/README.md" \
    >"$copy/benchmarks.md"

# The sidebar follows the index: it has a part for each table, and names each page by its topic.
{
    sed '1s/.*/# The manual of rgkvfs/' "$man/README.md"
    awk -F '[][]' '
        function end_part() { if (open) print "```"; open = 0 }
        /^## / { book = substr($0, 4) }
        /^### / { end_part(); open = 1; print "\n```{toctree}\n:hidden:\n:caption: \"" book ": " substr($0, 5) "\"\n" }
        /^\| \[/ {
            split($3, link, /[()]/)
            gsub(/^rgkv-|(-spec)?\(7\)/, "", $2)
            print ($2 == "rgkv" ? "overview" : $2) " <" link[2] ">"
        }
        END { end_part(); print "\n```{toctree}\n:hidden:\n:caption: Figures\n\nbenchmarks\n```" }' "$man/README.md"
} >"$copy/index.md"

release=$(sed -n 's/^AC_INIT(\[rgkvfs\], \[\(.*\)\]).*/\1/p' "$man/../configure.ac")
rm -rf "$site.new"
sphinx-build -q -n -W --keep-going -d "$copy/.doctrees" -D "release=$release" "$copy" "$site.new" ||
    { rm -rf "$site.new" && exit 1; }
rm -rf "$site" && mv "$site.new" "$site"
