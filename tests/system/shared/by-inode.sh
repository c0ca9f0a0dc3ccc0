#!/bin/bash
# An open file, a working directory and a cached directory keep their identity when another mount renames, links or
# removes names. The same cases run on a mount of the whole cluster, on one with -o prefix and on one with an invited
# key.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 240
ip link set lo up
nodes_as_another_user
one_group
mount_start b || exit 1
mkdir "$m/whole" "$m/prefix" "$m/invited"
invite guest invited
mount_start prefix prefix=prefix || exit 1
mount_start invited "key=$work/keys/guest" || exit 1

cat >"$work/below.py" <<'PY'
import stat, subprocess

def two_names(a, b, flags):
    """Opens the first of two names, and lets the mount see the second one last."""
    put(f"{a}/first", b"old")
    os.link(f"{a}/first", f"{a}/second")
    fd = os.open(f"{a}/first", flags)
    os.stat(f"{a}/second")
    return fd

@case
def a_whole_write_goes_to_the_open_file_when_its_other_name_is_replaced(a, b):
    fd = two_names(a, b, os.O_WRONLY | os.O_TRUNC)
    replace(f"{b}/second", b"stranger")
    os.write(fd, b"mine"), os.close(fd)
    equal((read(f"{b}/first"), read(f"{b}/second")), (b"mine", b"stranger"))

@case
def ftruncate_empties_the_open_file_when_its_other_name_is_replaced(a, b):
    fd = two_names(a, b, os.O_RDWR)
    replace(f"{b}/second", b"stranger")
    os.ftruncate(fd, 0), os.fsync(fd)
    equal((read(f"{b}/first"), read(f"{b}/second")), (b"", b"stranger"))

@case
def a_read_at_the_end_stays_in_the_open_file_when_its_other_name_is_replaced(a, b):
    fd = two_names(a, b, os.O_RDONLY)
    equal(os.read(fd, 99), b"old")
    replace(f"{b}/second", b"stranger")
    equal([os.read(fd, 99) for _ in range(3)], [b""] * 3)

@case
def a_file_can_be_written_when_its_other_name_is_removed(a, b):
    fd = two_names(a, b, os.O_WRONLY | os.O_TRUNC)
    os.unlink(f"{b}/second")
    os.write(fd, b"mine"), os.close(fd)
    equal(read(f"{b}/first"), b"mine")

def rotated(a, b, flags):
    """Opens a log, which the other mount renames and makes anew. This mount has seen the new one."""
    put(f"{a}/log", b"old")
    fd = os.open(f"{a}/log", flags)
    os.rename(f"{b}/log", f"{b}/log.1")
    put(f"{b}/log", b"the next log")
    os.stat(f"{a}/log")
    return fd

def logs(b): return read(f"{b}/log.1"), read(f"{b}/log")

@case
def a_whole_write_follows_a_rename(a, b):
    put(f"{a}/out", b"old")
    fd = os.open(f"{a}/out", os.O_WRONLY | os.O_TRUNC)
    os.rename(f"{b}/out", f"{b}/out.1")
    os.write(fd, b"mine"), os.close(fd)
    equal((os.listdir(b), read(f"{b}/out.1")), (["out.1"], b"mine"))

@case
def a_whole_write_goes_to_the_rotated_log(a, b):
    fd = rotated(a, b, os.O_WRONLY | os.O_TRUNC)
    os.write(fd, b"mine"), os.close(fd)
    equal(logs(b), (b"mine", b"the next log"))

@case
def a_large_whole_write_goes_to_the_rotated_log(a, b):
    fd, value = rotated(a, b, os.O_WRONLY | os.O_TRUNC), os.urandom(3 << 20)
    os.write(fd, value), os.close(fd)
    equal(logs(b), (value, b"the next log"))

@case
def a_write_in_place_goes_to_the_rotated_log(a, b):
    fd = rotated(a, b, os.O_RDWR)
    os.pwrite(fd, b"L", 1), os.close(fd)
    equal(logs(b), (b"oLd", b"the next log"))

