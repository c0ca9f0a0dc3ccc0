"""The cases of full-programs.sh. A third argument is the node's data directory; without it, the cases run on ext4.

A case is named SPACE/PROGRAM/MOMENT/N. The moment says when the space gets short:

    before     N pages are left before the program starts
    between    N pages are left between two transactions of the running program
    within     nothing is left after write number N + 1 of the running program
"""
import contextlib
import fnmatch
import itertools
import os
import random
import re
import resource
import shutil
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import lmdb
import tdb
from cases import FULL, case, equal, failed, matched, outcome, put, top_a, top_b, wait_until
from free_space import dictated_free

PAGE, MIB = 4096, 1 << 20
Records = dict[bytes, bytes]
Shortage = contextlib.AbstractContextManager[None]


def run(*command: str) -> bytes:
    return subprocess.run(command, check=True, capture_output=True).stdout


# ---- programs ----

class Program:
    """Stores records in the current directory, and keeps its files open between transactions."""
    name: str
    write_calls = "pwrite64"
    maps_holes = False  # The program needs space for mapped pages, so no write(2) can be refused.
    can_roll_back = True
    record_bytes = 3000

    def open(self) -> None:
        pass

    def commit(self, records: Records) -> None:
        raise NotImplementedError

    def close(self) -> None:
        pass

    def check_and_read(self, keys: list[bytes]) -> Records:
        """Runs the program's own integrity check, and returns at least the records of `keys` that exist."""
        raise NotImplementedError


class Sqlite(Program):
    def __init__(self, journal: str, sync: str) -> None:
        self.name = f"sqlite-{journal}-{sync}"
        self.pragmas = f"pragma journal_mode={journal}; pragma synchronous={sync}; pragma wal_autocheckpoint=40;"
        self.can_roll_back = journal != "off"

    def open(self) -> None:
        self.db = sqlite3.connect("db")
        self.db.executescript(self.pragmas + "create table if not exists t(key primary key, value)")

    def commit(self, records: Records) -> None:
        with self.db:
            self.db.executemany("insert into t values(?, ?)", records.items())

    def close(self) -> None:
        self.db.close()

    def check_and_read(self, keys: list[bytes]) -> Records:
        with contextlib.closing(sqlite3.connect("db", timeout=60)) as db:
            if self.can_roll_back:
                equal(db.execute("pragma integrity_check").fetchall(), [("ok",)])
                return dict(db.execute("select * from t"))
            # Without a journal, a failed commit corrupts the database on ext4, too. The earlier rows stay readable.
            db.execute("pragma writable_schema=on")
            return dict(db.execute("select * from t limit ?", (len(keys),)))


class Tdb(Program):
    name, write_calls = "tdb", "fallocate,pwrite64"

    def open(self) -> None:
        self.db = tdb.Tdb("db", 0, tdb.DEFAULT, os.O_RDWR | os.O_CREAT)

    def commit(self, records: Records) -> None:
        for key, value in records.items():
            self.db.store(key, value)

    def close(self) -> None:
        self.db.close()

    def check_and_read(self, keys: list[bytes]) -> Records:
        said = run("tdbtool", "db", "check")
        assert b"integrity is OK" in said, said[:200]
        self.open()
        with contextlib.closing(self):
            return {key: self.db.get(key) for key in keys}


class TdbTransactions(Tdb):
    name = "tdb-transactions"

    def commit(self, records: Records) -> None:
        self.db.transaction_start()
        try:
            super().commit(records)
        except (OSError, RuntimeError):
            self.db.transaction_cancel()
            raise
        self.db.transaction_commit()


class Lmdb(Program):
    name, write_calls = "lmdb", "pwrite64,writev"

    def open(self) -> None:
        self.db = lmdb.open(".", map_size=256 * MIB, writemap=self.maps_holes)

    def commit(self, records: Records) -> None:
        with self.db.begin(write=True) as transaction:
            for key, value in records.items():
                transaction.put(key, value)

    def close(self) -> None:
        self.db.close()

    def check_and_read(self, keys: list[bytes]) -> Records:
        with lmdb.open(".", readonly=True) as db, tempfile.TemporaryDirectory() as copy:
            db.copy(copy, compact=True)  # LMDB has no checker, but this copy must account for every page.
            with db.begin() as transaction:
                records = dict(transaction.cursor())
            equal(len(records), db.stat()["entries"])
            return records


class LmdbWritemap(Lmdb):
    name, write_calls, maps_holes = "lmdb-writemap", "msync", True
    record_bytes = 300_000  # The write-back of mappings is refused only 64 MiB beyond a limit.


