#!/bin/bash
# A program that gets a lock sees the size and the contents that the last holder left, through the files that it has
# open, whichever mount that holder used. The locks of other programs change nothing for it.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
export PYTHONDONTWRITEBYTECODE=1
limit 400
cluster_start 1
mount_start a && mount_start b && mount_start seconds cache=600 && mount_start kernel cache=kernel || exit 1
mount_start none cache=none || exit 1
join_all 101 || exit 1

cat >"$work/common.py" <<'PY'
from lock_help import *
import ctypes, mmap, socket, sqlite3, subprocess, threading
from concurrent.futures import ThreadPoolExecutor

def by_read(fd): return os.pread(fd, 1 << 20, 1)
def by_lseek(fd): return os.lseek(fd, 0, os.SEEK_END)
def by_fstat(fd): return os.fstat(fd).st_size

def by_sendfile(fd):
    with open(os.memfd_create("copy"), "rb", 0) as out:
        while os.sendfile(out.fileno(), fd, 1 + out.tell(), 1 << 20): pass
        return os.pread(out.fileno(), 1 << 20, 0)

def sendfile_brings_pages(fd):
    """On Debian's 6.1 and 6.12 it does not: each sendfile reaches the mount as a plain read."""
    def reads_after_sendfile():
        by_sendfile(fd)
        return next(line for line in open(f"{top_b}/.ctrl/mount/stats") if line.startswith("reads "))
    return reads_after_sendfile() == reads_after_sendfile()

def by_new_mapping(fd):
    with mmap.mmap(fd, 0, mmap.MAP_PRIVATE, mmap.PROT_READ) as pages: return pages[1:]

def map_once(fd):
    """Maps more than the file has, as LMDB does. Python's mmap would call fstat, and keep a descriptor."""
    libc.mmap.restype = ctypes.c_void_p
    return libc.mmap(None, ctypes.c_size_t(1 << 20), mmap.PROT_READ, mmap.MAP_PRIVATE, fd, ctypes.c_long(0))

def at(address, count):
    """The kernel reads the mapping, so that a missing page gives too few bytes, and no signal."""
    with open(os.memfd_create("copy"), "rb", 0) as out:
        libc.write(out.fileno(), ctypes.c_void_p(address), count)
        return os.pread(out.fileno(), count, 0)

def write_under_lock(d, lock_name, value):
    holder = Program(f"{d}/{lock_name}", os.O_RDONLY)
    holder.must(flock, EX, True), holder.call(put, f"{d}/data", value), holder.must(flock, UN), holder.kill()

def follows(a, b, prepare, look, wanted):
    """The reader is on `b`. The file grows and shrinks, by writers on both mounts."""
    for lock_name, flags in ("lock", os.O_RDONLY), ("data", os.O_RDONLY), ("lock", os.O_RDWR):
        put(f"{a}/lock"), write_under_lock(a, "lock", b"0" * 5000)
        reader = Program(f"{b}/{lock_name}", os.O_RDONLY)
        reader.must(flock, SH, True)
        fd = reader.fd if lock_name == "data" else reader.call(os.open, f"{b}/data", flags)
        prepared = reader.call(prepare, fd) if prepare else fd
        value = b"0" * 5000
        for writer, size in (a, 5000), (a, 200000), (b, 300000), (b, 100), (a, 9000), (None, 0):
            equal((lock_name, flags, look(reader, prepared, value) == wanted(value), len(value)),
                  (lock_name, flags, True, len(value)))
            reader.must(flock, UN)
            if not writer: break
            value = bytes([value[0] + 1]) * size
            write_under_lock(writer, lock_name, value)
            reader.must(flock, SH, True)
        reader.kill()

def through(function): return lambda reader, fd, value: reader.call(function, fd)
def all_but_first(value): return value[1:]

def is_cached(address):
    """True if the kernel has the first page of the mapping."""
    flag = ctypes.c_ubyte()
    checked(libc.mincore(ctypes.c_void_p(address), 1, ctypes.byref(flag)))
    return bool(flag.value & 1)

