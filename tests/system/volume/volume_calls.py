"""Cases for volume-calls.sh (see cases.py). `a` is a directory in a volume, and `b` the same through a shared mount.
The third argument is a directory on a local disk, and the fourth the process of a mount whose /proc is covered."""
import collections, contextlib, itertools, mmap, re, stat, struct, subprocess
from typing import Any, Callable, Iterator

OWNER, MEMBER, OTHER, GROUP = 5001, 5002, 5003, 6001


def requests() -> collections.Counter[str]:
    """The calls that have reached the mount so far, by operation."""
    text = read(f"{top_a}/.ctrl/metrics").decode()
    counts = re.findall(r'^rgkv_mount_operation_seconds_count\{op="(\w+)"\} (\d+)', text, re.M)
    return collections.Counter({op: int(n) for op, n in counts})


@contextlib.contextmanager
def proc_uncovered() -> Iterator[None]:
    """Shows the mount its /proc, without which it refuses snapshots and writes to control files."""
    in_mount = ["nsenter", "--mount", "--target", sys.argv[4]]
    subprocess.run([*in_mount, "umount", "/proc"], check=True)
    try: yield
    finally: subprocess.run([*in_mount, "mount", "-t", "tmpfs", "none", "/proc"], check=True)


def cost(action: Callable[[], Any]) -> collections.Counter[str]:
    """The calls of `action`, without those for reading the counters."""
    requests()
    first, second = requests(), requests()
    action()
    return requests() - second - (second - first)


def sync(path: str) -> None:
    fd = os.open(path, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)


@case
def the_kernel_keeps_names_absent_names_attributes_and_links(a: str, b: str) -> None:
    put(f"{a}/f", b"x"), os.symlink("f", f"{a}/link")
    def look() -> None:
        equal((os.stat(f"{a}/link").st_size, os.readlink(f"{a}/link"), os.path.exists(f"{a}/absent")), (1, "f", False))
    look(), look()
    equal(cost(look), {})


@case
def the_kernel_keeps_written_pages_across_opens(a: str, b: str) -> None:
    value = os.urandom(1 << 20)
    put(f"{a}/f", value)
    equal(cost(lambda: equal(read(f"{a}/f"), value))["read"], 0)


@case
def the_kernel_sends_one_request_for_a_write(a: str, b: str) -> None:
    fd = os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT)
    os.write(fd, b"first")
    equal(cost(lambda: [os.write(fd, b"more") for _ in range(100)]), {"write": 100})


@case
def the_kernel_takes_attributes_from_a_listing(a: str, b: str) -> None:
    for i in range(100): put(f"{a}/{i}")
    def list_and_stat() -> None:
        for name in os.listdir(a): os.lstat(f"{a}/{name}")
    for i in range(100): put(f"{a}/{i}", b"outdates the attributes")
    counts = cost(list_and_stat)
    assert counts["lookup"] == 0 and counts["getattr"] <= 2, counts


@case
def the_kernel_runs_only_files_with_an_execute_bit(a: str, b: str) -> None:
    put(f"{a}/f", b"#!/bin/sh\necho ran\n")
    equal(os.access(f"{a}/f", os.X_OK), False)
    os.chmod(f"{a}/f", 0o700)
    equal((os.access(f"{a}/f", os.X_OK), subprocess.check_output(f"{a}/f")), (True, b"ran\n"))


@case
def other_mounts_read_what_is_synced(a: str, b: str) -> None:
    os.mkdir(f"{a}/d"), put(f"{a}/d/new", b"value"), os.rename(f"{a}/d/new", f"{a}/d/f")
    sync(f"{a}/d/f")
    equal((os.listdir(f"{b}/d"), read(f"{b}/d/f")), (["f"], b"value"))
    equal(os.stat(f"{b}/d/f").st_ino, os.stat(f"{a}/d/f").st_ino)


