"""The cases of values-errors.sh. The additional argument is the directory of the mounts."""
import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

from cases import Process, equal, outcome, put, read, top_a, top_b, wait_until
from free_space import use_up_overdraft
from timers import idle_timer_running
from values_help import (BLOCK, EXCLUSIVE, OLD, PAUSE, REPLACE, Call, file_case, file_cases, redirect, within_a_second,
                         write_to)

work = sys.argv[3]
IMPATIENT, UNTIMED = f"{work}/impatient", f"{work}/untimed"
SIZE = 204_800  # Whole pages, so that no write is short.
# These programs check their writes, but not the close of their output.
PROGRAMS = {"python": f'python3 -IS -c "import sys; print(end=\'x\' * {SIZE}); sys.stdout.flush()"',
            "perl": f"perl -e 'print \"x\" x {SIZE} or exit 1; STDOUT->flush or exit 1'",
            "echo": f"echo -n \"$(head -c {SIZE} /dev/zero | tr '\\0' x)\""}


def top_of(path: str) -> str:
    return os.path.dirname(os.path.dirname(path))


def set_limit(path: str, free_bytes: int) -> None:
    """Sets a limit on the top-level directory of a file_case. Its names need up to 4 KiB."""
    used = int(os.getxattr(top_of(path), "user.rgkv.bytes"))
    os.setxattr(top_of(path), "user.rgkv.max", b"%d" % (used + 4096 + free_bytes if free_bytes else 1))


def succeeds(command: str, path: str) -> bool:
    return not subprocess.run(["bash", "-c", f'{command} >"$0"', path], stderr=subprocess.DEVNULL).returncode


# ---- limits and volumes ----

@file_cases(**PROGRAMS)
def a_dump_fails_at_a_limit_and_keeps_the_old_file(here: str, there: str, command: str) -> None:
    set_limit(there, len(OLD) + 100_000)  # Before any write, so that the mount knows of no larger free space.
    put(here, OLD)
    with within_a_second():
        equal((succeeds(command, here), read(there) == OLD), (False, True))
    equal(succeeds(command, f"{here}.new"), False)
    set_limit(there, 2 * SIZE)
    equal((succeeds(command, here), read(there)), (True, b"x" * SIZE))


@file_cases(long=BLOCK, short=b"line\n")
def accepted_writes_are_stored_beyond_a_new_limit(here: str, there: str, data: bytes) -> None:
    put(here, b"old\n")
    with within_a_second():
        fd = redirect(here)
        os.write(fd, data)
        os.write(fd, data)
        set_limit(there, 0)
        equal(outcome(os.close, fd), None)
    equal(read(there), data * 2)


@file_case
def a_plain_echo_reports_a_limit(here: str, there: str) -> None:
    put(here, b"old\n")
    set_limit(there, 0)
    equal((succeeds("echo a longer value", here), succeeds("echo value", f"{here}.new")), (False, False))
    equal(read(there), b"old\n")


@file_case
def an_empty_new_file_is_refused_at_a_limit(here: str, there: str) -> None:
    set_limit(there, 0)
    equal((succeeds(":", here), os.listdir(os.path.dirname(there))), (False, []))


@file_cases(existing=OLD, new="ENOENT")
def another_programs_refused_value_fails_no_reader_and_no_transaction(here: str, there: str, old: bytes | str) -> None:
    def steps() -> Iterator[None]:
        equal(outcome(os.write, redirect(here), 4 * BLOCK), "EDQUOT")
        yield
    set_limit(there, len(OLD) + 100_000)
    if isinstance(old, bytes):
        put(here, old)
    Process(steps)
    assert Call(read, here).result() in ([old] if old == OLD else [old, b""])
    put(f"{top_a}/.ctrl/txn", b"put %s = small\ncommit\n" % os.path.relpath(here, top_a).encode())
    equal(read(there), b"small")


@file_case
def a_new_database_can_repeat_its_refused_write(here: str, there: str) -> None:
    set_limit(there, 16 * len(BLOCK))
    fd = os.open(here, os.O_RDWR | os.O_CREAT)
    equal([outcome(os.write, fd, BLOCK[:4096]) for _ in range(300)].count("EDQUOT") > 0, True)
    accepted = os.lseek(fd, 0, os.SEEK_CUR)
    set_limit(there, 16 * len(BLOCK))
    os.write(fd, BLOCK)
    os.close(fd)
    equal(read(there), b"n" * accepted + BLOCK)


@file_case
def an_empty_new_file_is_stored_if_a_limit_comes_after_its_open(here: str, there: str) -> None:
    fd = redirect(here.replace(top_a, UNTIMED))
    set_limit(there, 0)
    os.close(fd)
    equal(read(there), b"")


@file_case
def a_file_in_another_mounts_volume_cannot_be_opened_for_writing(here: str, there: str) -> None:
    with open(f"{work}/volume/log", "wb", 0) as log:
        log.write(OLD)
        os.fsync(log)
    for flags in REPLACE, os.O_WRONLY, os.O_RDWR, os.O_WRONLY | os.O_APPEND:
        equal(read(f"{top_a}/app/log"), OLD)  # An open from the cache must fail, too.
        equal((flags, outcome(os.open, f"{top_a}/app/log", flags)), (flags, "EROFS"))
    for flags in REPLACE, EXCLUSIVE:
        equal((flags, outcome(os.open, f"{top_a}/app/new", flags)), (flags, "EROFS"))
    for command in *PROGRAMS.values(), ":":
        equal([succeeds(command, f"{top_a}/app/{name}") for name in ("log", "new")], [False, False])
    equal((os.listdir(f"{top_b}/app"), read(f"{top_b}/app/log")), (["log"], OLD))