@case
def other_locks_invalidate_nothing_of_a_file_under_its_lock(a, b):
    """An invalidation would also make the kernel discard the size that it is just being told.
    This case comes first, because the mount drops all pages a few seconds after an earlier case has unlocked."""
    put(f"{a}/lock"), put(f"{a}/data", b"o" * 8192)
    holder = Program(f"{b}/lock")
    fd = holder.call(os.open, f"{b}/data", os.O_RDWR)
    address = holder.call(map_once, fd)
    for i in range(3):
        write_under_lock(a, "lock", b"%d" % i * 8192 * (i + 2))
        holder.must(flock, EX, True)
        holder.call(os.pwrite, fd, b"x", 8191), holder.call(os.fsync, fd)
        equal((holder.call(by_lseek, fd), holder.call(at, address, 1)), (8192 * (i + 2), b"%d" % i))
        Program(f"{b}/other{i}").must(flock, EX)
        assert holder.call(is_cached, address), "a lock on another file has dropped the pages"
        holder.must(flock, UN)

@case
def read_follows(a, b): follows(a, b, None, through(by_read), all_but_first)

@case
def sendfile_follows(a, b): follows(a, b, None, through(by_sendfile), all_but_first)

@case
def a_new_mapping_follows(a, b): follows(a, b, None, through(by_new_mapping), all_but_first)

@case
def a_mapping_that_stays_follows(a, b):
    follows(a, b, map_once, lambda reader, address, value: reader.call(at, address, len(value)), bytes)

def sizes(fd): return by_lseek(fd), by_fstat(fd), len(by_sendfile(fd)) + 1

@case
def the_size_follows(a, b): follows(a, b, None, through(sizes), lambda value: (len(value),) * 3)

def append(fd):
    os.write(fd, b"record")
    return os.lseek(fd, 0, os.SEEK_CUR)

@case
def the_position_after_an_append_follows(a, b):
    for n, (lock_name, flags) in enumerate((name, f) for name in ("data", "lock") for f in (os.O_WRONLY, os.O_RDWR)):
        put(f"{a}/data{n}")
        writers = [Program(f"{d}/{lock_name}{n}", flags | os.O_APPEND | os.O_CREAT) for d in (a, b)]
        fds = [w.fd if lock_name == "data" else w.call(os.open, f"{d}/data{n}", flags | os.O_APPEND)
               for w, d in zip(writers, (a, b))]
        for turn in range(4):
            writer = writers[turn % 2]
            writer.must(flock, EX, True)
            equal((lock_name, flags, writer.call(append, fds[turn % 2])), (lock_name, flags, 6 * (turn + 1)))
            writer.must(flock, UN)

def heir_follows(a, b, heir_of):
    """This process opens two files and brings their pages. heir_of(fd) gives another one, and its descriptor."""
    for flags in os.O_RDONLY, os.O_RDWR:
        put(f"{a}/lock"), put(f"{a}/mapped", b"0" * 5000), write_under_lock(a, "lock", b"0" * 5000)
        fd, mapped = os.open(f"{b}/data", flags), os.open(f"{b}/mapped", flags)
        address = map_once(mapped)
        equal((by_sendfile(fd), at(address, 5000)), (b"0" * 4999, b"0" * 5000))
        for writer, value in (a, b"1" * 5000), (a, b"2" * 200000), (b, b"3" * 300000), (a, b"4" * 100):
            heir, heirs_fd = heir_of(fd)
            put(f"{writer}/mapped", value), write_under_lock(writer, "lock", value)
            heir.must(flock, SH, True)
            seen = heir.call(by_sendfile, heirs_fd), heir.call(at, address, len(value))
            equal((flags, [(len(s), set(s)) for s in seen]), (flags, [(len(value) - n, set(value)) for n in (1, 0)]))
            heir.must(flock, UN)
        os.unlink(f"{b}/data"), os.unlink(f"{b}/mapped")

@case
def a_child_follows_through_inherited_pages(a, b): heir_follows(a, b, lambda fd: (Program(f"{b}/lock"), fd))

def become_child():
    if os.fork(): os.wait(), os._exit(0)
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL), os.setpgid(0, 0)