@case
def a_listing_shows_each_remaining_name_once_while_names_are_removed(a: str, b: str) -> None:
    names = {f"{i:0100}" for i in range(1500)}
    for name in names: put(f"{a}/{name}")
    seen = []
    for entry in os.scandir(a):
        seen.append(entry.name)
        if len(seen) % 2: os.unlink(entry.path)
        if len(seen) % 200 == 1: os.listdir(a)
    equal(sorted(seen), sorted(names))


@case
def a_paused_listing_goes_on_after_the_mount_has_forgotten_its_offsets(a: str, b: str) -> None:
    names = [os.urandom(120).hex() for _ in range(1000)]
    for name in names: put(f"{a}/{name}")
    os.listdir(a)
    with os.scandir(a) as paused:
        seen = [next(paused).name for _ in range(300)]
        for _ in range(50):  # These listings have 12 MB of names.
            put(f"{a}/new"), os.unlink(f"{a}/new"), os.listdir(a)
        equal(sorted(seen + [entry.name for entry in paused]), sorted(names))


def listed_parent(path: str) -> int:
    """The inode number of ".." in the directory's listing."""
    fd, page = os.open(path, os.O_RDONLY), ctypes.create_string_buffer(4096)
    checked(libc.getdents64(fd, page, len(page)))
    while checked(libc.getdents64(fd, ctypes.create_string_buffer(4096), 4096)): pass
    os.close(fd)
    equal(page.raw[24 + 19:24 + 22], b"..\0")
    return int.from_bytes(page.raw[24:32], sys.byteorder)


@case
def a_moved_directory_lists_its_new_parent(a: str, b: str) -> None:
    os.mkdir(f"{a}/d"), os.mkdir(f"{a}/parent")
    equal(listed_parent(f"{a}/d"), os.stat(a).st_ino)
    os.rename(f"{a}/d", f"{a}/parent/d")
    equal(listed_parent(f"{a}/parent/d"), os.stat(f"{a}/parent").st_ino)


@case
def only_the_root_has_the_control_tree_and_the_snapshots(a: str, b: str) -> None:
    equal([name for name in os.listdir(top_a) if name.startswith(".")], [])
    assert {"error", "mount"} <= set(os.listdir(f"{top_a}/.ctrl"))
    put(f"{a}/f")
    equal(outcome(os.rename, f"{a}/f", f"{top_a}/.ctrl/f"), "EPERM")
    equal(outcome(os.rename, f"{top_a}/.ctrl", f"{a}/moved"), "EPERM")
    for name in ".ctrl", ".snapshots":
        equal(outcome(os.stat, f"{a}/{name}"), "ENOENT")
        os.mkdir(f"{a}/{name}"), put(f"{a}/{name}/error", b"mine")
        sync(a)
        equal((os.listdir(f"{a}/{name}"), read(f"{b}/{name}/error")), (["error"], b"mine"))


@case
@proc_uncovered()
def a_snapshot_shows_the_volume(a: str, b: str) -> None:
    put(f"{a}/f", b"old"), sync(a)
    os.mkdir(f"{top_a}/.snapshots/one")
    put(f"{a}/f", b"new"), sync(a)
    then = f"{top_a}/.snapshots/one/{os.path.basename(a)}"
    equal((os.listdir(f"{top_a}/.snapshots"), os.listdir(then), read(f"{then}/f")), (["one"], ["f"], b"old"))
    os.rmdir(f"{top_a}/.snapshots/one")


@case
@proc_uncovered()
def the_owners_snapshot_has_what_was_not_synced(a: str, b: str) -> None:
    for n, entrance in enumerate((".snapshots", ".ctrl/snapshots") * 3):
        snapshot = f"{top_a}/{entrance}/s{n}"
        put(f"{a}/new", b"%d" % n), os.rename(f"{a}/new", f"{a}/f"), os.mkdir(snapshot)
        equal(read(f"{snapshot}/{os.path.basename(a)}/f"), b"%d" % n)
        os.rmdir(snapshot)


