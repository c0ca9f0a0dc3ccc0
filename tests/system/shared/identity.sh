#!/bin/bash
# A file keeps its identity under each of its names, on each mount, after a rename by any mount, and after a remount.
# The test covers inode numbers, hard links, working directories and file handles.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
cluster_start 1
mount_start a || exit 1
mount_start b || exit 1
join_all 101 || exit 1
a=$work/a b=$work/b
remount() { mount_stop "$1" && mount_start "$@"; }
number() { stat -c %i "$1"; }

# ---- numbers ----

mkdir "$a/d"
for f in "$a/flat" "$a/d/below"; do
    exec 5>"$f"
    open=$(stat -L -c %i /dev/fd/5)
    echo x >&5
    exec 5>&-
    check_same "${f##*/}: one number, before and after it is stored" "$(number "$f")" "$open"
    check_same "… on the other mount" "$(number "$b${f#"$a"}")" "$open"
done
flat=$(number "$a/flat") below=$(number "$a/d/below")
remount a
check_same "… and after a remount" "$(number "$a/flat") $(number "$a/d/below")" "$flat $below"

# ---- hard links ----

echo one >"$a/d/one"
mkdir "$a/d/sub"
check "ln" ln "$a/d/one" "$a/d/sub/two"
check_same "two names, one file" "$(stat -c '%i %h' "$b/d/one")" "$(stat -c '%i %h' "$a/d/sub/two")"
echo two >>"$b/d/sub/two"
check_same "what is written to one name is read from the other" "$(cat "$a/d/one")" $'one\ntwo'
exec 5<"$a/d/one" 6>>"$a/d/one"
rm "$a/d/one"
echo three >&6
check_same "the file outlives a name, also in open descriptors" \
    "$(cat <&5) $(stat -c %h "$b/d/sub/two")" $'one\ntwo\nthree 1'
exec 5<&- 6>&-
check_errno EXDEV "a link to another top-level directory" ln "$a/d/sub/two" "$a/two"
check "cp -al" cp -al "$a/d/sub" "$a/d/copy"
check_same "… links" "$(stat -c %h "$a/d/copy/two")" 2

# ---- renames by somebody else ----

cd "$a/d/sub" || exit 1
mv "$b/d/sub" "$b/d/moved"
check "a working directory survives a rename by another mount" \
    eval 'echo here >new && [ "$(cat two)" = "$(cat "$b/d/moved/two")" ]'
check_same "… in the same one" "$(cat "$b/d/moved/new")" here
cd / || exit 1

check "two mounts rename the same directory in turn" python3 - "$a/d" "$b/d" <<'PY'
import os, sys
a, b = sys.argv[1:]
os.makedirs(a + "/x/in")
os.mkdir(a + "/other")
os.rename(b + "/x", b + "/other/y")
os.rename(a + "/other/y", a + "/z") # The kernel knows it as x, and cannot move that dentry within rename(2).
assert os.listdir(b + "/z") == ["in"]
PY
exec 5>>"$a/flat"
mv "$b/flat" "$b/log.1"
echo other >"$b/flat"
mv "$b/log.1" "$b/log.2"
echo y >&5
exec 5>&-
check_same "writes follow renames by another mount, also in the root" \
    "$(tr '\n' ' ' <"$b/log.2")$(cat "$a/flat")" "x y other"
mv "$b/log.2" "$b/flat"

# ---- handles ----

cat >"$work/handle.py" <<'PY'
import ctypes, os, sys
libc = ctypes.CDLL(None, use_errno=True)
class Handle(ctypes.Structure):
    _fields_ = [("bytes", ctypes.c_uint), ("type", ctypes.c_int), ("handle", ctypes.c_ubyte * 128)]
h, mount = Handle(128), ctypes.c_int()
if sys.argv[1] == "take":
    failed = libc.name_to_handle_at(-100, sys.argv[2].encode(), ctypes.byref(h), ctypes.byref(mount), 0)
    assert not failed, os.strerror(ctypes.get_errno())
    open(sys.argv[3], "wb").write(bytes(h))
else:
    h = Handle.from_buffer_copy(open(sys.argv[3], "rb").read())
    f = libc.open_by_handle_at(os.open(sys.argv[2], os.O_RDONLY), ctypes.byref(h), os.O_RDONLY)
    assert f >= 0, os.strerror(ctypes.get_errno())
    print(os.listdir(f) if os.path.isdir("/proc/self/fd/%d" % f) else os.read(f, 99).decode(), end="")
PY
remount a nfs
for f in flat d/below d/moved; do python3 "$work/handle.py" take "$a/$f" "$work/${f##*/}.handle"; done
mv "$b/d/below" "$b/d/elsewhere"
remount a nfs
check_same "a handle opens its file after a remount" \
    "$(python3 "$work/handle.py" open "$a" "$work/flat.handle")" $'x\ny'
check_same "… also under another name" "$(python3 "$work/handle.py" open "$a" "$work/below.handle")" x
check_same "… and a directory" "$(python3 "$work/handle.py" open "$a" "$work/moved.handle")" "['new', 'two']"
done_testing