# ---- outages ----

@contextlib.contextmanager
def outage() -> Iterator[None]:
    """Kills the node. A frozen node would later apply the requests that the mount has given up."""
    os.kill(int(read(f"{work}/node.pid")), signal.SIGKILL)
    try:
        yield
    finally:
        os.unlink(f"{work}/node.pid")
        os.write(3, b"restart\n")
        wait_until(60, lambda: os.path.exists(f"{work}/node.pid"), "the node is back")
        wait_until(60, lambda: outcome(put, f"{IMPATIENT}/probe", b"x") is None, "the mount works")


def accept(path: str, *writes: bytes, flags: int = REPLACE) -> int:
    fd = os.open(path, flags)
    for data in writes:
        os.write(fd, data)
    return fd


def program(path: str, *writes: bytes, flags: int = REPLACE) -> Process:
    """Returns a process that has made these writes. Its next step is an exit without a close."""
    def steps() -> Iterator[None]:
        accept(path, *writes, flags=flags)
        yield
    return Process(steps)


def has_commits(top: str) -> bool:
    return b"op=commit" in read(f"{top}/.ctrl/mount/inflight")


@file_case
def accepted_data_outlasts_an_outage_that_ends_the_waiting_calls(here: str, there: str) -> None:
    here = here.replace(top_a, IMPATIENT)
    wanted = {"closed": BLOCK, "synced": BLOCK, "exited": BLOCK, "lines": b"one\ntwo\n", "new": BLOCK}
    for name in wanted.keys() - {"new"}:
        put(f"{here}.{name}", OLD)
    with contextlib.ExitStack() as stack:
        with within_a_second():
            job = program(f"{here}.exited", BLOCK)
            closed, synced, new = (accept(f"{here}.{name}", BLOCK) for name in ("closed", "synced", "new"))
            lines = accept(f"{here}.lines", b"one\n", b"two\n")
            stack.enter_context(outage())
        job.step()
        calls = Call(os.close, closed), Call(os.fsync, synced), Call(os.close, new), Call(os.close, lines)
        equal([call.result() for call in calls], ["ETIMEDOUT"] * 4)
        equal(os.waitpid(job.pid, 0)[1], 0)
        time.sleep(3)  # More than another timeout.
    for name, contents in wanted.items():
        wait_until(30, lambda: outcome(read, f"{there}.{name}") == contents, f"the file `{name}` is stored")
    equal((outcome(os.fsync, synced), outcome(os.close, synced)), (None, None))


@file_case
def an_abort_drops_accepted_data(here: str, there: str) -> None:
    here = here.replace(top_a, IMPATIENT)
    put(here, OLD)
    with contextlib.ExitStack() as stack:
        with within_a_second():
            fd = accept(here, BLOCK)
            stack.enter_context(outage())
        equal(outcome(os.close, fd), "ETIMEDOUT")
        wait_until(10, lambda: has_commits(IMPATIENT), "the mount keeps sending")
        put(f"{IMPATIENT}/.ctrl/mount/abort", b"all\n")
        wait_until(30, lambda: not has_commits(IMPATIENT), "the data is given up")
    time.sleep(PAUSE)
    equal((read(here), read(there)), (OLD, OLD))


# ---- writes that wait for space ----

@file_case
def only_another_mounts_write_drops_writes_that_wait_for_space(here: str, there: str) -> None:
    """The mount `untimed` sends no idle buffer, so the overdraft is gone before its writes arrive."""
    here, old = here.replace(top_a, UNTIMED), b"o" * len(BLOCK)
    changes: dict[str, Callable[[str], None]] = {"chmod": lambda path: os.chmod(path, 0o600), "touch": os.utime,
                                                 "write": lambda path: write_to(path, os.O_RDWR, b"x")}
    ways = {"in_place": os.O_RDWR, "replaced": REPLACE}
    files = {f".{way}.{change}": (flags, change) for way, flags in ways.items() for change in changes}
    put(f"{top_of(there)}/overdraft")
    for name in files:
        put(here + name, old)
    jobs = [program(here + name, old, BLOCK, flags=flags) for name, (flags, _) in files.items()]
    set_limit(there, 0)
    use_up_overdraft(top_of(there).replace(top_b, f"{work}/cached"))
    for job in jobs:
        os.kill(job.pid, signal.SIGKILL)
    with idle_timer_running():
        for job in jobs:
            os.waitpid(job.pid, 0)
        for name, (_, change) in files.items():
            wait_until(30, lambda: re.search(f"{name}.*wait", read(f"{UNTIMED}/.ctrl/error").decode()), f"{name} waits")
            equal(read(there + name), old)
            changes[change](there + name)
        os.removexattr(top_of(there), "user.rgkv.max")
        wait_until(30, lambda: not has_commits(UNTIMED), "no writes wait")
    for name, (_, change) in files.items():
        wanted = b"x" + old[1:] if change == "write" else old + BLOCK
        wait_until(10, lambda: read(there + name) == wanted, f"{name} has {len(wanted)} bytes")
        assert change != "chmod" or os.stat(there + name).st_mode & 0o777 == 0o600, f"{name} has lost its mode"
