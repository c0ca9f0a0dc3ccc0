#!/bin/bash
# Locks exclude programs on another mount, and the next holder sees all that the last one wrote.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
export PYTHONDONTWRITEBYTECODE=1
limit 240
hold_timers
cluster_start 4 1
mount_start a && mount_start b && mount_start cached cache=600 || exit 1
mount_start late commit=close || exit 1
join_group 101 1 2 3 && join_group 102 4 || exit 1
mount_start local locks=local || exit 1 # Its error log must not have the warning of that join.

check "exclusion" cases "$work/a" "$work/b" <<'PY'
from lock_help import *

def places(a, b):
    return (f"{a}/f", f"{b}/f"), (f"{top_a}/root{os.getpid()}", f"{top_b}/root{os.getpid()}")

@case
def each_kind_excludes_in_a_directory_and_in_the_root(a, b):
    for here, there in places(a, b):
        one, two = Program(here), Program(there)
        for lock in flock, posix, ofd:
            one.must(lock, EX)
            equal((two.do(lock, EX), two.do(lock, SH)), ("EAGAIN", "EAGAIN"))
            one.must(lock, SH)
            equal((two.do(lock, EX), two.do(lock, SH)), ("EAGAIN", None))
            two.queue(lock, EX)
            one.must(lock, UN)
            equal(two.result(), None)
            equal(one.do(lock, SH), "EAGAIN")
            two.must(lock, UN)

@case
def waits_of_threads_for_ofd_locks_are_no_deadlock(a, b):
    from concurrent.futures import ThreadPoolExecutor
    fds = [os.open(f"{a}/f", os.O_RDWR | os.O_CREAT) for _ in range(2)]
    for byte, fd in enumerate(fds): ofd(fd, EX, False, byte, 1)
    with ThreadPoolExecutor() as threads:
        waits = [threads.submit(outcome, ofd, fd, EX, True, 1 - byte, 1) for byte, fd in enumerate(fds)]
        wait_until(20, lambda: metric(a, "rgkv_mount_locks_waiting") == 2 or any(w.done() for w in waits), "both wait")
        for byte, fd in enumerate(fds): ofd(fd, UN, False, byte, 1)
    equal([w.result() for w in waits], [None, None])

@case
def ranges_conflict_only_where_they_overlap(a, b):
    for here, there in places(a, b):
        one, two = Program(here), Program(there)
        for mine, theirs in (posix, ofd), (ofd, posix):
            one.must(mine, EX, False, 10, 10)
            two.must(flock, EX)
            two.must(theirs, EX, False, 0, 10), two.must(theirs, EX, False, 20, 0)
            equal(two.do(theirs, SH, False, 19, 1), "EAGAIN")
            equal(two.do(conflict, SH, 15, 1), (EX, 10, 10, 0))
            equal(one.do(conflict, SH, 1 << 40, 1), (EX, 20, 0, 0))
            one.must(mine, UN, False, 12, 2)
            equal((two.do(conflict, EX, 12, 2), two.do(theirs, EX, False, 12, 2)), (None, None))
            one.must(mine, UN), two.must(theirs, UN)

@case
def two_mounts_that_create_one_file_lock_the_same_inode(a, b):
    for i, flags in enumerate((os.O_RDONLY, os.O_RDWR, os.O_WRONLY | os.O_TRUNC, os.O_WRONLY | os.O_APPEND)):
        for contents in b"", b"pid":
            name = f"new{i}{len(contents)}"
            one, two = Program(f"{a}/{name}"), Program(f"{b}/{name}", flags | os.O_CREAT)
            one.must(flock, EX), one.must(os.write, contents)
            equal((name, two.do(flock, EX)), (name, "EAGAIN"))
            one.must(flock, UN), two.must(flock, EX)
            equal(one.do(flock, EX), "EAGAIN")