@case
def a_grandchild_follows_through_inherited_pages(a, b):
    def grandchild(fd):
        heir = Program(f"{b}/lock")
        heir.call(become_child)
        heir.fd = heir.call(os.open, f"{b}/lock", os.O_RDONLY)
        return heir, fd
    heir_follows(a, b, grandchild)

def receive(channel): return socket.recv_fds(socket.socket(fileno=channel), 1, 1)[1][0]

@case
def a_descriptor_from_a_socket_follows(a, b):
    def receiver(fd):
        ours, theirs = socket.socketpair()
        heir = Program(f"{b}/lock")
        heir.call(os.close, fd), socket.send_fds(ours, [b"."], [fd])
        return heir, heir.call(receive, theirs.fileno())
    heir_follows(a, b, receiver)

@case
def the_pages_of_a_parent_follow_the_lock_of_its_shell(a, b):
    put(f"{a}/lock"), put(f"{a}/data", b"old")
    fd = os.open(f"{b}/data", os.O_RDONLY)
    if not sendfile_brings_pages(fd): at(map_once(fd), 1)
    for script, value in ('exec 9<"$0"; flock 9', b"longer"), ('flock "$0" true', b"yet longer"), ("flock 0", b"last"):
        by_sendfile(fd), write_under_lock(a, "data" if script == "flock 0" else "lock", value)
        subprocess.run(["sh", "-c", script, f"{b}/lock"], stdin=fd, check=True)
        equal(by_sendfile(fd), value[1:])

@case
def the_pages_of_an_ended_thread_follow(a, b):
    put(f"{a}/lock"), put(f"{a}/data", b"old")
    def open_and_send(): return (fd := os.open(f"{b}/data", os.O_RDONLY)), by_sendfile(fd), threading.get_native_id()
    with ThreadPoolExecutor() as pool: fd, _, tid = pool.submit(open_and_send).result()
    wait_until(20, lambda: not os.path.exists(f"/proc/self/task/{tid}"), "the thread ends")
    write_under_lock(a, "lock", b"longer"), flock(os.open(f"{b}/lock", os.O_RDONLY), SH, True)
    equal(by_sendfile(fd), b"onger")

@case
def a_holder_on_the_same_mount_leaves_a_value_that_is_still_open(a, b):
    put(f"{b}/data", b"old")
    holder, reader = Program(f"{b}/lock"), Program(f"{b}/lock")
    fds = [reader.call(os.open, f"{b}/data", os.O_RDONLY) for _ in range(2)]
    equal((reader.call(by_read, fds[0]), reader.call(by_sendfile, fds[1])), (b"ld", b"ld"))
    holder.must(flock, EX)
    holder.call(os.write, holder.call(os.open, f"{b}/data", os.O_WRONLY | os.O_TRUNC), b"n" * 8192)
    holder.must(flock, UN), reader.must(flock, SH)
    equal((reader.call(by_read, fds[0]), reader.call(by_sendfile, fds[1])), (b"n" * 8191,) * 2)

@case
def the_size_is_right_after_another_lock_has_found_the_change(a, b):
    put(f"{a}/lock"), put(f"{a}/data", b"o")
    holder = Program(f"{b}/lock")
    address = holder.call(map_once, holder.call(os.open, f"{b}/data", os.O_RDWR))
    equal(holder.call(at, address, 1), b"o")
    write_under_lock(a, "lock", b"n" * 50000)
    Program(f"{b}/other").must(flock, EX), holder.must(flock, SH, True)
    equal(len(holder.call(at, address, 50000)), 50000)

@case
def the_first_use_of_pages_has_the_new_size(a, b):
    for other_lock_first in False, True:
        put(f"{a}/lock"), put(f"{a}/mapped", b"o"), put(f"{a}/sent", b"o")
        holder = Program(f"{b}/lock")
        address = holder.call(map_once, holder.call(os.open, f"{b}/mapped", os.O_RDWR))
        sent = holder.call(os.open, f"{b}/sent", os.O_RDONLY)
        put(f"{a}/mapped", b"n" * 50000), put(f"{a}/sent", b"n" * 50000), write_under_lock(a, "lock", b"")
        if other_lock_first:
            other = Program(f"{b}/lock")
            other.must(flock, EX, True), other.must(flock, UN)
        holder.must(flock, SH, True)
        equal((len(holder.call(at, address, 50000)), len(holder.call(by_sendfile, sent))), (50000, 49999))
        holder.kill()

