#!/bin/bash
# Adds real states of a mount to the corpus of fuzz_saved_state.c. Run it for each release, as root:
#
#   [RGKVFS=PROGRAM RGKVD=PROGRAM] tests/fuzz/make-saved-states.sh
#
# The states have the name of the host, so the script gets its own.
[ "$(hostname)" = web1 ] || exec unshare --uts sh -c 'hostname web1 && exec bash "$0"' "$0"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
install -m 755 "$rgkvfs" "$work/rgkvfs" # They have its path, too.
rgkvfs=$work/rgkvfs
version=$("$rgkvfs" --version | cut -d ' ' -f 2)
corpus=$(realpath "$top_srcdir/tests/fuzz/corpus")/saved_state
mkdir -p "$corpus"
cluster_start 1 1 2
mount_start a || exit 1
join_all 101 || exit 1

# save NAME OPTIONS <<PYTHON: saves what the code holds on a new mount. The new program copies the state, and fails.
save() {
    mount_start "$1" "key=/nonexistent/key,$2" || exit 1
    printf '#!/bin/sh\ncat /dev/fd/$RGKVFS_HANDOVER >"%s"\nexit 1\n' "$corpus/valid-$version-$1" >"$work/copy"
    chmod +x "$work/copy"
    python3 -c '
import ctypes, fcntl, mmap, os, select, subprocess, sys
top, other, *upgrade = sys.argv[1:]
def create(path: str, data: bytes, flags: int = 0) -> int:
    fd = os.open(path, os.O_RDWR | os.O_CREAT | flags, 0o640)
    os.write(fd, data)
    return fd
os.makedirs(top + "/d", exist_ok=True)
os.chdir(top)
exec(sys.stdin.read())
subprocess.run(upgrade, cwd="/", capture_output=True)
' "$work/$1" "$work/a" "$rgkvfs" upgrade --program "$work/copy" "$work/$1" || die "holding the state $1"
    check "$1 is saved" test -s "$corpus/valid-$version-$1"
    mount_stop "$1"
}

save files commit=close <<'PY'
os.fchmod(create("d/unsent", b"new"), 0o600)
os.close(create("d/read", b"stored"))
os.link("d/read", "d/link")
reader = os.open("d/read", os.O_RDONLY)
os.read(reader, 2)
os.close(create(other + "/d/read", b"replaced", os.O_TRUNC))
os.stat("d/read")
removed = create("d/removed", b"gone")
os.fsync(removed)
os.unlink("d/removed")
listing = os.scandir("d")
next(listing)
PY

# Open files at a size limit. The lock on `dropped` passes to another mount.
save refused cache=0 <<'PY'
from contextlib import suppress
os.mkdir("full")
dropped, kept, value = (create("full/" + name, b"stored") for name in ("dropped", "kept", "value"))
for fd in dropped, kept, value: os.fsync(fd)
for fd in dropped, kept: fcntl.flock(fd, fcntl.LOCK_EX)
os.setxattr("full", "user.rgkv.max", b"1")
value = os.open("full/value", os.O_WRONLY | os.O_TRUNC)
for fd, word in (dropped, b"DROP"), (kept, b"KEPT"), (value, b"VALUE"):
    with suppress(OSError):
        os.write(fd, word * 1024)
        os.fsync(fd)
fcntl.flock(dropped, fcntl.LOCK_UN)
fcntl.flock(os.open(other + "/full/dropped", os.O_RDONLY), fcntl.LOCK_EX)
PY

save locks cache=1 <<'PY'
ranges = create("d/ranges", b"0123456789")
fcntl.lockf(ranges, fcntl.LOCK_EX, 2, 4)
mapping = mmap.mmap(ranges, 0)
fcntl.flock(create("flock", b""), fcntl.LOCK_SH)
os.close(create("d/ephemeral", b"x"))
os.setxattr("d/ephemeral", "user.rgkv.owner", b"mount")
PY

save trees cache=0 <<'PY'
os.write(os.open(".ctrl/txn", os.O_RDWR), b"if d exists\nput d/a 5\nab")
for name in "version", "events", "mount", "watch/d@", "watch/d/read": os.open(".ctrl/" + name, os.O_RDONLY)
os.close(create("d/event", b"x"))
os.mkdir(".snapshots/s")
os.open(".snapshots/s/d/read", os.O_RDONLY)
listing = os.scandir(".snapshots/s/d")
next(listing)
try: os.write(os.open(".ctrl/move", os.O_WRONLY), b"wrong\n")
except OSError: pass
PY

save inotify cache=kernel <<'PY'
libc = ctypes.CDLL(None)
events = libc.inotify_init()
libc.inotify_add_watch(events, (top + "/d").encode(), 0x100)
for attempt in range(1000):
    os.mkdir(f"{other}/d/{attempt}")
    if select.select([events], [], [], 1)[0]: break
PY
save volume volume=v <<'PY'
os.close(create("d/stored", b"stored"))
os.setxattr("d/stored", "user.a", b"b")
os.link("d/stored", "d/link")
os.symlink("stored", "d/symlink")
removed = create("d/removed", b"gone")
os.unlink("d/removed")
fcntl.flock(create("d/open", b"new"), fcntl.LOCK_EX)
listing = os.scandir("d")
next(listing)
PY
done_testing
