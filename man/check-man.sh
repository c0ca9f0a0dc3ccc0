#!/bin/sh
# Every page renders without a warning or left-over markup, has a whatis line, is installed and is listed in the
# index, man/README.md. The pages that the index marks for new users have at most 15,000 words together.
# Every option and command of a program is in its page, and every link of every Markdown file resolves.
# rgkv-status(7) has each kind of problem in the table of its state, and no other kinds.
# Only rgkv-releases(7) names releases before the previous one, and only those that have a data format.
# Each heading that the sources cite on one line, as "Heading" in rgkv-page(7) or in man/rgkv-page.7.md, exists.
set -eu
for tool in man lexgrog lowdown python3; do
    command -v $tool >/dev/null || { echo "skipped: $tool is not installed"; exit 77; }
done
cd "${top_srcdir:-.}"
export LC_ALL=C.UTF-8 MANWIDTH=80
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
bad=0
complain() { echo "$*"; bad=1; }

for source in man/*.md; do
    name=$(basename "$source" .md | sed s/README/rgkv-index.7/)
    page=$work/$name
    sh man/make-page.sh "$source" >"$page"
    man --warnings -E UTF-8 -l "$page" >"$work/text" 2>"$work/warnings"
    [ ! -s "$work/warnings" ] || complain "$source: $(cat "$work/warnings")"
    ! grep -E '\]\(|\.[1-8]\.md|```|\*\*|<!--|^ *: [A-Z]' "$work/text" ||
        complain "$source: markup is left in these lines"
    lexgrog "$page" | grep -qF "\"${name%.*} - " || complain "$source: the first line is not '# NAME(SECTION): what'"
    grep -qw "man/$name" man/module.am || complain "man/module.am does not list $name"
    [ "$source" = man/README.md ] || grep -q "^| .*($name.md)" man/README.md || complain "the index does not list $name"
done

words=$(sed -n 's,.*](\(.*\)) ★ |.*,man/\1,p' man/README.md | xargs cat | wc -w)
[ "$words" -gt 0 ] && [ "$words" -le 15000 ] ||
    complain "the pages for new users have $words words: move details to the specification, and do not compress them"

node_options=src/rgkvd/options.c mount_options=fuse/host/options.c commands=fuse/cli/command/table.c
problems=src/ctrl/status/status.h notes=man/rgkv-releases.7.md
ls $node_options $mount_options $commands $problems $notes >/dev/null # The loops would pass if a file had moved.
for option in $(sed -n 's/^ *{ *"\(--\)\{0,1\}\([a-z][a-z-]*\)".*/\2/p' $node_options | sort -u); do
    grep -q -- "--$option" man/rgkvd.8.md || complain "man/rgkvd.8.md does not name --$option"
done
for option in $(sed -n '/options_usage/,/;$/p' $mount_options | grep -oE -- '-o [a-z_]+' | cut -c 4- | sort -u); do
    [ "$option" = options ] || grep -q -- "-o $option" man/rgkvfs.8.md ||
        complain "man/rgkvfs.8.md does not name -o $option"
done
for command in $(sed -n 's/^ *\.name = "\(.*\)",$/\1/p' $commands); do
    grep -q "^| .*\`$command\`.* | " man/rgkvfs-commands.8.md ||
        complain "man/rgkvfs-commands.8.md does not list the command $command"
done

sed -n '/define PROBLEM_KINDS/,/^$/ s/^ *X([A-Z_]*, *"\(.*\)", *\([A-Z]*\)).*/\1 \2/p' $problems | sort >"$work/code"
awk -F '`' '!/^\|/ { state = "" }
    state && NF > 1 { print $2, state }
    $0 == "| kind | the cluster is down |" { state = "DOWN" }
    $0 == "| kind | the cluster is degraded |" { state = "DEGRADED" }
    $0 == "| kind | notice |" { state = "SOUND" }' man/rgkv-status.7.md | sort >"$work/manual"
[ -s "$work/code" ] || complain "$problems has no PROBLEM_KINDS"
diff -U 0 --label $problems --label man/rgkv-status.7.md "$work/code" "$work/manual" ||
    complain "man/rgkv-status.7.md and PROBLEM_KINDS differ in these kinds"

formats=src/base/format.h
floor=$(sed -n 's/^ *FORMAT_FLOOR = FORMAT_\([A-Z_]*\),.*/\1/p' $formats)
for source in man/rgkv*.md; do
    for version in $(grep -oE '[0-9][0-9.]*[0-9]' "$source" | grep -xE '0\.[0-9]+\.[0-9]+' | sort -u); do
        if grep -qF "AC_INIT([rgkvfs], [$version])" configure.ac || grep -qF "X($floor, \"$version\"" $formats; then
            continue
        elif [ "$source" != $notes ]; then
            complain "$source names $version, which is neither this release nor the previous one: move that to $notes"
        elif ! grep -qF ", \"$version\"," $formats; then
            complain "$source names $version, which is no release"
        fi
    done
done

grep -rIoE '"[A-Z][^"%]*" in (man/)?rgkv[a-z-]*[(.][578]' src fuse .package |
    sed -E 's,^(.*):"([^\\]*)\\?" in (man/)?(.*).([578])$,\1 man/\4.\5.md \2,' >"$work/citations"
[ -s "$work/citations" ] || complain "the sources cite no heading"
while read -r source page heading; do
    sed -n 's/^##* //p' "$page" | grep -qxF "$heading" || complain "$source cites \"$heading\", which $page lacks"
done <"$work/citations"

find README.md man src fuse tests -name '*.md' -exec python3 man/check_links.py {} + || bad=1
exit $bad
