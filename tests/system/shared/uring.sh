#!/bin/bash
# Reads and writes through io_uring give the right data. Those at the file position are refused on kernels that would
# not advance it.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
[ "$(cat /proc/sys/kernel/io_uring_disabled 2>/dev/null)" != 2 ] || skip "io_uring is switched off here"
python3 -c 'import ctypes, sys; sys.exit(ctypes.CDLL(None).syscall(425, 1, ctypes.create_string_buffer(120)) < 0)' ||
    skip "there is no io_uring here"
export PYTHONDONTWRITEBYTECODE=1
one_group
mount_start b || exit 1
mount_start cached cache=5 || exit 1

cat >"$work/uring.py" <<'PY'
import signal
from uring_help import *
sees_callers = sys.argv[4] == "seen"
position_works = sys.argv[3] == "works"

def opened(a, b, value, flags):
    put(f"{b}/f", value)
    return Ring(), os.open(f"{a}/f", flags)

@case
def writes_at_the_position_follow_each_other_or_fail(a, b):
    for old in b"", b".........":
        for flags in 0, IOSQE_ASYNC:
            ring, fd = opened(a, b, old, os.O_WRONLY if old else os.O_WRONLY | os.O_TRUNC)
            results = [ring.write(fd, b"one", POSITION, flags)]
            # Some kernels that lose the position inside a file do advance it after a write that extends the file.
            advanced = not old and os.lseek(fd, 0, os.SEEK_CUR) == 3
            results += [ring.write(fd, word, POSITION, flags) for word in (b"two", b"six")]
            os.close(fd)
            if position_works: wanted = [3, 3, 3], b"onetwosix"
            elif sees_callers: wanted = [REFUSED] * 3, old
            elif advanced: wanted = [3, 3, 3], b"onetwosix"
            else: wanted = [3, REFUSED, REFUSED], b"one" + old[3:]
            equal((results, read(f"{b}/f")), wanted)

@case
def reads_at_the_position_follow_each_other_or_fail(a, b):
    ring, fd = opened(a, b, b"abcdefghij", os.O_RDONLY)
    results = [ring.read(fd, 4, POSITION) for _ in range(4)]
    refused = [REFUSED if sees_callers else b"abcd"] + [REFUSED] * 3
    equal(results, [b"abcd", b"efgh", b"ij", b""] if position_works else refused)

@case
def a_refused_write_changes_nothing(a, b):
    if position_works or not sees_callers: return
    for size in 3, 3 << 20:
        ring, fd = opened(a, b, b"0", os.O_WRONLY)
        with open(f"{b}/f", "ab") as f: f.write(b", and more")
        equal(ring.write(fd, b"w" * size, POSITION), REFUSED)
        os.close(fd)
        equal(read(f"{b}/f"), b"0, and more")

@case
def a_refused_call_inside_the_file_ends(a, b):
    if position_works or not sees_callers: return
    value = os.urandom(4 << 20)
    for size in 3, 2 << 20, 3 << 20:
        for flags in 0, IOSQE_ASYNC:
            ring, fd = opened(a, b, value, os.O_RDWR)
            equal([ring.write(fd, b"w" * size, POSITION, flags), ring.read(fd, size, POSITION, flags)], [REFUSED] * 2)
            os.close(fd)
            assert read(f"{b}/f") == value

@case
def only_the_eighth_try_of_a_refused_call_gets_einval(a, b):
    if position_works or not sees_callers: return
    ring, fd = opened(a, b, b"abc", os.O_RDONLY)
    for _ in range(10):
        equal([ring.read(fd, 3, POSITION), os.pread(fd, 3, 0)], [REFUSED, b"abc"])
    log = read(f"{top_a}/.ctrl/error").decode()
    errors = [line.split(f"{os.path.basename(a)}/f ")[1].split()[0].rstrip(":")
              for line in log.splitlines() if f"{os.path.basename(a)}/f " in line]
    # Kernels try a refused call once, twice, or until it fails with another errno.
    gives_up = errors in (["EOPNOTSUPP"] * 10, ["EOPNOTSUPP"] * 20)
    assert gives_up or errors[-16:] == (["EOPNOTSUPP"] * 7 + ["EINVAL"]) * 2, log