@case
def a_large_file_that_loses_the_race_of_creation_can_be_locked(a, b):
    one, two = Program(f"{a}/f"), Program(f"{b}/f")
    for p in one, two: p.must(os.write, bytes(2 << 20))
    equal((one.do(flock, EX), two.do(flock, EX)), (None, "EAGAIN"))

@case
def a_downgrade_publishes_values_that_are_still_open(a, b):
    for lock in flock, posix, ofd:
        put(f"{a}/value", b"old")
        holder, waiter = Program(f"{a}/lock"), Program(f"{b}/lock")
        holder.must(lock, EX, True), waiter.queue(lock, SH)
        holder.call(os.write, holder.call(os.open, f"{a}/value", os.O_WRONLY | os.O_TRUNC), b"n" * 4096)
        holder.must(lock, SH)
        equal((waiter.result(), read(f"{b}/value")), (None, b"n" * 4096))
        holder.kill(), waiter.kill()

@case
def a_waiter_blocks_nothing_and_a_signal_or_an_abort_ends_it(a, b):
    holder, waiter = Program(f"{a}/f"), Program(f"{b}/f")
    waiter.call(catch, signal.SIGUSR1)
    for lock in flock, posix:
        holder.must(lock, EX)
        waiter.queue(lock, EX)
        put(f"{b}/f", b"meanwhile"), equal(read(f"{b}/f"), b"meanwhile")
        os.kill(waiter.pid, signal.SIGUSR1)
        equal(waiter.result(), "EINTR")
        waiter.queue(lock, EX)
        put(f"{top_b}/.ctrl/mount/abort", re.search(r"^(\d+) op=lock", control(b, "mount/inflight"), re.M)[1].encode())
        equal(waiter.result(), "ECANCELED")
        holder.must(lock, UN), holder.must(lock, EX), holder.must(lock, UN)

@case
def a_killed_holder_releases_after_its_writes(a, b):
    for lock in flock, posix, ofd:
        put(f"{a}/f", b"o" * 8192), put(f"{a}/value", b"old")
        holder, waiter, killed = Program(f"{a}/f"), Program(f"{b}/f"), Program(f"{b}/f")
        holder.must(lock, EX)
        killed.queue(lock, EX), waiter.queue(lock, EX)
        killed.kill()
        value = holder.call(os.open, f"{a}/value", os.O_WRONLY | os.O_TRUNC)
        holder.call(os.write, value, b"v" * 4096), holder.must(os.pwrite, b"n" * 4096, 4096)
        holder.kill()
        equal(waiter.result(5), None) # Sooner than a lease expires.
        equal((waiter.do(os.pread, 2, 4095), read(f"{b}/value")), (b"on", b"v" * 4096))
        waiter.kill()

def keep_busy(fd, kind, stop):
    """Locks again and again, and works for a while. Shared locks then overlap, so that the file is never free."""
    while not os.path.exists(stop):
        flock(fd, kind, True)
        for _ in range(20): os.pread(fd, 1, 0) if kind == SH else os.pwrite(fd, b"b" * 4096, 0)
        flock(fd, UN)

@case
def a_busy_mount_does_not_starve_another(a, b):
    stop = f"{os.path.dirname(top_a)}/stop"
    for kind in EX, SH:
        put(f"{a}/f{kind}", b"x" * 4096)
        busy, guest = [Program(f"{a}/f{kind}") for _ in range(8)], Program(f"{b}/f{kind}")
        for p in busy: p.start(keep_busy, kind, stop)
        for _ in range(10):
            wait_until(20, lambda: metric(a, "rgkv_mount_locks_held") > 0, "the busy mount locks")
            guest.must(flock, EX, True), guest.must(flock, UN)
        put(stop)
        for p in busy: equal(p.result(), None), p.kill()
        os.unlink(stop)

