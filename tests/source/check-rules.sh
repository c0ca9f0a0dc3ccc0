#!/bin/sh
# src/RULES.md defines every protocol rule (P…, V…) and every class of bugs (B…) that code or tests cite, and each rule
# names a test. Every file, function and format that the pages for contributors name exists.
set -eu
src=${top_srcdir:-.}
rules=$src/src/RULES.md
bad=0
complain() { echo "$*"; bad=1; }
search() { grep -rE --include='*.[ch]' --include='*.sh' --include='*.py' "$@" "$src/src" "$src/fuse" "$src/tests"; }

# "B1–B7" defines all from B1 to B7.
defined=" $(grep -oE '^\* \*\*[PV][0-9]+|^\| B[0-9]+–B[0-9]+' "$rules" | tr -d '*|–' | sed 's/B/ B/g' |
    awk 'NF == 2 { for (i = substr($1, 2) + 0; i <= substr($2, 2) + 0; i++) print "B" i; next } { print $1 }' |
    tr '\n' ' ')"
# Names of tests begin with a number, too: P17_never_two_serve.
cited=$(search -ho '(^|[^A-Za-z0-9_%.-])[PBV][1-9][0-9]{0,2}([^A-Za-z0-9]|$)' | grep -oE '[PBV][0-9]+' | sort -u)
[ "$(echo "$cited" | wc -l)" -ge 40 ] || complain "only these rules are cited, so the search is wrong: $cited"
for rule in $cited; do
    case "$defined" in *" $rule "*) ;; *)
        complain "$rule is not defined in src/RULES.md, and cited in:"
        search -l "(^|[^A-Za-z0-9_])$rule([^A-Za-z0-9]|\$)" ;;
    esac
done

for rule in $(awk '/^\* \*\*[PV]/ { rule = substr($2, 3); untested[rule] } /`tests\// { delete untested[rule] }
    END { for (rule in untested) print rule }' "$rules"); do
    complain "$rule names no test in src/RULES.md"
done

# The index has a line for each rule, in the order of the numbers, with its title and a link to its section.
index() {
    awk '/^## / { anchor = tolower(substr($0, 4)); gsub(/[^a-z0-9 -]/, "", anchor); gsub(/ /, "-", anchor) }
        /^\* \*\*[PV]/ { title = $0; sub(/^\* \*\*[^ ]* /, "", title); sub(/[.:]?\*\*.*/, "", title)
            print substr($2, 3, 1), substr($2, 4), "| " substr($2, 3) " | [" title "](#" anchor ") |" }' "$rules" |
        sort -k 1,1 -k 2,2n | cut -d ' ' -f 3-
}
for_index=$({ index && grep -E '^\| [PV][0-9]+ \|' "$rules"; } | sort | uniq -u)
[ -z "$for_index" ] || complain "the index of src/RULES.md lacks these lines, or has them wrongly: $for_index"

# The pages for contributors name files, below the top, src or fuse, functions(), and "format NAME".
for page in src/RULES.md src/README.md fuse/README.md tests/README.md; do
    for file in $(grep -oE '[a-z]+/[A-Za-z0-9_/-]+\.(c|h|sh|py)' "$src/$page" | sort -u); do
        [ -e "$src/$file" ] || [ -e "$src/src/$file" ] || [ -e "$src/fuse/$file" ] ||
            ls "$src"/fuse/*/"$file" >/dev/null 2>&1 ||
            complain "$page names $file: there is no such file"
    done
    for function in $(grep -oE '[a-z][a-z0-9_]*\(\)' "$src/$page" | tr -d '()' | sort -u); do
        grep -rqw --include='*.[ch]' "$function" "$src/src" "$src/fuse" ||
            complain "$page names $function(): there is no such function"
    done
    for format in $(grep -oE 'format [A-Z][A-Z_]+' "$src/$page" | cut -d ' ' -f 2 | sort -u); do
        grep -qF "X($format," "$src/src/base/format.h" || complain "$page names format $format: there is no such format"
    done
done
exit $bad