@case
def extended_attributes_are_those_of_users(a: str, b: str) -> None:
    f = f"{a}/f"
    put(f), os.setxattr(f, "user.a", b"1")
    equal((os.listxattr(f), os.getxattr(f, "user.a")), (["user.a"], b"1"))
    equal(outcome(os.setxattr, f, "user.a", b"2", os.XATTR_CREATE), "EEXIST")
    equal(outcome(os.setxattr, f, "user.b", b"2", os.XATTR_REPLACE), "ENODATA")
    equal(outcome(os.setxattr, f, "user.", b"2"), "EINVAL")
    equal(outcome(os.setxattr, f, "trusted.a", b"2"), "ENOTSUP")
    for call in os.getxattr, os.removexattr:
        equal((outcome(call, f, "trusted.a"), outcome(call, f, "unknown.a")), ("ENODATA", "ENOTSUP"))
    ctime_ns = os.stat(f).st_ctime_ns
    os.setxattr(f, "user.a", b"1")
    equal(os.stat(f).st_ctime_ns, ctime_ns)
    equal(outcome(os.setxattr, f, "user.rgkv.ttl", b"5"), "EPERM")
    sync(a)
    assert int(os.getxattr(top_a, "user.rgkv.files")) >= 2
    os.removexattr(f, "user.a")
    equal(outcome(os.getxattr, f, "user.a"), "ENODATA")


@case
def a_synced_file_has_its_true_block_count(a: str, b: str) -> None:
    showings: dict[str, Callable[[str], Any]] = {
        "stat": os.stat, "chmod": lambda path: os.chmod(path, 0o600), "link": lambda path: os.link(path, f"{path}2"),
        "list": lambda path: os.listdir(a), "unlink": os.unlink}
    for name, show_estimate in showings.items():
        fd = os.open(f"{a}/{name}", os.O_CREAT | os.O_WRONLY)
        os.ftruncate(fd, 1 << 30)
        for _ in range(20): os.pwrite(fd, b"x", 0)
        show_estimate(f"{a}/{name}"), os.fsync(fd)
        equal((name, os.fstat(fd).st_blocks), (name, os.stat(f"{b}/stat").st_blocks))
        equal(cost(lambda: os.fstat(fd)), {})


@case
def the_block_count_after_a_change_is_final(a: str, b: str) -> None:
    """Samba refuses the reconnect to a durable handle if st_blocks has changed since the close."""
    kib, punch_hole = 1024, 3
    changes: dict[str, Callable[[int], Any]] = {
        "into a hole": lambda fd: os.pwrite(fd, b"x" * 8 * kib, 1024 * kib),
        "over data": lambda fd: os.pwrite(fd, b"x" * 8 * kib, 0),
        "beyond the end": lambda fd: os.pwrite(fd, b"x", 5000 * kib),
        "shorter": lambda fd: os.ftruncate(fd, 1000 * kib),
        "reserved": lambda fd: os.posix_fallocate(fd, 100 * kib, 200 * kib),
        "punched": lambda fd: checked(libc.fallocate(fd, punch_hole, ctypes.c_long(0), ctypes.c_long(8 * kib)))}
    for name, change in changes.items():
        fd = os.open(f"{a}/{name}", os.O_CREAT | os.O_RDWR)
        os.pwrite(fd, b"x", 0), os.pwrite(fd, b"x", 2048 * kib), os.fsync(fd)
        change(fd)
        blocks = os.fstat(fd).st_blocks
        os.fsync(fd)
        equal((name, blocks, blocks), (name, os.fstat(fd).st_blocks, os.stat(f"{b}/{name}").st_blocks))


@case
def a_set_mtime_outlasts_earlier_mapped_writes_but_not_later_ones(a: str, b: str) -> None:
    put(f"{a}/f", bytes(1 << 20))
    fd = os.open(f"{a}/f", os.O_RDWR)
    pages = mmap.mmap(fd, 0)
    for n, target in enumerate((fd, f"{a}/f"), 1):
        pages[:] = bytes([n]) * len(pages)
        os.utime(target, (n, n)), os.fsync(fd)
        equal((os.fstat(fd).st_mtime, os.stat(f"{b}/f").st_mtime, set(read(f"{b}/f"))), (n, n, {n}))
    pages[0] = 9
    os.fsync(fd)
    assert os.stat(f"{b}/f").st_mtime > 2
    pages[0] = 8
    os.ftruncate(fd, 1), os.fsync(fd)
    equal(read(f"{b}/f"), bytes([8]))


