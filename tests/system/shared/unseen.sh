#!/bin/bash
# A mount in a container serves outside programs whose processes it cannot see: the kernel reports pid 0 for all of
# them. Here the mount has its own pid namespace, and the programs run in that of the test.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
unshare --pid --fork --mount true 2>/dev/null || skip "no pid namespaces here"
one_group

# contained NAME [OPTION…]: as mount_start, in namespaces of its own; ${inside[NAME]} is a process there.
declare -A inside
contained() {
    local name=$1
    shift
    mkdir -p "$work/$name"
    unshare --pid --fork --kill-child --mount --mount-proc "$@" "$rgkvfs" "$controllers" "$work/$name" \
        -f -o timeout=10 2>"$work/$name.log" &
    disown $!
    mount_pids+=($!)
    echo $! >>"$work/pids"
    wait_until 10 pgrep -P $! || die "$name is not mounted: $(cat "$work/$name.log")"
    inside[$name]=$(pgrep -P $!)
    wait_until 10 grep -q " $work/$name fuse" "/proc/${inside[$name]}/mounts" ||
        die "$name is not mounted: $(cat "$work/$name.log")"
}
outside() { local name=$1; shift; nsenter --mount="/proc/${inside[$name]}/ns/mnt" --wd="$PWD" "$@"; }

contained c
cat >"$work/files.py" <<'PY'
import os, subprocess, sys, threading, time
c, a = sys.argv[1:3]
def put(name, value):
    with open(f"{c}/{name}", "wb") as f: f.write(value)
def read(path):
    with open(path, "rb") as f: return f.read()
def other(code, *args):
    "What another process prints."
    command = [sys.executable, "-c", "import os, sys\n" + code, *args]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
def equal(is_, wanted):
    if is_ != wanted: raise SystemExit(f"is {is_!r:.200}, wanted {wanted!r:.200}")
PY
files() { PYTHONPATH=$work PYTHONDONTWRITEBYTECODE=1 outside c timeout -s KILL 60 python3 - "$work/c" "$work/a"; }

check "a new value shows its progress, and a reader gets it once its writer pauses" files <<'PY'
from files import *
put("half", b"old\n")
fd = os.open(c + "/half", os.O_WRONLY | os.O_TRUNC)
os.write(fd, b"n" * 8192)
equal(os.fstat(fd).st_size, 8192)
os.write(fd, b"n" * 8192)
equal(os.lseek(fd, 0, os.SEEK_END), 16384)
sizes = "print(os.stat(sys.argv[1]).st_size, len(open(sys.argv[1]).read()))"
equal(other(sizes, c + "/half"), "16384 16384")
os.write(fd, b"n" * 8192)
os.close(fd)
equal(other(sizes, c + "/half"), "24576 24576")
PY

check "a child that ends with the file open publishes nothing half written" files <<'PY'
from files import *
put("child", b"old\n")
fd = os.open(c + "/child", os.O_WRONLY | os.O_TRUNC)
os.write(fd, b"n" * 8192)
for i in range(3):
    if not os.fork(): os._exit(0)
    os.wait()
equal(read(a + "/child"), b"old\n")
subprocess.run(["true"], check=True)
equal(read(a + "/child"), b"old\n")
os.close(fd)
equal(len(read(a + "/child")), 8192)
PY

check "threads of one process count as one" files <<'PY'
from concurrent.futures import ThreadPoolExecutor
from files import *
put("threads", b"old\n")
fd = os.open(c + "/threads", os.O_RDWR)
def each(i):
    os.pwrite(fd, b"%4096d" % i, i * 4096)
    assert os.fstat(fd).st_size >= (i + 1) * 4096
for i in range(20):
    with ThreadPoolExecutor(1) as pool: pool.submit(each, i).result()
equal(os.lseek(fd, 0, os.SEEK_END), 20 * 4096)
os.close(fd)
equal(read(a + "/threads"), b"".join(b"%4096d" % i for i in range(20)))
PY

# What a shell does for `command > file`: it closes one of two descriptors before anything is written.
check "a shell replaces a file in one step" outside c bash -c '
    echo old >"$0/config"
    (sleep 0.2; sleep 0.2; echo new) >"$0/config" &
    while seen=$(cat "$1/config"); do
        [ "$seen" = old ] || break
    done
    wait
    echo "  seen: $seen"
    [ "$seen" = new ]' "$work/c" "$work/a"
