"""The holds of values.sh. The additional arguments are the directory of the mounts, and the process of `doomed`."""
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable

from cases import equal, outcome, put, read, top_a, top_b, wait_until
from values_help import (BLOCK, EXCLUSIVE, OLD, REPLACE, Call, bash, cat, file_case, file_cases, redirect,
                         within_a_second, write_to)

FIRST, REST = b"first line\n", b"second line\n"
WHOLE = FIRST + REST
work, doomed = sys.argv[3], int(sys.argv[4])


def hold(path: str) -> int:
    fd = redirect(path)
    os.write(fd, FIRST)
    return fd


def between_two_lines(path: str, function: Callable[..., object], *arguments: object) -> object:
    """Returns the result of a call that another thread begins while the file has only its first line."""
    with within_a_second():
        fd = hold(path)
        call = Call(function, *arguments)
        os.write(fd, REST)
        os.close(fd)
    return call.result()


# ---- who waits ----

def size_of(path: str) -> int:
    return os.stat(path).st_size


def read_snapshot(path: str) -> bytes:
    snapshot = f"{top_b}/.snapshots/s{time.monotonic_ns()}"
    os.mkdir(snapshot)
    contents = read(path.replace(top_b, snapshot))
    os.rmdir(snapshot)
    return contents


def is_first_line(path: str) -> None:
    put(f"{top_b}/.ctrl/txn", b'if %s = "first line\\n"\ncommit\n' % os.path.relpath(path, top_b).encode())


@file_cases(read=(read, WHOLE), stat=(size_of, len(WHOLE)), snapshot=(read_snapshot, WHOLE),
            condition=(is_first_line, "ECANCELED"))
def another_mount_sees_the_whole_value(here: str, there: str, variant: tuple[Callable[[str], object], object]) -> None:
    put(here, OLD)
    equal(read(there), OLD)  # The other mount caches it.
    equal(between_two_lines(here, variant[0], there), variant[1])


@file_case
def a_new_file_is_held_too(here: str, there: str) -> None:
    equal(between_two_lines(here, read, there), WHOLE)


@file_case
def a_value_that_begins_with_a_shared_copy_is_held(here: str, there: str) -> None:
    """That is how `cat a b > c` writes."""
    put(f"{here}.first", BLOCK)
    put(here, OLD)
    with within_a_second(), open(f"{here}.first", "rb") as first:
        fd = redirect(here)
        equal(os.copy_file_range(first.fileno(), fd, 1 << 30), len(BLOCK))
        call = Call(read, there)
        os.write(fd, REST)
        os.close(fd)
    equal(call.result(), BLOCK + REST)


@file_cases(thread=read, process=cat)
def a_local_reader_sees_the_whole_value(here: str, there: str, reader: Callable[[str], bytes]) -> None:
    put(here, OLD)
    equal(between_two_lines(here, reader, here), WHOLE)


CHANGES = {"append": (os.O_WRONLY | os.O_APPEND, WHOLE + b"other change\n"),
           "pwrite": (os.O_RDWR, b"other change\n" + WHOLE[13:]), "echo": (REPLACE, b"other change\n")}


@file_cases(**CHANGES)
def a_change_on_another_mount_follows_the_value(here: str, there: str, variant: tuple[int, bytes]) -> None:
    put(here, OLD)
    equal(between_two_lines(here, write_to, there, variant[0], b"other change\n"), None)
    equal((read(here), read(there)), (variant[1], variant[1]))


@file_cases(**CHANGES)
def a_local_change_follows_the_value(here: str, there: str, variant: tuple[int, bytes]) -> None:
    put(here, OLD)
    equal(between_two_lines(here, write_to, here, variant[0], b"other change\n"), None)
    equal((read(here), read(there)), (variant[1], variant[1]))


@file_case
def a_watcher_reads_the_whole_value(here: str, there: str) -> None:
    put(here, OLD)
    with open(f"{top_b}/.ctrl/watch/{os.path.relpath(there, top_b)}@") as events:
        equal(events.readline().split()[0], "ready")
        equal(between_two_lines(here, lambda: events.readline() and read(there)), WHOLE)


@file_cases(by_the_holder=top_a, by_another_mount=top_b)
def a_rename_to_another_shard_takes_the_whole_value(here: str, there: str, top: str) -> None:
    def move_and_read() -> bytes:
        os.rename(here.replace(top_a, top), f"{top}/{target}/f")
        return read(f"{top_b}/{target}/f")
    shard = os.getxattr(os.path.dirname(here), "user.rgkv.shard")
    while True:
        target = f"target{time.monotonic_ns()}"
        os.mkdir(f"{top}/{target}")
        if os.getxattr(f"{top}/{target}", "user.rgkv.shard") != shard:
            break
    equal(between_two_lines(here, move_and_read), WHOLE)


