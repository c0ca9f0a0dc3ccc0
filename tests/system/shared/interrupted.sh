#!/bin/bash
# Signals. On a working cluster no file call of a program ends because of them. On one that hangs a call ends with its program, and 3 s after a
# caught signal that asks for an end: then nothing spins, nothing is done twice or behind the caller's back, and nothing of others is lost.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 150

hold_timers
one_group

# ---- a working cluster ----

check "a program with a timer appends each line once" python3 - "$m/timer" <<'PY'
import os, signal, sys
signal.signal(signal.SIGALRM, lambda *a: None)
signal.setitimer(signal.ITIMER_REAL, 0.0007, 0.0007)
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND)
for i in range(2000):
    os.write(fd, b"%d\n" % i)
signal.setitimer(signal.ITIMER_REAL, 0)
os.close(fd)
lines = open(sys.argv[1]).read().split()
assert lines == [str(i) for i in range(2000)], f"{len(lines)} lines, {len(set(lines))} different ones"
PY

mkdir "$m/children"
children() {
    local i
    for ((i = 0; i < 100; i++)); do
        sleep "0.00$((RANDOM % 10))" &
        echo x >"$1/$i"
        [ -s "$1/$i" ] || echo "$i is missing"
        mkdir "$1/dir$i" && mv "$1/dir$i" "$1/moved$i" && rmdir "$1/moved$i"
    done
}
check_same "a shell whose children end sees nothing of that in its files" "$(children "$m/children" 2>&1)" ""
has dash "a shell without job control" &&
    check_same "another shell, too" "$(dash -c 'trap : CHLD USR1; i=0; while [ $i -lt 100 ]; do
        (kill -USR1 $$) & echo $i >>"$1/dash"; [ -f "$1/dash" ] || echo missing; i=$((i + 1)); done; wait; sort -n "$1/dash" | uniq | wc -l' \
        dash "$m" 2>&1)" 100

# As the runtime of Go does to its threads, to share the processors.
check "threads that are woken by signals all the time read, write and make what they mean to" python3 - "$m" <<'PY'
import ctypes, errno, os, signal, sys, threading, time
libc = ctypes.CDLL(None, use_errno=True)  # os.* would ask again after EINTR
signal.signal(signal.SIGURG, lambda *a: None)
signal.siginterrupt(signal.SIGURG, False)
mount, wrong, running = sys.argv[1], [], True
def call(name, *args):
    r = getattr(libc, name)(*args)
    if r < 0: wrong.append(f"{name}: {errno.errorcode[ctypes.get_errno()]}")
    return r
def work(n):
    d = f"{mount}/thread{n}".encode()
    call("mkdir", d, 0o755)
    for i in range(60):
        name = d + b"/%d" % i
        fd = call("open", name, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o644)
        call("write", fd, b"x" * 5000, 5000)
        call("fsync", fd)
        if call("pread", fd, ctypes.create_string_buffer(6000), 6000, 0) != 5000: wrong.append("short read")
        call("close", fd)
        call("rename", name, name + b"r")
        call("unlink", name + b"r")
    call("rmdir", d)
threads = [threading.Thread(target=work, args=(n,)) for n in range(4)]
for t in threads: t.start()
while any(t.is_alive() for t in threads):
    for t in threads:
        if t.is_alive(): signal.pthread_kill(t.ident, signal.SIGURG)
    time.sleep(0.0005)
assert not wrong, wrong[:5]
PY

# execve(2) closes files under a lock of /proc, and waits for the mount meanwhile.
check "a program that starts others while it writes hangs nobody" timeout 20 python3 - "$m/starts" <<'PY'
import os, subprocess, sys
files = [os.open(f"{sys.argv[1]}{i}", os.O_WRONLY | os.O_CREAT) for i in range(20)]
for fd in files:
    os.write(fd, b"x" * 8192)
    subprocess.run(["true"], close_fds=False, check=True)
PY

waits_by_design() {
    python3 - "$m/.ctrl/$1" <<'PY'
import ctypes, errno, os, signal, sys, threading, time
libc = ctypes.CDLL(None, use_errno=True)
signal.signal(signal.SIGUSR1, lambda *a: None)
signal.siginterrupt(signal.SIGUSR1, True)
fd = os.open(sys.argv[1], os.O_RDONLY)
main = threading.main_thread().ident
threading.Timer(0.3, lambda: signal.pthread_kill(main, signal.SIGUSR1)).start()
began = time.monotonic()
assert libc.read(fd, ctypes.create_string_buffer(100), 100) == -1 and ctypes.get_errno() == errno.EINTR
assert time.monotonic() - began < 2
PY
}
check "who waits for events is woken by any signal" waits_by_design events

# ---- a cluster that hangs ----