@case
def lseek_finds_the_end_of_the_rotated_log(a, b):
    fd = rotated(a, b, os.O_RDONLY)
    with open(f"{b}/log.1", "ab") as f: f.write(b"er")
    equal(os.lseek(fd, 0, os.SEEK_END), 5)

@case
def attributes_go_to_the_rotated_log(a, b):
    fd = rotated(a, b, os.O_RDONLY)
    os.fchmod(fd, 0o604), os.setxattr(fd, "user.k", b"v")
    equal((os.stat(f"{b}/log.1").st_mode & 0o777, os.listxattr(f"{b}/log.1"), os.listxattr(f"{b}/log")),
          (0o604, ["user.k"], []))

@case
def a_follower_gets_the_last_line_of_a_renamed_log(a, b):
    put(f"{b}/log", b"one\n")
    fd = os.open(f"{a}/log", os.O_RDONLY)
    equal([os.read(fd, 99), os.read(fd, 99)], [b"one\n", b""])
    os.rename(f"{b}/log", f"{b}/log.1")
    with open(f"{b}/log.1", "ab") as f: f.write(b"two\n")
    equal(os.read(fd, 99) + os.read(fd, 99), b"two\n")

@case
def an_append_to_a_replaced_file_stays_in_that_file(a, b):
    put(f"{a}/log", b"old")
    fd = os.open(f"{a}/log", os.O_WRONLY | os.O_APPEND)
    replace(f"{b}/log", b"stranger")
    equal((outcome(os.write, fd, b"line"), read(f"{b}/log")), (4, b"stranger"))

@case
def a_rename_to_the_old_name_of_an_open_directory_leaves_that_directory_alone(a, b):
    os.mkdir(f"{a}/x"), os.mkdir(f"{a}/other"), put(f"{a}/x/f")
    fd = os.open(f"{a}/x", os.O_RDONLY)
    os.rename(f"{b}/x", f"{b}/y")
    os.rename(f"{a}/other", f"{a}/x")
    equal((os.listdir(f"{a}/y"), os.listdir(fd)), (["f"], ["f"]))
    os.close(fd)
    equal(os.listdir(f"{a}/y"), ["f"])

@case
def a_directory_can_be_renamed_out_of_one_that_another_mount_moved(a, b):
    os.makedirs(f"{a}/x/y/z")
    os.rename(f"{b}/x/y", f"{b}/y")
    os.rename(f"{a}/y/z", f"{a}/z")
    equal((sorted(os.listdir(b)), os.listdir(f"{b}/y")), (["x", "y", "z"], []))

@case
def a_working_directory_and_its_open_files_follow_a_rename(a, b):
    os.mkdir(f"{a}/current"), os.chdir(f"{a}/current"), put("version", b"old")
    fd = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(fd, b"1")
    os.rename(f"{b}/current", f"{b}/previous")
    os.mkdir(f"{b}/current"), put(f"{b}/current/version", b"new")
    os.write(fd, b"2")
    equal(read("version"), b"old")
    os.unlink("version"), os.mkdir("made")
    equal((sorted(os.listdir(f"{b}/previous")), read(f"{b}/previous/log"), os.listdir(f"{b}/current")),
          (["log", "made"], b"12", ["version"]))

@case
def a_renamed_hard_link_shows_its_attributes_at_the_first_stat(a, b):
    os.mkdir(f"{b}/sub"), put(f"{b}/sub/x")
    for i in range(6):
        put(f"{b}/tmp", b"contents"), os.link(f"{b}/tmp", f"{b}/sub/{i}"), os.rename(f"{b}/tmp", f"{b}/{i}")
        if i % 2: os.unlink(f"{b}/sub/{i}")
    shown = lambda s: (s.st_size, s.st_mode, s.st_mtime_ns, s.st_nlink)
    for i in range(6):
        os.stat(f"{a}/sub/x") # the mount may now prefetch the names beside it
        equal(shown(os.stat(f"{a}/{i}")), shown(os.stat(f"{b}/{i}")))

