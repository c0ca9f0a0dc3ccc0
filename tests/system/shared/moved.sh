#!/bin/bash
# Every call finds a directory that another mount moved, whether the kernel's rename locks are free, held by the caller,
# or held by another thread. The kernel has one dentry for a directory, and returns ESTALE if it cannot move it
# (fuse/core/inode/moved.h).
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 180
cluster_start 1
mount_start a || exit 1
mount_start b || exit 1
join_all 101 || exit 1

cat >"$work/moved.py" <<'PY'
import ctypes, os, sys
NOREPLACE, EXCHANGE = 1, 2
libc = ctypes.CDLL(None, use_errno=True)
def renameat2(x, y, flags):
    if libc.renameat2(-100, x.encode(), -100, y.encode(), flags):
        e = ctypes.get_errno()
        raise OSError(e, os.strerror(e), x)
def chdir(path):
    os.chdir(path)
    where = os.getcwd()
    os.chdir("/")
    assert where == path, where
def refused(*pairs):
    for pair in pairs:
        try: renameat2(*pair, NOREPLACE)
        except FileExistsError: continue
        raise SystemExit("nothing was in the way of %s" % pair[0])

# Calls on two moved directories: x holds a file f, and y is empty. r was not moved; it holds a directory e and a file
# f.
acts = {
    "stat": lambda x, y, r: os.stat(x),
    "open a directory": lambda x, y, r: os.listdir(x),
    "open a file": lambda x, y, r: open(x + "/f").close(),
    "create": lambda x, y, r: open(x + "/new", "w").close(),
    "mkdir": lambda x, y, r: os.mkdir(x + "/new"),
    "unlink": lambda x, y, r: os.unlink(x + "/f"),
    "rmdir": lambda x, y, r: os.rmdir(y),
    "link from": lambda x, y, r: os.link(x + "/f", r + "/f2"),
    "link to": lambda x, y, r: os.link(r + "/f", x + "/f2"),
    "chdir": lambda x, y, r: chdir(x),
    "rename": lambda x, y, r: os.rename(x, r + "/x"),
    "rename a file from": lambda x, y, r: os.rename(x + "/f", r + "/f"),
    "rename a file to": lambda x, y, r: os.rename(r + "/f", x + "/f"),
    "rename from one to the other": lambda x, y, r: os.rename(x + "/f", y + "/f"),
    "replace": lambda x, y, r: os.rename(r + "/e", y),
    "replace one by the other": lambda x, y, r: os.rename(x, y),
    "exchange": lambda x, y, r: renameat2(x, r + "/e", EXCHANGE),
    "exchange both": lambda x, y, r: renameat2(x, y, EXCHANGE),
}
# How the other mount moves p/x and q/y, and where they are then.
def to_new_names(d):
    os.rename(d + "/p/x", d + "/q/x2")
    os.rename(d + "/q/y", d + "/p/y2")
    return "q/x2", "p/y2"
def swapped(d):
    renameat2(d + "/p/x", d + "/q/y", EXCHANGE)
    return "q/y", "p/x"

made = 0
def make(a, b, top):
    "Makes a tree, and looks up all of its names on both mounts."
    global made
    made += 1
    d = "%s/%d" % (top, made)
    for name in ("", "/p", "/q", "/r", "/p/x", "/q/y", "/r/e"): os.mkdir(a + d + name)
    for name in ("/p/x/f", "/r/f"): open(a + d + name, "w").close()
    for at, dirs, files in os.walk(b + d):
        for name in dirs + files: os.stat(at + "/" + name)
    return d
PY
moved() { PYTHONPATH=$work PYTHONDONTWRITEBYTECODE=1 timeout -s KILL 100 python3 - "$work/a" "$work/b"; }

check "every call finds directories that another mount moved" moved <<'PY'
from moved import *
a, b = sys.argv[1:]
os.mkdir(a + "/t")
bad = []
for move in (to_new_names, swapped):
    # A refused rename has looked both up, too.
    for before in (lambda x, y, r: None, lambda x, y, r: refused((x, r + "/f"), (y, r + "/f"))):
        for name, act in acts.items():
            d = make(a, b, "/t")
            x, y = [b + d + "/" + path for path in move(a + d)]
            try:
                before(x, y, b + d + "/r")
                act(x, y, b + d + "/r")
            except OSError as e: bad.append((move.__name__, name, e.strerror))
