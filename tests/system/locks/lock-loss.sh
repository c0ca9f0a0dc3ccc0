#!/bin/bash
# A mount that is frozen or killed loses its locks, and the store refuses its late writes. A mount that ends gives its
# claims back. All losses share one wait for the leases to expire. A frozen group holds back only its own locks.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
export PYTHONDONTWRITEBYTECODE=1
limit 180
cluster_start 2 1
for name in a frozen in_root idle killed stopped unmounted terminated; do mount_start $name || exit 1; done
mount_start cached cache=600 && mount_start hard hard && mount_start hard_cached hard,cache=600 || exit 1
join_group 101 1 && join_group 102 2 || exit 1
pids=()
for name in "${!mounted[@]}"; do pids+=("$name=$(mount_pid "$name")"); done

check "a frozen group" cases "$work/hard" "$work/a" "${node_pid[2]}" <<'PY'
from lock_help import *

def group(path): return int(os.getxattr(path, "user.rgkv.group"))
def pending(op): return f"op={op} " in control(top_a, "mount/inflight")
def pwrite_block(fd): return os.pwrite(fd, b"n" * 4096, 0)

def make_in_group(gid, make, prefix):
    paths = (f"/{prefix}{i}" for i in range(999))
    return next(path for path in paths if not make(top_a + path) and group(top_a + path) == gid)

def pass_on(path):
    """A program locks the file and unlocks it. Returns another one that waits for it on the other mount."""
    holder, rival = Program(top_a + path), Program(top_b + path)
    holder.must(flock, EX, True), holder.must(flock, UN)
    rival.start(flock, EX, True)
    return rival

@case
def holds_back_only_the_locks_of_programs_that_wrote_to_it(a, b):
    near, far = (make_in_group(gid, os.mkdir, f"dir{gid}-") for gid in (101, 102))
    in_root = make_in_group(101, put, "lock")
    for name in "log", "block", "own", "old": put(f"{top_a}{far}/{name}", b"o" * 8192)
    logger, writer = Program(f"{top_a}{far}/log", os.O_WRONLY | os.O_APPEND), Program(f"{top_a}{far}/block")
    committer, owner = Program(f"{top_a}/.ctrl/txn", os.O_WRONLY), Program(f"{top_a}{near}/guard")
    own = owner.call(os.open, f"{top_a}{far}/own", os.O_RDWR)
    rival = Program(f"{top_b}{near}/guard")
    owner.must(flock, EX)
    writer.must(os.pwrite, b"o", 0), owner.call(os.pwrite, own, b"o", 0) # The replies allow buffered writes.
    os.kill(int(sys.argv[3]), signal.SIGSTOP)
    try:
        equal((writer.do(pwrite_block), owner.call(pwrite_block, own)), (4096, 4096))
        logger.start(os.write, b"line"), committer.start(os.write, f"put {far[1:]}/old = x\ncommit\n".encode())
        wait_until(20, lambda: pending("write") and pending("txn"), "the calls wait")
        owner.must(flock, UN), rival.start(flock, EX, True)
        for path in f"{near}/free", in_root: equal(pass_on(path).result(), None)
        assert not rival.pipe.poll(1), "the lock passed on before the write of its holder"
    finally: os.kill(int(sys.argv[3]), signal.SIGCONT)
    equal((rival.result(), read(f"{top_b}{far}/own")[:1]), (None, b"n"))
PY

cat >"$work/kernel-waits.py" <<'PY'
from lock_help import *
import mmap

def group(path): return int(os.getxattr(path, "user.rgkv.group"))

def directory_in_group(gid):
    paths = (f"/{os.getpid()}-{gid}-{i}" for i in range(999))
    return next(path for path in paths if not os.mkdir(top_a + path) and group(top_a + path) == gid)

def change_mapping(fd):
    global pages
    pages = mmap.mmap(fd, 0)
    pages[:1] = b"n"