@case
def a_lock_that_no_other_mount_wants_needs_no_request(a, b):
    put(f"{a}/f")
    fd = os.open(f"{a}/f", os.O_RDWR)
    flock(fd, EX)
    assert state(fd).startswith("leased "), state(fd)
    assert "system.rgkvfs.lock" not in os.listxattr(fd)
    flock(fd, UN), equal(state(fd), "unlocked")
    sent = lambda: int(re.search(r"^client_submitted (\d+)", control(a, "mount/stats"), re.M)[1])
    before = sent()
    for i in range(2000):
        flock(fd, EX), posix(fd, SH, False, i, 1), posix(fd, UN), flock(fd, UN)
    assert sent() - before < 100, f"{sent() - before} requests" # Renewals and health checks go on.

@case
def a_lock_follows_its_file(a, b):
    os.mkdir(f"{a}/d")
    holder = Program(f"{a}/f")
    holder.must(flock, EX)
    early = Program(f"{b}/f")
    is_held = lambda name: Program(f"{b}/{name}").do(flock, SH) == "EAGAIN"
    os.rename(f"{b}/f", f"{b}/d/g"), os.link(f"{b}/d/g", f"{b}/link")
    equal((is_held("d/g"), is_held("link"), is_held("f")), (True, True, False))
    replace(f"{b}/d/g", b"another file"), os.unlink(f"{b}/link")
    equal((is_held("d/g"), early.do(flock, EX)), (False, "EAGAIN"))
    early.start(flock, EX, True)
    holder.kill()
    equal(early.result(), None)

@case
def a_file_that_was_removed_here_can_be_locked(a, b):
    put(f"{a}/stored")
    for name in "stored", "new":
        one, two = Program(f"{a}/{name}"), Program(f"{a}/{name}")
        os.unlink(f"{a}/{name}")
        equal((one.do(flock, EX), two.do(flock, EX), one.do(os.write, b"x")), (None, "EAGAIN", 1))

@case
def a_removed_file_without_locks_can_be_locked_only_where_it_was_removed(a, b):
    removals = os.unlink, lambda path: replace(path, b"new"), lambda path: os.unlink(f"{path}.link") or os.unlink(path)
    for lock, remove, name in zip((flock, posix, ofd), removals, "fgh"):
        put(f"{a}/{name}"), os.link(f"{a}/{name}", f"{a}/{name}.link")
        if name != "h": os.unlink(f"{a}/{name}.link")
        here, there = Program(f"{a}/{name}"), Program(f"{b}/{name}")
        remove(f"{a}/{name}")
        equal((there.do(lock, EX), here.do(lock, EX), there.do(lock, SH, True)), ("ESTALE", None, "ESTALE"))
    assert "removed or replaced elsewhere" in control(b, "error")

@case
def a_creation_that_lost_its_race_ends_with_the_winners_file(a, b):
    """Programs that remove their lock file compare the inodes after the lock."""
    loser = Program(f"{b}/lock")
    winner = Program(f"{a}/lock")
    winner.must(flock, EX)
    equal(loser.do(os.fstat).st_ino, os.stat(f"{a}/lock").st_ino)
    loser.queue(flock, EX)
    os.unlink(f"{a}/lock"), winner.kill()
    equal((loser.result(), loser.do(os.fstat).st_nlink, loser.call(os.stat, f"{b}/lock")), (None, 0, "ENOENT"))
    loser.must(os.close)
    equal(os.listdir(a), [])

@case
def a_lock_that_races_with_a_removal_on_its_own_mount_succeeds(a, b):
    locker, remover = Program(f"{a}/unused"), Program(f"{a}/unused")
    for i in range(30):
        put(f"{a}/f{i}")
        fd = locker.call(os.open, f"{a}/f{i}", os.O_RDWR)
        remover.pipe.send((os.unlink, (f"{a}/f{i}",)))
        time.sleep(i / 10000)
        equal((locker.call(flock, fd, EX), remover.result()), (None, None))