@case
def a_mapping_follows_truncations_by_path_on_its_mount(a, b):
    put(f"{b}/lock"), put(f"{b}/data", b"o" * 70000)
    reader, writer = Program(f"{b}/lock"), Program(f"{b}/lock")
    address = reader.call(map_once, reader.call(os.open, f"{b}/data", os.O_RDONLY))
    equal(len(reader.call(at, address, 70000)), 70000)
    writer.must(flock, EX)
    writer.call(os.truncate, f"{b}/data", 10000), writer.call(os.truncate, f"{b}/data", 90000)
    equal(len(reader.call(at, address, 90000)), 90000)
    writer.must(flock, UN), reader.must(flock, EX)
    equal(reader.call(at, address, 90000) == b"o" * 10000 + bytes(80000), True)

@case
def a_change_of_the_mode_before_the_open_shows_after_the_lock(a, b):
    put(f"{a}/data"), os.stat(f"{b}/data"), os.chmod(f"{a}/data", 0o600)
    fd = os.open(f"{b}/data", os.O_RDONLY)
    flock(os.open(f"{b}/lock", os.O_RDWR | os.O_CREAT), SH, True)
    equal(os.fstat(fd).st_mode & 0o777, 0o600)

@case
def sqlite_does_not_take_a_lost_lock_for_a_corrupt_database(a, b):
    sqlite3.connect(f"{a}/db").executescript("create table t (i int); insert into t values (1)").connection.close()
    db, fd = sqlite3.connect(f"{b}/db", isolation_level=None), os.open(f"{b}/db", os.O_RDONLY)
    db.execute("begin immediate")
    listed = lambda: re.search(rf"state=held .*pid={os.getpid()} .*mount=(\w+)", control(a, "locks"))
    wait_until(20, listed, "the lock is listed")
    put(f"{top_a}/.ctrl/locks", f"end {listed()[1]}\n".encode())
    wait_until(20, lambda: outcome(os.pread, fd, 1, 0) != b"S", "the loss is known")
    os.stat(f"{b}/db")
    equal(outcome(os.pread, fd, 1, 0), "ENOLCK")
    try: db.execute("select * from t").fetchall()
    except sqlite3.DatabaseError as e: equal(str(e), "disk I/O error")
    else: assert False, "the table was read"
PY
for name in b seconds kernel none; do
    check "the reader's mount is $name" cases "$work/a" "$work/$name" <"$work/common.py"
done

