"""Looks for the bytes of random files in the directory of a REPLICA.

    extents.py hold FILE REPLICA          succeeds if at least half of FILE is in extents that have left the log
    extents.py only DIRECTORY REPLICA     succeeds if the extent files hold nothing but the files of DIRECTORY
    extents.py flip|truncate|delete FILE REPLICA    damages an extent of FILE, and prints the path of the extent file
    extents.py ruin FILE REPLICA                    flips a bit in each sampled extent of FILE
    extents.py flip-disk FILE REPLICA IMAGE         flips one in the disk's image; the page cache keeps the right bytes
    extents.py flip-logged FILE REPLICA             flips several in a segment that the log still has
    extents.py unreadable FILE REPLICA CONTROL      makes a block of an extent unreadable on a sick-disk
    extents.py lose FILE REPLICA...       flips the same byte of FILE in each replica, and prints its offset in FILE
    extents.py lose-first FILE REPLICA...           the same, as near to the beginning of FILE as possible
    extents.py holes REPLICA...           succeeds if an extent file has a hole between two extents
    extents.py pattern NAME               prints 2 MiB that get extents, although gzip compresses them
"""
import fcntl
import hashlib
import os
import struct
import sys
from pathlib import Path

ROW_BYTES = 64 << 10
BLOCK_BYTES = 4096
SAMPLE_BYTES = 16
SAMPLES = 16
FIBMAP = 1
OWN_SEGMENT_FIRST = 1 << 31


def extent_files(replica: Path) -> list[Path]:
    return sorted(replica.glob("table.*/extents/*.ext"))


def read_if_there(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""


def read_tables(replica: Path) -> bytes:
    """A compaction may replace files meanwhile."""
    while True:
        paths = set(replica.glob("table.*/*.sst"))
        data = b"".join(map(read_if_there, paths))
        if paths == set(replica.glob("table.*/*.sst")):
            return data


def places(original: Path, replica: Path, logged: bool = False) -> list[tuple[Path, int]]:
    """The extent file and the offset of each sample that is in no table file, and in the log only if `logged`."""
    content = original.read_bytes()
    oldest_logged = min(int(path.stem, 16) for path in replica.glob("wal/*.wal"))
    files = {path: read_if_there(path) for path in extent_files(replica)
             if logged == (oldest_logged <= int(path.stem, 16) < OWN_SEGMENT_FIRST)}
    tables = read_tables(replica)
    found = []
    for number in range(SAMPLES):
        start = len(content) * number // SAMPLES + ROW_BYTES // 2
        sample = content[start:start + SAMPLE_BYTES]
        if sample not in tables:
            found += [(path, at) for path, data in files.items() if (at := data.find(sample)) >= 0][:1]
    return found


def check_only(directory: Path, replica: Path) -> None:
    """Holes read as zeros. Dead bytes stay in the blocks at the ends of an extent, so only two dead samples count."""
    live = b"".join(path.read_bytes() for path in directory.iterdir())
    for path in extent_files(replica):
        data = path.read_bytes()
        if not data.strip(b"\0"):
            sys.exit(f"{path} is empty")
        for at in range(0, len(data), 2 * ROW_BYTES):
            samples = [data[start:start + SAMPLE_BYTES] for start in (at, at + 3 * BLOCK_BYTES)]
            if all(map(any, samples)) and not any(sample in live for sample in samples):
                sys.exit(f"{path} has dead bytes at {at}")


def flip(path: Path, at: int) -> None:
    with path.open("r+b") as file:
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1]), at)


def lose(original: Path, replicas: list[Path], first: bool) -> int:
    content = original.read_bytes()
    found = [{content.index(path.read_bytes()[at:at + SAMPLE_BYTES]): (path, at) for path, at in places(original, r)}
             for r in replicas]
    common = sorted(set(found[0]).intersection(*found))
    offset = common[0 if first else len(common) // 2]
    for place_of in found:
        flip(*place_of[offset])
    return offset


def flip_disk(path: Path, at: int, image: Path) -> None:
    with path.open("rb") as file:
        block, = struct.unpack("i", fcntl.ioctl(file, FIBMAP, struct.pack("i", at // BLOCK_BYTES)))
    flip(image, block * BLOCK_BYTES + at % BLOCK_BYTES)


def has_inner_hole(path: Path) -> bool:
    with path.open("rb") as file:
        data = file.read()
        first, end = len(data) - len(data.lstrip(b"\0")), len(data.rstrip(b"\0"))
        return first < end and os.lseek(file.fileno(), first, os.SEEK_HOLE) < end


def pattern(name: str) -> bytes:
    """Each block begins with its number, so no two rows are equal. The period is longer than a volume's rows."""
    noise = hashlib.shake_128(name.encode()).digest(4 * BLOCK_BYTES + 1) * 128
    return b"".join(struct.pack("<i", at) + noise[at + 4:at + BLOCK_BYTES] for at in range(0, 2 << 20, BLOCK_BYTES))


def main(verb: str, original: Path, replica: Path) -> None:
    if verb == "only":
        check_only(original, replica)
        return
    found = places(original, replica, verb == "flip-logged")
    if len(found) < SAMPLES // 2:
        sys.exit(f"only {len(found)} of {SAMPLES} samples of {original} are in extents of {replica}")
    if verb == "hold":
        return
    if verb == "ruin":
        for place in found:
            flip(*place)
        return
    path, at = found[len(found) // 2]
    if verb == "flip":
        flip(path, at)
    elif verb == "flip-logged":  # A row that was stored whole is in no table file yet, so some samples are no extents.
        for place in found:
            if place[0] == path:
                flip(*place)
    elif verb == "unreadable":
        Path(sys.argv[4], f"bad-{path.stat().st_ino}").symlink_to(str(at - at % BLOCK_BYTES))
    elif verb == "flip-disk":
        flip_disk(path, at, Path(sys.argv[4]))
    elif verb == "truncate":
        os.truncate(path, at)
    else:
        assert verb == "delete"
        path.unlink()
    print(path)


if sys.argv[1] == "holes":
    sys.exit(not any(has_inner_hole(path) for replica in sys.argv[2:] for path in extent_files(Path(replica))))
elif sys.argv[1] in ("lose", "lose-first"):
    print(lose(Path(sys.argv[2]), list(map(Path, sys.argv[3:])), first=sys.argv[1] == "lose-first"))
elif sys.argv[1] == "pattern":
    sys.stdout.buffer.write(pattern(sys.argv[2]))
else:
    main(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
