"""The cases of txn.sh: transactions on the mount `a`. cases.py runs them."""
import fcntl, select, signal, stat, struct, threading

NODES = [int(pid) for pid in os.environ["NODES"].split()]
USER, GROUP = 1000, 2000


def open_txn(top=top_a): return os.open(f"{top}/.ctrl/txn", os.O_RDWR)
def text_of(*lines): return "".join(f"{line}\n" for line in (*lines, "commit")).encode()
def state(fd): return os.pread(fd, 9999, 0).decode().strip()
def version(path): return int(os.getxattr(path, "user.rgkv.version"))
def etag(path): return os.getxattr(path, "user.rgkv.etag").decode()
def shard(path): return os.getxattr(path, "user.rgkv.shard")
def owner(path): return (st := os.lstat(path)).st_uid, st.st_gid, stat.S_IMODE(st.st_mode)
def waiting(): return read(f"{top_a}/.ctrl/mount/inflight").count(b"op=txn ")


def txn(*lines, top=top_a):
    """Returns "ok", or the errno and the line, like "ENOENT 2"."""
    fd = open_txn(top)
    result, words = outcome(os.write, fd, text_of(*lines)), state(fd).split()
    os.close(fd)
    equal(result, len(text_of(*lines)) if words[0] == "ok" else words[0])
    return "ok" if words[0] == "ok" else f"{words[0]} {words[2].rstrip(':')}"


def in_group(gid, a):
    """The name of a new top-level directory in that group."""
    for i in range(999):
        if outcome(os.mkdir, path := f"{a}-{i}") is None and int(os.getxattr(path, "user.rgkv.group")) == gid:
            return os.path.basename(path)


def become_user(groups=()):
    os.setgroups(groups), os.setgid(USER), os.setuid(USER)


def start(function, *args):
    """Runs it in a thread. Returns a function that waits for its result."""
    results = []
    (thread := threading.Thread(target=lambda: results.append(function(*args)))).start()
    return lambda: (thread.join(), results[0])[1]


class Stopped:
    """The node is frozen for the time of a `with`."""
    def __init__(self, pid): self.pid = pid
    def __exit__(self, *_): os.kill(self.pid, signal.SIGCONT)
    def __enter__(self):
        os.kill(self.pid, signal.SIGSTOP)
        threads = [f"/proc/{self.pid}/task/{tid}/stat" for tid in os.listdir(f"/proc/{self.pid}/task")]
        wait_until(20, lambda: all(b") T " in read(thread) for thread in threads), "the node stops")


@case
def all_changes_happen_together_at_commit(a, b):
    d, value = os.path.basename(a), os.urandom(300000)
    put(f"{a}/cur", b"old"), put(f"{a}/new", b"new"), put(f"{a}/gone"), put(f"{a}/log", b"1")
    fd = open_txn()
    os.write(fd, f'if {d}/cur version {version(f"{a}/cur")}\nif {d}/done absent\nif {d}/log = 1\nif {d} exists\n'
                 f'mv {d}/new {d}/cur\nmkdir {d}/done\nrm {d}/gone\nappend {d}/log = "2\\n"\n'
                 f'put "{d}/done/my file" {len(value)}\n'.encode() + value +
                 f'setfattr "{d}/done/my file" user.k v\ncommi'.encode())
    equal((sorted(os.listdir(b)), read(f"{b}/cur")), (["cur", "gone", "log", "new"], b"old"))
    os.write(fd, b"t")
    equal((sorted(os.listdir(b)), read(f"{b}/cur"), read(f"{b}/log")), (["cur", "done", "log"], b"new", b"12\n"))
    equal((read(f"{b}/done/my file"), os.getxattr(f"{b}/done/my file", "user.k")), (value, b"v"))


