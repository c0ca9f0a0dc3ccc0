#!/bin/sh
# tests/steady.sh finds the changed scripts of a made-up repository, and notices one that fails once in ten runs.
# `make check-steady` gives it no scripts but those of the command line.
set -eu
arguments() {
    env -u MAKEFLAGS make -n -s -C "${top_builddir:-.}" -o daemon-programs check-steady "$@" |
        sed -n "s|.*/tests/steady.sh' *\(.*\)|[\1]|p"
}
given="$(arguments) $(arguments SCRIPTS='a.sh b.sh')"
[ "$given" = "[] [a.sh b.sh]" ] || { echo "FAIL: without and with SCRIPTS, make check-steady passes $given"; exit 1; }

steady=$(realpath "${top_srcdir:-.}/tests/steady.sh")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export top_srcdir=. top_builddir=build SINCE=HEAD
unset RUNS

script() { printf '#!/bin/sh\n%s\n' "$2" >"tests/system/topic/$1.sh" && chmod +x "tests/system/topic/$1.sh"; }
# expect STATUS OUTPUT
expect() {
    status=0
    bash "$steady" >out || status=$?
    [ "$status $(cat out)" = "$1 $2" ] && return
    printf 'FAIL: wanted status %s and:\n%s\ngot status %s and:\n%s\n' "$1" "$2" $status "$(cat out)"
    exit 1
}

mkdir -p tests/system/topic
script unchanged false
script with-module ': cases.py'
echo "import helper" >tests/system/topic/cases.py
touch tests/system/topic/helper.py
git init -q && git add tests && git -c user.name=test -c user.email=test@localhost commit -qm first
expect 0 "no script is new or changed"

echo pass >tests/system/topic/helper.py
script flaky 'echo >>runs; [ "$(wc -l <runs)" != 7 ] || { echo the seventh; exit 1; }'
expect 1 "FAIL: see build/steady/tests-system-topic-flaky.sh.7.log
tests/system/topic/flaky.sh: 9 of 10 runs passed
tests/system/topic/with-module.sh: 10 of 10 runs passed"
[ "$(cat build/steady/*)" = "the seventh" ]
