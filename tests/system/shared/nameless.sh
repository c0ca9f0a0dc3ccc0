#!/bin/bash
# A file without a name stays in the cluster while it is open, and works like any other. RGKVFS_FULL=1 also waits until
# the grace period is over.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 400
ip link set lo up
nodes_as_another_user
one_group
mount_start b || exit 1
mkdir -p "$m/whole" "$m/top/invited"
invite guest top/invited
mount_start invited "key=$work/keys/guest" || exit 1
echo "reader read top/invited" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/keys/reader")
mount_start reader "key=$work/keys/reader,ro" || exit 1

cat >"$work/both.py" <<'PY'
import fcntl, mmap

def removed(path, remover):
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
    os.unlink(remover)
    return fd

@case
def a_removed_file_is_written_cut_and_mapped(a, b):
    for remover in a, b:
        fd = removed(f"{a}/f", f"{remover}/f")
        os.write(fd, b"x" * 300000), os.ftruncate(fd, 200000), os.posix_fallocate(fd, 0, 250000)
        os.fchmod(fd, 0o640), os.setxattr(fd, "user.a", b"value")
        if KERNEL >= (6, 6):
            with mmap.mmap(fd, 250000) as pages:
                pages[:3] = b"map"
                pages.flush()
        else:  # Older kernels have no shared mappings on this mount.
            os.pwrite(fd, b"map", 0)
        st = os.fstat(fd)
        equal((st.st_size, st.st_nlink, st.st_mode & 0o777, os.getxattr(fd, "user.a")), (250000, 0, 0o640, b"value"))
        assert os.pread(fd, 300000, 0) == b"map" + b"x" * 199997 + bytes(50000)
        os.close(fd)
        equal(os.listdir(b), [])

@case
def two_mounts_share_a_file_that_a_rename_has_replaced(a, b):
    put(f"{a}/f", b"old")
    here, there = os.open(f"{a}/f", os.O_RDWR | os.O_APPEND), os.open(f"{b}/f", os.O_RDWR | os.O_APPEND)
    replace(f"{b}/f", b"new")
    os.write(here, b" here"), os.write(there, b" there")
    equal(os.pread(here, 99, 0), b"old here there")
    os.close(here)
    equal((read(f"/proc/self/fd/{there}"), read(f"{a}/f")), (b"old here there", b"new"))
    os.close(there)

@case
def a_removed_file_outlives_its_directory(a, b):
    os.mkdir(f"{a}/d")
    fd = os.open(f"{a}/d/f", os.O_RDWR | os.O_CREAT)
    os.write(fd, b"one"), os.unlink(f"{a}/d/f"), os.rmdir(f"{a}/d"), os.write(fd, b" two")
    equal(os.pread(fd, 99, 0), b"one two")
    os.close(fd)

@case
def fstat_of_a_removed_file_shows_buffered_writes_and_no_link(a, b):
    for remover in a, b:
        fd = removed(f"{a}/f", f"{remover}/f")
        os.write(fd, b"x" * 4096), os.write(fd, b"x" * 4096)
        st = os.fstat(fd)
        equal((st.st_size, st.st_nlink, os.lseek(fd, 0, os.SEEK_END)), (8192, 0, 8192))
        os.close(fd)

def temporary(directory):
    """Ends the case if the kernel has no O_TMPFILE for FUSE."""
    fd = outcome(os.open, directory, os.O_RDWR | os.O_TMPFILE, 0o640)
    if fd == "EOPNOTSUPP" and KERNEL < (6, 1):
        os._exit(0)
    return fd

def give_name(fd, path): os.link(f"/proc/self/fd/{fd}", path, src_dir_fd=fd, follow_symlinks=True)

@case
def a_new_name_shows_all_that_was_written_to_the_open_file(a, b):
    for size in 8192, 3 << 20:
        for flags in os.O_RDWR | os.O_EXCL, os.O_WRONLY | os.O_TRUNC:
            put(f"{a}/f", b"old")
            if flags & os.O_TRUNC: put(f"{a}/f.new", b"left over")
            fd = os.open(f"{a}/f.new", os.O_CREAT | flags)
            os.write(fd, b"x" * size), os.rename(f"{a}/f.new", f"{a}/f")
            equal(len(read(f"{b}/f")), size)
            os.close(fd)
    fd = temporary(a)
    os.write(fd, b"x" * 8192), give_name(fd, f"{a}/named")
    equal(len(read(f"{b}/named")), 8192)

@case
def a_lock_on_a_temporary_file_holds_when_it_has_a_name(a, b):
    fd = temporary(a)
    fcntl.flock(fd, fcntl.LOCK_EX), os.write(fd, b"mine"), give_name(fd, f"{a}/lock")
    others = [os.open(f"{mount}/lock", os.O_RDWR) for mount in (a, b)]
    equal([outcome(fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB) for other in others], ["EAGAIN"] * 2)
    os.close(fd)
    for other in others: fcntl.flock(other, fcntl.LOCK_EX), os.close(other)