# ---- descriptors that the kernel opens without the mount ----

@case
def a_removed_pipe_is_still_a_pipe(a, b):
    for remover in a, b:
        os.mkfifo(f"{a}/pipe")
        fd = os.open(f"{a}/pipe", os.O_RDWR)
        os.unlink(f"{remover}/pipe")
        os.write(fd, b"token")
        equal((stat.S_ISFIFO(os.fstat(fd).st_mode), os.fstat(fd).st_nlink, os.read(fd, 99)), (True, 0, b"token"))

@case
def an_o_path_descriptor_follows_a_rename(a, b):
    fd = rotated(a, b, os.O_PATH)
    equal((os.fstat(fd).st_size, read(f"/proc/self/fd/{fd}")), (3, b"old"))

@case
def an_o_path_descriptor_of_a_replaced_file_never_shows_the_new_one(a, b):
    for editor in a, b:
        put(f"{a}/f", b"old")
        fd, number = os.open(f"{a}/f", os.O_PATH), os.stat(f"{a}/f").st_ino
        replace(f"{editor}/f", b"stranger")
        equal((os.fstat(fd).st_ino, os.fstat(fd).st_size, os.fstat(fd).st_nlink), (number, 3, 0))
        got = outcome(read, f"/proc/self/fd/{fd}")
        assert got in (b"old", "ESTALE"), got
        outcome(put, f"/proc/self/fd/{fd}", b"lost")
        equal(read(f"{b}/f"), b"stranger")

@case
def a_bind_mounted_file_that_is_replaced_never_shows_the_new_one(a, b):
    target = sys.argv[3]
    for editor in a, b:
        put(f"{a}/conf", b"old"), put(target)
        subprocess.run(["mount", "--bind", f"{a}/conf", target], check=True)
        try:
            replace(f"{editor}/conf", b"stranger")
            equal(os.stat(target).st_size, 3)
            got = outcome(read, target)
            assert got in (b"old", "ESTALE"), got
        finally: checked(libc.umount2(target.encode(), 2))

# ---- positions in a directory ----

libc.opendir.restype = libc.readdir64.restype = ctypes.c_void_p
libc.telldir.restype = ctypes.c_long

class Stream:
    def __init__(self, path): self.dir = ctypes.c_void_p(libc.opendir(path.encode()))
    def tell(self): return libc.telldir(self.dir)
    def seek(self, position): libc.seekdir(self.dir, ctypes.c_long(position))
    def names(self, most):
        found = []
        while len(found) < most and (entry := libc.readdir64(self.dir)):
            name = ctypes.string_at(entry + 19).decode() # d_name
            if name not in (".", ".."): found.append(name)
        return found

@case
def seekdir_in_a_new_stream_skips_no_name_that_stayed(a, b):
    for i in range(60): os.mknod(f"{b}/{i:02}")
    position = 0
    while True:
        stream = Stream(a)
        stream.seek(position)
        batch, position = stream.names(16), stream.tell()
        if not batch: break
        for name in batch: os.unlink(f"{a}/{name}")
    equal(os.listdir(b), [])

@case
def seekdir_back_in_one_stream_skips_no_name_that_stayed(a, b):
    count = 9000 if FULL else 60 # the long form has more names than the mount keeps of a listing
    for i in range(count): os.mknod(f"{b}/{i:04}")
    stream = Stream(a)
    first, position, rest = stream.names(20), stream.tell(), stream.names(count)
    for name in first[:10]: os.unlink(f"{b}/{name}")
    stream.seek(position)
    equal(stream.names(count), rest)
PY
check "a mount of the whole cluster" cases "$m/whole" "$work/b/whole" "$work/target" <"$work/below.py"
check "a mount with -o prefix" cases "$work/prefix" "$work/b/prefix" "$work/target" <"$work/below.py"
check "a mount with an invited key" cases "$work/invited" "$work/b/invited" "$work/target" <"$work/below.py"