@file_cases(all_local=(top_a, top_a), remote_rename=(top_a, top_b), remote_reader=(top_b, top_a))
def a_waiting_reader_survives_replacements_of_the_name(here: str, there: str, tops: tuple[str, str]) -> None:
    """The kernel repeats an open only once after ESTALE."""
    read_path, renamed_path = (here.replace(top_a, top) for top in tops)
    with within_a_second():
        fd = hold(here)
        reader = Call(read, read_path)
        for _ in range(3):
            put(f"{renamed_path}.new", WHOLE)
            os.rename(f"{renamed_path}.new", renamed_path)
            replaced, fd = fd, hold(here)
            outcome(os.write, replaced, REST)
            outcome(os.close, replaced)
            time.sleep(0.05)
        os.write(fd, REST)
        os.close(fd)
    equal(reader.result(), WHOLE)


@file_case
def listings_and_other_files_do_not_wait(here: str, there: str) -> None:
    with within_a_second():
        hold(here)
        put(f"{there}2", b"other\n")
        equal((sorted(os.listdir(os.path.dirname(there))), read(f"{here}2")), (["f", "f2"], b"other\n"))


@file_cases(O_APPEND=REPLACE | os.O_APPEND, O_SYNC=REPLACE | os.O_SYNC, O_RDWR=os.O_RDWR | os.O_CREAT | os.O_TRUNC)
def logs_and_databases_take_no_hold(here: str, there: str, flags: int) -> None:
    with within_a_second():
        fd = os.open(here, flags)
        os.write(fd, FIRST)
        equal(read(there), FIRST)
        os.write(fd, REST)
        equal(read(there), WHOLE)


# ---- when a hold ends ----

@file_cases(close=lambda fd, path: os.close(fd), fsync=lambda fd, path: os.fsync(fd),
            own_read=lambda fd, path: equal(read(path), WHOLE))
def a_hold_ends_early(here: str, there: str, end: Callable[[int, str], None]) -> None:
    with within_a_second():
        fd = hold(here)
        reader = Call(read, there)
        os.write(fd, REST)
        end(fd, here)
        equal(reader.result(), WHOLE)


@file_case
def a_childs_close_does_not_end_a_hold(here: str, there: str) -> None:
    with within_a_second():
        fd = hold(here)
        reader = Call(read, there)
        subprocess.run(["echo", "child"], stdout=fd, check=True)
        os.write(fd, BLOCK)
        os.write(fd, REST)
        os.close(fd)
    equal(reader.result(), FIRST + b"child\n" + BLOCK + REST)


@file_case
def after_a_second_each_short_write_is_stored_at_once(here: str, there: str) -> None:
    with within_a_second():
        fd = hold(here)
        os.write(fd, REST)
    equal(Call(read, there).result(), WHOLE)
    with within_a_second():
        os.write(fd, b"third line\n")
        equal(read(there), WHOLE + b"third line\n")


@file_case
def a_writer_that_never_pauses_cannot_keep_its_hold(here: str, there: str) -> None:
    fd = hold(here)
    reader = Call(read, there)
    wait_until(20, lambda: os.write(fd, REST) and not reader.is_alive(), "the reader gets an answer")
    seen = reader.result()
    assert isinstance(seen, bytes) and seen == FIRST + REST * seen.count(REST), seen


@file_case
def writers_that_read_each_others_files_do_not_wait_indefinitely(here: str, there: str) -> None:
    hold(here)
    hold(f"{there}2")
    calls = Call(read, f"{here}2"), Call(read, there)
    equal([call.result() for call in calls], [FIRST, FIRST])


@file_case
def a_pipeline_can_read_the_file_that_it_writes(here: str, there: str) -> None:
    bash('cd "${1%/*}"; { echo names; ls -l | cut -c 1 | sort; cat f >/dev/null; echo end; } >f', here)
    equal(read(there), b"names\n-\nt\nend\n")


@file_case
def a_noclobber_redirection_is_stored_when_echo_returns(here: str, there: str) -> None:
    """The first write after a close is sent, although the exclusive creation has begun a hold."""
    first = os.open(here, EXCLUSIVE)
    fd = os.dup(first)
    os.close(first)
    os.setxattr(os.path.dirname(os.path.dirname(there)), "user.rgkv.max", b"1")
    equal(outcome(os.write, fd, FIRST), "EDQUOT")


# ---- real shells ----

ONE, TWO = (b"".join(b"%s%d\n" % (word, number) for number in range(20)) for word in (b"one", b"second"))


@file_case
def simultaneous_echos_leave_one_of_the_values(here: str, there: str) -> None:
    script = 'echo "$3" >"$1" & echo "$4" >"$2"; wait $!'
    for _ in range(3):
        for other in here, there:
            with within_a_second():
                bash(script, here, other, ONE[:-1].decode(), TWO[:-1].decode())
                seen = read(there)
                assert seen in (ONE, TWO), seen


# ---- a mount that stops ----

@file_case
def a_frozen_or_killed_mount_leaves_the_first_line(here: str, there: str) -> None:
    for stop in signal.SIGSTOP, signal.SIGKILL:
        put(here, OLD)
        fd = hold(here.replace(top_a, f"{work}/doomed"))
        os.kill(doomed, stop)
        try:
            equal(Call(read, there).result(), FIRST)
        finally:
            if stop == signal.SIGSTOP:
                os.kill(doomed, signal.SIGCONT)
        if stop == signal.SIGSTOP:
            os.write(fd, REST)
            os.close(fd)
            equal(read(there), WHOLE)