echo old >"$m/synced"
cat >"$work/lib.py" <<'PY'
import ctypes, errno, os, signal, sys, threading, time
libc = ctypes.CDLL(None, use_errno=True)
mount, node, work = sys.argv[1], int(sys.argv[2]), sys.argv[3]
for s in signal.SIGTERM, signal.SIGALRM:
    signal.signal(s, lambda *a: None)
    signal.siginterrupt(s, True)
main = threading.main_thread().ident
def call(name, *args):
    r = getattr(libc, name)(*args)
    return 0 if r >= 0 else ctypes.get_errno()
def until(what, holds):
    end = time.monotonic() + 30
    while not holds():
        assert time.monotonic() < end, "not seen: " + what
        time.sleep(0.001)
def under_way(what): until(what, lambda: any(what in line for line in open(mount + "/.ctrl/mount/inflight")))
def hang(): os.kill(node, signal.SIGSTOP)
def go_on(): os.kill(node, signal.SIGCONT)
def step(name): open(f"{work}/{name}", "w").close()
def wait_for(name): until(name, lambda: os.path.exists(f"{work}/{name}"))
# Signals that mean nothing to the call come all the time, and one that asks for an end once it hangs.
def interrupted(what, wanted, name, *args):
    asked = []
    def run():
        under_way(what)
        for _ in range(5):
            time.sleep(0.05)
            signal.pthread_kill(main, signal.SIGALRM)
        asked.append(time.monotonic())
        signal.pthread_kill(main, signal.SIGTERM)
    t = threading.Thread(target=run)
    t.start()
    e = call(name, *args)
    took = time.monotonic() - asked[0] if asked else 0
    t.join()
    step(me + ".interrupted")
    assert e == wanted, f"{errno.errorcode.get(e)}, {errno.errorcode[wanted]} was wanted"
    assert 2.5 < took < 5, f"it ended {took} s after the signal"
    wait_for("on")
PY

# hung NAME WHAT <PROGRAM: prepares, says so by step(me + ".ready"), and waits for the cluster to hang.
declare -A hung_pid=() hung_what=()
hung() {
    { echo "exec(open('$work/lib.py').read())"; echo "me = '$1'"; cat; } >"$work/$1.py"
    python3 "$work/$1.py" "$m" "${node_pid[1]}" "$work" &
    hung_pid[$1]=$!
    hung_what[$1]=$2
}

