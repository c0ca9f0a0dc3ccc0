#!/bin/sh
# CI keeps its budget and its rotation: turn.sh on a made-up history, and the planner on made-up and on real costs.
set -eu
ci=$(realpath "${top_srcdir:-.}/tests/ci")
PYTHONDONTWRITEBYTECODE=1 python3 "$ci/plan_test.py"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
# commit MINUTE…: a commit at each of these times, with a tag of that name.
commit() {
    for minute; do
        GIT_COMMITTER_DATE="@$((1700000000 + minute * 60)) +0000" \
            git -c user.name=test -c user.email=test@localhost commit -q --allow-empty -m "$minute"
        git tag "at-$minute"
    done
}
# expect WHAT TURN MINUTE_OF_BASE
expect() {
    is=$(sh "$ci/turn.sh") wanted="$2 $(git rev-parse "at-$3")"
    [ "$is" = "$wanted" ] || { echo "FAIL: $1: \"$is\", wanted \"$wanted\""; exit 1; }
}

if sh "$ci/turn.sh" 2>/dev/null; then echo "FAIL: a turn outside a clone"; exit 1; fi
git init -q
commit 0 100 170
expect "the first push" 1 0
commit $(seq 220 10 390)
expect "a push with many commits advances by one" 2 170
commit 395
expect "one more commit dodges nothing" 2 170
commit 100000
expect "a single commit after a long pause advances by one" 3 395
commit 100170 100200 100340
expect "the base lies before a push that began in the previous turn" 4 100000
commit 9000000 100400 100600
expect "a commit from the future does not stop the turns" 7 100400
