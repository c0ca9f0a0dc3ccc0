"""Cases for acl.sh (see cases.py). `a` is the directory under test, and `b` the same on another mount with lists. The
further arguments are their top on a mount without lists, a directory on a local disk, and the mount point of `a`.

Cases named any_… run on shared mounts and in volumes; any_root_… need no other user."""
import contextlib, random, stat, struct, subprocess
from collections.abc import Iterator
from typing import Any, Callable

top_plain, top_local, mountpoint = sys.argv[3:6]
ACCESS, DEFAULT, CAPABILITY = "system.posix_acl_access", "system.posix_acl_default", "security.capability"
NET_RAW = struct.pack("<5I", 0x02000000, 1 << 13, 0, 0, 0)
USERS = {5001: [6001], 5002: [6001, 6002], 5003: [6002], 5004: []}  # Their further groups.
ALICE, BOB = 5001, 5002


def plain(a: str) -> str:
    return top_plain + a[len(top_a):]


def local(a: str) -> str:
    path = top_local + a[len(top_a):]
    os.mkdir(path)
    return path


def run(*words: str) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


def sync(path: str) -> None:
    """Other mounts see the changes of a volume afterwards."""
    fd = os.open(path, os.O_RDONLY)
    os.fsync(fd), os.close(fd)


@contextlib.contextmanager
def acting_as(uid: int) -> Iterator[None]:
    os.setgroups(USERS.get(uid, [])), os.setegid(uid), os.seteuid(uid)
    try: yield
    finally: os.seteuid(0), os.setegid(0), os.setgroups([])


def allowed(path: str) -> set[tuple[int, int]]:
    """The pairs of a user and the rights that one call may use together."""
    pairs = set()
    for uid in USERS:
        with acting_as(uid):
            pairs |= {(uid, rights) for rights in (1, 2, 4, 6) if os.access(path, rights, effective_ids=True)}
    return pairs


def describe(path: str) -> tuple[Any, ...]:
    st = os.lstat(path)
    names = sorted(os.listxattr(path, follow_symlinks=False))
    values = {name: os.getxattr(path, name, follow_symlinks=False).hex() for name in names}
    return stat.filemode(st.st_mode), st.st_uid, st.st_gid, values


def paths_below(top: str) -> list[str]:
    return sorted(os.path.relpath(f"{d}/{name}", top) for d, dirs, files in os.walk(top) for name in dirs + files)


def same_trees(got: str, wanted: str) -> None:
    equal(paths_below(got), paths_below(wanted))
    for path in paths_below(wanted):
        one, other = describe(f"{got}/{path}"), describe(f"{wanted}/{path}")
        assert one == other, f"{got}/{path} is {one}, wanted {other}"


# ---- random calls ----

def any_list(r: random.Random) -> bytes:
    def rights() -> int: return r.choice([7, 7, 6, 5, r.randrange(8)])
    entries = [(1, rights(), -1), (4, rights(), -1), (32, rights(), -1)]
    entries += [(2, rights(), uid) for uid in USERS if r.random() < 0.25]
    entries += [(8, rights(), gid) for gid in (6001, 6002) if r.random() < 0.3]
    if len(entries) > 3 or r.random() < 0.3: entries.append((16, rights(), -1))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *e) for e in sorted(entries, key=lambda e: e[0]))


def write(path: str, flags: int, mode: int) -> None:
    if os.path.lexists(path) and stat.S_ISFIFO(os.lstat(path).st_mode): return
    fd = os.open(path, os.O_WRONLY | os.O_NOFOLLOW | flags, mode)
    os.write(fd, b"text"), os.close(fd)


def link_tmpfile(path: str, mode: int) -> None:
    fd = os.open(os.path.dirname(path), os.O_TMPFILE | os.O_WRONLY, mode)
    try: checked(libc.linkat(-100, f"/proc/self/fd/{fd}".encode(), -100, path.encode(), 0x400))
    finally: os.close(fd)


