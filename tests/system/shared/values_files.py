"""The new files, times and commits of values.sh. The additional arguments are the directory of the mounts, and the
process of `traced`."""
import os
import re
import resource
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from cases import equal, outcome, put, read, top_a, wait_until
from values_help import (BLOCK, EXCLUSIVE, OLD, PAUSE, REPLACE, Call, Copy, bash, counter, file_case, file_cases,
                         redirect, within_a_second, write_to)

work, mount_process = sys.argv[3:5]


def await_name(path: str) -> None:
    wait_until(10, lambda: os.path.basename(path) in os.listdir(os.path.dirname(path)), "the new file exists")


# ---- a new file exists for everybody ----

@file_case
def an_unwritten_file_keeps_its_name_and_its_directory(here: str, there: str) -> None:
    fd = redirect(here)
    await_name(there)
    equal(outcome(os.rmdir, os.path.dirname(there)), "ENOTEMPTY")
    put(f"{there}2", b"a week of work\n")
    subprocess.run(["mv", "-n", f"{there}2", there], stderr=subprocess.DEVNULL)
    os.write(fd, b"no data today\n")
    os.close(fd)
    equal((read(there), read(f"{there}2")), (b"no data today\n", b"a week of work\n"))


@file_cases(O_TRUNC=REPLACE, O_EXCL=EXCLUSIVE)
def a_running_copy_exists_but_is_empty(here: str, there: str, flags: int) -> None:
    with Copy(here, flags) as copy:
        await_name(there)
        equal(Call(read, there).result(), b"")
        time.sleep(PAUSE)
        equal(Call(read, there).result(), b"")
    equal(read(there), copy.written)


@file_cases(listing="ls -l", reader="cat f")
def a_local_look_does_not_show_a_new_value_empty(here: str, there: str, command: str) -> None:
    with within_a_second():
        fd = redirect(here)
        local = Call(bash, f'cd "${{1%/*}}"; {command}', here)
        remote = Call(read, there)
        os.write(fd, b"value\n")
        os.close(fd)
    local.result()
    assert remote.result() in ("ENOENT", b"value\n"), remote.result()


@file_case
def a_default_acl_does_not_show_a_new_value_empty(here: str, there: str) -> None:
    here = here.replace(top_a, f"{work}/acl")
    subprocess.run(["setfacl", "-d", "-m", "u:7:rw", os.path.dirname(here)], check=True)
    with within_a_second():
        fd = redirect(here)
        remote = Call(read, there)
        os.write(fd, b"value\n")
        os.close(fd)
    assert remote.result() in ("ENOENT", b"value\n"), remote.result()


# ---- times ----

@file_cases(at_once=0.1, after_a_pause=PAUSE)
def make_misses_no_change_of_a_job_that_prints_nothing(here: str, there: str, pause: float) -> None:
    a, b = Path(here).parent, Path(there).parent
    (a / "reports").mkdir()
    (a / "blocked").write_text("old\n")
    (a / "Makefile").write_text("all: rules index\nrules: blocked\n\tcat blocked >rules\n"
                                "index: reports\n\tls reports >index\n")
    make = ["make", "-s", "-C", str(b)]
    subprocess.run(make, check=True)
    outputs = redirect(f"{a}/blocked"), redirect(f"{a}/reports/slow")
    time.sleep(pause)
    (b / "reports/quick").write_text("done\n")
    before = (b / "reports").stat().st_mtime_ns
    subprocess.run([*make, "-B"], check=True)
    time.sleep(0.05)  # make takes equal times for "up to date".
    for fd in outputs:
        os.close(fd)
    assert (b / "reports").stat().st_mtime_ns >= before, "the directory's time has gone back"
    subprocess.run(make, check=True)
    equal(((b / "rules").read_text(), (b / "index").read_text()), ("", "quick\nslow\n"))


@file_cases(short=b"value\n", long=BLOCK)
def a_directorys_time_does_not_go_back(here: str, there: str, data: bytes) -> None:
    fd = redirect(here)
    time.sleep(0.05)
    put(f"{there}2")
    before = os.stat(os.path.dirname(there)).st_mtime_ns
    os.write(fd, data)
    os.close(fd)
    for path in here, there:
        assert os.stat(os.path.dirname(path)).st_mtime_ns >= before, f"{path}: the time has gone back"


@file_cases(nothing=[], short=[b"value\n"], lines=[b"one\n", b"two\n", b"three\n"], long=[BLOCK],
            long_and_short=[BLOCK, b"one\n", b"two\n"])
def an_editors_fstat_equals_its_stat_after_the_close(here: str, there: str, writes: list[bytes]) -> None:
    def identity(status: os.stat_result) -> tuple[int, int, int]:
        return status.st_ino, status.st_size, status.st_mtime_ns
    for flags in EXCLUSIVE, REPLACE, REPLACE:
        fd = os.open(here, flags)
        for data in writes:
            time.sleep(0.01)
            os.write(fd, data)
        before = identity(os.fstat(fd))
        time.sleep(0.01)
        os.close(fd)
        equal((flags, identity(os.stat(here)), identity(os.stat(there))), (flags, before, before))
        if flags == EXCLUSIVE:
            os.unlink(here)