@case
def the_kernel_keeps_the_pages_of_a_copy_that_gets_its_mtime(a: str, b: str) -> None:
    fd = os.open(f"{a}/f", os.O_CREAT | os.O_WRONLY)
    os.write(fd, os.urandom(1 << 20)), os.utime(fd, (1, 1))
    equal(cost(lambda: read(f"{a}/f"))["read"], 0)


@case
def a_temporary_file_can_get_a_name(a: str, b: str) -> None:
    fd = os.open(a, os.O_TMPFILE | os.O_RDWR, 0o600)
    os.write(fd, b"value")
    equal((os.listdir(a), os.fstat(fd).st_nlink), ([], 0))
    os.link(f"/proc/self/fd/{fd}", "f", dst_dir_fd=os.open(a, os.O_RDONLY), follow_symlinks=True)
    os.fsync(fd)
    equal(read(f"{b}/f"), b"value")


@case
def a_refused_write_leaves_nothing_in_the_pages(a: str, b: str) -> None:
    old = b"o" * 8192
    put(f"{a}/f", old), sync(a)
    fd = os.open(f"{a}/f", os.O_RDWR)
    os.ftruncate(fd, 8 << 20), os.fsync(fd)
    mapping = mmap.mmap(fd, 8 << 20, mmap.MAP_SHARED, mmap.PROT_READ)
    mapping[:], os.pread(fd, 8 << 20, 0)
    os.setxattr(top_b, "user.rgkv.max", b"1K")
    try:
        offsets = iter(range(1 << 20, 8 << 20, 1 << 16))
        while outcome(os.pwrite, fd, b"n", next(offsets)) != "EDQUOT": os.fsync(fd)
        for size in 100, 4096, 20000:
            offset = next(offsets)
            equal(outcome(os.pwrite, fd, b"n" * size, offset), "EDQUOT")
            equal(os.pread(fd, size, offset), bytes(size))
            offset = next(offsets)
            equal(outcome(os.pwrite, fd, b"n" * size, offset), "EDQUOT")
            equal(mapping[offset:offset + size], bytes(size))
    finally:
        os.removexattr(top_b, "user.rgkv.max")


@case
@proc_uncovered()
def small_memory_makes_a_recent_kernel_forget_files(a: str, b: str) -> None:
    put(f"{top_a}/.ctrl/mount/options", b"cache_size=256K")
    try:
        for i in range(3000): os.mknod(f"{a}/{i}")
        sync(a)
        oldest = iter(range(1000))
        def lookups() -> int: return cost(lambda: os.stat(f"{a}/{next(oldest)}"))["lookup"]
        if KERNEL >= (6, 18):
            wait_until(20, lookups, "an old file is looked up again")
        else:  # Invalidating a dentry would detach its mounts. volume-memory.sh checks the memory use.
            equal(lookups(), 0)
        equal(len(os.listdir(a)), 3000)
    finally:
        put(f"{top_a}/.ctrl/mount/options", b"cache_size=128M")


def by_write(path: str) -> None: os.write(os.open(path, os.O_WRONLY), b"x")
def by_direct_write(path: str) -> None: os.write(os.open(path, os.O_WRONLY | os.O_DIRECT), ALIGNED)
def by_open(path: str) -> None: os.open(path, os.O_WRONLY | os.O_TRUNC)
def by_truncate(path: str) -> None: os.truncate(path, 1)
def by_fallocate(path: str) -> None: os.posix_fallocate(os.open(path, os.O_WRONLY), 0, 9000)
def by_empty_chown(path: str) -> None: os.chown(path, -1, -1)
def by_chown(path: str) -> None: os.chown(path, OWNER, -1)
def by_chgrp(path: str) -> None: os.chown(path, -1, os.getegid())


