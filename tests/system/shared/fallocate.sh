#!/bin/bash
# fallocate(2) changes a file as on a local disk, and never undoes what another mount does meanwhile.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 180
nodes_as_another_user
one_group
mount_start b || exit 1
mount_start paged cache=60 || exit 1

cat >"$work/common.py" <<'PY'
import fcntl, mmap, random, tempfile

GROW, KEEP_SIZE, PUNCH, ZERO, COLLAPSE = 0, 1, 3, 16, 8
MIB = 1 << 20

def fallocate(fd, mode, offset, length):
    checked(libc.fallocate64(fd, mode, ctypes.c_int64(offset), ctypes.c_int64(length)))

def version(path): return os.getxattr(path, "user.rgkv.version")
PY
with_common() { cat "$work/common.py" - | cases "$@"; }

cat >"$work/local.py" <<'PY'
def on_disk(fd, mode, offset, length):
    """tmpfs lacks FALLOC_FL_ZERO_RANGE."""
    if mode & ZERO: fallocate(fd, PUNCH, offset, length)
    fallocate(fd, mode & ~ZERO, offset, length)

@case
def random_calls_give_the_file_of_a_local_disk(a, b):
    for seed in range(400 if FULL else 12):
        r, path, local = random.Random(seed), f"{a}/{seed}", tempfile.NamedTemporaryFile()
        scale = 3 * MIB if seed % 6 == 5 else r.choice([100, 20000, 300000])
        if r.random() < 0.6:
            old = r.randbytes(r.choice([0, scale]))
            put(path, old), put(local.name, old)
        flags = os.O_CREAT | r.choice([os.O_RDWR, os.O_WRONLY]) | r.choice([0, 0, os.O_TRUNC, os.O_APPEND])
        ours, theirs = os.open(path, flags), os.open(local.name, flags)
        removed_at = r.randrange(30)
        for i in range(10):
            offset, length = r.randrange(scale), 1 + r.randrange(scale)
            mode, what = r.choice([GROW, KEEP_SIZE, PUNCH, ZERO, ZERO | KEEP_SIZE]), r.random()
            if i == removed_at: os.unlink(path)
            if what < 0.6: fallocate(ours, mode, offset, length), on_disk(theirs, mode, offset, length)
            elif what < 0.7: os.ftruncate(ours, offset * (i % 2)), os.ftruncate(theirs, offset * (i % 2))
            else:
                data = r.randbytes(length)
                os.pwrite(ours, data, offset), os.pwrite(theirs, data, offset)
            equal((seed, i, os.fstat(ours).st_size), (seed, i, os.fstat(theirs).st_size))
            if flags & os.O_RDWR and r.random() < 0.4:
                assert os.pread(ours, 99 * scale, 0) == read(local.name), f"seed {seed}, call {i}"
        os.close(ours), os.close(theirs)
        assert removed_at < 10 or read(f"{b}/{seed}") == read(local.name), f"seed {seed}"

@case
def a_mapping_shows_the_zeros_and_keeps_its_other_changes(a, b):
    put(f"{a}/f", b"x" * 20000)
    fd = os.open(f"{a}/f", os.O_RDWR)
    mapping = outcome(mmap.mmap, fd, 20000)
    if mapping == "ENODEV": return  # Linux 6.1 has no shared mappings with direct I/O.
    mapping[:] = b"m" * 20000
    fallocate(fd, PUNCH, 100, 10000), fallocate(fd, GROW, 0, 30000)
    wanted = b"m" * 100 + bytes(10000) + b"m" * 9900
    equal(mapping[:], wanted)
    mapping.close(), os.close(fd)
    equal(read(f"{b}/f"), wanted + bytes(10000))
PY
check "as on a local disk" with_common "$m" "$work/b" <"$work/local.py"
check "also with cache=S" with_common "$work/paged" "$work/b" <"$work/local.py"

check "beside another mount" with_common "$m" "$work/b" <<'PY'
@case
def growth_keeps_what_another_mount_appends_meanwhile(a, b):
    put(f"{a}/f")
    def appender():
        fd = os.open(f"{b}/f", os.O_WRONLY | os.O_APPEND)
        yield
        for _ in range(300): os.write(fd, b"+" * 10)
    other, fd = Process(appender), os.open(f"{a}/f", os.O_WRONLY)
    os.write(other.go, b".")
    for _ in range(100): fallocate(fd, GROW, os.stat(f"{a}/f").st_size, 1)
    other.wait()
    equal(read(f"{a}/f").count(b"+"), 3000)

