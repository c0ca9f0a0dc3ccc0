#!/bin/bash
# A top-level directory is renamed in one step, whatever it holds and whichever shard the new name hashes to. Two mounts
# watch while nodes are killed and shards move. RGKVFS_FULL=1: more rounds.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
if [ -n "${RGKVFS_FULL:-}" ]; then rounds=30; limit 600; else rounds=3; limit 150; fi
cluster_start 6
mount_start a || exit 1
mount_start b || exit 1
join_group 101 1 2 3 || exit 1
join_group 102 4 5 6 || exit 1
a=$work/a b=$work/b

check "open files on another mount follow a top-level directory from shard to shard" python3 - "$a" "$b" <<'PY'
import os, sys, time
a, b = sys.argv[1], sys.argv[2]
os.makedirs(a + "/dir/sub")
for i in range(300): open(a + "/dir/%d" % i, "w").write(str(i))
first_shard = os.getxattr(a + "/dir", "user.rgkv.shard")
os.chdir(b + "/dir/sub")
f = os.open(b + "/dir/7", os.O_RDWR)
old, worst = "dir", 0
for new in ["d%d" % i for i in range(12)] + ["dir"]:
    began = time.monotonic()
    os.rename(a + "/" + old, a + "/" + new)
    worst = max(worst, time.monotonic() - began)
    for m in a, b:
        assert len(os.listdir(m + "/" + new)) == 301, new
        assert not os.path.exists(m + "/" + old), old
        assert open(m + "/" + new + "/299").read() == "299"
        assert os.getxattr(m + "/" + new, "user.rgkv.shard") == first_shard
    assert os.pread(f, 9, 0) == b"7"
    open("here", "w").write(new)
    assert os.listdir(".") == ["here"] and open(a + "/" + new + "/sub/here").read() == new
    os.unlink(a + "/" + new + "/sub/here")
    os.mkdir(b + "/" + old)       # the old name is free
    os.rmdir(a + "/" + old)
    old = new
print("slowest: %.1f ms" % (worst * 1000))
PY

check "EXDEV is for a directory into a top-level directory of another shard, and mv copies it" python3 - "$a" <<'PY'
import errno, os, subprocess, sys
os.chdir(sys.argv[1])
def shard(n): return os.getxattr(n, "user.rgkv.shard")
os.mkdir("one")
os.makedirs("one/below/deep")
for i in range(50):
    two = "two%d" % i
    os.mkdir(two)
    if shard(two) != shard("one"): break
for source in "one", "one/below":
    try: os.rename(source, two + "/in"); raise SystemExit("it was renamed")
    except OSError as e: assert e.errno == errno.EXDEV, e
os.rename("one/below", "up")
os.rename("up", "one/down")
os.rename("one", "other")
os.rename("other/down/deep", "other/deep")
subprocess.run(["mv", "other", two + "/copied"], check=True)
assert sorted(os.listdir(two + "/copied")) == ["deep", "down"] and not os.path.exists("other")
PY

# Nodes die and shards move while a directory is renamed all the time: it is always listed once, and it loses nothing.
mkdir "$a/r0" && seq 500 | (cd "$a/r0" && xargs touch)
python3 - "$a" "$b" "$work/stop" >"$work/renamer" 2>&1 <<'PY' &
import os, sys, threading, strict_threads
a, b, stop = sys.argv[1:]
names, wrong, listings = ["r%d" % i for i in range(5)], [], 0
def list_root(m):
    global listings
    while not os.path.exists(stop):
        n = [x for x in os.listdir(m) if x in names]
        listings += 1
        if len(n) != 1: wrong.append(n)
listers = [threading.Thread(target=list_root, args=(m,)) for m in (a, b)]
for t in listers: t.start()
at = renames = 0
while not os.path.exists(stop) or renames == 0:
    to = (at + 1 + renames % 4) % 5
    m = (a, b)[renames % 2]
    os.rename(m + "/" + names[at], m + "/" + names[to])
    at, renames = to, renames + 1
    open(stop + ".begun", "w").close()
for t in listers: t.join()
assert not wrong, wrong[:5]
assert len(os.listdir(b + "/" + names[at])) == 500
print("%d renames, %d listings" % (renames, listings))
PY
renamer=$!
must wait_until 20 test -e "$work/stop.begun"
for ((round = 0; round < rounds; round++)); do
    for node in $((round % 3 + 1)) $((round % 3 + 4)); do
        node_kill "$node"
        for ((shard = round % 4; shard < shards; shard += 4)); do
            echo "$shard $((101 + (shard / 4 + round) % 2))" >"$a/.ctrl/move"
        done
        node_start "$node"
    done
done
settled a
touch "$work/stop"
check "renames beside kills and moves" wait "$renamer"
cat "$work/renamer"
done_testing