def any_call(r: random.Random, users: bool) -> tuple[str, int, Callable[[str], Any]]:
    """A description, the caller, and the call for a top directory."""
    def name() -> str: return r.choice(["", "", "d/", "d/", "d/d/"]) + r.choice("ddfgh")
    p, q, value, mode = name(), name(), any_list(r), r.choice([0o777, 0o666, 0o640, r.randrange(0o1000)])
    owner, group, setgid = r.choice([*USERS, -1]), r.choice([6001, 6002]), r.choice([0, 0, stat.S_ISGID])
    flags = r.choice([0, os.O_EXCL, os.O_TRUNC, os.O_APPEND])
    calls: dict[str, Callable[[str], Any]] = {
        "mkdir": lambda t: os.mkdir(f"{t}/{p}", mode),
        "write": lambda t: write(f"{t}/{p}", os.O_CREAT | flags, mode),
        "mkfifo": lambda t: os.mkfifo(f"{t}/{p}", mode),
        "tmpfile": lambda t: link_tmpfile(f"{t}/{p}", mode),
        "access list": lambda t: os.setxattr(f"{t}/{p}", ACCESS, value),
        "another access list": lambda t: os.setxattr(f"{t}/{q}", ACCESS, value),
        "default list": lambda t: os.setxattr(os.path.dirname(f"{t}/{p}"), DEFAULT, value),
        "remove a list": lambda t: os.removexattr(f"{t}/{p}", DEFAULT if flags else ACCESS),
        "chmod": lambda t: os.chmod(f"{t}/{p}", mode | (setgid if os.path.isdir(f"{t}/{p}") else 0)),
        "chown": lambda t: os.chown(f"{t}/{p}", owner, group),
        "setcap": lambda t: os.path.isfile(f"{t}/{p}") and os.setxattr(f"{t}/{p}", CAPABILITY, NET_RAW),
        "rename": lambda t: os.rename(f"{t}/{p}", f"{t}/{q}"),
        "link": lambda t: os.link(f"{t}/{p}", f"{t}/{q}"),
        "unlink": lambda t: os.unlink(f"{t}/{p}"),
    }
    what = r.choice(list(calls))
    uid = r.choice([0, r.choice(list(USERS))]) if users else 0
    return f"{what} {p} {q} {mode:o} by {uid}", uid, calls[what]


def compare_random_calls(a: str, b: str, users: bool) -> None:
    disk, successes, lists = local(a), 0, 0
    for seed in range(int(os.environ.get("SEEDS", 100 if FULL else 3))):
        r = random.Random(seed)
        for top in a, disk: os.mkdir(f"{top}/{seed}"), os.chmod(f"{top}/{seed}", 0o777)
        for step in range(120):
            what, uid, call = any_call(r, users)
            os.umask(r.choice([0, 0o022, 0o077]))
            with acting_as(uid): got, wanted = outcome(call, f"{a}/{seed}"), outcome(call, f"{disk}/{seed}")
            assert got == wanted, f"seed {seed}, step {step}, {what}: {got}, wanted {wanted}"
            successes += wanted is None
            try: same_trees(f"{a}/{seed}", f"{disk}/{seed}")
            except AssertionError as e: raise AssertionError(f"seed {seed}, step {step}, {what}: {e}") from None
        sync(a)
        same_trees(f"{b}/{seed}", f"{disk}/{seed}")
    for path in paths_below(disk):
        wanted = allowed(f"{disk}/{path}")
        lists += ACCESS in os.listxattr(f"{disk}/{path}")
        equal((path, allowed(f"{a if users else b}/{path}")), (path, wanted))
        equal((path, allowed(f"{plain(a)}/{path}") - wanted), (path, set()))
        equal(os.listxattr(f"{plain(a)}/{path}"), [])
    assert successes > 50 and lists > 3, (successes, lists)


@case
def any_random_calls_of_users_have_the_effects_of_a_local_disk(a: str, b: str) -> None:
    compare_random_calls(a, b, True)


@case
def any_root_random_calls_have_the_effects_of_a_local_disk(a: str, b: str) -> None:
    compare_random_calls(a, b, False)


# ---- programs ----

