#!/bin/bash
# Single system calls in a volume: their results, and the requests that they cost.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
ip link set lo up
limit 120
one_group
# This mount has no /proc. Only its mount point reaches the test.
mount --make-shared "$(findmnt -no TARGET -T "$work" | tail -n 1)" || die "no shared mount"
mount_by v volume=db,allow_other unshare --mount --propagation unchanged
nsenter --mount --target "$(mount_pid v)" mount -t tmpfs none /proc || die "/proc is not covered"
volume_start own private
mkdir "$work/local"
calls=$top_srcdir/tests/system/volume/volume_calls.py

check "with allow_other" cases "$work/v" "$m/db" "$work/local" "$(mount_pid v)" <"$calls"
PYTHONDONTWRITEBYTECODE=1 check "what the kernel provides" \
    cases "$work/v" "$m/db" "$work/local" <"$top_srcdir/tests/system/volume/volume_kernel.py"
# LeakSanitizer reads /proc when the mount ends.
nsenter --mount --target "$(mount_pid v)" umount /proc || die "/proc stays covered"
CASES='the_kernel_*' check "on root's own mount" cases "$work/own" "$m/private" "$work/local" <"$calls"

if kernel_is_at_least 6.12; then
    volume_start shifted shifted allow_other,idmap
    check "with idmap" cases "$work/shifted" "$m/shifted" <<'PY'
import struct
from collections.abc import Iterator
OPEN_TREE, MOUNT_SETATTR, OPEN_TREE_CLONE, MOUNT_ATTR_IDMAP, AT_EMPTY_PATH = 428, 442, 1, 0x100000, 0x1000
CLONE_NEWUSER, FIRST = 0x10000000, 100000

@case
def an_idmapped_mount_stores_the_owners_of_its_namespace(a: str, b: str) -> None:
    def namespace() -> Iterator[None]:
        checked(libc.unshare(CLONE_NEWUSER))
        yield
    pid = Process(namespace).pid
    for name in "uid_map", "gid_map": put(f"/proc/{pid}/{name}", b"0 %d 65536\n" % FIRST)
    tree = checked(libc.syscall(OPEN_TREE, -100, a.encode(), OPEN_TREE_CLONE))
    attributes = struct.pack("4Q", MOUNT_ATTR_IDMAP, 0, 0, os.open(f"/proc/{pid}/ns/user", os.O_RDONLY))
    checked(libc.syscall(MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, attributes, ctypes.c_size_t(len(attributes))))
    os.chmod(a, 0o777), os.fchdir(tree), os.setegid(FIRST + 6), os.seteuid(FIRST + 5)
    put("f"), os.chmod("f", 0o6755), put("f", b"text")
    os.seteuid(0)
    equal((os.stat(f"{a}/f")[4:6], os.stat(f"{a}/f").st_mode & 0o7777), ((5, 6), 0o755))
    os.chmod(f"{a}/f", 0o6755), os.seteuid(FIRST + 5)
    os.posix_fallocate(os.open("f", os.O_WRONLY), 0, 9000)
    os.seteuid(0)
    equal(os.stat(f"{a}/f").st_mode & 0o7777, 0o755)
PY
else
    not_tried "an idmapped mount: FUSE has them since Linux 6.12"
fi
done_testing
