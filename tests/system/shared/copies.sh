#!/bin/bash
# cp on the mount. Within a top-level directory the cluster makes the copy, and no byte of it goes through the mount
# (copy_file_range, KV_CLONE).
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
cluster_start 3
mount_start a || exit 1
mount_start b || exit 1
join_all 101 || exit 1
a=$work/a/d
b=$work/b/d
written() { sed -n 's/^write_bytes //p' "$work/a/.ctrl/mount/stats"; }
mkdir "$a"
head -c 20000000 /dev/urandom >"$work/x"
cp "$work/x" "$a/x"

before=$(written)
check "cp makes a new file" cp "$a/x" "$a/new"
echo old >"$a/old"
check "cp replaces a file" cp "$a/x" "$a/old"
check "cp copies a copy" cp "$a/new" "$a/again"
check_same "no bytes went through the mount" "$(($(written) - before))" 4 # "old" and its newline
for name in new old again; do check "the other mount sees $name" cmp "$work/x" "$b/$name"; done

# The original and its copies change independently, through both mounts.
echo more >>"$a/new"
change() { printf changed | dd of="$1" bs=1 seek=100000 conv=notrunc status=none; }
change "$b/x"
truncate -s 70000 "$b/again"
check "what is appended to a copy is in that alone" cmp <(cat "$work/x"; echo more) "$b/new"
cp "$work/x" "$work/changed"
change "$work/changed"
check "what is written into the original is in that alone" cmp "$work/changed" "$a/x"
check "the shortened copy holds the beginning" cmp <(head -c 70000 "$work/x") "$a/again"
rm "$a/x" "$a/new"
check "the copy outlives the original" cmp "$work/x" "$b/old"

check "cp copies a copy that was changed" cp "$b/again" "$b/third"
check "its copy is equal" cmp "$b/again" "$a/third"

# What the cluster does not copy itself is copied through the mount.
mkdir "$work/a/e" "$work/a/f" "$work/a/g"
for dir in e f g; do
    check "cp copies to another top-level directory" cp "$a/old" "$work/a/$dir/old"
    check "that copy is equal" cmp "$work/x" "$work/b/$dir/old"
done

# Programs that ask for parts of a file, and readers that have it open.
check "copy_file_range copies parts, and a reader keeps its version" python3 - "$a" "$b" <<'PY'
import os, subprocess, sys
a, b = sys.argv[1:]
old = open(a + "/old", "rb").read()
source, reader = os.open(a + "/old", os.O_RDONLY), open(b + "/third", "rb")
first = reader.read(1000)
to = os.open(a + "/part", os.O_RDWR | os.O_CREAT, 0o644)
assert os.copy_file_range(source, to, 300000, 100000, 5) == 300000
assert os.copy_file_range(source, to, 1000, 0, 0) == 1000
want = old[:1000] + (b"\0" * 5 + old[100000:400000])[1000:]
assert os.pread(to, 1 << 20, 0) == want
os.close(to)
to = os.open(a + "/third", os.O_WRONLY | os.O_TRUNC)
copied = 0
while n := os.copy_file_range(source, to, 1 << 30): copied += n
os.write(to, b"end")
os.close(to)
assert copied == len(old) and subprocess.check_output(["cat", b + "/third"]) == old + b"end"
assert first + reader.read() == old[:70000]
PY
done_testing
