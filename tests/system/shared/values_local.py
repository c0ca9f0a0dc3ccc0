"""The cases of values-local.sh. `here` is a path on the writer's mount, and `there` is the same path on another.
The additional argument says whether the programs are `visible` or `invisible` to the writer's mount."""
import fcntl
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable

from cases import equal, outcome, put, read, replace, wait_until
from values_help import (BLOCK, EXCLUSIVE, OLD, PAUSE, REPLACE, Call, Copy, bash, cat, file_case, file_cases, redirect,
                         within_a_second, write_to)

APPEND = os.O_WRONLY | os.O_APPEND
SEES_THREADS = sys.argv[3] == "visible"


def by_sendfile(path: str) -> bytes:
    """Sends as many bytes as fstat reports, like a web server."""
    with open(path, "rb", 0) as file, open(os.memfd_create("copy"), "rb", 0) as copy:
        size = os.fstat(file.fileno()).st_size
        while os.sendfile(copy.fileno(), file.fileno(), None, 1 << 20):
            pass
        equal(copy.tell(), size)
        copy.seek(0)
        return copy.readall()


READERS = {"thread": read, "process": cat, "sendfile": by_sendfile}


# ---- a local reader waits for the writer's next step ----

@file_cases(**READERS)
def after_a_close_the_reader_gets_the_new_value(here: str, there: str, reader: Callable[[str], bytes]) -> None:
    put(here, OLD)
    with within_a_second():
        fd = redirect(here)
        os.write(fd, BLOCK)
        call = Call(reader, here)
        os.close(fd)
    equal(call.result(), BLOCK)


@file_cases(process=cat, sendfile=by_sendfile)
def after_a_pause_the_reader_gets_the_flushed_bytes(here: str, there: str, reader: Callable[[str], bytes]) -> None:
    put(here, OLD)
    os.write(redirect(here), BLOCK)
    equal(Call(reader, here).result(), BLOCK)


@file_cases(**READERS)
def beside_a_running_copy_the_reader_gets_the_old_value(here: str, there: str, reader: Callable[[str], bytes]) -> None:
    put(here, OLD)
    with Copy(here, REPLACE) as copy:
        equal((Call(reader, here).result(), read(there)), (OLD, OLD))
    equal((reader(here), read(there)), (copy.written, copy.written))


@file_case
def a_reader_of_a_redirection_gets_its_first_value(here: str, there: str) -> None:
    put(here, OLD)
    with within_a_second():
        fd = redirect(here)
        call = Call(read, here)
        os.write(fd, b"one\n")
        os.write(fd, b"two\n")
        os.close(fd)
    assert call.result() == b"one\ntwo\n", call.result()


@file_case
def a_waiting_reader_survives_replacements_of_the_name(here: str, there: str) -> None:
    """The kernel repeats an open only once after ESTALE."""
    put(here, OLD)
    fd = redirect(here)
    reader = Call(read, here)
    for _ in range(3):
        replace(here, OLD)
        replaced, fd = fd, redirect(here)
        outcome(os.close, replaced)
        time.sleep(0.05)
    os.close(fd)
    assert reader.result() in (OLD, b""), reader.result()


def read_while_removed(here: str, there: str) -> object:
    """The other mount removes the file between a reader's lookup and its open, which waits for a lease."""
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    fd = os.open(here, os.O_RDONLY)
    fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_WRLCK)
    reader = Call(read, here)
    wait_until(20, lambda: fcntl.fcntl(fd, fcntl.F_GETLEASE) != fcntl.F_WRLCK, "the reader waits")
    os.unlink(there)
    os.close(fd)
    return reader.result()


@file_case
def a_reader_of_a_removed_file_gets_no_value_older_than_its_lookup(here: str, there: str) -> None:
    put(there, OLD)
    put(f"{there}.first", OLD)
    read_while_removed(f"{here}.first", f"{there}.first")  # For a second, lookups here also fetch their files.
    time.sleep(0.7)
    os.stat(here)
    put(there, OLD.upper())
    time.sleep(0.35)
    assert read_while_removed(here, there) in (OLD.upper(), "ENOENT"), "the read is stale"


@file_case
def the_log_of_the_last_run_is_hidden_only_until_a_local_read(here: str, there: str) -> None:
    put(here, OLD)
    fd = redirect(here)
    time.sleep(PAUSE + 1)
    equal(read(there), OLD)
    equal(Call(cat, here).result(), b"")
    equal(read(there), b"")
    os.write(fd, b"ready\n")
    os.close(fd)
    equal(read(there), b"ready\n")


@file_case
def a_redirection_without_output_empties_the_file_at_its_close(here: str, there: str) -> None:
    put(here, OLD)
    fd = redirect(here)
    equal(read(there), OLD)
    os.close(fd)
    equal(read(here), b"")
    wait_until(10, lambda: read(there) == b"", "the file is empty")