@case
def any_root_copy_by_rsync_cp_or_tar_keeps_lists_and_capabilities(a: str, b: str) -> None:
    disk = local(a)
    os.mkdir(f"{disk}/d"), put(f"{disk}/d/private", b"text"), put(f"{disk}/ping", b"text"), os.mkfifo(f"{disk}/pipe")
    os.chmod(f"{disk}/d/private", 0o600), os.symlink("ping", f"{disk}/link")
    run("setfacl", "-m", f"u:{ALICE}:rw", f"{disk}/d/private", f"{disk}/pipe")
    run("setfacl", "-m", "d:g:6001:rx", f"{disk}/d")
    run("setcap", "cap_net_raw+ep", f"{disk}/ping")
    os.setxattr(f"{disk}/d", "security.NTACL", b"\4\0")
    run("rsync", "-aAX", f"{disk}/", f"{a}/rsync")
    os.mkdir(f"{a}/tar")
    options = "--acls --xattrs --xattrs-include=*"
    run("sh", "-fc", f"tar c {options} -C {disk} . | tar x {options} -C {a}/tar")
    run("cp", "-a", disk, f"{a}/cp"), run("cp", "-a", disk, f"{disk}.cp")
    sync(a)
    for top in a, b:
        same_trees(f"{top}/rsync", disk), same_trees(f"{top}/tar", disk), same_trees(f"{top}/cp", f"{disk}.cp")
    equal(run("rsync", "-aAXni", f"{disk}/", f"{a}/rsync"), "")
    equal(stat.filemode(os.stat(f"{plain(a)}/rsync/d/private").st_mode), "-rw-------")


def clear_capabilities_through(a: str, writer: str) -> None:
    f = f"{writer}/f"
    changes: list[Callable[[], Any]] = [
        lambda: write(f, 0, 0), lambda: write(f, os.O_APPEND, 0), lambda: put(f), lambda: os.truncate(f, 2),
        lambda: os.chown(f, 1, 1), lambda: os.posix_fallocate(os.open(f, os.O_WRONLY), 0, 9000)]
    for i, change in enumerate(changes):
        put(f"{a}/f", b"program"), os.setxattr(f"{a}/f", "user.stays", b"1"), os.setxattr(f"{a}/f", CAPABILITY, NET_RAW)
        os.chmod(f, 0o755), os.utime(f), os.rename(f, f + "2"), os.rename(f + "2", f)
        equal(os.getxattr(f"{a}/f", CAPABILITY), NET_RAW)
        change()
        equal((i, os.listxattr(f"{a}/f")), (i, ["user.stays"]))


@case
def any_root_change_of_the_data_or_the_owner_clears_capabilities(a: str, b: str) -> None:
    clear_capabilities_through(a, a)


@case
def any_list_of_an_owner_outside_the_group_clears_setgid(a: str, b: str) -> None:
    for uid, kept in (ALICE, stat.S_ISGID), (5004, 0):
        for make in put, os.mkdir:
            path = f"{a}/{make.__name__}{uid}"
            make(path), os.chown(path, uid, 6001), os.chmod(path, 0o2750)
            with acting_as(uid): os.setxattr(path, ACCESS, any_list(random.Random(1)))
            sync(a)
            equal([os.stat(p).st_mode & stat.S_ISGID for p in (path, b + path[len(a):])], [kept, kept])


@case
def any_snapshot_keeps_and_enforces_the_list(a: str, b: str) -> None:
    put(f"{a}/f", b"text"), run("setfacl", "-m", f"u:{ALICE}:-,u:{BOB}:rw", f"{a}/f"), sync(a)
    before, rights = describe(f"{a}/f"), allowed(f"{a}/f")
    root, name = os.path.dirname(top_b), os.path.basename(a)
    os.mkdir(f"{root}/.snapshots/{name}")
    run("setfacl", "-b", f"{a}/f"), os.chmod(f"{a}/f", 0o644), sync(a)
    for mount in root, os.path.dirname(top_plain):
        old = f"{mount}/.snapshots/{name}/{os.path.basename(top_b)}/{name}/f"
        with acting_as(ALICE): equal(outcome(read, old), "EACCES")
        assert allowed(old) <= rights
    old = f"{root}/.snapshots/{name}/{os.path.basename(top_b)}/{name}/f"
    equal(describe(old), before)
    with acting_as(BOB): equal(read(old), b"text")
    os.chmod(f"{a}/f", 0o600), sync(a)
    with acting_as(BOB): equal(outcome(read, old), "EACCES")


@case
def any_upgrade_in_place_keeps_the_lists(a: str, b: str) -> None:
    run("setfacl", "-m", f"d:u:{ALICE}:r,d:o::-", a), put(f"{a}/before")
    run(os.environ["RGKVFS"], "upgrade", mountpoint)
    os.umask(0o077), put(f"{a}/after")
    equal(describe(f"{a}/after"), describe(f"{a}/before"))
    run("setfacl", "-k", a), put(f"{a}/masked")
    equal(describe(f"{a}/masked"), ("-rw-------", 0, 0, {}))
    os.chmod(f"{a}/before", 0o600)
    assert (ALICE, 4) in allowed(f"{a}/after") and not allowed(f"{a}/before")