class Git(Program):
    name, write_calls = "git", "write"

    def open(self) -> None:
        if not os.path.exists(".git"):
            run("git", "init", "--template=")

    def commit(self, records: Records) -> None:
        for key, value in records.items():
            with open(key, "wb") as file:  # pwrite leaves the counted calls to git.
                if os.pwrite(file.fileno(), value, 0) < len(value):
                    raise OSError("short write")
        run("git", "add", *map(bytes.decode, records))
        run("git", "-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-m", "records")

    def check_and_read(self, keys: list[bytes]) -> Records:
        run("git", "fsck", "--strict")
        return {key: run("git", "cat-file", "blob", f"HEAD:{key.decode()}") for key in keys}


# ---- ways to run out of space ----

@contextlib.contextmanager
def ext4(program: Program, pages: int) -> Iterator[None]:
    with tempfile.TemporaryFile(dir=top_a) as filler:
        equal(outcome(os.posix_fallocate, filler.fileno(), 0, 32 * MIB), "ENOSPC")
        filler.truncate(os.fstat(filler.fileno()).st_size - pages * PAGE)
        os.fsync(filler.fileno())
        yield
    run("sync", "-f", top_a)  # ext4 reuses freed blocks only after a commit of its journal.


@contextlib.contextmanager
def limit(program: Program, pages: int) -> Iterator[None]:
    used = int(os.getxattr(top_b, "user.rgkv.bytes")) + 1024 * int(os.getxattr(top_b, "user.rgkv.files"))
    # A hole is filled in units of 16 pages.
    left = 16 * pages * PAGE if program.maps_holes else pages * PAGE + PAGE // 2
    os.setxattr(top_b, "user.rgkv.max", b"%d" % (used + left))
    try:
        yield
    finally:
        os.removexattr(top_b, "user.rgkv.max")


def probe() -> str | None:
    outcome(os.unlink, f"{top_b}/probe")
    return outcome(put, f"{top_b}/probe", b"x")


@contextlib.contextmanager
def disks(program: Program, pages: int) -> Iterator[None]:
    """Dictated space does not shrink, so no pages can be left. Mappings may use the reserve, down to 16 MiB."""
    try:
        with dictated_free((14 if program.maps_holes else 40) * MIB, sys.argv[3]):
            wait_until(30, lambda: probe() == "ENOSPC", "the disk is full")
            yield
    finally:
        wait_until(30, lambda: probe() is None, "the disk has free space")


# ---- running a program ----

def records_of(program: Program, number: int) -> Records:
    keys = [b"%04d-%d" % (number, i) for i in range(3)]
    return {key: random.Random(key).randbytes(program.record_bytes) for key in keys}


def serve(program: Program, channel: socket.socket) -> None:
    """Commits each transaction whose number arrives, and replies with "ok" or with the program's error."""
    is_open = False
    while number := channel.recv(16):
        try:
            if not is_open:
                program.open()
                is_open = True
            program.commit(records_of(program, int(number)))
            channel.send(b"ok")
        except (OSError, RuntimeError, sqlite3.Error, lmdb.Error, subprocess.CalledProcessError) as error:
            channel.send(repr(getattr(error, "stderr", error)).encode())
    if is_open:
        program.close()


class Runner:
    """Runs a program in a process of its own, and remembers the records that the program has called committed."""

    def __init__(self, program: Program, directory: str) -> None:
        self.program, self.directory = program, directory
        self.committed: Records = {}
        self.pid = self.number = 0

    def start(self) -> None:
        self.channel, other_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self.pid = os.fork()
        if not self.pid:
            try:
                os.dup2(other_end.fileno(), 0)
                os.closerange(3, 1024)  # An inherited filler would keep ext4 full.
                os.chdir(self.directory)
                serve(self.program, socket.socket(fileno=0))
                os._exit(0)
            finally:
                traceback.print_exc()
                os._exit(1)
        other_end.close()

    def stop(self) -> int:
        """Lets the program close its files, and returns its exit code."""
        self.channel.close()
        pid, self.pid = self.pid, 0
        return pid and os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])

    def commit(self) -> str:
        """Runs the next transaction, and returns "ok" or the error."""
        if not self.pid:
            self.start()
        self.number += 1
        self.channel.send(b"%d" % self.number)
        reply = self.channel.recv(PAGE).decode()
        if reply == "ok":
            self.committed |= records_of(self.program, self.number)
        elif not reply:  # ext4 refuses a mapped page with SIGBUS.
            code = self.stop()
            assert self.program.maps_holes and code == -signal.SIGBUS, f"the program has died with {code}"
        return reply or "SIGBUS"

    def must_commit(self, count: int) -> None:
        for _ in range(count):
            equal(self.commit(), "ok")

    def commit_until_refused(self) -> None:
        assert any(self.commit() != "ok" for _ in range(500)), "nothing was refused"


