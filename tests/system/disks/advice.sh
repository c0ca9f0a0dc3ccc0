#!/bin/bash
# An administrator who follows the advice of `status` blindly gets a healthy cluster, and loses nothing without a
# warning. advice.py says what a seed does. A seed mostly waits, so many can run at once. STORY=1 prints every story.
#
#     SEEDS=1..200 JOBS=24 tests/system/disks/advice.sh
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1

if [ $# = 1 ]; then # One seed, in its own namespaces.
    limit 900
    RGKVD=$rgkvd RGKVFS=$rgkvfs python3 -B -m advice "$1" "$work"
    status=$?
    umount -l "$work"/disk* "$work"/kv*/{net,uts}
    exit $status
fi

unshare --net --mount --pid --fork --mount-proc sh -c 'ip link add type veth && ip rule add blackhole' ||
    skip "no network namespaces with veth and routing rules"

# One, three, five and six machines. In each seed, `recover` must give acknowledged changes up.
seeds="81 91 87 90"
[ -z "${RGKVFS_FULL:-}" ] || seeds=1..200
for range in ${SEEDS:-$seeds}; do seq "${range%..*}" "${range#*..}"; done >"$work/seeds"
xargs -n 1 -P "${JOBS:-16}" "$top_srcdir/tests/isolate.sh" "$0" <"$work/seeds" | tee "$work/out"

count() { grep -cE "^seed [0-9]+ size . ($1)" "$work/out"; }
passed=$(count 'healthy|backup')
failed=$(($(wc -l <"$work/seeds") - passed))
remedies=$(grep '^seed ' "$work/out" | cut -d ' ' -f 6- | grep -o '[^ ]*' | sort | uniq -c | sort -rn)
check_same "the number of failed seeds" "$failed" 0
check "some seed has passed" test "$passed" -gt 0
echo "$passed passed, $failed failed, $(count backup) ended by backup; remedies: $(paste -sd , <<<"$remedies" | xargs)"
done_testing