@case
def only_a_held_lock_prevents_a_rename_to_another_shard(a, b):
    shard = lambda path: os.getxattr(path, "user.rgkv.shard")
    far = next(d for d in (f"/far{i}" for i in range(99)) if not os.mkdir(top_a + d) and shard(top_a + d) != shard(a))
    for renamer, top in (a, top_a), (b, top_b):
        put(f"{a}/f", b"o" * 8192)
        holder = Program(f"{a}/f")
        holder.must(flock, EX)
        equal(outcome(os.rename, f"{renamer}/f", f"{top}{far}/f"), "EXDEV")
        holder.must(os.pwrite, b"n" * 4096, 0), holder.must(flock, UN)
        os.rename(f"{renamer}/f", f"{top}{far}/f")
        holder.must(flock, EX)
        equal((Program(f"{top_b}{far}/f").do(flock, EX), read(f"{top_b}{far}/f")[4095:4097]), ("EAGAIN", b"no"))
        holder.kill()

@case
def a_rename_and_an_unlock_do_not_wait_for_each_other(a, b):
    """The unlock's flush waits for the rename, and the rename for the claim. The shard would end that after 12 s."""
    import threading
    shard = lambda path: os.getxattr(path, "user.rgkv.shard")
    near = next(d for d in (f"{top_a}/near{i}" for i in range(999)) if not os.mkdir(d) and shard(d) == shard(a))
    for i in range(5):
        put(f"{a}/f{i}", b"x")
        holder, results = Program(f"{a}/f{i}"), []
        renamer = threading.Thread(target=lambda: results.append(outcome(os.rename, f"{a}/f{i}", f"{near}/f{i}")))
        holder.must(flock, EX)
        renamer.start(), renamer.join(0.005 * i)
        holder.must(flock, UN)
        wait_until(10, lambda: results, "the end of the rename")
        assert results[0] in (None, "EXDEV"), results
        holder.kill()

@case
def too_many_locks_fail_at_once(a, b):
    fd, count = os.open(f"{a}/f", os.O_RDWR | os.O_CREAT), 0
    while (err := outcome(posix, fd, EX, True, 2 * count, 1)) is None and count < 70000: count += 1
    equal((err, count > 65000), ("ENOLCK", True))
    os.close(fd)
    Program(f"{b}/f").must(posix, EX, True)

@case
def locks_survive_a_new_leader_and_a_move(a, b):
    shard = os.getxattr(a, "user.rgkv.shard").decode()
    def move(gid): put(f"{top_a}/.ctrl/move", f"{shard} {gid}\n".encode()), equal(control(a, "settled"), "ok\n")
    def change_leader():
        leader = lambda: control(a, "groups/101/leader").split()[0]
        old = leader()
        new = next(id for id in re.findall(r"^\d+", control(a, "groups/101/members"), re.M) if id != old)
        put(f"{top_a}/.ctrl/groups/101/leader", f"{new}\n".encode())
        wait_until(20, lambda: leader() != old, "a new leader")
    move(101)
    holder, waiter = Program(f"{a}/f"), Program(f"{b}/f")
    for disturb in change_leader, lambda: move(102), lambda: move(101):
        holder.must(posix, EX), waiter.queue(posix, EX)
        disturb()
        holder.must(os.pwrite, b"x", 0)
        equal((Program(waiter.path).do(posix, SH), waiter.pipe.poll()), ("EAGAIN", False))
        holder.must(posix, UN)
        equal(waiter.result(), None)
        holder, waiter = waiter, holder
PY