@case
def a_failure_names_its_line_and_changes_nothing(a, b):
    d = os.path.basename(a)
    put(f"{a}/f", b"1"), os.link(f"{a}/f", f"{a}/link"), os.symlink(".", f"{a}/here")
    for line, wanted in ((f"if {d}/f version 1", "ECANCELED"), (f"if {d}/f = 2", "ECANCELED"),
                         (f"if {d}/x exists", "ECANCELED"), (f"mkdir {d}/here", "EEXIST"), (f"rm {d}/x", "ENOENT"),
                         (f"put {d} = 1", "EISDIR"), (f"put {d}/here/x = 1", "ENOTDIR"),
                         (f"put {d}/link = 3", "EINVAL"), (f"put {d}/x 1000000", "EFBIG"),
                         (f"rm {d}/{'x' * 256}", "ENAMETOOLONG"), (f"if {d}/f etag {etag(a)}", "ECANCELED")):
        equal((line, txn("", f"put {d}/f = 2", "# comment", line)), (line, f"{wanted} 4"))
    equal(read(f"{b}/f"), b"1")


@case
def a_slash_at_the_end_of_a_path_needs_a_directory(a, b):
    d = os.path.basename(a)
    put(f"{a}/f", b"1"), put(f"{a}/g", b"2")
    for line in (f"rm {d}/f/", f"rm {d}/f/.", f"mv {d}/f {d}/g/", f"mv {d}/f/ {d}/g", f"put {d}/new/ = 1",
                 f"append {d}/f/ = 1", f"if {d}/f/ exists", f"setfattr {d}/f/ user.k v"):
        equal((line, txn(line)), (line, "ENOTDIR 1"))
    equal((txn(f"rm {d}/"), txn(f"put {d}/new = 1", f"setfattr {d}/new/ user.k v")), ("EISDIR 1", "ENOTDIR 2"))
    equal(txn(f"if {d}/ exists", f"if {d}/sub/ absent", f"mkdir {d}/sub/", f"setfattr {d}/sub/ user.k v"), "ok")
    equal((sorted(os.listdir(b)), read(f"{b}/f"), read(f"{b}/g")), (["f", "g", "sub"], b"1", b"2"))


@case
def an_etag_does_not_hold_for_another_file_with_the_same_version(a, b):
    live, following = in_group(101, a), in_group(102, a)
    files = [f"{top_a}/{top}/config" for top in (live, following)]
    for path in files: put(path, b"1")
    while version(files[0]) != version(files[1]): os.chmod(min(files, key=version), 0o644)
    old = etag(files[0])
    os.rename(f"{top_b}/{live}", f"{b}-old"), os.rename(f"{top_b}/{following}", f"{top_b}/{live}")
    def replace(tag): return txn(f"if {live}/config etag {tag}", f"put {live}/config = 2")
    new = etag(files[0])
    equal([replace(old), replace(new), replace(new)], ["ECANCELED 1", "ok", "ECANCELED 1"])


@case
def a_locked_file_is_written_but_stays_in_its_top_level_directory(a, b):
    d = os.path.basename(a)
    other = next(name for name in iter(lambda: in_group(int(os.getxattr(a, "user.rgkv.group")), a), None)
                 if shard(f"{top_a}/{name}") == shard(a))
    put(f"{a}/f")
    fcntl.flock(os.open(f"{a}/f", os.O_RDWR), fcntl.LOCK_EX)
    equal(txn(f'if {d}/f = ""', f"put {d}/f = 1"), "ok")
    fd = open_txn(top_b)
    equal(outcome(os.write, fd, text_of(f"mv {d}/f {other}/f")), "EXDEV")
    assert "the file is locked" in state(fd), state(fd)