# ---- shared mounts ----

@case
def a_write_through_a_mount_without_lists_clears_capabilities(a: str, b: str) -> None:
    clear_capabilities_through(a, plain(a))


@case
def a_mount_without_lists_inherits_them_and_keeps_the_mask_in_step(a: str, b: str) -> None:
    disk = local(a)
    for top, writer in (a, plain(a)), (disk, disk):
        run("setfacl", "-m", f"d:u:{ALICE}:-,d:u:{BOB}:rwx", top)
        os.umask(0), os.mkdir(f"{writer}/d"), os.mkfifo(f"{writer}/pipe"), put(f"{writer}/d/f")
        for name, mode in ("narrowed", 0o600), ("widened", 0o775):
            fd = os.open(f"{writer}/{name}", os.O_WRONLY | os.O_CREAT, 0o666)
            assert (ALICE, 4) not in allowed(f"{writer}/{name}"), "the file is open to all until it is stored"
            os.fchmod(fd, mode), os.close(fd)
    same_trees(a, disk)


@case
def a_question_for_a_list_does_not_publish_a_new_file(a: str, b: str) -> None:
    fd = os.open(f"{a}/f", os.O_WRONLY | os.O_CREAT, 0o666)
    equal([outcome(os.getxattr, fd, xattr) for xattr in (ACCESS, CAPABILITY)], ["ENODATA"] * 2)
    assert "f" not in os.listdir(b)


@case
def a_rename_to_another_shard_keeps_the_list(a: str, b: str) -> None:
    put(f"{a}/f", b"text"), run("setfacl", "-m", f"u:{ALICE}:-,u:{BOB}:rw", f"{a}/f")
    os.setxattr(f"{a}/f", CAPABILITY, NET_RAW)
    before, path, shards = describe(f"{a}/f"), f"{a}/f", set()
    for i in range(4):
        os.rename(path, f"{mountpoint}/moved{i}")
        path = f"{mountpoint}/moved{i}"
        shards.add(os.getxattr(path, "user.rgkv.shard"))
        equal(describe(path), before)
    assert len(shards) > 1
    os.unlink(path)


@case
def a_changed_list_holds_on_the_other_mount_at_once(a: str, b: str) -> None:
    put(f"{a}/f"), os.chmod(f"{a}/f", 0o660)
    for rights in "rw", "-", "rw", "-":
        run("setfacl", "-m", f"u:{ALICE}:{rights}", f"{a}/f")
        equal((ALICE, 6) in allowed(f"{b}/f"), rights == "rw")


@case
def transactions_watches_and_expiry_do_not_allow_what_a_list_forbids(a: str, b: str) -> None:
    os.chmod(a, 0o777), put(f"{a}/f", b"text"), os.chmod(f"{a}/f", 0o666), os.mkdir(f"{a}/d", 0o700)
    os.chmod(f"{a}/d", 0o777), put(f"{a}/d/f"), os.chmod(f"{a}/d/f", 0o666)
    inside = os.path.relpath(a, mountpoint)
    def commit(line: str) -> None:
        fd = os.open(f"{mountpoint}/.ctrl/txn", os.O_WRONLY)
        try: os.write(fd, f"{line}\ncommit\n".encode())
        finally: os.close(fd)
    calls: list[Callable[[], Any]] = [
        lambda: commit(f"put {inside}/f = text"), lambda: commit(f"put {inside}/d/new{random.random()} = text"),
        lambda: os.setxattr(f"{a}/d/f", "user.rgkv.ttl", b"999"),
        lambda: os.close(os.open(f"{mountpoint}/.ctrl/watch/{inside}/d", os.O_RDONLY))]
    with acting_as(ALICE): equal([outcome(call) for call in calls], [None] * 4)
    run("setfacl", "-m", f"u:{ALICE}:x", f"{a}/f", f"{a}/d")
    with acting_as(ALICE): equal([outcome(call) for call in calls], ["EACCES"] * 4)
    run("setfacl", "-m", f"d:u:{BOB}:rw,d:o::-", a), os.umask(0o077)
    commit(f"put {inside}/by-txn = text"), put(f"{a}/by-open")
    equal(describe(f"{a}/by-txn"), describe(f"{a}/by-open"))