@case
def a_punch_does_not_undo_the_truncation_of_another_mount(a, b):
    def truncater():
        while True:
            yield
            os.truncate(f"{b}/f", 10)
    other = Process(truncater)
    for i in range(40):
        put(f"{a}/f", b"x" * 5000)
        fd = os.open(f"{a}/f", os.O_WRONLY)
        os.write(other.go, b"."), time.sleep(i * 0.00002)
        fallocate(fd, PUNCH, 100, 1000)
        other.wait(), os.close(fd)
        equal(read(f"{a}/f"), b"x" * 10)

@case
def two_mounts_allocate_a_new_file_and_write_their_halves(a, b):
    first = os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT)
    os.fsync(first)
    second = os.open(f"{b}/f", os.O_WRONLY)
    for fd in first, second: fallocate(fd, GROW, 0, 4 * MIB)
    os.pwrite(second, b"2" * 2 * MIB, 2 * MIB), os.pwrite(first, b"1" * 2 * MIB, 0)
    os.close(second), os.close(first)
    equal(read(f"{a}/f"), b"1" * 2 * MIB + b"2" * 2 * MIB)

@case
def calls_without_an_effect_change_nothing(a, b):
    put(f"{a}/f", b"x" * 65536), os.truncate(f"{a}/f", 3 * MIB)
    fd, before = os.open(f"{a}/f", os.O_WRONLY), version(f"{b}/f")
    fallocate(fd, GROW, 0, 100), fallocate(fd, KEEP_SIZE, 0, 9 * MIB), fallocate(fd, PUNCH, 65536, 1 << 50)
    equal([outcome(fallocate, fd, mode, 16 << 40, 1) for mode in (GROW, KEEP_SIZE, ZERO)], ["EFBIG"] * 3)
    equal(outcome(fallocate, fd, COLLAPSE, 0, 4096), "ENOTSUP")
    equal(version(f"{b}/f"), before)

@case
def a_file_grows_to_the_limit(a, b):
    fallocate(os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT), GROW, 1, (16 << 40) - 1)
    equal(os.stat(f"{b}/f").st_size, 16 << 40)
    os.unlink(f"{a}/f")

@case
def a_sparse_copy_stays_hidden_until_its_close(a, b):
    put(f"{a}/old", b"old")
    for name, flags, before in (("old", os.O_TRUNC, b"old"), ("new", os.O_CREAT, "ENOENT"),
                                ("exclusive", os.O_CREAT | os.O_EXCL, b"")):
        fd = os.open(f"{a}/{name}", os.O_WRONLY | flags)
        began = time.monotonic()
        os.write(fd, b"x" * 4096), fallocate(fd, PUNCH, 4096, 4096)
        seen = outcome(read, f"{b}/{name}")
        if time.monotonic() - began < 1 or seen != b"x" * 4096:  # A second's pause publishes the part.
            equal(seen, before)
        os.pwrite(fd, b"y" * 4096, 8192), os.close(fd)
        equal(read(f"{b}/{name}"), b"x" * 4096 + bytes(4096) + b"y" * 4096)

@case
def the_next_holder_of_a_lock_sees_the_change(a, b):
    put(f"{a}/f", b"xxx")
    first, second = os.open(f"{a}/f", os.O_RDWR), os.open(f"{b}/f", os.O_RDONLY)
    equal(os.read(second, 1), b"x")
    fcntl.flock(first, fcntl.LOCK_EX), fallocate(first, ZERO, 2, 2), fcntl.flock(first, fcntl.LOCK_UN)
    fcntl.flock(second, fcntl.LOCK_EX)
    equal(os.read(second, 9), b"x\0\0")

@case
def a_file_that_another_mount_has_removed_does_not_come_back(a, b):
    put(f"{a}/f", b"x")
    fd = os.open(f"{a}/f", os.O_WRONLY)
    os.unlink(f"{b}/f")
    fallocate(fd, GROW, 0, 9)
    equal((os.fstat(fd).st_size, os.listdir(b)), (9, []))

@case
def a_control_file_refuses(a, b):
    equal(outcome(fallocate, os.open(f"{top_a}/.ctrl/mount/options", os.O_WRONLY), GROW, 0, 1), "ENOTSUP")
PY

mkdir -p "$m/deep/box" # The quota of a deeper directory counts holes.
invite box "deep/box max=4M"
mount_start box "key=$work/keys/box" || exit 1
check "with a quota" with_common "$work/box" "$m/deep/box" <<'PY'
@case
def growth_beyond_the_quota_fails_at_once(a, b):
    fd = os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT)
    fallocate(fd, GROW, 0, MIB)
    equal(outcome(fallocate, fd, GROW, 0, 8 * MIB), "EDQUOT")
    os.write(fd, b"x"), os.close(fd)
    equal(read(f"{b}/f"), b"x" + bytes(MIB - 1))
PY
done_testing