@case
def watches_get_each_change_of_a_commit_and_none_of_a_failure(a, b):
    tops = [in_group(101, a), in_group(102, a)]
    watches = {top: os.open(f"{top_b}/.ctrl/watch/{top}", os.O_RDONLY) for top in tops}
    def changes(d): return (f"mkdir {d}", f"put {d}/f = 1", f"append {d}.log = 1", f"mv {d}.old {d}/g", f"rm {d}.gone",
                            f"setfattr {d}/f user.k v")
    def events(d): return [f"mkdir {d}", f"create {d}/f", f"write {d}.log", f"rename {d}.old {d}/g", f"remove {d}.gone",
                           f"attr {d}/f"]
    def expect(top, wanted):
        text = b""
        while text.count(b"\n") < len(wanted):
            assert select.select([watches[top]], [], [], 30 * TIME_FACTOR)[0], text
            text += os.read(watches[top], 65536)
        lines = [line.split(" ", 2) for line in text.decode().splitlines()]
        equal([f"{operation} {paths}" for operation, _, paths in lines], wanted)
        revisions = [int(line[1]) for line in lines]
        equal(revisions, sorted(set(revisions)))
    for dirs in [f"{tops[0]}/one"], [f"{top}/several" for top in tops]:
        files = {d: [f"{d}.{end}" for end in ("log", "old", "gone")] for d in dirs}
        equal(txn(*(f"put {path} = 0" for d in dirs for path in files[d])), "ok")
        lines = [line for d in dirs for line in changes(d)]
        for d in dirs: equal(txn(f"if {d} exists", *lines), "ECANCELED 1")
        equal(txn(*lines), "ok")
        for top, d in zip(tops, dirs):
            os.mkdir(f"{top_a}/{d}/end")
            expect(top, [f"create {path}" for path in files[d]] + events(d) + [f"mkdir {d}/end"])


