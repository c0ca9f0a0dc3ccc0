#!/bin/bash
# The behaviour that ordinary programs rely on, seen from the program, from another process and from another mount. With
# a local directory as the only argument, the same calls show the expected results; but there a partly written file is
# visible.
if [ -n "${1:-}" ]; then
    a=$1 b=$1 failures=0
    check() { local what=$1; shift; "$@" && echo "ok: $what" || { echo "FAIL: $what"; failures=$((failures + 1)); }; }
    done_testing() { exit "$((failures != 0))"; }
else
    . "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
    limit 240
    cluster_start 1
    mount_start a || exit 1
    mount_start b || exit 1
    join_all 101 || exit 1
    a=$work/a b=$work/b
fi
run() { PYTHONDONTWRITEBYTECODE=1 timeout -s KILL 150 python3 - "$a" "$b"; }

check "a writer that seeks to the end finds it, while another process calls stat" run <<'PY'
import os, sys, threading
a, b = sys.argv[1:]
path, ended = a + "/log", threading.Event()
child = os.fork()
if not child:
    while not os.path.exists(a + "/log.end"): os.path.exists(path) and os.stat(path)
    os._exit(0)
fd, n = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL), 1500
for i in range(n):
    os.lseek(fd, 0, os.SEEK_END)
    os.write(fd, b"%07d" % i + b"." * 8184 + b"\n")
os.mkdir(a + "/log.end")
os.waitpid(child, 0)
sys.exit(os.stat(path).st_size != n * 8192)
PY

check "fstat of a directory or an O_PATH descriptor shows a change that was acknowledged since the open" run <<'PY'
import os, sys
a, b = sys.argv[1:]
os.mkdir(a + "/dir")
old = 0
for i in range(50):
    with open(a + "/file", "w") as f: f.write("x" * (i + 1))
    fd = os.open(b + "/file", os.O_PATH)
    os.truncate(a + "/file", i + 7)
    old += os.fstat(fd).st_size != i + 7
    os.close(fd)
    fd = os.open(b + "/dir", os.O_RDONLY)
    os.mkdir(a + "/dir/%d" % i)
    seen = os.fstat(fd).st_mtime_ns
    old += seen != os.stat(a + "/dir").st_mtime_ns
    os.close(fd)
sys.exit(old)
PY

check "a synchronous write is with the cluster when it returns" run <<'PY'
import os, sys
a, b = sys.argv[1:]
for name, flags, how in ("dsync", os.O_DSYNC, 0), ("sync", os.O_SYNC, 0), ("rwf", 0, os.RWF_DSYNC):
    fd = os.open(f"{a}/{name}", os.O_RDWR | os.O_CREAT | flags)
    os.pwritev(fd, [b"N" * 8192], 0, how)
    assert open(f"{b}/{name}", "rb").read() == b"N" * 8192, name
    os.close(fd)
PY


check "a writer over an old value finds its own end, too" run <<'PY'
import os, sys
a, b = sys.argv[1:]
path = a + "/over"
with open(path, "wb") as f: f.write(b"old" * 100000)
fd, n = os.open(path, os.O_RDWR | os.O_TRUNC), 300
child = os.fork()
if not child:
    while not os.path.exists(a + "/over.end"): os.stat(path)
    os._exit(0)
for i in range(n):
    os.lseek(fd, 0, os.SEEK_END)
    os.write(fd, b"%07d" % i + b"." * 8184 + b"\n")
os.mkdir(a + "/over.end")
os.waitpid(child, 0)
os.close(fd)
sys.exit(os.stat(path).st_size != n * 8192)
PY

check "an open file keeps its version, however it is read; the next open sees the new one" run <<'PY'
import mmap, os, sys, tempfile
a, b = sys.argv[1:]
size = 3 << 19
def put(mount, letter, n=size):
    with open(mount + "/version", "wb", 0) as f:
        for at in range(0, n, 1 << 20): f.write(letter * min(n - at, 1 << 20))
