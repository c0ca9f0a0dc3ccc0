"""The programs of volume_troubles.py. Beside their commits they can grow, and give space back."""
import contextlib
import os
import re
import subprocess
from collections.abc import Sequence

import volume_programs
from volume_machine import AS_NOBODY, PATIENCE_S, WORK, read_text, run

BALLAST_BYTES = 8 << 20


class Program(volume_programs.Program):
    refusal = "No space left|quota exceeded"  # A pattern for its error without room.
    ends_when_full = False                    # It does so on ext4, too.
    drops_table = False                       # It starts without room, and then frees space by itself.
    distrusts_failed_reads = False            # It takes the table for corrupt until its next start.

    def grow_command(self) -> str:
        """Stores about 256 KiB, and prints nothing."""
        raise NotImplementedError

    def add_ballast(self) -> None:
        with open(f"{self.data}/old-dump", "wb") as file:
            file.write(os.urandom(BALLAST_BYTES))

    def drop_ballast(self) -> None:
        os.unlink(f"{self.data}/old-dump")

    def checkpoint(self) -> None:
        """Makes its log reusable, if it does not do so by itself."""

    def visit(self) -> None:
        """A second process uses the files, and exits."""

    def is_running(self) -> bool:
        return self.server is not None and self.server.poll() is None and self.answers()

    def log(self) -> str:
        return read_text(f"{self.machine.home}/server.log")

    def logged_error(self) -> str:
        """The log's last error. After a PANIC that is the PANIC, since later errors only follow from it."""
        with contextlib.suppress(FileNotFoundError):
            for pattern in "PANIC", "FATAL|ERROR| # ":  # Redis marks its warnings with "#".
                if lines := re.findall(f".*(?:{pattern}).*", self.log()):
                    return lines[-1]
        return ""

    def check_log(self) -> None:
        """Looks for errors that a full ext4 does not cause."""


class PostgreSQL(Program, volume_programs.PostgreSQL):
    """Its log has old segments to overwrite, as that of any server which has run for a while. A checkpoint needs a
    small new file, and so ends the server on an ext4 that has no block left."""
    drops_table = True

    def server_command(self) -> Sequence[str]:
        """No timer may start work in a slow run. Autovacuum logs 9 MiB for the ballast and so uses up the old segments.
        The next segment then finds no room, which ends the server on ext4, too."""
        return *super().server_command(), "--autovacuum=off", "--checkpoint_timeout=1d"

    def grow_command(self, rows: int = 64) -> str:
        return f"""insert into big select string_agg(sha512(random()::text::bytea), '')
            from generate_series(0, {64 * rows - 1}) i group by i / 64;"""

    def add_ballast(self) -> None:
        self.ask(f"create table big (pad bytea); {self.grow_command(BALLAST_BYTES >> 12)} checkpoint;")

    def drop_ballast(self) -> None:
        self.ask("drop table big;")

    def checkpoint(self) -> None:
        self.ask("checkpoint;")


class MariaDB(Program, volume_programs.MariaDB):
    """It cannot drop a table on a full ext4, because it logs that in a new file."""
    refusal = "table '.*' is full"
    distrusts_failed_reads = True

    def create_tables(self) -> None:
        super().create_tables()
        self.ask("create table big (pad blob) engine = innodb;")

    def commit_command(self, id: str, housekeeping: bool) -> str:
        """InnoDB then writes its pages at once."""
        return super().commit_command(id, True)

    def grow_command(self) -> str:
        """Each row is a transaction: on a full ext4 the rollback of many rows can end the server."""
        return "insert into big select group_concat(random_bytes(1000)) from seq_1_to_7;" * 36

    def check_log(self) -> None:
        assert "IO Error" not in self.log(), "the write of a page has failed"


class Redis(Program, volume_programs.Redis):
    refusal = Program.refusal + "|Short write"
    rewrite_percent_after_check = 0
    ends_when_full = True

    def grow_command(self) -> str:
        return f"""eval "redis.call('rpush', 'big', ARGV[1])" 0 {os.urandom(128 << 10).hex()}"""


class MappedStore(Program):
    """A process of mapped_stores.py."""
    server: subprocess.Popen

    def client_command(self) -> Sequence[str]:
        return "python3", f"{WORK}/mapped_stores.py", type(self).__name__.lower(), self.data

    def start(self) -> None:
        self.server = self.machine.start_client(self.client_command())
        assert self.server.stdout.readline() == "ready\n", f"it does not start: {self.server.stdout.read()}"

    def stop(self) -> None:
        self.server.communicate(timeout=PATIENCE_S)
        assert self.server.returncode == 0, f"it has ended with status {self.server.returncode}"

    def try_asking(self, commands: str) -> subprocess.CompletedProcess:
        with contextlib.suppress(BrokenPipeError):
            os.write(self.server.stdin.fileno(), f"{commands}\n".encode())
        answer = self.server.stdout.readline() or f"error: it has ended with status {self.server.wait()}"
        assert not answer.startswith("wrong:"), answer.strip()
        return subprocess.CompletedProcess(commands, int(answer.startswith("error:")), answer, "")

    def answers(self) -> bool:
        return self.server.poll() is None

    def commit_command(self, id: str, housekeeping: bool) -> str:
        return f"commit {id}"

    def grow_command(self) -> str:
        return "grow"

    def contents(self) -> tuple[list[str], int]:
        count, *ids = self.ask("contents").split()
        return ids, int(count)

    def check(self) -> None:
        self.ask("check")


class SQLite(MappedStore):
    refusal = "disk is full|disk I/O error"

    def visit(self) -> None:
        run(*AS_NOBODY, "sqlite3", "-init", os.devnull, f"{self.data}/db", "select count(*) from t")


class LMDB(MappedStore):
    refusal = Program.refusal + "|Input/output error"  # This is its word for a short write.


class Mapper(MappedStore):
    pass


PROGRAMS = {kind.__name__.lower(): kind for kind in (SQLite, PostgreSQL, MariaDB, Redis, LMDB, Mapper)}