# ---- costs ----

def commits_of(top: str, directory: str, action: Callable[[], object]) -> int:
    """The mount's counter omits creations and attributes, so this also counts the revisions of the shard."""
    def revision() -> int:
        put(f"{directory}/marker", b"x")
        return int(os.getxattr(f"{directory}/marker", "user.rgkv.version"))
    first = revision()
    before = counter(top, "commits")
    action()
    commits = counter(top, "commits") - before
    return max(commits, revision() - first - 1)


@file_cases(one_line=(1, 1), many_lines=(3000, 3))
def an_echo_takes_few_commits(here: str, there: str, variant: tuple[int, int]) -> None:
    lines, most = variant
    value = "\n".join(map(str, range(lines)))
    for _ in "new", "existing":
        with within_a_second():
            commits = commits_of(top_a, os.path.dirname(here), lambda: bash('echo "$2" >"$1"', here, value))
        assert 1 <= commits <= most, f"{commits} commits"
        equal(read(there), f"{value}\n".encode())


@file_cases(tar='tar -xf "$1.tar" -C "$2"', cp='cp -a "$1/." "$2"')
def unpacking_takes_two_commits_for_each_file(here: str, there: str, command: str) -> None:
    source, files = Path(work, f"tree{time.monotonic_ns()}"), 50
    source.mkdir()
    for number in range(files):
        (source / str(number)).write_bytes(os.urandom(1 + number * number * 9))
        (source / str(number)).chmod(0o640)
        os.chown(source / str(number), 7, 8)
        os.utime(source / str(number), (1e9, 1e9 + number))
    bash('tar -cf "$1.tar" -C "$1" .', str(source))
    os.mkdir(here)
    commits = commits_of(top_a, os.path.dirname(here), lambda: bash(command, str(source), here))
    bash('tar -df "$1.tar" -C "$2" >&2', str(source), there)
    assert commits <= 2.2 * files, f"{commits} commits for {files} files"


@file_case
def unpacking_a_sparse_file_takes_few_round_trips(here: str, there: str) -> None:
    bash('cd "$1"; truncate -s 2M f; head -c 128K /dev/urandom | dd of=f bs=64K seek=4 conv=notrunc status=none; '
         'tar -Scf sparse.tar f', work)
    before = counter(top_a, "round_trips")
    with within_a_second():
        bash('tar -xf "$1/sparse.tar" -C "${2%/*}"', work, here)
    trips = counter(top_a, "round_trips") - before
    equal(read(there), read(f"{work}/f"))
    assert trips <= 24, f"{trips} round trips"


@file_case
def with_commit_write_each_write_is_a_commit(here: str, there: str) -> None:
    put(here, OLD)
    fd = redirect(here.replace(top_a, f"{work}/each"))
    for data in b"one\n", b"two\n", BLOCK, b"three\n":
        before = counter(f"{work}/each", "commits")
        os.write(fd, data)
        equal(counter(f"{work}/each", "commits") - before, 1)
    os.close(fd)
    equal(read(there), b"one\ntwo\n" + BLOCK + b"three\n")


@file_case
def closing_an_empty_file_does_not_examine_all_descriptors(here: str, there: str) -> None:
    """That mount has inotify=off, because the search for watchers also examines descriptors."""
    def examined_at_a_close(name: str) -> int:
        helpers = subprocess.run(["pgrep", "-P", mount_process], stdout=subprocess.PIPE, text=True).stdout.split()
        command = ["strace", "-f", "-e", "trace=%file,%fstat", "-o", f"{work}/trace"]
        command += [f"-p{process}" for process in (mount_process, *helpers)]
        with subprocess.Popen(command, stderr=subprocess.PIPE) as tracer:
            for _ in mount_process, *helpers:
                assert tracer.stderr and b"attached" in tracer.stderr.readline(), "strace cannot trace the mount"
            write_to(f"{here}.{name}", REPLACE, b"")
            time.sleep(1)  # The mount does not wait for a slow search, which strace causes.
            tracer.terminate()
            tracer.communicate()
        return len(re.findall(rb'\(\d+, "\d+"|/fd(?:info)?/\d', read(f"{work}/trace")))
    here = here.replace(top_a, f"{work}/traced")
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
    few = examined_at_a_close("few")
    for _ in range(2000):
        os.open("/dev/null", os.O_RDONLY)
    many = examined_at_a_close("many")
    assert many <= few + 200, f"the mount has examined {many} descriptors instead of {few}"
    wait_until(10, lambda: len(os.listdir(os.path.dirname(there))) == 2, "the files are stored")