def by_sendfile(fd, at=0, end=1 << 30):
    with tempfile.TemporaryFile() as f:
        while at < end and (n := os.sendfile(f.fileno(), fd, at, min(65536, end - at))): at += n
        f.seek(0)
        return f.read()
def by_copy(fd):
    copy = os.open(a + "/copy", os.O_RDWR | os.O_CREAT | os.O_TRUNC)
    while os.copy_file_range(fd, copy, 1 << 20): pass
    os.close(copy)
    with open(b + "/copy", "rb") as f: return f.read()
has_shared_mappings = tuple(map(int, os.uname().release.split(".")[:2])) >= (6, 6)
sharing = mmap.MAP_SHARED if has_shared_mappings else mmap.MAP_PRIVATE
def by_map(fd): return mmap.mmap(fd, os.fstat(fd).st_size, sharing, mmap.PROT_READ)[:]
for how in by_sendfile, by_copy, by_map:
    for writer in a, b:
        put(writer, b"1")
        old = os.open(a + "/version", os.O_RDONLY)
        seen = by_sendfile(old, 0, 65536)
        put(writer, b"2", size // 2)
        new = os.open(a + "/version", os.O_RDONLY)
        assert how(new) == b"2" * (size // 2), (how, writer, "new")
        assert seen + by_sendfile(old, 65536) == b"1" * size, (how, writer, "old")
        assert how(new) == b"2" * (size // 2) or how is by_copy
        os.close(old), os.close(new)
PY

check "a file that several processes open anew can still be locked by one of them only" run <<'PY'
import fcntl, os, subprocess, sys
a, b = sys.argv[1:]
with open(a + "/lock", "w") as f: f.write("1234\n")
first = open(a + "/lock", "w")
fcntl.flock(first, fcntl.LOCK_EX | fcntl.LOCK_NB)
os.stat(a + "/lock")
for _ in range(3): assert subprocess.run([f"exec 9> {a}/lock; flock -n 9"], shell=True).returncode == 1
PY

check "a file that was made or emptied is so for everybody when close returns" run <<'PY'
import os, subprocess, sys
a, b = sys.argv[1:]
size = lambda name: os.stat(f"{b}/{name}").st_size
for i in range(20):
    open(f"{a}/made{i}", "w").close()
    assert size(f"made{i}") == 0
subprocess.run([f": > {a}/by_shell && [ -f {b}/by_shell ]"], shell=True, check=True)
for name, empty in (("open", lambda p: open(p, "w").close()),
                    ("creat", lambda p: os.close(os.open(p, os.O_RDONLY | os.O_TRUNC))),
                    ("shell", lambda p: subprocess.run([f": > {p}"], shell=True, check=True)),
                    ("truncate", lambda p: os.truncate(p, 0))):
    with open(f"{b}/{name}", "w") as f: f.write("old\n")
    empty(f"{a}/{name}")
    assert size(name) == 0, name
    with open(f"{b}/{name}", "a") as f: f.write("line\n")
    assert open(f"{a}/{name}").read() == "line\n", name
PY

check "so it is while the same program reads the file through another descriptor" run <<'PY'
import os, sys
a, b = sys.argv[1:]
old = 0
for i in range(100):
    with open(a + "/read", "w") as f: f.write("old")
    with open(a + "/read") as here, open(b + "/read") as there:
        open(a + "/read", "w").close()
        old += os.stat(b + "/read").st_size != 0
print("old:", old)
sys.exit(old)
PY

check "an emptied file that is held open keeps what others append" run <<'PY'
import os, sys
a, b = sys.argv[1:]
for name, old in ("new", None), ("old", "old\n" * 9):
    if old:
        with open(f"{a}/{name}", "w") as f: f.write(old)
    held = open(f"{a}/{name}", "w")
    for line in "1\n", "2\n":
        with open(f"{b}/{name}", "a") as f: f.write(line)
    held.close()
    assert open(f"{b}/{name}").read() == "1\n2\n", (name, open(f"{b}/{name}").read())
fd = os.open(f"{a}/old", os.O_WRONLY | os.O_TRUNC)
with open(f"{b}/old", "a") as f: f.write("line\n" * 3)
os.write(fd, b"LINE\n")
os.close(fd)
assert open(f"{b}/old").read() == "LINE\n" # one Put, never a mixture
PY

check "ftruncate takes away what others appended before it" run <<'PY'
import os, sys
a, b = sys.argv[1:]
open(a + "/cut", "w").close()
fd = os.open(a + "/cut", os.O_RDWR)
with open(b + "/cut", "a") as f: f.write("line\n")
os.pwrite(fd, b"x" * 8192, 0)
os.ftruncate(fd, 0)
os.close(fd)
sys.exit(os.stat(b + "/cut").st_size)
PY

check "others see the old value until the new one is there, whatever children do with the descriptor" run <<'PY'
import os, subprocess, sys, time
a, b = sys.argv[1:]
old = "old" * 3000
with open(a + "/config", "w") as f: f.write(old)
steps = "env true; echo opened >&2; read go; head -c 8192 /dev/zero; echo written >&2; read go"
slow = subprocess.Popen([f"( {steps} ) > {a}/config"], shell=True, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
assert slow.stderr.readline() == b"opened\n"
assert open(b + "/config").read() == old
slow.stdin.write(b"go\n"), slow.stdin.flush()
assert slow.stderr.readline() == b"written\n"
assert open(b + "/config").read() == "\0" * 8192 # head is the writer, so its close stores the data.
slow.communicate(b"go\n")
assert open(b + "/config").read() == "\0" * 8192
f = os.open(a + "/config", os.O_WRONLY | os.O_TRUNC)
idle_at = time.monotonic() + 1 # After a second without a write, the mount sends the data by itself.
os.write(f, b"x" * 4096)
subprocess.run(["true"], check=True)
subprocess.run(["true"], check=True, pass_fds=[f])
if not os.fork(): os.close(f), os._exit(0)
os.wait()
assert open(b + "/config").read() == "\0" * 8192 or time.monotonic() > idle_at
os.write(f, b"y" * 4096)
os.close(f)
assert open(b + "/config").read() == "x" * 4096 + "y" * 4096
PY

check "a program that ends without close has its data stored when its parent knows" run <<'PY'
import os, sys
a, b = sys.argv[1:]
for i in range(10):
    if not os.fork():
        os.write(os.open(f"{a}/exit{i}", os.O_WRONLY | os.O_CREAT), b"x" * 8192)
        os._exit(0)
    os.wait()
    assert os.stat(f"{b}/exit{i}").st_size == 8192
PY

check "a program that is replaced by another one (execve) does not hang, and has its data stored" run <<'PY'
import os, sys, time
a, b = sys.argv[1:]
if not os.fork():
    os.write(os.open(a + "/exec", os.O_WRONLY | os.O_CREAT | os.O_TRUNC), b"x" * 4096)
    os.execv("/bin/true", ["true"])
os.wait()
end = time.monotonic() + 5
while not os.path.exists(b + "/exec") and time.monotonic() < end: time.sleep(0.01)
assert os.stat(b + "/exec").st_size == 4096
PY

check "fsync is about the file, and about the files of a directory" run <<'PY'
import os, sys
a, b = sys.argv[1:]
open(a + "/two", "w").close()
reader, writer = os.open(a + "/two", os.O_RDONLY), os.open(a + "/two", os.O_WRONLY)
os.write(writer, b"x" * 4096)
os.fsync(reader)
assert os.stat(b + "/two").st_size == 4096
os.mkdir(a + "/synced")
made = os.open(a + "/synced/made", os.O_WRONLY | os.O_CREAT)
os.fsync(os.open(a + "/synced", os.O_RDONLY))
assert os.listdir(b + "/synced") == ["made"]
PY

check "a process lists the file that it writes, and its time stays when it is closed" run <<'PY'
import os, sys
a, b = sys.argv[1:]
os.mkdir(a + "/mine")
f = os.open(a + "/mine/file", os.O_WRONLY | os.O_CREAT)
os.write(f, b"x" * 4096)
assert os.listdir(a + "/mine") == ["file"]
os.write(f, b"x" * 4096)
reported = os.fstat(f).st_mtime_ns
os.close(f)
assert os.stat(a + "/mine/file").st_mtime_ns == os.stat(b + "/mine/file").st_mtime_ns == reported
PY

check "a reader that comes back after the end follows the file, also when it was written anew" run <<'PY'
import os, sys
a, b = sys.argv[1:]
def put(text):
    with open(b + "/followed", "w") as f: f.write(text)
put("1\n2\n")
f = open(a + "/followed", "rb", 0)
assert f.read() == b"1\n2\n" and f.read(100) == b""
put("1\n2\n3\n4\n")
assert f.read(100) == b"3\n4\n"
assert f.read(100) == b""
put("new\n")
assert os.fstat(f.fileno()).st_size == 4
f.seek(0)
assert f.read() == b"new\n"
PY

check "tail -f follows a file that is written anew" run <<'PY'
import os, subprocess, sys
a, b = sys.argv[1:]
def put(where, text):
    with open(where + "/tailed", "w") as f: f.write(text)
for options in ["-f"], ["-F"], ["-n0", "-f"]:
    put(a, "1\n2\n3\n")
    tail = subprocess.Popen(["timeout", "20", "tail", "-s", "0.1", *options, a + "/tailed"],
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    children = f"/proc/{tail.pid}/task/{tail.pid}/children"
    if "-n0" not in options: assert b"".join(tail.stdout.readline() for _ in range(3)) == b"1\n2\n3\n"
    else: assert not os.system(f"until grep -qs . {children}; do :; done; sleep 0.5")
    for where, text in (b, "4\n"), (a, "\n"):
        put(where, text)
        got = tail.stdout.readline()
        assert got == text.encode(), (options, got)
    tail.terminate(), tail.communicate()
PY

check "the size that fstat reports is that of what is read then" run <<'PY'
import os, sys, time
a, b = sys.argv[1:]
def put(where, size, what):
    with open(where + "/sized", "wb") as f: f.write(what * size)
for where in a, b:
    for old, new in (10, 20), (20, 10), (300000, 400000), (400000, 300000):
        for reads in 0, 1:
            put(a, old, b"o")
            fd = os.open(a + "/sized", os.O_RDONLY)
            if reads: assert os.pread(fd, old, 0) == b"o" * old
            time.sleep(0.2)  # it was not opened or read just now
            put(where, new, b"n")
            size = os.fstat(fd).st_size
            got = os.pread(fd, size + 1, 0)
            assert (size, got) == (new, b"n" * new), (old, new, reads, size, len(got), got[:1])
            os.close(fd)
PY

# The store forgets an old version after a minute.
if [ -n "${RGKVFS_FULL:-}" ]; then
    check "a reader, and a map, keep a large version that another mount replaced minutes ago" run <<'PY'
import mmap, os, sys, time
a, b = sys.argv[1:]
size = 3 << 20
def put(letter):
    with open(b + "/long", "wb") as f: f.write(letter * size)
put(b"1")
fd, mapped = os.open(a + "/long", os.O_RDONLY), os.open(a + "/long", os.O_RDONLY)
m = mmap.mmap(mapped, size, mmap.MAP_SHARED, mmap.PROT_READ)
read = os.read(fd, 65536)
put(b"2")
time.sleep(100)
while piece := os.read(fd, 1 << 20): read += piece
assert read == m[:] == b"1" * size
PY
    check "the copy of a replaced version may take longer than the time-out" run <<'PY'
import os, sys, time
a, b = sys.argv[1:]
def set_timeout(seconds):
    with open(a + "/.ctrl/mount/options", "w") as f: f.write(f"timeout={seconds}")
with open(b + "/huge", "wb") as f: f.seek(1 << 30), f.write(b"last")
fd = os.open(a + "/huge", os.O_RDONLY)
os.read(fd, 1)
with open(b + "/huge", "wb") as f: f.write(b"new")
set_timeout(1), time.sleep(70), set_timeout(10)
assert os.pread(fd, 4, 1 << 30) == b"last"
PY
fi

done_testing