visibility=$(
    cat <<'PY'
from lock_help import *
import subprocess, threading

@case
def the_next_holder_sees_the_locked_file(a, b):
    for lock, flags in (flock, os.O_RDONLY), (posix, os.O_RDWR):
        put(f"{a}/f", b"0" * 300000)
        writer, reader = Program(f"{a}/f"), Program(f"{b}/f", flags)
        for i in range(1, 4):
            reader.must(os.pread, 8192, 0), reader.must(os.pread, 8192, 200000)
            writer.must(lock, EX, True)
            for at in 4096, 200704, 300000 + 4096 * i: writer.must(os.pwrite, b"%d" % i * 4096, at)
            writer.must(lock, UN), reader.must(lock, SH, True)
            equal([reader.do(os.pread, 1, at) for at in (200704, 4096, 300000 + 4096 * i)], [b"%d" % i] * 3)
            equal(reader.do(os.fstat).st_size, 304096 + 4096 * i)
            reader.must(lock, UN)

@case
def the_next_holder_sees_the_neighbours(a, b):
    for name in "removed", "renamed", "replaced", "grown", "open": put(f"{a}/{name}", b"o" * 8192)
    writer, first, second = Program(f"{a}/lock"), Program(f"{b}/lock"), Program(f"{b}/lock")
    files = [p.call(os.open, f"{b}/open", os.O_RDONLY) for p in (first, second)]
    for p, fd in zip((first, second), files): p.call(os.pread, fd, 100, 0)
    size = lambda name: outcome(os.path.getsize, f"{b}/{name}")
    names = "removed", "renamed", "replaced", "grown", "made"
    equal([size(name) for name in names], [8192] * 4 + ["ENOENT"])
    writer.must(flock, EX)
    os.unlink(f"{a}/removed"), os.rename(f"{a}/renamed", f"{a}/made"), replace(f"{a}/replaced", b"new")
    os.truncate(f"{a}/grown", 9000)
    written = writer.call(os.open, f"{a}/open", os.O_RDWR)
    for offset in 0, 4096: writer.call(os.pwrite, written, b"n" * 4096, offset) # The second write stays buffered.
    writer.must(flock, UN)
    for p, fd in zip((first, second), files):
        p.must(flock, SH, True)
        equal([size(name) for name in names], ["ENOENT", "ENOENT", 3, 9000, 8192])
        equal(p.call(os.pread, fd, 1, 5000), b"n")

@case
def a_shell_sees_its_input_after_flock(a, b):
    put(f"{a}/data", b"first\nold\n")
    script = f"{{ read -r _; printf 'first\\nnew\\n' >{a}/data; flock 9; cat; }} 9>{b}/lock <{b}/data"
    equal(subprocess.check_output(["bash", "-c", script]), b"new\n")

def lock_in_thread(fd):
    thread = threading.Thread(target=flock, args=(fd, SH, True))
    thread.start(), thread.join()

@case
def all_threads_of_the_holder_see_a_rewritten_neighbour(a, b):
    put(f"{a}/data", b"o" * 8192)
    holder = Program(f"{b}/lock")
    fd = holder.call(os.open, f"{b}/data", os.O_RDONLY)
    holder.call(os.read, fd, 100)
    put(f"{a}/data", b"n" * 9000)
    holder.must(lock_in_thread)
    equal((holder.call(os.fstat, fd).st_size, holder.call(os.read, fd, 1)), (9000, b"n"))

@case
def the_next_holder_sees_a_value_that_is_still_open(a, b):
    for lock in flock, posix:
        for release in (lock, UN), (os.close,):
            put(f"{a}/value", b"old")
            holder, waiter = Program(f"{a}/lock"), Program(f"{b}/lock")
            holder.must(lock, EX, True), waiter.queue(lock, EX)
            holder.call(os.write, holder.call(os.open, f"{a}/value", os.O_WRONLY | os.O_TRUNC), b"n" * 4096)
            holder.must(*release)
            equal((waiter.result(), read(f"{b}/value")), (None, b"n" * 4096))
            holder.kill(), waiter.kill()

@case
def a_recall_does_not_publish_the_value_of_another_program(a, b):
    put(f"{a}/value", b"old")
    holder, copier = Program(f"{a}/lock"), Program(f"{a}/value", os.O_WRONLY | os.O_TRUNC)
    holder.must(flock, EX), copier.must(os.write, b"n" * 4096), holder.must(flock, UN)
    Program(f"{b}/lock").must(flock, EX, True)
    equal(read(f"{b}/value"), b"old")

@case
def shared_memory_of_sqlite_is_locked_as_a_whole(a, b):
    one, two = Program(f"{a}/db-shm"), Program(f"{b}/db-shm")
    one.must(posix, SH, False, 128, 1)
    equal(two.do(posix, SH, False, 0, 1), "EAGAIN")
    one.must(posix, UN), two.must(posix, SH, False, 0, 1)
PY
)
check "visibility" cases "$work/a" "$work/b" <<<"$visibility"
check "visibility on a mount that caches" cases "$work/a" "$work/cached" <<<"$visibility"
check "visibility from a mount that caches" cases "$work/cached" "$work/a" <<<"$visibility"