@case
def hold_back_no_lock_of_another_group(a, b):
    near, far = directory_in_group(101), directory_in_group(102)
    for name in "log", "mapped": put(f"{top_a}{far}/{name}", b"o" * 8192)
    logger, mapper = Program(f"{top_a}{far}/log", os.O_RDWR | os.O_APPEND), Program(f"{top_a}{far}/mapped")
    maker = Program(top_a + far, os.O_RDONLY)
    here, there = Program(f"{top_a}{near}/lock"), Program(f"{top_b}{near}/lock")
    here.must(flock, EX), here.must(flock, UN)
    has_shared_mappings = top_a.endswith("_cached") or KERNEL >= (6, 6)
    if has_shared_mappings: mapper.must(change_mapping)
    os.kill(int(sys.argv[3]), signal.SIGSTOP)
    try:
        logger.start(os.write, b"line"), maker.pipe.send((os.mkdir, (f"{top_a}{far}/new",)))
        wait_until(20, lambda: "op=write " in control(top_a, "mount/inflight"), "the calls wait")
        for turn in b"1", b"2":
            there.must(flock, EX, True), there.call(put, f"{top_b}{near}/data", turn), there.must(flock, UN)
            here.must(flock, EX, True)
            equal(here.call(read, f"{top_a}{near}/data"), turn)
            here.must(flock, UN)
    finally: os.kill(int(sys.argv[3]), signal.SIGCONT)
    equal((logger.result(), maker.result()), (4, None))
    if not has_shared_mappings: return
    wait_until(20, lambda: read(f"{top_b}{far}/mapped")[:1] == b"n", "the changed page is stored")
PY
for name in hard hard_cached; do
    check "waiting calls on $name" cases "$work/$name" "$work/a" "${node_pid[2]}" <"$work/kernel-waits.py"
done

check "a moved file" cases "$work/a" "$work/hard" <"$top_srcdir/tests/system/locks/lock_moved.py"

check "losses" cases "$work/a" "$work/frozen" "${pids[@]}" <<'PY'
from lock_help import *
import subprocess

work = os.path.dirname(top_a)
daemon = {name: int(pid) for name, pid in (word.split("=") for word in sys.argv[3:])}
OLD, LATE, NEW = b"o" * 8192, b"l" * 4096, b"n" * 4096

def on(name, path): return f"{work}/{name}{path.removeprefix(top_a)}"
def shard(path): return os.getxattr(path, "user.rgkv.shard")

def txn(*paths):
    """Writes the files in one transaction."""
    top = mount_of(paths[0])
    put(f"{top}/.ctrl/txn", "".join(f"put {path} = x\n" for path in paths).encode() + b"commit\n")

def directory(prefix, fits):
    """A new top-level directory whose shard fits."""
    for i in range(999):
        os.mkdir(path := f"{top_a}/{prefix}{i}")
        if fits(shard(path)): return path

@case
def a_mount_that_ends_passes_its_claims_on_at_once(a, b):
    for name in "unmounted", "terminated":
        user = Program(on(name, f"{a}/{name}"))
        user.must(flock, EX), user.must(os.write, LATE), user.kill()
        wait_until(20, lambda: metric(on(name, a), "rgkv_mount_locks_held") == 0, "the release")
        if name == "unmounted": subprocess.run(["umount", f"{work}/{name}"], check=True)
        else: os.kill(daemon[name], signal.SIGTERM)
        wait_until(20, lambda: not os.path.exists(f"/proc/{daemon[name]}/fd/0"), "the end of the mount")
        equal((Program(f"{a}/{name}").do(flock, EX), read(f"{a}/{name}")), (None, LATE))

def check_directory(holder, d, same, far):
    """`d` has the lost lock, `same` is in its shard, and `far` is in another."""
    wait_until(20, lambda: holder.do(state) == "lost", "the loss is known")
    equal([holder.do(os.pread, 1, 0), holder.do(os.pwrite, LATE, 0), holder.do(os.ftruncate, 0)],
          ["ENOLCK", "EIO", "EIO"])
    equal(holder.do(os.posix_fallocate, 0, 99), "EIO")
    equal([holder.do(os.fsync), holder.call(os.fsync, holder.value)], ["EIO"] * 2)
    line = next(line for line in control(d, "error").splitlines() if " is lost; " in line)
    top = os.path.basename(d)
    for words in f"/{top}/f ", "bytes 0-9 ", f"pid {holder.pid} (python", f"/{top} fail":
        assert words in line, line
    put(f"{same}/other", b"works"), put(f"{far}/other", b"works")
    txn(f"{same}/unfenced", f"{far}/unfenced")
    changes = ((os.mkdir, f"{d}/new"), (os.unlink, f"{d}/value"), (os.chmod, f"{d}/value", 0o600),
               (put, f"{d}/g", b"x"), (os.setxattr, f"{d}/value", "user.x", b""), (os.link, f"{d}/value", f"{d}/link"),
               (os.rename, f"{same}/other", f"{d}/in"), (os.rename, f"{far}/other", f"{d}/in"),
               (os.rename, f"{d}/value", f"{far}/out"), (txn, f"{d}/value"), (txn, f"{far}/other", f"{d}/value"))
    equal([outcome(*change) for change in changes], ["EIO"] * len(changes))
    equal((read(f"{d}/value"), Program(f"{d}/value").do(flock, SH)), (OLD, "EIO"))
    Program(f"{same}/other").must(flock, EX)
    holder.must(posix, UN)
    os.mkdir(f"{d}/new")
    equal([holder.do(os.pwrite, LATE, 0), holder.do(os.fsync)], ["EIO"] * 2) # A write in place is lost.
    equal(holder.call(os.write, holder.value, LATE), "EIO") # The beginning of this value is lost.