@case
def unfinished_transactions_take_bounded_memory(a, b):
    large = [open_txn() for _ in range(140)]
    for fd in large: outcome(os.write, fd, b"put f 990000\n" + bytes(980000))
    equal(sum(state(fd).startswith("ENOMEM line 1: ") for fd in large), 140 - (128 << 20) // 980012)
    outcome(os.write, last := open_txn(), b"put f 990000\n" + bytes((128 << 20) % 980012 - 12))  # No byte is left.
    small, d = open_txn(), os.path.basename(a)
    os.write(small, f"put {d}/f = {'x' * 9000}\n".encode()), os.write(small, b"commit\n")
    equal((state(last).split()[0], len(read(f"{b}/f"))), ("unfinished", 9000))
    for fd in *large, last: outcome(os.write, fd, bytes(99999) + b"\n")  # Unlike a close, an error frees at once.


@case
def the_largest_transaction_fits(a, b):
    d = os.path.basename(a)
    lines = [f"put {d}/{i:03} = {'x' * (1000000 // 256 - len(d) - 4)}" for i in range(256)]
    equal((txn(*lines, f"rm {d}/x"), txn(*lines), len(os.listdir(b))), ("EFBIG 257", "ok", 256))


@case
def a_descriptor_takes_many_transactions_until_one_fails(a, b):
    d, fd = os.path.basename(a), open_txn()
    good, bad = text_of(f"append {d}/f = x"), text_of(f"if {d}/g exists", f"append {d}/f = y")
    for byte in good: os.write(fd, bytes([byte]))
    equal((os.write(fd, good * 2), state(fd)), (len(good) * 2, "ok 3"))
    equal(os.write(fd, good + bad + good), len(good))
    put(f"{a}/g")
    equal([outcome(os.write, fd, text) for text in (bad, good)], ["ECANCELED"] * 2)
    equal((state(fd), read(f"{b}/f")), (f"ECANCELED line 9: if {d}/g exists: the condition does not hold", b"xxxx"))


@case
def transfers_between_groups_keep_the_sum(a, b):
    accounts = [f"{in_group(gid, a)}/n" for gid in (101, 102)]
    equal(txn(*(f"put {path} = 100" for path in accounts)), "ok")
    def transfer(top, source, target, amount):
        done = 0
        while done < 10:
            have = [int(read(f"{top}/{path}")) for path in (source, target)]
            result = txn(f"if {source} = {have[0]}", f"if {target} = {have[1]}",
                         f"put {source} = {have[0] - amount}", f"put {target} = {have[1] + amount}", top=top)
            assert result == "ok" or result.startswith("ECANCELED"), result
            done += result == "ok"
    for wait in [start(transfer, top_a, *accounts, 3), start(transfer, top_b, *accounts[::-1], 1)]: wait()
    equal([read(f"{top_b}/{path}") for path in accounts], [b"80", b"120"])


@case
def a_renamed_top_level_directory_is_found(a, b):
    first, second, free = in_group(101, a), in_group(102, a), in_group(102, a)
    os.rmdir(f"{top_b}/{free}"), os.rename(f"{top_b}/{first}", f"{top_b}/{free}")
    equal(txn(f"put {free}/f = 1", f"put {second}/f = 2"), "ok")
    equal((read(f"{top_b}/{free}/f"), txn(f"mv {free}/f {second}/g")), (b"1", "EXDEV 1"))


@case
def a_file_is_created_with_its_lifetime(a, b):
    d = os.path.basename(a)
    put(f"{b}/ordinary"), os.setxattr(f"{b}/ordinary", "user.rgkv.owner", b"mount")
    equal(txn(f"put {d}/short = 1", f"setfattr {d}/short user.rgkv.ttl 1",
              f"put {d}/mine = 1", f"setfattr {d}/mine user.rgkv.owner mount"), "ok")
    equal(os.getxattr(f"{b}/mine", "user.rgkv.owner"), os.getxattr(f"{b}/ordinary", "user.rgkv.owner"))
    wait_until(20, lambda: sorted(os.listdir(b)) == ["mine", "ordinary"], "the file expires")


@case
def writers_do_not_wait_for_each_other(a, b):
    d, descriptors = in_group(102, a), [open_txn() for _ in range(4)]
    with Stopped(NODES[1]):
        waits = [start(os.write, fd, text_of(f"append {d}/f = x")) for fd in descriptors]
        wait_until(8, lambda: waiting() == 4, "all writes reach the mount")
        os.close(os.open(f"{top_a}/.ctrl/txn", os.O_WRONLY | os.O_TRUNC | os.O_CREAT))
    for wait in waits: wait()
    equal(read(f"{top_b}/{d}/f"), b"xxxx")


@case
def an_ended_wait_is_unknown_and_is_not_repeated(a, b):
    d, other, fd = in_group(102, a), in_group(101, a), open_txn()
    text = text_of(f"append {d}/f = x")
    os.write(fd, text)
    with Stopped(NODES[1]):
        wait = start(outcome, os.write, fd, text)
        wait_until(8, waiting, "the write reaches the mount")
        equal(txn(f"put {other}/f = 1"), "ok")  # After this round trip the mount has sent the write, too.
        put(f"{top_a}/.ctrl/mount/abort", b"all\n")
        equal(wait(), "ETIMEDOUT")
    equal(outcome(os.write, fd, text), "ETIMEDOUT")
    assert read(f"{top_b}/{d}/f") in (b"x", b"xx")


@case
def a_caught_signal_does_not_end_the_wait_but_a_fatal_one_does(a, b):
    d = in_group(102, a)
    def writer(name):
        if pid := os.fork(): return pid
        signal.signal(signal.SIGUSR1, lambda *_: None)
        os._exit(txn(f"append {d}/{name} = x") != "ok")
    with Stopped(NODES[1]):
        patient, killed = writer("patient"), writer("killed")
        wait_until(8, lambda: waiting() == 2, "the writes reach the mount")
        os.kill(patient, signal.SIGUSR1), os.kill(killed, signal.SIGTERM)
        equal(os.waitpid(killed, 0)[1], signal.SIGTERM)
    equal((os.waitpid(patient, 0)[1], read(f"{top_b}/{d}/patient")), (0, b"x"))


@case
def a_user_may_do_what_ordinary_calls_allow(a, b):
    d = os.path.basename(a)
    for name, mode in ("open", 0o777), ("sticky", 0o1777), ("closed", 0o700), ("team", 0o2770):
        os.mkdir(f"{a}/{name}"), os.chown(f"{a}/{name}", 0, GROUP), os.chmod(f"{a}/{name}", mode)
        put(f"{a}/{name}/f", b"1"), os.chmod(f"{a}/{name}/f", 0o600)
    put(f"{a}/setuid"), os.chmod(f"{a}/setuid", 0o4777)
    become_user([GROUP]), os.umask(0o027)
    for line, wanted in ((f"put {d}/x = 1", "EACCES"), ("put in-root = 1", "EACCES"), (f"put {d}/open/f = 2", "EACCES"),
                         (f"if {d}/open/f = 1", "EACCES"), (f"setfattr {d}/open/f user.k v", "EACCES"),
                         (f"if {d}/closed/f exists", "EACCES"), (f"rm {d}/sticky/f", "EPERM"),
                         (f"mv {d}/open/f {d}/sticky/f", "EPERM")):
        equal((line, txn(line)), (line, f"{wanted} 1"))
    equal(txn(f"rm {d}/open/f", f"put {d}/sticky/g = 1", f"mkdir {d}/team/sub", f"put {d}/team/sub/g = 1",
              f"append {d}/setuid = 1"), "ok")
    equal([owner(f"{a}/{name}") for name in ("sticky/g", "team/sub", "team/sub/g", "setuid")],
          [(USER, USER, 0o640), (USER, GROUP, 0o2750), (USER, GROUP, 0o640), (0, 0, 0o777)])


@case
def the_opener_counts_and_a_user_namespace_gives_no_rights(a, b):
    d, roots = os.path.basename(a), open_txn()
    become_user()
    os.write(roots, text_of(f"put {d}/f = 1"))
    equal(owner(f"{a}/f")[0], 0)
    if libc.unshare(0x10000000) == 0: equal(txn(f"put {d}/f = 2"), "EACCES 1")  # CLONE_NEWUSER


@case
def this_mount_sees_the_changes_at_once(a, b):
    d = os.path.basename(a)
    def look(top): return {name: (outcome(read, f"{top}/{name}"), outcome(lambda: os.stat(f"{top}/{name}").st_size))
                           for name in ("put", "log", "gone", "from", "to", "new")}, sorted(os.listdir(top))
    for name in "put", "log", "gone", "from", "to": put(f"{a}/{name}", name.encode())
    look(a), look(a), look(b)
    equal(txn(f"put {d}/put = longer", f"append {d}/log = +", f"rm {d}/gone", f"mv {d}/from {d}/to",
              f"put {d}/new = n"), "ok")
    equal([outcome(lambda: os.stat(f"{a}/{name}").st_size) for name in ("put", "gone", "from", "to")],
          [6, "ENOENT", "ENOENT", 4])
    gone = ("ENOENT", "ENOENT")
    wanted = {"put": (b"longer", 6), "log": (b"log+", 4), "gone": gone, "from": gone, "to": (b"from", 4),
              "new": (b"n", 1)}
    equal([look(a), look(b)], [(wanted, ["log", "new", "put", "to"])] * 2)


@case
def this_mount_reports_the_changes_to_inotify(a, b):
    IN_CLOSE_WRITE, IN_MOVED_TO, IN_CREATE, IN_DELETE = 0x8, 0x80, 0x100, 0x200
    d, seen = os.path.basename(a), set()
    for name in "put", "gone", "from", "probe": put(f"{b}/{name}")
    fd = checked(libc.inotify_init1(os.O_NONBLOCK))
    checked(libc.inotify_add_watch(fd, a.encode(), IN_CLOSE_WRITE | IN_MOVED_TO | IN_CREATE | IN_DELETE))
    def has_seen(*wanted):
        events = outcome(os.read, fd, 65536)
        while events and events != "EAGAIN":
            _, mask, _, length = struct.unpack_from("iIII", events)
            seen.add((events[16:16 + length].rstrip(b"\0").decode(), mask))
            events = events[16 + length:]
        return seen >= set(wanted)
    wait_until(20, lambda: put(f"{b}/probe", b"x") or has_seen(("probe", IN_CLOSE_WRITE)), "the watch is found")
    equal(txn(f"put {d}/put = 1", f"put {d}/new = 1", f"rm {d}/gone", f"mv {d}/from {d}/to"), "ok")
    wanted = ("put", IN_CLOSE_WRITE), ("new", IN_CREATE), ("gone", IN_DELETE), ("to", IN_MOVED_TO)
    wait_until(20, lambda: has_seen(*wanted), seen)


@case
def this_mount_stores_buffered_writes_first(a, b):
    d = os.path.basename(a)
    fd = os.open(f"{a}/new", os.O_WRONLY | os.O_CREAT)
    os.write(fd, b"x" * 65536)
    equal(txn(f"if {d}/new exists", f"mv {d}/new {d}/cur"), "ok")
    equal(read(f"{b}/cur"), b"x" * 65536)
    os.write(fd, b"y"), os.close(fd)
    equal((os.listdir(b), read(f"{b}/cur")), (["cur"], b"x" * 65536 + b"y"))


def renamed_elsewhere(a, b, opened):
    """Yields a descriptor from `opened` and a path of its file that only the mount `b` has seen."""
    for case, change, old, new in (("file", os.rename, "d/f", "d/g"), ("link", os.link, "d/f", "d/g"),
                                   ("directory", os.rename, "d", "e")):
        os.makedirs(f"{a}/{case}/d"), put(f"{a}/{case}/d/f", b"old")
        os.fsync(fd := os.open(f"{a}/{case}/d/f", os.O_RDWR))
        opened(fd)
        change(f"{b}/{case}/{old}", f"{b}/{case}/{new}")
        yield fd, f"{os.path.basename(a)}/{case}/{'e/f' if case == 'directory' else new}"


@case
def this_mount_stores_buffered_writes_of_a_file_with_a_new_path(a, b):
    for fd, path in renamed_elsewhere(a, b, lambda fd: (os.pwrite(fd, b"o", 0), os.write(fd, b"z" * 4096))):
        equal((path, txn(f"if {path} = old"), txn(f"put {path} = new")), (path, "ECANCELED 1", "ok"))
        os.close(fd)
        equal(read(f"{top_b}/{path}"), b"new")


@case
def this_mount_keeps_an_open_file_that_loses_a_new_path(a, b):
    for fd, path in renamed_elsewhere(a, b, lambda fd: None):
        equal(txn(f"rm {path}"), "ok")
        os.pwrite(fd, b"O", 0), os.fsync(fd)
        equal((path, os.pread(fd, 9, 0)), (path, b"Old"))


@case
def this_mount_keeps_open_files_that_lose_their_name(a, b):
    d = os.path.basename(a)
    for name in "gone", "replaced", "new", "linked": put(f"{a}/{name}", name.encode())
    os.link(f"{a}/linked", f"{a}/other")
    files = [os.open(f"{a}/{name}", os.O_RDWR) for name in ("gone", "replaced", "linked")]
    changes = f"rm {d}/gone", f"mv {d}/new {d}/replaced", f"rm {d}/linked"
    equal((txn(f"if {d} absent", *changes), txn(*changes)), ("ECANCELED 1", "ok"))
    for fd in files: os.pwrite(fd, b"X", 0), os.fsync(fd)
    equal([os.pread(fd, 99, 0) for fd in files], [b"Xone", b"Xeplaced", b"Xinked"])
    for fd in files: os.close(fd)
    equal({name: read(f"{b}/{name}") for name in os.listdir(b)}, {"replaced": b"new", "other": b"Xinked"})


@case
def the_cost_of_a_transaction_does_not_grow_with_its_lines_beside_open_files(a, b):
    d, names = os.path.basename(a), range(200)
    def trips(): return int(read(f"{top_a}/.ctrl/mount/stats").split(b"round_trips ")[1].split()[0])
    def cost(line):
        before = trips()
        equal(txn(*(line.format(f"{d}/{i}") for i in names)), "ok")
        return trips() - before
    def costs(): return [cost(line) for line in ("put {} = v", "mv {0} {0}.old", "rm {}.old")]
    put(f"{a}/read"), put(f"{a}/locked"), os.open(f"{a}/read", os.O_RDONLY)
    equal(costs(), [1, 1, 1])
    cost("put {} = v")
    victim = os.open(f"{a}/7", os.O_RDONLY)
    equal((cost("rm {}"), os.pread(victim, 9, 0)), (2, b"v"))
    fcntl.flock(os.open(f"{a}/locked", os.O_RDWR), fcntl.LOCK_EX)
    os.write(os.open(f"{a}/written", os.O_WRONLY | os.O_CREAT), b"x" * 65536)
    assert max(got := costs()) <= 6, got