hung fsync "an fsync that was interrupted can be called again" <<'PY'
fd = os.open(mount + "/synced", os.O_WRONLY | os.O_TRUNC)
os.write(fd, b"x" * 8192)  # staged
step(me + ".ready")
wait_for("hangs")
interrupted("op=fsync path=/synced", errno.EINTR, "fsync", fd)
assert call("fsync", fd) == 0
assert os.stat(mount + "/synced").st_size == 8192
assert call("close", fd) == 0
PY
hung append "an append that may have been applied is not called again by programs that do so after EINTR" <<'PY'
fd = os.open(mount + "/appended", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.write(fd, b"first\n")
step(me + ".ready")
wait_for("hangs")
interrupted("op=write path=/appended", errno.ETIMEDOUT, "write", fd, b"second\n", 7)
os.write(fd, b"third\n")
assert open(mount + "/appended").read() in ("first\nthird\n", "first\nsecond\nthird\n")
PY
hung close "a close that was interrupted does not look like one that succeeded, and what was written arrives" <<'PY'
fd = os.open(mount + "/closed", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
os.write(fd, b"x" * 8192)  # staged
step(me + ".ready")
wait_for("hangs")
interrupted("op=flush path=/closed", errno.ETIMEDOUT, "close", fd)
until("what was written", lambda: os.stat(mount + "/closed").st_size == 8192)
PY
hung behind "a write that was interrupted before it was sent is not sent later" <<'PY'
fd = os.open(mount + "/behind", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
os.write(fd, b"x" * 8192)  # staged
step(me + ".ready")
wait_for("hangs")
flusher = threading.Thread(target=call, args=("close", os.dup(fd)))
flusher.start()
under_way("op=flush path=/behind")
interrupted("op=write path=/behind", errno.EINTR, "write", fd, b"tail\n", 5)
flusher.join()
assert call("close", fd) == 0
assert os.stat(mount + "/behind").st_size == 8192
PY
for name in "${!hung_pid[@]}"; do wait_until 20 test -e "$work/$name.ready" || fail "${hung_what[$name]}: it does not begin"; done
hung unlink "an unlink that was interrupted before it was sent has not been done" <<'PY'
fd = os.open(mount + "/new", os.O_RDWR | os.O_CREAT) # The unlink must wait for this file's commit.
os.stat(mount + "/new") # The cache answers the kernel's lookup.
hang()
until("the node stops", lambda: open(f"/proc/{node}/stat").read().split()[2] == "T")
step("hangs")
interrupted("op=unlink", errno.EINTR, "unlink", (mount + "/new").encode())
os.pwrite(fd, b"y", 0)
os.fsync(fd)
assert open(mount + "/new", "rb").read() == b"y"
PY
for name in "${!hung_pid[@]}"; do
    wait_until 20 test -e "$work/$name.interrupted" || fail "${hung_what[$name]}: no signal ends it"
done
node_continue 1
touch "$work/on"
for name in "${!hung_pid[@]}"; do check "${hung_what[$name]}" wait "${hung_pid[$name]}"; done

# A program that is killed ends at once: before a call that caught a signal earlier, and so has 3 s left. What the
# program had written stays written.
ends_with() {
    python3 - "$m" "${node_pid[1]}" "$work" "$1" <<'PY'
import sys
exec(open(sys.argv[3] + "/lib.py").read())
number = int(sys.argv[4])
path = f"{mount}/{number}"
child = os.fork()
if not child:
    if number != signal.SIGKILL: signal.signal(number, signal.SIG_DFL)
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    os.write(fd, b"x" * 8192)
    hang()
    until("the node stops", lambda: open(f"/proc/{node}/stat").read().split()[2] == "T")
    os.fsync(fd)
    os._exit(1)
try:
    under_way(f"op=fsync path=/{number} ")
    absent = f"/earlier{number}" # The cache would know a name of the last round.
    earlier = threading.Thread(target=call, args=("access", (mount + absent).encode(), 0))
    earlier.start()
    under_way(f"path={absent} ")
    signal.pthread_kill(earlier.ident, signal.SIGTERM)
    os.kill(child, number)
    status = os.waitpid(child, 0)[1]
    assert f"path={absent} " in open(mount + "/.ctrl/mount/inflight").read(), "the earlier call ended first"
finally:
    go_on()
assert os.WTERMSIG(status) == number, status
until("what was written", lambda: os.stat(path).st_size == 8192)
PY
}
ulimit -c 0
for number in 9 15 2 6 14; do check "signal $number ends a program that waits, and nothing that it wrote is lost" ends_with "$number"; done

# The kernel tells of a process's groups before its signals.
mount_start hard hard || exit 1
node_stop 1
python3 -c 'import os, sys
os.setgroups(range(4000000000, 4000002000))
os.open(sys.argv[1], os.O_RDONLY)' "$work/hard/synced" 2>/dev/null &
reader=$!
check "a process in 2,000 groups waits" wait_until 10 grep -q path=/synced "$work/hard/.ctrl/mount/inflight"
kill -KILL "$reader"
check "KILL ends it like others" wait_until 3 process_gone "$reader"
node_continue 1
mount_stop hard

# One of them asks the cluster again when it is told: the sentence that the other is told must still be there (AddressSanitizer sees it).
mount_start s timeout=3 || exit 1
check "two that wait for a close that fails are told why" python3 - "$work/s" "${node_pid[1]}" "$work" <<PY
exec(open("$work/lib.py").read())
path = mount + "/synced"
fd, closed = os.open(path, os.O_WRONLY), os.open(path, os.O_WRONLY | os.O_TRUNC)
hang()
os.close(closed)
def waits(op, *args):
    t = threading.Thread(target=call, args=args)
    t.start()
    under_way(op)
    return t
looks = waits("op=lookup", "access", path.encode(), 0)
sets = waits("op=setattr", "futimens", fd, (ctypes.c_long * 4)(5, 0, 5, 0))
sets.join()
go_on()
looks.join()
told = open(mount + "/.ctrl/error").read()
assert " setattr /synced ETIMEDOUT the cluster did not answer in time; the mount is still sending" in told, told
PY

check "those who waited behind a call that timed out do not wait a time-out of their own" python3 - "$work/s" "${node_pid[1]}" "$work" <<PY
exec(open("$work/lib.py").read())
files = [os.open(mount + "/queue", os.O_WRONLY | os.O_CREAT | os.O_APPEND) for _ in range(6)]
os.write(files[0], b"first\n")
hang()
errors = []
threads = [threading.Thread(target=lambda fd=fd: errors.append(call("write", fd, b"x\n", 2))) for fd in files]
began = time.monotonic()
for t in threads: t.start()
for t in threads: t.join()
took = time.monotonic() - began
go_on()
assert all(errors) and 2.9 < took < 6, f"{errors}, {took} s"
os.stat(mount + "/synced") # This returns when the node replies again.
for fd in files * 20: os.write(fd, b"y\n") # nobody is refused on a cluster that works again
assert open(mount + "/queue").read().count("y") == 120
PY

done_testing