{
    sed '/^@case/,$d' "$work/common.py"
    cat <<'PY'
@case
def the_lock_of_another_program_leaves_each_reader_in_its_version(a, b):
    for flags in os.O_RDONLY, os.O_RDWR:
        put(f"{a}/data", b"o" * 8192)
        reader, other = Program(f"{b}/data", flags), Program(f"{b}/data", os.O_RDONLY)
        reader.must(os.read, 100), other.must(os.read, 100)
        put(f"{a}/data", b"n" * 9000)
        other.call(flock, other.call(os.open, f"{b}/lock{flags}", os.O_RDWR | os.O_CREAT), EX)
        equal((other.do(by_fstat), other.do(os.read, 1)), (9000, b"n"))
        equal(reader.do(os.read, 9000), b"o" * 8092)
        reader.kill(), other.kill()

@case
def the_lock_of_a_child_without_the_descriptor_tears_no_transfer(a, b):
    for writer in a, b:
        put(f"{a}/lock"), put(f"{a}/data", b"o" * 8192)
        by_sendfile(fd := os.open(f"{b}/data", os.O_RDONLY)), put(f"{writer}/data", b"n" * 9000)
        subprocess.run(["flock", f"{b}/lock", "true"], check=True)
        equal(by_sendfile(fd), b"o" * 8191)
        os.close(fd)

@case
def a_read_follows_beside_the_mapping_of_another_program(a, b):
    put(f"{a}/data", b"o" * 8192)
    mapper, reader = Program(f"{b}/data", os.O_RDONLY), Program(f"{b}/lock")
    address, fd = mapper.do(map_once), reader.call(os.open, f"{b}/data", os.O_RDONLY)
    equal((mapper.call(at, address, 1), reader.call(os.read, fd, 1)), (b"o", b"o"))
    put(f"{a}/data", b"n" * 9000)
    reader.must(flock, SH)
    equal((reader.call(by_read, fd), mapper.call(at, address, 8192)), (b"n" * 8999, b"o" * 8192))
    equal(reader.call(by_new_mapping, fd), b"n" * 8999)

@case
def the_pages_of_another_session_follow_only_after_a_request(a, b):
    for ask in by_fstat, by_read:
        put(f"{a}/lock"), put(f"{a}/data", b"o" * 8192)
        fd = os.open(f"{b}/data", os.O_RDONLY)
        other = Program(f"{b}/lock")
        other.call(os.setsid), by_sendfile(fd), write_under_lock(a, "lock", b"n" * 9000), other.must(flock, SH, True)
        equal(by_sendfile(fd), b"o" * 8191)
        other.call(ask, fd)
        equal(other.call(by_sendfile, fd), b"n" * 8999)
        other.kill(), os.close(fd)

@case
def fstat_updates_an_inherited_file_that_its_opener_has_closed(a, b):
    for use in by_sendfile, by_fstat:
        put(f"{a}/lock"), put(f"{a}/data", b"o" * 8192)
        use(fd := os.open(f"{b}/data", os.O_RDONLY))
        child = Program(f"{b}/lock")
        os.close(fd), write_under_lock(a, "lock", b"n" * 9000), child.must(flock, SH, True)
        equal((child.call(by_fstat, fd), child.call(by_sendfile, fd)), (9000, b"n" * 8999))
        child.kill()

def submitted(): return int(re.search(r"^client_submitted (\d+)", control(top_b, "mount/stats"), re.M)[1])

@case
def a_lock_sends_no_request_for_the_pages_of_another_session(a, b):
    for n in range(100): put(f"{a}/sent{n}", b"oo"), by_sendfile(os.open(f"{b}/sent{n}", os.O_RDONLY))
    other = Program(f"{b}/lock")
    other.call(os.setsid)
    before = submitted()
    other.must(flock, EX, True)
    assert submitted() - before < 50

@case
def a_mapping_without_a_descriptor_keeps_its_version(a, b):
    put(f"{a}/library", b"o" * (1 << 20))
    program = Program(f"{b}/lock")
    fd = program.call(os.open, f"{b}/library", os.O_RDONLY)
    address = program.call(map_once, fd)
    program.call(os.close, fd), program.call(at, address, 1)
    put(f"{a}/library", b"n" * 100)
    program.must(flock, EX)
    equal(set(program.call(at, address, 1 << 20)), set(b"o"))

HAS_SHARED_MAPPINGS = KERNEL >= (6, 6)

def map_shared(fd):
    libc.mmap.restype = ctypes.c_void_p
    access = mmap.PROT_READ | mmap.PROT_WRITE
    return libc.mmap(None, ctypes.c_size_t(8192), access, mmap.MAP_SHARED, fd, ctypes.c_long(0))

def poke(address): ctypes.memmove(address, b"new", 3)

@case
def a_mapping_hands_over_a_page_that_another_descriptor_has_brought(a, b):
    if not HAS_SHARED_MAPPINGS: return
    put(f"{a}/lock"), put(f"{a}/data", b"o" * 8192)
    holder, writer = Program(f"{b}/lock"), Program(f"{b}/data")
    sender = Program(f"{b}/data", os.O_RDONLY)
    address = writer.do(map_shared)
    holder.must(flock, EX)
    sender.must(by_sendfile), sender.kill(), writer.call(poke, address), holder.must(flock, UN)
    Program(f"{a}/lock").must(flock, EX, True)
    equal(read(f"{a}/data")[:4], b"newo")

@case
def a_changed_page_does_not_overwrite_the_next_holders_contents(a, b):
    if not HAS_SHARED_MAPPINGS: return
    def by_truncate(path, value):
        os.truncate(path, 0)
        with open(path, "ab") as f: f.write(value)
    for rewrite in put, by_truncate:
        put(f"{a}/lock"), put(f"{a}/data", b"o" * 8192)
        first, second, writer = Program(f"{b}/lock"), Program(f"{b}/lock"), Program(f"{b}/data")
        reader = Program(f"{b}/data", os.O_RDONLY)
        first.must(flock, EX, True), writer.call(poke, writer.do(map_shared)), first.must(flock, UN)
        second.must(flock, EX), rewrite(f"{b}/data", b"second"), second.must(flock, UN)
        third = Program(f"{a}/lock")
        third.must(flock, EX, True)
        equal((rewrite.__name__, read(f"{a}/data")[:9]), (rewrite.__name__, b"second"))
        for program in first, second, third, writer, reader: program.kill()

@case
def a_second_descriptor_follows_after_the_first_was_closed(a, b):
    for look in by_read, by_new_mapping:
        put(f"{a}/data", b"o" * 8192)
        reader = Program(f"{b}/lock")
        fd = reader.call(os.open, f"{b}/data", os.O_RDONLY)
        reader.call(by_new_mapping, fd) # It closes a duplicate.
        put(f"{a}/data", b"n" * 9000)
        reader.must(flock, SH)
        equal((reader.call(look, fd), reader.call(by_sendfile, fd)), (b"n" * 8999,) * 2)
        reader.kill()

@case
def many_other_programs_do_not_displace_the_holder(a, b):
    put(f"{a}/data", b"o" * 100)
    reader, other = Program(f"{b}/lock"), os.open(f"{b}/other", os.O_RDWR | os.O_CREAT)
    fd = reader.call(os.open, f"{b}/data", os.O_RDONLY)
    reader.call(os.read, fd, 1), put(f"{a}/data", b"n" * 100), reader.must(flock, SH)
    for _ in range(1200):
        if not (pid := os.fork()): posix(other, SH), os._exit(0)
        os.waitpid(pid, 0)
    equal(reader.call(os.read, fd, 1), b"n")

@case
def a_lock_sends_no_request_for_open_files_that_have_not_changed(a, b):
    def lock_is_cheap():
        other.must(flock, EX, True), other.must(flock, UN)
        before = submitted()
        reader.must(flock, EX, True), reader.must(flock, UN)
        return submitted() - before < 50
    for n in range(100): put(f"{a}/idle{n}", b"o")
    reader, other = Program(f"{b}/lock"), Program(f"{a}/lock")
    fds = [reader.call(os.open, f"{b}/idle{n}", os.O_RDONLY) for n in range(100)]
    wait_until(30, lock_is_cheap, "a lock with few requests")
    other.must(flock, EX, True), put(f"{a}/idle7", b"n" * 9000), other.must(flock, UN), reader.must(flock, EX, True)
    equal(reader.call(by_sendfile, fds[7]), b"n" * 8999)

def visits(): return int(re.search(r"^lock_visits (\d+)", control(top_b, "mount/stats"), re.M)[1])

def hold_new_file(path, flags):
    fd = os.open(path, flags | os.O_CREAT)
    flock(fd, EX)
    if flags == os.O_RDWR: os.write(fd, b"o")
    return fd

@case
def a_lock_visits_only_the_open_files_that_have_changed(a, b):
    def locks_are_cheap():
        before = visits()
        for flags in all_flags * 5: hold(flags)
        return visits() - before < 100
    def hold(flags): fds.append(holder.call(hold_new_file, f"{b}/held{len(fds)}", flags))
    holder, fds, all_flags = Program(f"{b}/lock"), [], [os.O_RDONLY, os.O_WRONLY, os.O_RDWR]
    for flags in all_flags * 100: hold(flags)
    wait_until(10, lambda: locks_are_cheap() or time.sleep(.5), "locks with few visits")
    for writer, n in (a, 0), (b, 3), (a, 5):
        put(f"{writer}/held{n}", b"n" * 9000), hold(os.O_RDONLY)
        equal(holder.call(by_sendfile, fds[n]), b"n" * 8999)
PY
} >"$work/versions.py"
check "versions" cases "$work/a" "$work/b" <"$work/versions.py"
done_testing
