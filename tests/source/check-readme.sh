#!/bin/bash
# Each code block of the README is fenced. Unless its language is `text`, which shows output, it also parses, and is
# checked by tests/system/machines/readme.sh. That test runs the block for Docker only in its long form, so this one
# also checks that each line begins with a command.
set -eu
cd "${top_srcdir:-.}"
. tests/lib/readme-lib.sh
runner=tests/system/machines/readme.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

is_command() { [[ $1 = docker || $1 = rgkvfs ]] || type -- "$1" >/dev/null 2>&1; }

# Prints what is wrong with a README. A block that was wrapped like a paragraph still parses, but its lines begin with
# arguments.
faults_of() {
    local block name word
    rm -rf "$work"/blocks{,.output}
    readme_split "$1" "$work/blocks" || true
    for block in "$work"/blocks/*; do
        name=${block##*-}
        bash -n "$block" 2>&1 || true
        grep -q "^after_$name() {" $runner || echo "$runner has no function after_$name for this block"
        while read -r word _; do
            is_command "$word" || echo "a line of the block $name begins with '$word', which is no command"
        done <"$block"
    done
    printf '%s\n' "$work"/blocks/* | sed 's/.*-//' | sort | uniq -d | sed 's/.*/the section & has several blocks/'
}

bad=0
! faults_of README.md | grep . || bad=1

# finds TEXT SED_SCRIPT: the check reports that text for a README with that change.
finds() {
    sed "$2" README.md >"$work/changed"
    faults_of "$work/changed" | grep -F "$1" >/dev/null || { echo "this check misses the change $2" && bad=1; }
}
finds "no function after_new_section" '$a## New section\n```sh\ntrue\n```'
finds "several blocks" '/^## Try it/a```sh\ntrue\n```'
finds "fence this block" '/^## Try it/a\\n    true'
finds "begins with 'postgres:" 's/ postgres:/\npostgres:/'
finds "begins with 'degraded:'" 's/^```text$/```sh/'
finds "syntax error" 's/; done &$/ \&/'
exit $bad