cat >"$work/mappings.py" <<'PY'
from lock_help import *
import mmap

pages = None
def map_file(fd):
    global pages
    pages = mmap.mmap(fd, 8192)
def store(fd, byte): pages[5000] = byte
def load(fd): return pages[5000]

@case
def mappings_take_turns(a, b):
    put(f"{a}/f", bytes(8192))
    one, two = Program(f"{a}/f"), Program(f"{b}/f")
    for p in one, two: p.must(map_file), p.must(load)
    for byte in range(1, 5):
        one.must(posix, SH, True, 0, 1)
        equal(one.do(load), byte - 1)
        equal(two.do(posix, SH, False, 9, 1), "EAGAIN")
        one.must(store, byte), one.must(posix, UN)
        one, two = two, one

@case
def the_next_holder_sees_a_change_through_the_mapping_of_a_neighbour(a, b):
    put(f"{a}/data", bytes(8192))
    holder = Program(f"{a}/lock")
    holder.must(flock, EX)
    holder.call(map_file, holder.call(os.open, f"{a}/data", os.O_RDWR)), holder.must(store, 7)
    holder.must(flock, UN), Program(f"{b}/lock").must(flock, EX, True)
    equal(read(f"{b}/data")[5000], 7)
PY
mount_start cached2 cache=600 || exit 1
pairs=(cached:cached2)
# Before Linux 6.6, only a mount with cache=SECONDS has shared mappings.
if kernel_is_at_least 6.6; then pairs+=(a:b a:cached cached:a); fi
for pair in "${pairs[@]}"; do
    check "mappings on the mounts $pair" cases "$work/${pair%:*}" "$work/${pair#*:}" <"$work/mappings.py"
done

check "readers and databases" cases "$work/a" "$work/b" "$work/cached" <<'PY'
from lock_help import *
import sqlite3

@case
def a_lock_of_another_program_does_not_tear_a_read(a, b):
    put(f"{a}/data", b"o" * 8192)
    reader = Program(f"{b}/data", os.O_RDONLY)
    reader.must(os.read, 100)
    put(f"{a}/data", b"n" * 9000)
    Program(f"{b}/lock").must(flock, EX)
    equal(reader.do(os.read, 9000), b"o" * 8092)

def insert_rows(fd, path):
    db = sqlite3.connect(path, timeout=60, isolation_level=None)
    for _ in range(20): db.executescript("begin immediate; insert into t select count(*) from t; commit")

@case
def sqlite_loses_no_commit_beside_a_mount_that_caches(a, b):
    cached = sys.argv[3] + a.removeprefix(top_a)
    sqlite3.connect(f"{a}/db").executescript("create table t (i int)").connection.close()
    writers = [Program(f"{d}/unused") for d in (a, cached, cached)]
    for p in writers: p.start(insert_rows, os.path.dirname(p.path) + "/db")
    equal([p.result(90) for p in writers], [None] * 3)
    equal(sqlite3.connect(f"{b}/db").execute("select count(*), count(distinct i) from t").fetchone(), (60, 60))

@case
def sqlite_repeats_its_open_if_the_holder_that_it_saw_has_left(a, b):
    holder, prompt, late = (Program(f"{a}/db-shm") for _ in range(3))
    holder.must(posix, SH, False, 128, 1)
    for opener in prompt, late: equal(opener.do(conflict, EX, 128, 1)[0], SH)
    prompt.must(posix, SH, False, 128, 1)
    holder.must(posix, UN), prompt.must(posix, UN)
    equal([late.do(posix, SH, False, 128, 1) for _ in range(2)], ["EAGAIN", None])