check "what a shell empties or makes is there" outside c bash -c '
    for i in {1..50}; do
        echo old >"$0/empty"
        : >"$0/empty"
        [ ! -s "$1/empty" ] || exit 1
        : >"$0/made$i"
        [ -e "$1/made$i" ] || exit 2
    done' "$work/c" "$work/a"

check "a reader of a file that others replace gets one whole version, and no error" files <<'PY'
from files import *
value = lambda i: (b"%d," % (i % 10)) * (1000 + i * 37 % 3000)
put("busy", value(0))
end = time.monotonic() + 3
if not os.fork():
    i = 0
    while time.monotonic() < end:
        i += 1
        with open((c, a)[i % 2] + "/busy", "wb") as f: f.write(value(i))
    os._exit(0)
pids = []
for n in range(4):
    pid = os.fork()
    if not pid:
        bad = []
        while time.monotonic() < end:
            try:
                with open(c + "/busy", "rb") as f:
                    size, got = os.fstat(f.fileno()).st_size, f.read()
                    out = os.memfd_create("copy")
                    while os.sendfile(out, f.fileno(), os.lseek(out, 0, 1), 1 << 20): pass
                    copy = os.pread(out, 1 << 20, 0)
                    os.close(out)
                if len(set(got.split(b",")[:-1])) != 1: bad.append("torn")
                if copy != got and len(set(copy.split(b",")[:-1])) != 1: bad.append("copy torn")
            except OSError as e: bad.append(str(e))
        if bad: print("  ", len(bad), sorted(set(bad))[:3], flush=True)
        os._exit(bool(bad))
    pids.append(pid)
failed = sum(os.waitpid(p, 0)[1] != 0 for p in pids)
os.wait()
sys.exit(failed)
PY

check "directories that another mount moved can be exchanged" files <<'PY'
from files import *
import ctypes
libc = ctypes.CDLL(None, use_errno=True)
def exchange(d, x, y):
    if libc.renameat2(-100, (d + x).encode(), -100, (d + y).encode(), 2):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
for name in ("", "/p", "/q", "/p/x", "/q/y"): os.mkdir(a + "/moved" + name)
for at, dirs, _ in os.walk(c + "/moved"):
    for name in dirs: os.stat(at + "/" + name)
os.rename(a + "/moved/p/x", a + "/moved/q/x")
os.rename(a + "/moved/q/y", a + "/moved/p/y")
exchange(c, "/moved/q/x", "/moved/p/y")
exchange(a, "/moved/q/x", "/moved/p/y")
exchange(c, "/moved/q/x", "/moved/p/y")
PY

# ---- groups: without allow_other the mount itself judges modes ----

echo "for the group" >"$m/shared"
chmod 640 "$m/shared"
chgrp 4 "$m/shared"
if command -v fusermount3 >/dev/null; then
    chmod 755 "$work"
    install -o 65534 -m 600 "$RGKVFS_KEY" "$work/nobody.key"
    install -d -o 65534 "$work/user"
    mknod -m 666 "$work/fuse" c 10 229 # the system's may be for root alone
    contained user bash -c 'mount --bind "$0/fuse" /dev/fuse &&
        RGKVFS_KEY=$0/nobody.key exec setpriv --reuid 65534 --regid 65534 --groups 4,5 "$@"' "$work"
    inside_user() { nsenter --mount="/proc/${inside[user]}/ns/mnt" --pid="/proc/${inside[user]}/ns/pid" "$@"; }
    check_same "supplementary groups give access, also to a process that the mount cannot see" \
        "$(outside user setpriv --reuid 65534 --regid 65534 --groups 4,5 cat "$work/user/shared")" "for the group"
    check_same "and to one that it can see" \
        "$(inside_user setpriv --reuid 65534 --regid 65534 --groups 5,4 cat "$work/user/shared")" "for the group"
    check_fails "other groups do not" inside_user setpriv --reuid 65534 --regid 65534 --groups 5 cat "$work/user/shared"
else
    not_tried "a mount of a user: no fusermount3"
fi
done_testing
