#!/bin/bash
# Large files and their holes, as programs see them.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 180
one_group
mount_start b || exit 1

check "holes" cases "$m" "$work/b" <<'PY'
import mmap, subprocess

KIB, MIB, GIB, TIB = (1 << n for n in (10, 20, 30, 40))
CHUNK, PUNCH = 64 * KIB, 3

def punch(fd, offset, length): checked(libc.fallocate64(fd, PUNCH, ctypes.c_int64(offset), ctypes.c_int64(length)))
def used(file): return os.stat(file).st_blocks * 512
def run(*command, **options): subprocess.run(command, check=True, **options)

def extents(fd):
    found, at = [], 0
    while (start := outcome(os.lseek, fd, at, os.SEEK_DATA)) != "ENXIO":
        at = os.lseek(fd, start, os.SEEK_HOLE)
        found.append((start, at))
    return found

def contents(path):
    with open(path, "rb") as f:
        fd = f.fileno()
        return os.fstat(fd).st_size, [(start, os.pread(fd, end - start, start)) for start, end in extents(fd)]

PLACES = (0, 4 * GIB - CHUNK, 4 * GIB, 3 * TIB)
def make_sparse(path):
    with open(path, "wb", buffering=0) as f:
        for i, at in enumerate(PLACES): os.pwrite(f.fileno(), bytes([1 + i]) * CHUNK, at)
        f.truncate(5 * TIB)
SPARSE = 5 * TIB, [(0, b"\1" * CHUNK), (4 * GIB - CHUNK, b"\2" * CHUNK + b"\3" * CHUNK), (3 * TIB, b"\4" * CHUNK)]

@case
def a_truncated_file_takes_no_space(a, b):
    for size in (10 * KIB, MIB, TIB, 16 * TIB):
        run("truncate", "-s", str(size), f"{a}/{size}")
        equal((contents(f"{b}/{size}"), used(f"{a}/{size}"), used(f"{b}/{size}")), ((size, []), 0, 0))
    equal(outcome(os.write, os.open(f"{a}/{16 * TIB}", os.O_WRONLY | os.O_APPEND), b"x"), "EFBIG")

@case
def unsent_writes_count_and_are_found(a, b):
    for flags in (os.O_RDWR, os.O_WRONLY):
        fd = os.open(f"{a}/{flags}", flags | os.O_CREAT)
        os.pwrite(fd, b"x" * CHUNK, 4 * CHUNK), os.pwrite(fd, b"y" * CHUNK, TIB)
        equal(used(fd), 2 * CHUNK)
        equal(extents(fd), [(4 * CHUNK, 5 * CHUNK), (TIB, TIB + CHUNK)])
        os.pwrite(fd, b"z" * CHUNK, GIB)
        equal((used(fd), extents(fd)[1]), (3 * CHUNK, (GIB, GIB + CHUNK)))
        punch(fd, 0, TIB)
        equal((used(fd), extents(fd)), (CHUNK, [(TIB, TIB + CHUNK)]))
        os.close(fd)

@case
def cp_and_tar_keep_holes(a, b):
    make_sparse(f"{a}/f")
    equal((contents(f"{b}/f"), used(f"{b}/f")), (SPARSE, 4 * CHUNK))
    run("cp", f"{a}/f", f"{a}/auto"), run("cp", "--sparse=always", f"{b}/f", f"{a}/always")
    os.mkdir(f"{a}/out"), run("tar", "-cSf", "f.tar", "f", cwd=a), run("tar", "-xf", "../f.tar", cwd=f"{a}/out")
    for name in ("auto", "always", "out/f"): equal((name, contents(f"{b}/{name}") == SPARSE), (name, True))

@case
def a_rename_to_other_shards_keeps_holes(a, b):
    make_sparse(f"{a}/f")
    path = f"{a}/f"
    for i in range(3):
        os.rename(path, path := f"{top_a}/sparse{i}")
    os.rename(path, f"{a}/g")
    equal((contents(f"{b}/g"), used(f"{b}/g")), (SPARSE, 4 * CHUNK))

@case
def a_reader_and_a_snapshot_keep_the_holes_of_their_version(a, b):
    make_sparse(f"{a}/f")
    os.mkdir(f"{top_a}/.snapshots/holes")
    reader = os.open(f"{b}/f", os.O_RDONLY)
    equal(os.read(reader, 1), b"\1")
    put(f"{a}/f", b"n" * CHUNK)
    equal((os.lseek(reader, 5 * GIB, os.SEEK_DATA), os.read(reader, 1)), (3 * TIB, b"\4"))
    equal(extents(reader), [(0, CHUNK)])  # A pass from the beginning sees the newest version.
    old = f"{top_a}/.snapshots/holes/{os.path.relpath(a, top_a)}/f"
    equal((contents(old), used(old)), (SPARSE, 4 * CHUNK))
    run("cp", old, f"{a}/restored")
    equal(contents(f"{b}/restored"), SPARSE)