for line in bad: print("  ", *line)
sys.exit(len(bad))
PY

check "… while another thread renames files" moved <<'PY'
import signal
from moved import *
a, b = sys.argv[1:]
os.makedirs(a + "/u/from")
os.mkdir(a + "/u/to")
open(b + "/u/from/f", "w").close()
pid = os.fork()
while not pid:
    os.rename(b + "/u/from/f", b + "/u/to/f")
    os.rename(b + "/u/to/f", b + "/u/from/f")
bad = []
try:
    for round in range(10):
        for name, act in acts.items():
            d = make(a, b, "/u")
            x, y = [b + d + "/" + path for path in (to_new_names, swapped)[round % 2](a + d)]
            try: act(x, y, b + d + "/r")
            except OSError as e: bad.append((name, e.strerror))
finally:
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)
for line in sorted(set(bad)): print("  ", *line, bad.count(line))
sys.exit(len(bad))
PY

check "a directory stays one inode after the first call on its new name" moved <<'PY'
from moved import *
a, b = sys.argv[1:]
os.mkdir(a + "/x")
for flags in os.O_RDONLY, os.O_RDONLY, os.O_PATH:
    d = make(a, b, "/x")
    x = b + d + "/" + to_new_names(a + d)[0]
    fd = os.open(x, flags)
    if flags == os.O_PATH: os.stat(x)
    else: os.close(os.open(x, flags))
    assert os.readlink("/proc/self/fd/%d" % fd) == x
PY

check "two mounts exchange directories in turns" moved <<'PY'
from moved import *
a, b = sys.argv[1:]
os.mkdir(a + "/w")
d = make(a, b, "/w")
for i in range(20): renameat2((a, b)[i % 2] + d + "/p/x", (a, b)[i % 2] + d + "/q/y", EXCHANGE)
assert os.listdir(b + d + "/p/x") == ["f"]
PY

check "a second lookup leaves a working directory its path" moved <<'PY'
from moved import *
a, b = sys.argv[1:]
os.mkdir(a + "/y")
d = make(a, b, "/y")
x = b + d + "/" + to_new_names(a + d)[0]
os.chdir(x)
os.stat(x)
assert os.getcwd() == x
PY

check "a former parent can be found below the working directory" moved <<'PY'
from moved import *
a, b = sys.argv[1:]
os.makedirs(a + "/v/up/down")
open(a + "/v/up/f", "w").close()
os.chdir(b + "/v/up/down")
os.rename(a + "/v/up/down", a + "/v/down")
os.rename(a + "/v/up", a + "/v/down/up")
assert os.listdir("up") == ["f"]
os.rename("up/f", "f")
os.rename("up", "up2")
assert sorted(os.listdir(a + "/v/down")) == ["f", "up2"]
PY
check "… also if a rename on this mount has found the working directory under its new name" moved <<'PY'
from moved import *
a, b = sys.argv[1:]
os.makedirs(a + "/z/up/down")
open(a + "/z/up/f", "w").close()
os.chdir(b + "/z/up/down")
os.rename(a + "/z/up/down", a + "/z/down")
os.rename(b + "/z/up", b + "/z/down/up")
assert os.listdir("up") == ["f"]
PY

check "new files inherit the group that another mount has given the working directory" moved <<'PY'
from moved import *
a, b = sys.argv[1:]
os.mkdir(a + "/g")
os.chdir(b + "/g")
os.chmod(a + "/g", 0o2755)
for gid, create in enumerate((os.mkdir, os.mkfifo, lambda name: open(name, "w").close()), 1000):
    os.chown(a + "/g", -1, gid)
    create(str(gid))
    assert os.stat("%s/g/%d" % (a, gid)).st_gid == gid
PY
check "nothing was reported" test ! -s "$work/b/.ctrl/error"
done_testing
