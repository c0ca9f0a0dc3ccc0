#!/bin/bash
# Inode numbers work in every program: in each shard of the largest cluster, in a double of JavaScript, in 32 bits. A
# file handle never opens another file.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
nodes_as_another_user
cluster_start 1 1 4096
mount_start a || exit 1
join_all 101 || exit 1
mount_start b || exit 1

cat >"$work/numbers.py" <<'PY'
def tree(top, count):
    """Makes that many directories, each with three files and a symbolic link. Returns the names of all."""
    names = []
    for i in range(count):
        name = f"tree{os.getpid()}.{i}"
        os.mkdir(f"{top}/{name}"), os.symlink("0", f"{top}/{name}/link")
        for j in range(3): put(f"{top}/{name}/{j}", name.encode())
        names += [name] + [f"{name}/{below}" for below in ("link", "0", "1", "2")]
    return names

def numbers(top, names): return [os.lstat(f"{top}/{name}").st_ino for name in names]

@case
def numbers_are_distinct_as_doubles(a, b):
    names = tree(top_a, 6)
    equal(len({float(n) for n in numbers(top_a, names)}), len(names))

@case
def new_files_have_numbers_of_32_bits(a, b):
    names = tree(top_a, 6)
    equal([n for n in numbers(top_a, names + ["."]) if n >> 32], [])

@case
def both_mounts_and_readdir_show_the_same_numbers(a, b):
    names = tree(top_a, 3)
    equal(numbers(top_a, names), numbers(top_b, names))
    for entry in os.scandir(f"{top_a}/{names[0]}"): equal(entry.inode(), os.lstat(entry.path).st_ino)
PY

# This uses its own mount, because a failure may crash the mount.
mount_start many || exit 1
check "every shard of 4,096 holds files" cases "$work/many" "$work/b" <<'PY'
@case
def directories_in_high_and_low_shards_hold_files(a, b):
    shards = set()
    for i in range(40):
        os.mkdir(f"{a}.{i}"), put(f"{a}.{i}/f", b"%d" % i)
        equal(read(f"{b}.{i}/f"), b"%d" % i)
        shards.add(int(os.getxattr(f"{b}.{i}", "user.rgkv.shard")) // 2048)
    equal(shards, {0, 1})
PY
check "numbers in the largest cluster" cases "$work/a" "$work/b" <"$work/numbers.py"
for name in a b many; do mount_stop $name; done
node_kill 1
rm -rf "$work"/node1/* "$RGKVFS_KEY"

one_group
mount_start b || exit 1
mkdir "$m/box"
invite guest box
mount_start invited "key=$work/keys/guest" || exit 1
check "numbers in a cluster of 16 shards" cases "$m" "$work/b" <"$work/numbers.py"
check "numbers on a mount with an invited key" cases "$work/invited" "$work/b/box" <"$work/numbers.py"
check_same "the fixed control files have numbers of 32 bits, too" \
    "$(find "$m/.ctrl" "$m/.ctrl/mount" -maxdepth 1 -printf '%i\n' | awk '$1 >= 2 ^ 32' | head -n 1)" ""

# ---- file handles ----

cat >"$work/handles.py" <<'PY'
saved, step = sys.argv[3:5]
NAMES = [f"handle{i}" for i in range(4)]

def handle_of(path):
    handle = ctypes.create_string_buffer((128).to_bytes(4, sys.byteorder), 136)
    checked(libc.name_to_handle_at(-100, path.encode(), handle, ctypes.byref(ctypes.c_int()), 0))
    return handle.raw

def read_by(handle):
    return os.read(checked(libc.open_by_handle_at(os.open(top_a, os.O_RDONLY), handle, os.O_RDONLY)), 99)

def with_an_older_version_open(name):
    """The kernel then has two inodes for the file."""
    put(f"{top_b}/{name}", b"an older version")
    os.read(os.open(f"{top_a}/{name}", os.O_RDONLY), 1)
    put(f"{top_b}/{name}", name.encode())
    os.open(f"{top_a}/{name}", os.O_RDONLY)

@case
def a_handle_opens_its_own_file_or_none(a, b):
    if step == "take":
        for name in NAMES:
            with_an_older_version_open(name)
            put(f"{saved}.{name}", handle_of(f"{top_a}/{name}"))
            equal(read_by(read(f"{saved}.{name}")), name.encode())
        return
    for i in range(12): with_an_older_version_open(f"stranger{i}")
    for name in NAMES:
        got = outcome(read_by, read(f"{saved}.{name}"))
        assert got in (name.encode(), "ESTALE"), f"{name}: {got}"
PY
# Since Linux 6.9 only -o nfs has handles. With that option, a file never has two inodes.
option=$(printf '6.9\n%s\n' "$(uname -r)" | sort -VC && echo nfs || echo rw)
for step in take open; do
    mount_stop a && mount_start a "$option"
    mount_stop invited && mount_start invited "$option,key=$work/keys/guest"
    check "handles, $step: across a remount none opens another file" \
        cases "$m" "$work/b" "$work/saved" $step <"$work/handles.py"
    check "handles, $step: … nor with an invited key" \
        cases "$work/invited" "$work/b/box" "$work/saved-invited" $step <"$work/handles.py"
done
done_testing