check "names at the top level, which are in several shards" cases "$m" "$work/b" <<'PY'
import subprocess

def shard(path): return os.getxattr(path, "user.rgkv.shard")

def in_another_shard(a):
    """Makes a top-level directory that is in another shard than a."""
    for i in range(99):
        os.mkdir(f"{a}.{i}")
        if shard(f"{a}.{i}") != shard(a): return f".{i}"

@case
def a_reader_goes_on_when_its_file_is_renamed_to_another_shard(a, b):
    other, value = in_another_shard(a), os.urandom(300000)
    put(f"{b}/f", value)
    with open(f"{a}/f", "rb", 0) as f:
        got = f.read(10)
        os.rename(f"{b}/f", f"{b}{other}/f")
        equal(got + f.read(), value)

@case
def a_reader_goes_on_when_its_file_is_renamed_in_the_root(a, b):
    value = os.urandom(300000)
    for i in range(4):
        put(f"{b}.f", value)
        with open(f"{a}.f", "rb", 0) as f:
            got = f.read(10)
            os.rename(f"{b}.f", f"{b}.f{i}")
            equal(got + f.read(), value)

@case
def a_file_that_once_had_two_names_can_be_renamed_to_another_shard(a, b):
    other = in_another_shard(a)
    put(f"{a}/tmp", b"job"), os.link(f"{a}/tmp", f"{a}/new"), os.unlink(f"{a}/tmp")
    os.rename(f"{b}/new", f"{b}{other}/job")
    equal((os.listdir(a), read(f"{a}{other}/job"), os.stat(f"{a}{other}/job").st_nlink), ([], b"job", 1))

@case
def the_backup_recipe_restores_links_that_a_rename_spread_over_top_level_directories(a, b):
    name = os.path.basename(a)
    os.mkdir(f"{a}/copy"), put(f"{a}/f", b"text"), os.link(f"{a}/f", f"{a}/copy/f"), os.rename(f"{a}/copy", f"{a}.live")
    tar = ["tar", "-C", top_b, "--xattrs", "--hard-dereference", "-c", name, f"{name}.live"]
    archive = subprocess.check_output(tar)
    subprocess.run(["rm", "-r", a, f"{a}.live"], check=True)
    subprocess.run(["tar", "-C", top_b, "--xattrs", "-x"], input=archive, check=True)
    equal((read(f"{a}/f"), read(f"{a}.live/f")), (b"text", b"text"))
PY

# ---- the directory of a mount is renamed ----

for name in prefix invited; do
    echo before >"$work/$name/kept"
    mv "$work/b/$name" "$work/b/$name.moved"
    mkdir "$work/b/$name"
    echo stranger >"$work/b/$name/kept"
    check_same "$name: the mount stays in its directory when that is renamed" "$(cat "$work/$name/kept" 2>&1)" before
    echo after >"$work/$name/made"
    check_same "$name: … and writes there" "$(cat "$work/b/$name.moved/made" 2>&1) $(ls "$work/b/$name")" "after kept"
done

mkdir "$work/b/invited.moved/box" "$work/b/invited.moved/outside"
invite inner invited.moved/box
mount_start inner "key=$work/keys/inner" || exit 1
check "an invited key loses what is moved out of its directory" cases "$work/inner" "$work/b/invited.moved/box" <<'PY'
@case
def an_open_file_and_a_working_directory_outside_cannot_be_used(a, b):
    os.chdir(a), put("f", b"old")
    fd, outside = os.open("f", os.O_WRONLY | os.O_APPEND), os.path.normpath(f"{top_b}/../outside/d")
    os.rename(b, outside), put(f"{outside}/secret", b"secret")
    for call in (os.write, fd, b"more"), (read, "secret"), (os.mkdir, "made"), (os.unlink, "f"):
        got = outcome(*call)
        assert got in ("EPERM", "EACCES", "ESTALE", "ENOENT"), f"{call}: {got}"
    equal((sorted(os.listdir(outside)), read(f"{outside}/f")), (["f", "secret"], b"old"))
PY
done_testing
