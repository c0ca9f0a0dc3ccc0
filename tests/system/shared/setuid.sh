#!/bin/bash
# A write or a chown clears setuid and setgid. Every such call leaves the same bits as on a local file system: at once
# for the caller, and after the close for all others.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
cluster_start 1
mount_start a allow_other || exit 1
join_all 101 || exit 1
mount_start b allow_other || exit 1
mount_start cached allow_other,cache=5 || exit 1

cat >"$work/setuid.py" <<'PY'
"""setuid.py DIR OTHER MAPS: prints the mode that each call leaves on a file in DIR, and the mode in OTHER (the same
directory on another mount) if that differs.
MAPS is "yes" if shared mappings are among the calls."""
import mmap, os, sys

top, other, maps = sys.argv[1:]
ROOT, OWNER, ANYBODY = 0, 1000, 2000
GROUPS = {ROOT: [], OWNER: [1001], ANYBODY: []}
path, seen = "", ""

def record_mode(fd):
    global seen
    seen = f"{os.fstat(fd).st_mode & 0o7777:04o}"

def through(flags, call):
    def run():
        fd = os.open(path, flags)
        call(fd)
        record_mode(fd)
        os.close(fd)
    return run

def copy(fd, size):
    source = os.open(f"{top}/source{size}", os.O_RDONLY)
    try: os.copy_file_range(source, fd, size)
    finally: os.close(source)

def mapped(fd):
    with mmap.mmap(fd, 2) as m: m[:1] = b"m"

W = os.O_WRONLY
BY_ALL = {
    "write": through(W, lambda fd: os.write(fd, b"w")),
    "write, synchronous": through(W | os.O_SYNC, lambda fd: os.write(fd, b"w")),
    "write of nothing": through(W, lambda fd: os.write(fd, b"")),
    "append": through(W | os.O_APPEND, lambda fd: os.write(fd, b"w")),
    "truncate to 1": lambda: os.truncate(path, 1),
    "truncate to 0": lambda: os.truncate(path, 0),
    "ftruncate to 1": through(W, lambda fd: os.ftruncate(fd, 1)),
    "ftruncate to 0": through(W, lambda fd: os.ftruncate(fd, 0)),
    "O_TRUNC": through(W | os.O_TRUNC, lambda fd: None),
    "O_TRUNC and write": through(W | os.O_TRUNC, lambda fd: os.write(fd, b"w")),
    "copy_file_range": through(W, lambda fd: copy(fd, 10)),
    "copy_file_range of a large file": through(W | os.O_TRUNC, lambda fd: copy(fd, 1 << 20)),
    "fallocate": through(W, lambda fd: os.posix_fallocate(fd, 0, 4)),
    "mmap": through(os.O_RDWR, mapped),
    "open": through(W, lambda fd: None),
}
if maps != "yes": del BY_ALL["mmap"]
BY_OWNER = {
    "chown of nothing": lambda: os.chown(path, -1, -1),
    "chown of the group": lambda: os.chown(path, -1, 1001),
    "fchown of the group": through(os.O_RDONLY, lambda fd: os.fchown(fd, -1, 1001)),
    "fchown, deleted": through(os.O_RDONLY, lambda fd: (os.unlink(path), os.fchown(fd, -1, 1001))),
    "utime": lambda: os.utime(path, (1, 1)),
    "write, then chmod": through(W, lambda fd: (os.write(fd, b"w"), os.fchmod(fd, 0o4755))),
}
BY_ROOT = {
    "chown": lambda: os.chown(path, ANYBODY, -1),
    "chown to the same": lambda: os.chown(path, OWNER, 1000),
    "fchown": through(os.O_RDONLY, lambda fd: os.fchown(fd, ANYBODY, 2000)),
}

def by(user, what):
    """Runs it in a process of that user."""
    into, out = os.pipe()
    pid = os.fork()
    if not pid:
        try:
            os.setgroups(GROUPS[user]); os.setresgid(user, user, user); os.setresuid(user, user, user)
            what()
        except OSError as e: os.write(out, f"{type(e).__name__} {e.errno} ".encode())
        os.write(out, seen.encode())
        os._exit(0)
    os.close(out)
    said = os.read(into, 100).decode()
    os.close(into)
    os.waitpid(pid, 0)
    return said

def left(name):
    mode = lambda top: f"{os.stat(f'{top}/{name}').st_mode & 0o7777:04o}" if os.path.exists(f"{top}/{name}") else "none"
    here, there = mode(top), mode(other)
    return here if here == there else f"{here}, elsewhere {there}"

def changed(user, how, call, mode):
    global path
    path = f"{top}/file"
    with open(path, "w") as f: f.write("some bytes")
    os.chown(path, OWNER, 1000); os.chmod(path, mode)
    said = by(user, call)
    print(f"{mode:04o} {how} by {user}: {said} {left('file')}")
    if os.path.exists(path): os.unlink(path)

def made(user, excl, steps, mode):
    global path
    path = f"{top}/new"
    def make():
        fd = os.open(path, os.O_CREAT | os.O_RDWR | excl, mode)
        for step in steps:
            if step == "write": os.write(fd, b"w")
            if step == "fchown": os.fchown(fd, user, -1)
            if step == "fchown of nothing": os.fchown(fd, -1, -1)
            if step == "fchmod": os.fchmod(fd, mode)
        record_mode(fd)
        os.close(fd)
    said = by(user, make)
    how = f"made{' alone' if excl else ''}, {', '.join(steps) or 'nothing'}"
    print(f"{mode:04o} {how} by {user}: {said} {left('new')}")
    os.unlink(path)

os.umask(0)
os.chmod(top, 0o777)
for size in 10, 1 << 20:
    with open(f"{top}/source{size}", "wb") as f: f.write(b"s" * size)
for mode in 0o4777, 0o6777, 0o2777, 0o2767, 0o777:
    # Setgid without group execute stays. A write by a user outside the group clears it only on a local file system
    # (since Linux 6.2), so that case is left out.
    for user in (ROOT, OWNER) if mode == 0o2767 else (ROOT, OWNER, ANYBODY):
        for how, call in BY_ALL.items(): changed(user, how, call, mode)
    for user in ROOT, OWNER:
        for how, call in BY_OWNER.items(): changed(user, how, call, mode)
    for how, call in BY_ROOT.items(): changed(ROOT, how, call, mode)
    for user in ROOT, ANYBODY:
        for excl in 0, os.O_EXCL:
            for steps in ((), ("write",), ("fchown",), ("fchown of nothing",), ("write", "fchmod"),
                          ("write", "fchown", "fchmod"), ("fchmod", "write")):
                made(user, excl, steps, mode)
PY
chmod 755 "$work" # else other users do not get there
mkdir "$work/local" "$work/a/a" "$work/a/cached"
for m in a cached; do
    maps=yes
    if [ $m = a ] && ! kernel_is_at_least 6.6; then
        maps=no
        not_tried "shared mappings without -o cache: they need Linux 6.6"
    fi
    [ -e "$work/wanted.$maps" ] || python3 "$work/setuid.py" "$work/local" "$work/local" $maps >"$work/wanted.$maps" ||
        fail "the calls on a local file system"
    check "many calls were tried" [ "$(wc -l <"$work/wanted.$maps")" -gt 300 ]
    python3 "$work/setuid.py" "$work/$m/$m" "$work/b/$m" $maps >"$work/is" || fail "the calls on mount $m"
    check "each leaves the same bits on mount $m" diff "$work/wanted.$maps" "$work/is"
done
done_testing