def check_root(holder, far):
    wait_until(20, lambda: holder.do(state) == "lost", "the loss is known")
    equal([holder.do(os.fsync), holder.call(os.fsync, holder.value)], ["EIO"] * 2)
    assert "in this mount fail" in control(far, "error"), control(far, "error")
    equal([outcome(os.mkdir, f"{far}/new"), outcome(os.mkdir, f"{far}-new"), outcome(txn, f"{far}/new")], ["EIO"] * 3)
    holder.must(posix, UN)
    os.mkdir(f"{far}/new")

@case
def silent_mounts_lose_their_locks_and_are_fenced(a, b):
    same, far = directory("same", lambda s: s == shard(a)), directory("far", lambda s: s != shard(a))
    dirs = {name: directory(name, lambda s: True) for name in ("idle", "killed", "stopped", "cached")} | {"frozen": a}
    files = {name: f"{d}/f" for name, d in dirs.items()} | {"in_root": f"{top_a}/f"}
    values = {"frozen": f"{a}/value", "in_root": f"{far}/value"}
    for path in *files.values(), *values.values(): put(path, OLD)
    holders = {name: Program(on(name, path)) for name, path in files.items()}
    waiters = {name: Program(path) for name, path in files.items()}
    for name, holder in holders.items():
        holder.must(posix, EX, False, 0, 10), holder.must(os.pread, 8192, 0)
        if name != "idle": waiters[name].queue(posix, EX)
    for name, holder in holders.items(): # These writes are still buffered when the mount stops.
        if name in values:
            holder.value = holder.call(os.open, on(name, values[name]), os.O_WRONLY | os.O_TRUNC)
            holder.call(os.write, holder.value, LATE)
        if name != "cached": # The reply to the first write allows the second one to be buffered.
            holder.must(os.pwrite, OLD[:1], 0), holder.must(os.pwrite, LATE, 0)
        if name == "idle": holder.must(posix, UN)
        os.kill(daemon[name], {"killed": signal.SIGKILL, "stopped": signal.SIGTERM}.get(name, signal.SIGSTOP))
    try:
        waiters["idle"].start(posix, EX, True)
        assert not waiters["stopped"].pipe.poll(4), "the lock of a running program passed on before its lease expired"
        for waiter in waiters.values():
            equal(waiter.result(), None)
            waiter.must(os.pwrite, NEW, 0), waiter.must(os.fsync)
    finally:
        for name in "frozen", "in_root", "idle", "cached": os.kill(daemon[name], signal.SIGCONT)
    check_directory(holders["frozen"], b, on("frozen", same), on("frozen", far))
    check_root(holders["in_root"], on("in_root", far))
    equal(holders["idle"].do(os.fsync), "EIO")
    wait_until(20, lambda: holders["cached"].do(os.pread, 1, 0) == "ENOLCK",
               "the kernel drops the pages of a lost file")
    for waiter in waiters.values(): waiter.kill()
    for name in "frozen", "in_root", "idle": # The file works again after the close, and its old writes are never sent.
        holders[name].must(posix, EX, True)
        equal([holders[name].do(os.pwrite, b"x", 8191), holders[name].do(os.close)], ["EIO"] * 2)
        successor = Program(on(name, files[name]))
        successor.must(posix, EX, True), successor.must(os.pwrite, b"x", 8191)
        holders[name].kill(), successor.kill()
        Program(files[name]).must(posix, SH, True) # The exit of a killed program does not wait for its writes.
        equal((name, read(files[name])), (name, NEW + OLD[4097:] + b"x"))
    equal([read(path) for path in values.values()], [OLD, OLD])
PY
done_testing