@case
def a_reader_sees_a_hole_that_another_mount_has_punched(a, b):
    make_sparse(f"{a}/f")
    reader = os.open(f"{b}/f", os.O_RDONLY)
    equal(os.read(reader, 1), b"\1")
    punch(os.open(f"{a}/f", os.O_WRONLY), CHUNK, 16 * TIB)
    equal((outcome(os.lseek, reader, 5 * GIB, os.SEEK_DATA), os.pread(reader, 1, 3 * TIB)), ("ENXIO", b"\0"))

@case
def copy_file_range_clones_more_than_one_call_can_copy(a, b):
    with open(f"{a}/f", "wb") as f: f.write(b"head"), f.seek(9 * GIB), f.write(b"tail")
    source, copy, done = os.open(f"{a}/f", os.O_RDONLY), os.open(f"{a}/copy", os.O_WRONLY | os.O_CREAT), 0
    while n := os.copy_file_range(source, copy, 1 << 62):
        done += n
        equal((os.stat(f"{b}/copy").st_size, used(f"{b}/copy") < MIB), (done, True))
    equal(contents(f"{b}/copy"), contents(f"{b}/f"))

@case
def a_limit_counts_no_holes_and_a_punch_makes_room(a, b):
    os.mkdir(top := f"{top_a}/limited"), os.setxattr(top, "user.rgkv.max", b"1M")
    make_sparse(f"{top}/f")
    fd = os.open(f"{top}/f", os.O_WRONLY | os.O_SYNC)
    equal(int(os.getxattr(top, "user.rgkv.bytes")), 4 * CHUNK)
    os.pwrite(fd, b"x" * 11 * CHUNK, GIB)
    equal(outcome(os.pwrite, fd, b"x", TIB), "EDQUOT")
    punch(fd, GIB, CHUNK), os.pwrite(fd, b"x", TIB)

@case
def a_removed_file_keeps_its_holes(a, b):
    make_sparse(f"{a}/f")
    fd = os.open(f"{a}/f", os.O_RDWR)
    os.unlink(f"{a}/f"), punch(fd, 0, TIB), os.pwrite(fd, b"x" * CHUNK, 9 * TIB)
    equal((extents(fd), used(fd)), ([(3 * TIB, 3 * TIB + CHUNK), (9 * TIB, 9 * TIB + CHUNK)], 2 * CHUNK))

@case
def a_mapping_reaches_beyond_4_gib(a, b):
    make_sparse(f"{a}/f")
    with open(f"{b}/f", "rb") as f:
        mapping = mmap.mmap(f.fileno(), 2 * CHUNK, mmap.MAP_PRIVATE, mmap.PROT_READ, offset=4 * GIB - CHUNK)
    equal(mapping[CHUNK - 1 : CHUNK + 1], b"\2\3")

@case
def the_changed_pages_of_a_mapping_are_no_hole(a, b):
    fd = os.open(f"{a}/f", os.O_RDWR | os.O_CREAT)
    os.ftruncate(fd, 8 * MIB)
    mapping = outcome(mmap.mmap, fd, 8 * MIB)
    if mapping == "ENODEV": return  # Linux 6.1 has no shared mappings with direct I/O.
    mapping[5 * MIB] = 1
    assert used(f"{a}/f") and any(start <= 5 * MIB < end for start, end in extents(os.open(f"{a}/f", os.O_RDONLY)))
PY

# reads_thin_image MOUNT PATH: true if the image is right, and the mount has received less than an eighth of its size.
# `rchar` counts the bytes from all sockets, also from the local one.
reads_thin_image() {
    local io before
    io=/proc/$(mount_pid "$1")/io
    before=$(awk '/^rchar/ { print $2 }' "$io")
    cmp "$work/$1/$2" "$work/thin" && (($(awk '/^rchar/ { print $2 }' "$io") - before < 16 << 20))
}

head -c 1M /dev/urandom | dd of="$work/thin" bs=1M seek=127 iflag=fullblock status=none
mkdir "$m/images" && cp --sparse=always "$work/thin" "$m/images/thin" && mkdir "$m/.snapshots/night" || die "no image"
check "the holes of a file are not transferred" reads_thin_image b images/thin
check "nor are those of a snapshot" reads_thin_image b .snapshots/night/images/thin
mount_start v volume=images || exit 1
check "nor those of a volume" reads_thin_image v thin
done_testing