@case
def a_failed_append_keeps_what_another_mount_appended(a, b):
    ring, fd = opened(a, b, b"0", os.O_WRONLY | os.O_APPEND)
    with open(f"{b}/f", "ab") as f: f.write(b", and more")
    node, mount = int(sys.argv[5]), f"{top_a}/.ctrl/mount"
    def abort():
        yield
        wait_until(10, lambda: b"write" in read(f"{mount}/inflight"), "the append is in flight")
        put(f"{mount}/abort", b"all\n")
        os.kill(node, signal.SIGCONT)
    aborter = Process(abort)
    os.kill(node, signal.SIGSTOP)
    os.write(aborter.go, b".")
    equal(ring.write(fd, b"!", POSITION), "ECANCELED")
    outcome(os.close, fd)
    equal(read(f"{b}/f").rstrip(b"!"), b"0, and more")

@case
def a_program_can_fall_back_to_ordinary_calls(a, b):
    if not sees_callers: return
    ring, fd = opened(a, b, b"", os.O_RDWR)
    for word in b"one", b"two", b"six":
        if ring.write(fd, word, POSITION) == REFUSED: os.write(fd, word)
    os.lseek(fd, 0, os.SEEK_SET)
    equal([os.read(fd, 3) if (got := ring.read(fd, 3, POSITION)) == REFUSED else got for _ in range(3)],
          [b"one", b"two", b"six"])

@case
def appends_work_at_the_position(a, b):
    ring, fd = opened(a, b, b"0", os.O_WRONLY | os.O_APPEND)
    large = os.urandom(3 << 20)
    equal([ring.write(fd, word, POSITION) for word in (b"one", b"two", large)], [3, 3, len(large)])
    equal(read(f"{b}/f"), b"0onetwo" + large)

@case
def a_read_that_meets_the_end_is_short(a, b):
    for size in 10, 3000000:
        value = os.urandom(size)
        put(f"{b}/{size}", value)
        for flags in 0, os.O_DIRECT: equal(Ring().read(os.open(f"{a}/{size}", flags), 2 * size + 12, 0), value)

@case
def explicit_offsets_work(a, b):
    ring, fd = opened(a, b, b"......", os.O_RDWR)
    equal([ring.write(fd, b"ab", 4), ring.write(fd, b"cd", 0), ring.write(fd, b"ef", 6)], [2, 2, 2])
    equal([ring.read(fd, 4, 4), ring.read(fd, 3, 0)], [b"abef", b"cd."])
    os.close(fd)
    equal(read(f"{b}/f"), b"cd..abef")

@case
def an_explicit_offset_can_be_repeated_beside_a_pipe_that_is_read_at_its_position(a, b):
    if not sees_callers: return
    ring, fd = opened(a, b, b"...", os.O_RDWR)
    out, into = os.pipe()
    for word in b"one", b"two", b"six":
        equal([ring.write(into, word, POSITION), ring.read(out, 3, POSITION)], [3, word])
        equal([ring.write(fd, word, 0), ring.read(fd, 3, 0)], [3, word])

@case
def a_large_read_from_the_beginning_gets_one_version(a, b):
    size = 3 << 20
    for flags in 0, os.O_DIRECT:
        ring, fd = opened(a, b, b"0" * size, flags)
        ring.read(fd, 1, size - 1)
        put(f"{b}/f", b"1" * size)
        got = ring.read(fd, size, 0)
        equal((len(got), len(set(got))), (size, 1))
PY
position=works
! kernel_is_at_least 6.13 || position=refused
check "without a cache" cases "$m" "$work/b" $position seen "${node_pid[1]}" <"$work/uring.py"
CASES='*_at_the_position*' check "with -o cache" \
    cases "$work/cached" "$work/cached" works seen "${node_pid[1]}" <"$work/uring.py"
mount_by blind timeout=10 setpriv --bounding-set -sys_ptrace
check "on a mount that may not read the program's memory" \
    cases "$work/blind" "$work/b" $position unseen "${node_pid[1]}" <"$work/uring.py"
done_testing