@case
def a_temporary_file_gets_a_name(a, b):
    fd = temporary(a)
    os.write(fd, b"x" * 3000000)
    equal((os.fstat(fd).st_nlink, os.listdir(b)), (0, []))
    give_name(fd, f"{a}/named")
    os.write(fd, b"y"), os.fsync(fd)
    equal((os.fstat(fd).st_nlink, os.stat(f"{b}/named").st_ino), (1, os.fstat(fd).st_ino))
    os.close(fd)
    assert read(f"{b}/named") == b"x" * 3000000 + b"y"
PY
cases "$m/whole" "$work/b/whole" <"$work/both.py" || fail "the cases on mounts of the whole cluster"
cases "$work/invited" "$work/b/top/invited" <"$work/both.py" || fail "the cases with an invited key"

check "a removed file takes an upload of 70 MiB, as nginx buffers it" python3 - "$m/whole" <<'PY'
import os, sys
fd = os.open(sys.argv[1] + "/body", os.O_RDWR | os.O_CREAT | os.O_EXCL)
os.unlink(sys.argv[1] + "/body")
for i in range(70): os.write(fd, bytes([i]) * (1 << 20))
sys.exit(any(os.pread(fd, 1 << 20, i << 20) != bytes([i]) * (1 << 20) for i in range(70)))
PY

for dir in limited top/limited; do
    mkdir "$m/$dir"
    invite "${dir/\//-}" "$dir max=8M"
    mount_start "${dir/\//-}" "key=$work/keys/${dir/\//-}" || exit 1
    check "removed files count for the limit of $dir until they are closed" python3 - "$work/${dir/\//-}" <<'PY'
import errno, os, sys, time
def fill():
    """Returns a removed file of 3 MiB, or None if that is too much."""
    fd = -1
    try:
        fd = os.open(sys.argv[1] + "/f", os.O_RDWR | os.O_CREAT | os.O_EXCL)
        os.unlink(sys.argv[1] + "/f")
        for _ in range(3): os.write(fd, b"x" * (1 << 20)), os.fsync(fd)
        return fd
    except OSError as e: assert e.errno == errno.EDQUOT, e
    try: os.close(fd)
    except OSError: pass
first, second = fill(), fill()
assert first and second and not fill(), "the limit does not hold"
os.close(first), os.close(second)
while not fill(): time.sleep(.2)
PY
done

mkdir "$m/limited-names"
check "a file whose writes were refused replaces nothing" python3 - "$m/limited-names" <<'PY'
import errno, os, sys
os.chdir(sys.argv[1])
os.setxattr(".", "user.rgkv.max", b"64K")
with open("f", "wb") as f: f.write(b"old")
fd = os.open("f.new", os.O_WRONLY | os.O_CREAT | os.O_EXCL)
calls = (os.write, fd, b"x" * 131072), (os.rename, "f.new", "f"), (os.rename, "f.new", "f"), (os.link, "f.new", "g")
for call, *args in calls:
    try: call(*args), sys.exit(f"{call.__name__} has succeeded")
    except OSError as e: assert e.errno == errno.EDQUOT, e
assert open("f", "rb").read() == b"old"
os.unlink("f.new")
PY

# The programs do nothing meanwhile, so only the mounts' own checks can keep their files.
check "idle programs keep their files, also with a key for reading and over an upgrade" \
    python3 - "$m" "$work/b" "$work/reader" "$rgkvfs" <<'PY'
import mmap, os, re, subprocess, sys, time
a, b, reader, rgkvfs = sys.argv[1:]
old = os.urandom(500000)
def pins():
    found = re.findall(r'^rgkv_\w*requests\w*\{.*op="pin".*\} (\d+)', open(f"{a}/.ctrl/metrics").read(), re.M)
    return sum(map(int, found))
def path(mount, name): return f"{mount}/{name}" if mount == reader else f"{mount}/top/invited/{name}"
for name in "removed", "replaced", "patched", "written", "begun":
    with open(path(a, name), "wb") as f: f.write(old)
names = "removed", "replaced", "patched"
readers = [os.open(path(mount, name), os.O_RDONLY) for mount in (b, reader) for name in names]
pages = [mmap.mmap(fd, 0, mmap.MAP_PRIVATE, mmap.PROT_READ) for fd in readers]
assert all(p[0] == old[0] for p in pages)
writer = os.open(path(b, "written"), os.O_RDWR)
begun = os.open(path(b, "begun"), os.O_RDWR)
assert os.read(begun, 1) == old[:1]
before = pins()
with open(path(a, "begun"), "wb") as f: f.write(b"new")
while pins() == before: time.sleep(.2)
before = pins()
os.unlink(path(a, "removed")), os.unlink(path(a, "written"))
with open(path(a, "replaced"), "wb") as f: f.write(b"new")
with open(path(a, "patched"), "r+b") as f: f.write(b"!")
while pins() < before + 5: time.sleep(.2)
time.sleep(70 if os.environ.get("RGKVFS_FULL") else 0) # The store forgets the version before the patch.
with open(path(a, "patched"), "wb") as f: f.write(b"new")
while pins() < before + 7: time.sleep(.2)
subprocess.run([rgkvfs, "upgrade", b], check=True)
time.sleep(70 if os.environ.get("RGKVFS_FULL") else 0)
assert os.read(begun, 600000) == old[1:]
os.pwrite(writer, b"end", len(old))
sys.exit(any(p[1:] != old[1:] for p in pages) or os.pread(writer, 600000, 0) != old + b"end")
PY
done_testing