def put_capable(path: str) -> None:
    put(path), os.chown(path, OWNER, GROUP)
    os.setxattr(path, "security.capability", struct.pack("<5I", 0x2000001, 1 << 13, 0, 0, 0))


ALIGNED = mmap.mmap(-1, 4096)
MAKERS = {"file": put, "capable file": put_capable, "pipe": os.mkfifo, "directory": os.mkdir}
USERS = (0, 0), (OWNER, GROUP), (OWNER, OWNER), (MEMBER, GROUP), (OTHER, OTHER)


def modes_after_changes(top: str, has_direct_writes: bool) -> dict[str, str]:
    """The outcome of each change by each user, and the mode that remains."""
    results = {}
    changes = by_write, by_direct_write, by_open, by_truncate, by_fallocate, by_empty_chown, by_chown, by_chgrp
    modes = 0o4777, 0o2777, 0o2767, 0o6777, 0o6767, 0o6660
    for kind, change, mode, (uid, gid) in itertools.product(MAKERS, changes, modes, USERS):
        if "file" not in kind and "ch" not in change.__name__: continue
        name = f"{kind} {change.__name__} {mode:o} {uid}:{gid}"
        path = f"{top}/{name}"
        MAKERS[kind](path)
        if os.stat(path).st_uid != OWNER: os.chown(path, OWNER, GROUP)  # It would remove a capability.
        os.chmod(path, mode)
        os.setegid(gid), os.seteuid(uid)
        result = outcome(by_write if change == by_direct_write and not has_direct_writes else change, path)
        os.seteuid(0), os.setegid(0)
        results[name] = f"{result} {stat.S_IMODE(os.stat(path).st_mode):o}"
        os.closerange(3, 10)
    return results


@case
def setuid_and_setgid_are_cleared_as_on_a_local_disk(a: str, b: str) -> None:
    os.setgroups([])
    wanted = modes_after_changes(sys.argv[3], has_direct_writes=False)  # tmpfs has none before Linux 6.6.
    got = modes_after_changes(a, has_direct_writes=True)
    wrong = [f"{name}: {got[name]}, wanted {wanted[name]}" for name in wanted if got[name] != wanted[name]]
    assert not wrong, "\n".join(wrong)


def mode_after(path: str, mode: int, groups: list[int], change: Callable[[int], Any]) -> str:
    """OTHER, with these supplementary groups, changes a file through a descriptor that root has opened."""
    put(path), os.chown(path, OWNER, GROUP), os.chmod(path, mode)
    fd = os.open(path, os.O_WRONLY)
    os.setgroups(groups), os.setegid(OTHER), os.seteuid(OTHER)
    change(fd)
    os.seteuid(0), os.setegid(0)
    return f"{stat.S_IMODE(os.fstat(fd).st_mode):o}"


def write_to(fd: int) -> None: os.write(fd, b"x")
def allocate(fd: int) -> None: os.posix_fallocate(fd, 0, 9000)
def shorten(fd: int) -> None: os.ftruncate(fd, 0)


@case
def setgid_stays_only_for_a_proven_member_of_the_group(a: str, b: str) -> None:
    for change, mode in itertools.product((write_to, allocate, shorten), (0o2660, 0o6660)):
        equal(mode_after(f"{a}/f", mode, [], change), "660")
        is_proven = change != shorten and mode == 0o2660  # ext4 keeps the bit in the other cases, too.
        equal(mode_after(f"{a}/f", mode, [GROUP], change), "2660" if is_proven else "660")


@case
def a_stranger_clears_no_bit_of_a_file_that_is_open_for_writing(a: str, b: str) -> None:
    path = f"{a}/f"
    equal(mode_after(path, 0o6755, [], lambda fd: os.chown(path, -1, -1)), "6755")
    allocate(os.open(path, os.O_WRONLY))
    equal(stat.S_IMODE(os.stat(path).st_mode), 0o6755)