def select_mapped(fd, path, begin):
    db = sqlite3.connect(path, timeout=20, isolation_level=None)
    db.executescript(f"pragma mmap_size=1000000; {begin}")
    rows = db.execute("select * from t").fetchall()
    db.close()
    return rows

@case
def sqlite_with_mmap_size_works_beside_a_reader(a, b):
    for i, begin in enumerate(("begin", "begin immediate")):
        other = Program(f"{b}/unused")
        db = sqlite3.connect(f"{a}/db{i}", isolation_level=None)
        db.executescript("create table t (i int); insert into t values (1); begin; select * from t")
        equal(other.do(select_mapped, f"{b}/db{i}", begin), [(1,)])
PY

cat >"$work/locked-mappings.py" <<'PY'
from lock_help import *
import mmap

def touch_page(fd):
    """The kernel reads the page for the write to the pipe, so that a failure is EFAULT and no signal."""
    with mmap.mmap(fd, 4096) as pages: return os.write(os.pipe()[1], pages)

@case
def fails_under_an_exclusive_lock_until_that_lock_is_released(a, b):
    put(f"{a}/f", bytes(4096))
    one, two = Program(f"{a}/f"), Program(f"{b}/f")
    one.must(ofd, SH, False, 0, 1), two.must(ofd, EX, False, 1, 1)
    equal(two.do(touch_page), "EFAULT")
    one.must(ofd, UN)
    equal((two.do(touch_page), one.do(ofd, SH, False, 0, 1)), (4096, "EAGAIN"))

def change_page(fd):
    with mmap.mmap(fd, 4096) as pages:
        pages[0] = 1
        pages.flush()

@case
def can_be_read_but_not_written_beside_an_exclusive_lock(a, b):
    put(f"{a}/f", bytes(4096))
    one, two = Program(f"{a}/f"), Program(f"{b}/f")
    one.must(ofd, EX, False, 0, 1), two.must(ofd, SH, False, 1, 1)
    equal(two.do(touch_page), 4096)
    equal((two.do(change_page), read(f"{a}/f")[0]), ("EIO", 0))
    one.must(ofd, UN), two.must(ofd, UN), two.must(ofd, EX, True)
    equal(two.do(os.fsync), "EIO") # A change is lost, so the file fails until its writer has closed it.
    two.kill()
    three = Program(f"{b}/f")
    three.must(ofd, EX, True)
    equal((three.do(change_page), read(f"{a}/f")[0]), (None, 1))

counter = None
def count(fd):
    """Adds 1 through a mapping that stays, as LMDB counts its transactions."""
    global counter
    counter = counter or mmap.mmap(fd, 4096)
    counter[0] += 1
    return counter[0]

@case
def is_used_by_one_mount_at_a_time_and_its_changes_pass_on(a, b):
    for i, lock in enumerate((posix, flock)):
        put(f"{a}/f{i}", bytes(4096))
        one, two = Program(f"{a}/f{i}"), Program(f"{b}/f{i}")
        one.must(lock, SH, True), two.must(lock, SH, True)
        equal(one.do(count), 1)
        two.start(count)
        assert not two.pipe.poll(1.5), f"both mounts work on the mapping: {two.result()}"
        Program(f"{b}/other{i}").must(flock, EX)
        assert "/f" in control(b, "locks")
        equal(one.do(count), 2)
        one.must(lock, UN)
        equal(two.result(), 3)
        two.kill(), one.must(lock, SH, True)
        equal(one.do(count), 4)
        one.kill()
PY
if kernel_is_at_least 6.6; then
    check "a mapping of a file that another mount has locked" cases "$work/a" "$work/b" <"$work/locked-mappings.py"
else
    echo "not tried: shared mappings without cache=SECONDS"
fi

check "-o commit=close" cases "$work/late" "$work/a" <<'PY'
from lock_help import *

