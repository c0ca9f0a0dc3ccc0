#!/bin/sh
# A seed keeps its parameters, workloads and faults when the simulator changes: see tests/sim/streams.h.
set -eu
sim=$(cd "${top_builddir:-.}" && pwd)/rgkv-sim
cd "${top_srcdir:-.}/tests/sim"
fail() { echo "$*"; exit 1; }

# A stream belongs to one file, or to one folder.
users=$(grep -rEo --include='*.[ch]' --exclude=streams.c '>streams\.[a-z_]+|sim_stream\(s, "[a-z_]+"' . |
    sed -E 's|^\./([^/:]*).*[."]([a-z_]+)"?$|\2 \1|' | sort -u)
echo "$users" | grep -qx 'network network.c' || fail "the search for streams is broken: $users"
shared=$(echo "$users" | cut -d ' ' -f 1 | uniq -d)
[ -z "$shared" ] || fail "these streams have several users: $shared"

# Only streams.c may create a generator or compute with the seed. The exceptions: the linearizability checker has a
# fixed seed, and scenarios may choose their case by the seed.
if grep -rnE --include='*.[ch]' 'prng_init|\bs->seed *[%^&|/*+]|&s->seed' . |
    grep -vE '^\./(streams|linear|scenarios/.*|.*scenarios)\.c:'; then
    fail "these lines must take their numbers from streams.h"
fi

# The parameters and workloads of a seed, and the kinds and gaps of its first faults. A new workload adds its name to
# some of these lines. Any other difference means that a seed from a bug report no longer repeats its faults.
while read -r seed expected; do
    plan=$("$sim" --seeds "$seed" --seconds 3 --verbose 2>&1 | sed -n 's/^ *[0-9.]* plan: //p' | head -n 3 | xargs)
    read -r faults
    [ "$plan" = "$expected $faults" ] || fail "seed $seed was: $expected $faults; it is now: $plan"
done <<'END'
3 machines=6 controllers=3 shards=11 snapshot=-1 chunk=1700 delay=816 caches lifetimes watches growth
    fault 11, then 550 ms fault 21, then 445 ms
6 machines=6 controllers=3 shards=9 snapshot=1459 chunk=480 delay=3828 usage bank
    fault 22, then 1334 ms fault 15, then 146 ms
7 machines=9 controllers=5 shards=2 snapshot=637 chunk=1000 delay=3594 locks watches
    fault 13, then 959 ms fault 14, then 307 ms
10 machines=9 controllers=5 shards=7 snapshot=3501 chunk=0 delay=1004 caches readers snapshots watches volumes
    prehistory exports fault 8, then 279 ms fault 10, then 234 ms
END
