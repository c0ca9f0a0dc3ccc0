#!/bin/bash
# Each example of the manual is run by a test, or is followed by a note "*Not tested: REASON*". All code blocks are
# examples, except those of the language `text`, which show output, a synopsis or a drawing. A test cites an example by
# its name, or a whole page as `examples PAGE`; see tests/lib/examples-lib.sh.
set -euo pipefail
cd "${top_srcdir:-.}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Collects the names that tests cite. It skips tests/tools, which no target runs, and comments, which run nothing.
find tests/{lib,smoke,system,releases,long} -name '*.sh' -exec grep -hv '^ *#' {} + |
    grep -oE '\bexamples [a-z-]+|[a-z0-9./-]+/[a-z0-9-]+' | sort -u >"$work/cited"

# Prints what is wrong with the examples of these pages.
faults_of() {
    awk 'function judge() {
            if (name && !(name in cited) && !(("examples " page) in cited)) print place ": no test runs " name
            name = ""
        }
        FILENAME == ARGV[1] { cited[$0]; next }
        FNR == 1 { judge() }
        /^ *```/ && (fenced = !fenced) {
            judge()
            place = FILENAME ":" FNR
            if (previous !~ /^ *<!-- example: [a-z-]+\/[a-z0-9-]+ -->$/) {
                if ($1 != "```text") print place ": this example has no name"
            } else {
                split(previous, word, " ")
                page = name = word[3]
                sub("/.*", "", page)
                if (seen[name]++) print place ": another example is named " name
            }
        }
        !fenced && /^ *\*Not tested: / { name = "" }
        !fenced && /[^ `]/ { judge() }
        { previous = $0 }
        END { judge() }' "$work/cited" "$@"
}

bad=0
! faults_of man/*.md | grep . || bad=1

# reports FAULT LINE…: the check prints exactly that for a page with these lines.
reports() {
    printf '%s\n' "${@:2}" >"$work/page.md"
    [ "$(faults_of "$work/page.md" | sed 's/^[^ ]* //')" = "$1" ] || { echo "this check misjudges: ${*:2}" && bad=1; }
}
block=('```sh' true '```' '')
reports "this example has no name" "${block[@]}"
reports "no test runs new/block" '<!-- example: new/block -->' "${block[@]}"
reports "no test runs new/block" '<!-- example: new/block -->' "${block[@]}" Text. '*Not tested: too late.*'
reports "" '<!-- example: new/block -->' "${block[@]}" '*Not tested: it needs a printer.*'
reports "another example is named rgkv/examples" '<!-- example: rgkv/examples -->' "${block[@]}" \
    '<!-- example: rgkv/examples -->' "${block[@]}"
exit $bad