@case
def an_unlock_sends_the_writes_of_its_program(a, b):
    for kind in UN, SH:
        put(f"{a}/f", b"old"), put(f"{a}/data", b"old")
        holder = Program(f"{a}/f")
        holder.must(flock, EX), holder.must(os.pwrite, b"new", 0)
        holder.call(os.pwrite, holder.call(os.open, f"{a}/data", os.O_RDWR), b"new", 0)
        holder.must(flock, kind)
        equal((read(f"{b}/f"), read(f"{b}/data")), (b"new", b"new"))
        holder.kill()
PY

check "lock files that are removed" cases "$work/a" "$work/b" <<'PY'
from lock_help import *

def open_and_remove(fd, path):
    for _ in range(150):
        os.close(os.open(path, os.O_RDONLY | os.O_CREAT)), outcome(os.unlink, path)

def open_often(fd, path):
    return {outcome(lambda: os.close(os.open(path, os.O_RDWR | os.O_CREAT))) for _ in range(150)}

@case
def an_open_that_creates_never_fails(a, b):
    removers, openers = [Program(f"{b}/unused") for _ in range(2)], [Program(f"{a}/unused") for _ in range(2)]
    for p in removers: p.start(open_and_remove, f"{b}/lock")
    for p in openers: p.start(open_often, f"{a}/lock")
    equal([p.result(90) for p in openers + removers], [{None}, {None}, None, None])

def lease(fd):
    """Other opens of the file then wait between their LOOKUP and their OPEN."""
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_WRLCK)

def has_waiter(fd): return fcntl.fcntl(fd, fcntl.F_GETLEASE) != fcntl.F_WRLCK
def end_lease(fd): fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_UNLCK)
def open_once(fd, path): return outcome(lambda: os.close(os.open(path, os.O_RDWR | os.O_CREAT)))

@case
def an_open_succeeds_if_its_retry_finds_a_buffered_creation_that_is_then_removed(a, b):
    put(f"{a}/lock")
    opener, first = Program(f"{a}/unused"), Program(f"{a}/lock")
    first.must(lease)
    opener.start(open_once, f"{a}/lock")
    wait_until(20, lambda: first.do(has_waiter), "the first attempt")
    os.unlink(f"{b}/lock")
    second = Program(f"{a}/lock")
    second.must(lease), first.must(end_lease)
    wait_until(20, lambda: second.do(has_waiter), "the retry")
    second.must(os.fsync), os.unlink(f"{b}/lock"), second.must(end_lease)
    equal(opener.result(), None)

@case
def a_close_without_writes_succeeds_after_another_mount_created_and_removed_the_file(a, b):
    fd = os.open(f"{a}/lock", os.O_RDWR | os.O_CREAT)
    os.close(os.open(f"{b}/lock", os.O_RDONLY | os.O_CREAT))
    os.stat(f"{a}/lock")
    os.unlink(f"{b}/lock")
    equal((outcome(os.close, fd), os.listdir(b)), (None, []))
PY

check "-o locks=local" cases "$work/local" "$work/a" <<'PY'
from lock_help import *

@case
def excludes_only_the_programs_of_that_mount(a, b):
    put(f"{a}/f")
    one, two, far = Program(f"{a}/f"), Program(f"{a}/f"), Program(f"{b}/f")
    equal((far.do(flock, EX), one.do(flock, EX), two.do(flock, EX)), (None, None, "EAGAIN"))
    equal((one.do(state), control(a, "error")), ("local option", ""))
PY
check "the option is shown" grep -qx "locks local" "$work/local/.ctrl/mount/options"
remount() { "$rgkvfs" "$work/$1" -o "remount,locks=$2" 2>&1; }
check "a remount may repeat the option" remount local local
check "also the default" remount a cluster
check "but cannot change it" grep -q "cannot change the option locks" <(remount a local)
check "in either direction" grep -q "cannot change the option locks" <(remount local cluster)
done_testing
