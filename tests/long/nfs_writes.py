"""nfs_writes.py OVER_NFS DIRECT STATS VERSION KIND: checks that an NFS client's large writes need few round trips, and
leave no outdated pages in the server's kernel. DIRECT is the same directory without NFS, and STATS is the file with the
export's counters."""
import mmap
import os
import sys

over_nfs, direct, stats, version, kind = sys.argv[1:]
path, other_path = f"{over_nfs}/written", f"{direct}/written"
MIB = 1 << 20
ROUND_TRIPS_PER_MIB = 16
failures = []


def round_trips() -> int:
    with open(stats) as f:
        return next(int(line.split()[1]) for line in f if line.startswith("round_trips "))


def stored() -> bytes:
    with open(other_path, "rb") as f:
        return f.read()


def change_elsewhere(data: bytes, offset: int) -> None:
    """Writes without NFS, and restores the mtime, so that the server's kernel cannot notice the change."""
    with open(other_path, "r+b", buffering=0) as f:
        before = os.fstat(f.fileno())
        os.pwrite(f.fileno(), data, offset)
    os.utime(other_path, ns=(before.st_atime_ns, before.st_mtime_ns))


def expect(what: str, holds: bool) -> None:
    if not holds:
        failures.append(what)


def try_large_write(how: str, flags: int, offset: int = 0, is_limited: bool = True) -> None:
    data = os.urandom(2 * MIB)
    fd = os.open(path, flags | os.O_CREAT | os.O_TRUNC)
    before = round_trips()
    os.pwrite(fd, data, offset)
    os.fsync(fd)
    cost = (round_trips() - before) / 2
    os.close(fd)
    print(f"figure round_trips_per_mib_{kind}_{version}_{how} {cost}")
    expect(f"a {how} write needs few round trips", cost <= ROUND_TRIPS_PER_MIB or not is_limited)
    expect(f"a {how} write is stored", stored() == bytes(offset) + data)


def try_one_page() -> None:
    fd = os.open(path, os.O_WRONLY | os.O_TRUNC | os.O_DIRECT)
    os.pwrite(fd, b"a" * 4096, 0)
    change_elsewhere(b"b" * 100, 100)
    os.pwrite(fd, b"c" * 100, 200)
    os.close(fd)
    expect("two writers share a page", stored() == b"a" * 100 + b"b" * 100 + b"c" * 100 + b"a" * 3796)


def try_reading_back() -> None:
    """O_DIRECT bypasses the client's cache, so each read shows what the server returns."""
    fd = os.open(path, os.O_RDWR | os.O_TRUNC | os.O_DIRECT)
    page = mmap.mmap(-1, 4096)
    os.pwrite(fd, b"a" * 65536, 0)
    for byte in b"b", b"c":
        change_elsewhere(byte * 4096, 8192)
        if version == "3":  # Its server reads through a read-only file, which follows only what the mount has seen.
            os.close(os.open(path, os.O_RDONLY))
        os.preadv(fd, [page], 8192)
        expect(f"a writer reads the change {byte!r} of another writer", page[:] == byte * 4096)
    os.close(fd)


try_large_write("cached", os.O_WRONLY)
try_large_write("stable", os.O_WRONLY | os.O_DIRECT | os.O_SYNC)
try_large_write("misaligned", os.O_WRONLY | os.O_DIRECT, offset=1001)
# Only NFS 4 passes O_RDWR on to the mount, where such a file keeps direct I/O (fuse/shared/ops/ops_file.c).
try_large_write("read_write", os.O_RDWR, is_limited=version == "3" or kind == "volume")
try_one_page()
try_reading_back()
os.unlink(path)
sys.exit("\n".join(failures) or None)