@contextlib.contextmanager
def stopped_after_write(runner: Runner, count: int) -> Iterator[None]:
    """Runs transactions until one is refused. The block runs while the program is stopped after `count` writes."""
    calls = runner.program.write_calls
    command = f"strace -f -p {runner.pid} -e trace={calls} -e inject={calls}:signal=STOP:when={count}"
    with ThreadPoolExecutor() as pool, subprocess.Popen(command.split(), stderr=subprocess.PIPE, text=True) as strace:
        assert strace.stderr and "attached" in strace.stderr.readline(), "strace cannot attach"
        commits = pool.submit(runner.commit_until_refused)
        commits.add_done_callback(lambda _: strace.terminate())
        line = next((line for line in strace.stderr if "stopped by SIGSTOP" in line), None)
        assert line, "the program has made too few writes"
        child = re.search(r"\[pid +(\d+)\]", line)
        strace.terminate()
        strace.wait()
        try:
            yield
        finally:
            os.kill(int(child[1]) if child else runner.pid, signal.SIGCONT)
        commits.result()


def run_through(runner: Runner, shortage: Shortage, moment: str, n: int) -> None:
    """The program commits before the shortage, is refused during it, and commits again at once after it."""
    runner.must_commit(3)
    equal(runner.stop(), 0)
    if moment != "before":
        runner.must_commit(2)
    with contextlib.ExitStack() as stack:
        if moment == "within":
            with stopped_after_write(runner, n + 1):
                stack.enter_context(shortage)
        else:
            stack.enter_context(shortage)
            runner.commit_until_refused()
        if runner.program.can_roll_back and not runner.program.maps_holes:  # A write-back may wait for a minute.
            for _ in range(3):
                runner.commit()
    if runner.program.can_roll_back:
        runner.must_commit(3)
    equal(runner.stop(), 0)


def try_case(space: Callable[[Program, int], Shortage], program: Program, moment: str, n: int) -> None:
    def keeps_its_commits(a: str, b: str) -> None:
        runner = Runner(program, a)
        try:
            run_through(runner, space(program, 0 if moment == "within" else n), moment, n)
            if space is ext4:
                run("umount", top_a)
                run("mount", "-o", "loop", f"{top_a}.img", top_a)
            os.chdir(b)
            found = program.check_and_read(list(runner.committed))
            lost = [key for key, value in runner.committed.items() if found.get(key) != value]
            assert not lost, f"{len(lost)} of {len(runner.committed)} committed records are lost"
        finally:
            runner.stop()
            if space is not disks:
                shutil.rmtree(b)

    keeps_its_commits.__name__ = f"{space.__name__}/{program.name}/{moment}/{n}"
    case(keeps_its_commits)


# ---- the matrix ----

def positions(space: object, program: Program, moment: str) -> range:
    """Returns each N that is tried."""
    if space is disks and program.maps_holes:  # The refusal takes a minute.
        return range(FULL and moment == "between")
    if space is limit and program.maps_holes:  # Each case writes 64 MiB.
        return range(0, 12, 6) if FULL else range(moment == "between")
    if space is disks and moment != "within":
        return range(FULL)
    if moment == "within":
        return range(0, 18, 4 if space is disks else 2) if isinstance(program, Sqlite) else range(3)
    return range(0, 12, 2)


resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
os.environ.update(GIT_CONFIG_GLOBAL=os.devnull, GIT_CONFIG_SYSTEM=os.devnull)
JOURNALS = "delete", "truncate", "persist", "memory", "wal", "off"
SYNCS = "normal", "off", "full", "extra"
modes = itertools.product(JOURNALS, SYNCS) if FULL else zip(JOURNALS, itertools.cycle(SYNCS))
programs = [*itertools.starmap(Sqlite, modes), Tdb(), TdbTransactions(), Lmdb(), LmdbWritemap(), Git()]
# The disks come first: once a node has much garbage, each refused write waits a minute for that space.
spaces = [disks, limit] if sys.argv[3:] else [ext4]
for space, program, moment in itertools.product(spaces, programs, ("before", "between", "within")):
    tried = positions(space, program, moment)
    for n in tried if FULL else tried[len(tried) // 2:][:1]:
        try_case(space, program, moment, n)
print(f"{len(failed)} of {len(fnmatch.filter(matched, os.environ.get('ONLY', '*')))} cases have failed")