@file_case
def closes_of_duplicates_do_not_show_a_value_empty(here: str, there: str) -> None:
    put(here, OLD)
    fd = redirect(here)
    os.close(os.dup(fd))
    subprocess.run(["true"], stdout=fd, check=True)
    remote = Call(read, there)
    os.write(fd, b"value\n")
    os.close(fd)
    assert remote.result() in (OLD, b"value\n"), remote.result()


# ---- listings and sizes ----

@file_cases(O_TRUNC=REPLACE, O_EXCL=EXCLUSIVE)
def an_archive_has_a_flushed_file(here: str, there: str, flags: int) -> None:
    os.write(os.open(here, flags), BLOCK)
    archive = subprocess.run(["tar", "-cf", "-", "-C", os.path.dirname(here), "."], capture_output=True).stdout
    equal(subprocess.run(["tar", "-xOf", "-"], input=archive, stdout=subprocess.PIPE).stdout, BLOCK)


@file_case
def a_listing_has_a_new_file(here: str, there: str) -> None:
    redirect(here)
    equal(bash('ls "${1%/*}"', here), b"f\n")


@file_cases(replaced=(True, REPLACE), new=(False, REPLACE), O_EXCL=(False, EXCLUSIVE))
def sizes_show_the_progress_of_a_copy(here: str, there: str, variant: tuple[bool, int]) -> None:
    exists, flags = variant
    if exists:
        put(here, OLD)
    with Copy(here, flags) as copy:
        for command in 'stat -c %s "$1"', 'find "${1%/*}" -type f -printf %s':
            time.sleep(0.15)
            before = len(copy.written)
            size = int(bash(command, here))
            assert before <= size <= len(copy.written) + len(BLOCK), f"{command}: {size} after {before} bytes"


@file_cases(touch='touch "$1"', chmod='chmod 600 "$1"', getfattr='getfattr -n user.rgkv.shard "$1" 2>&1',
            ls='ls -l "${1%/*}"')
def a_running_copy_is_not_published(here: str, there: str, command: str) -> None:
    put(here, OLD)
    with Copy(here, REPLACE) as copy:
        Call(bash, command, here).result()
        equal(read(there), OLD)
        time.sleep(0.2)
        equal(read(there), OLD)
    equal(read(there), copy.written)


# ---- truncations that act at once ----

@file_cases(O_APPEND=os.O_APPEND | os.O_TRUNC, ftruncate_with_O_APPEND=os.O_APPEND)
def a_fresh_log_keeps_the_lines_of_others(here: str, there: str, flags: int) -> None:
    put(here, OLD)
    fd = os.open(here, os.O_WRONLY | flags)
    if not flags & os.O_TRUNC:
        os.ftruncate(fd, 0)
    equal(read(there), b"")
    write_to(there, APPEND, b"order\n")
    os.write(fd, b"service\n")
    os.close(fd)
    equal(read(there), b"order\nservice\n")


@file_cases(O_WRONLY=os.O_WRONLY, O_RDWR=os.O_RDWR, O_TRUNC=REPLACE)
def ftruncate_is_stored_before_it_returns(here: str, there: str, flags: int) -> None:
    put(here, OLD)
    os.ftruncate(os.open(here, flags), 0)
    equal(read(there), b"")


@file_cases(pwrite=(os.O_RDWR, 0), append_after_a_pause=(APPEND, PAUSE),
            **{"own_append": (APPEND, None)} if SEES_THREADS else {})
def a_change_in_place_stores_a_hidden_truncation(here: str, there: str, variant: tuple[int, float | None]) -> None:
    """Another thread makes the change after that pause. Without a pause, the truncating thread makes it."""
    flags, pause = variant
    put(here, OLD)
    other = os.open(here, flags)
    fd = redirect(here)
    time.sleep(pause or 0)
    equal(os.write(other, b"change\n") if pause is None else Call(os.write, other, b"change\n").result(), 7)
    equal(read(there), b"change\n")
    os.close(other)
    os.close(fd)
    equal((read(here), read(there)), (b"change\n", b"change\n"))


@file_case
def an_append_beside_a_fresh_truncation_does_not_bring_the_old_bytes_back(here: str, there: str) -> None:
    """The append may take effect before the truncation."""
    put(here, OLD)
    other = os.open(here, APPEND)
    fd = redirect(here)
    equal(Call(os.write, other, b"change\n").result(), 7)
    os.close(other)
    os.close(fd)
    wait_until(10, lambda: read(there) in (b"", b"change\n"), "the old bytes are gone")


@file_case
def a_program_that_opens_later_does_not_bring_the_old_bytes_back(here: str, there: str) -> None:
    put(here, OLD)
    fd = redirect(here)
    subprocess.run(["dd", f"of={here}", "conv=notrunc", "status=none"], input=b"change\n", check=True)
    os.close(fd)
    equal((read(here), read(there)), (b"change\n", b"change\n"))
