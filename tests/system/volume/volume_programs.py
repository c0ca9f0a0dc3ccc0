"""Five programs that commit, behind one interface.

A commit stores a row with an id and some kilobytes, and counts it in another place. So a lost commit is a missing id,
and half a commit is a wrong count.
"""
import os
import signal
import subprocess
from collections.abc import Sequence

from volume_machine import AS_NOBODY, PATIENCE_S, Machine, read_text, run, wait_until

HOUSEKEEPING_EVERY = 25  # Commits between two checkpoints or collections, so that faults hit these too.


class Program:
    """An installation on one machine, with its data below the directory `top`."""
    writers = 2
    stop_signal = signal.SIGTERM

    def __init__(self, machine: Machine, top: str) -> None:
        self.machine, self.data, self.socket = machine, f"{top}/data", f"{machine.home}/socket"
        self.server: subprocess.Popen | None = None

    # ---- what each program defines ----

    def server_command(self) -> Sequence[str]:
        return ()

    def client_command(self) -> Sequence[str]:
        """The client reads commands from its standard input."""
        raise NotImplementedError

    def initialize(self) -> None:
        """Fills the empty data directory, before the first start."""

    def create_tables(self) -> None:
        """Runs after the first start."""

    def commit_command(self, id: str, housekeeping: bool) -> str:
        """The client prints the id when the commit is durable, and nothing else."""
        raise NotImplementedError

    def contents(self) -> tuple[list[str], int]:
        """The ids, and their count as the commits have kept it."""
        return self.ask("select id from t;").split(), int(self.ask("select n from total;"))

    def check(self) -> None:
        """The program's own check of its files."""
        raise NotImplementedError

    # ---- what all share ----

    def try_asking(self, commands: str) -> subprocess.CompletedProcess:
        return subprocess.run((*AS_NOBODY, *self.client_command()), input=commands + "\n", cwd="/", text=True,
                              capture_output=True)

    def ask(self, commands: str) -> str:
        result = self.try_asking(commands)
        assert result.returncode == 0, f"{commands}: {result.stdout}{result.stderr}"
        return result.stdout.strip()

    def answers(self) -> bool:
        return self.try_asking("select 1;").stdout == "1\n"

    def install(self) -> None:
        run("install", "-d", "-m", "700", "-o", "nobody", "-g", "nogroup", self.data)
        self.initialize()
        self.start()
        self.create_tables()
        run("sync", self.data)

    def try_starting(self) -> bool:
        """False: the server has ended by itself."""
        if not self.server_command():
            return True
        server = self.server = self.machine.start_server(self.server_command())
        wait_until(lambda: server.poll() is not None or self.answers(), "the server answers")
        return server.poll() is None

    def start(self) -> None:
        assert self.try_starting(), "the server does not start"

    def stop(self) -> None:
        if self.server:
            os.kill(int(read_text(f"/proc/{self.server.pid}/task/{self.server.pid}/children")), self.stop_signal)
            assert self.server.wait(PATIENCE_S) == 0, f"the server has ended with status {self.server.returncode}"


class PostgreSQL(Program):
    stop_signal = signal.SIGINT

    def server_command(self) -> Sequence[str]:
        return ("postgres", "-D", self.data, "-k", self.machine.home, "--listen_addresses=", "--shared_buffers=8MB",
                "--restart_after_crash=off", "--dynamic_shared_memory_type=sysv")

    def login(self) -> Sequence[str]:
        return "-h", self.machine.home, "-U", "test", "-d", "postgres"

    def client_command(self) -> Sequence[str]:
        return "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", *self.login()

    def initialize(self) -> None:
        run(*AS_NOBODY, "initdb", "--data-checksums", "--wal-segsize=1", "--no-locale", "-A", "trust", "-U", "test",
            self.data)

    def create_tables(self) -> None:
        self.ask("""create extension amcheck;
            create table t (id text primary key, pad text); create table total as select 0 n;""")

    def commit_command(self, id: str, housekeeping: bool) -> str:
        return f"""{'checkpoint;' * housekeeping} begin;
            insert into t select '{id}', string_agg(md5(random()::text), '') from generate_series(1, 150);
            update total set n = n + 1; commit; select '{id}';"""

    def check(self) -> None:
        run(*AS_NOBODY, "pg_amcheck", "--heapallindexed", "--parent-check", *self.login())

    def stop(self) -> None:
        super().stop()
        run(*AS_NOBODY, "pg_checksums", "--check", self.data)


class MariaDB(Program):
    def settings(self) -> Sequence[str]:
        return "--no-defaults", f"--datadir={self.data}", "--innodb-log-file-size=4M", "--innodb-buffer-pool-size=16M"

    def server_command(self) -> Sequence[str]:
        return ("mariadbd", *self.settings(), f"--socket={self.socket}", f"--tmpdir={self.machine.home}",
                "--skip-networking", "--skip-grant-tables", "--skip-stack-trace")

    def client_command(self) -> Sequence[str]:
        return "mariadb", "--no-defaults", "-S", self.socket, "--unbuffered", "--skip-column-names", "mysql"

    def initialize(self) -> None:
        run(*AS_NOBODY, "mariadb-install-db", *self.settings(), f"--tmpdir={self.machine.home}", "--skip-test-db",
            "--skip-name-resolve")

    def create_tables(self) -> None:
        self.ask("""create table t (id varchar(40) primary key, pad text, index (pad(20))) engine = innodb;
            create table total engine = innodb as select 0 n;""")

    def commit_command(self, id: str, housekeeping: bool) -> str:
        # InnoDB writes its pages when it has too many dirty ones.
        return f"""set global innodb_max_dirty_pages_pct = {0 if housekeeping else 90}; begin;
            insert into t values ('{id}', repeat(md5(rand()), 150));
            update total set n = n + 1; commit; select '{id}';"""

    def check(self) -> None:
        report = self.ask("check table t, total extended;")
        assert [line.split()[-1] for line in report.splitlines()] == ["OK", "OK"], report


class Redis(Program):
    appendfsync = "always"
    rewrite_percent_after_check = 20

    def server_command(self) -> Sequence[str]:
        return ("redis-server", "--port", "0", "--unixsocket", self.socket, "--dir", self.data, "--save", "",
                "--appendonly", "yes", "--appendfsync", self.appendfsync, "--auto-aof-rewrite-min-size", "100kb",
                "--auto-aof-rewrite-percentage", "20")

    def client_command(self) -> Sequence[str]:
        return "redis-cli", "-s", self.socket

    def answers(self) -> bool:
        return self.try_asking("ping").stdout == "PONG\n"

    def commit_command(self, id: str, housekeeping: bool) -> str:
        script = "redis.call('hset', 't', ARGV[1], ARGV[2]); redis.call('incr', 'n'); return ARGV[1]"
        return f'eval "{script}" 0 {id} {os.urandom(1000).hex()}'

    def contents(self) -> tuple[list[str], int]:
        return self.ask("hkeys t").split(), int(self.ask("get n") or 0)

    def check(self) -> None:
        """redis-check-aof must not meet a rewrite of the log."""
        self.ask("config set auto-aof-rewrite-percentage 0")
        wait_until(lambda: "aof_rewrite_in_progress:0" in self.ask("info"), "the rewrite ends")
        run(*AS_NOBODY, "redis-check-aof", f"{self.data}/appendonlydir/appendonly.aof.manifest")
        self.ask(f"config set auto-aof-rewrite-percentage {self.rewrite_percent_after_check}")


class SQLite(Program):
    """Its two writers share the index of the write-ahead log through a mapping."""

    def client_command(self) -> Sequence[str]:
        return ("sqlite3", "-init", os.devnull, "-batch", "-bail", "-cmd", f".timeout {PATIENCE_S * 1000}",
                f"{self.data}/db")

    def create_tables(self) -> None:
        assert self.ask("pragma journal_mode = wal;") == "wal"
        self.ask("create table t (id text primary key, pad); create table total as select 0 n;")

    def commit_command(self, id: str, housekeeping: bool) -> str:
        checkpoint = f".once {os.devnull}\npragma wal_checkpoint;\n" * housekeeping
        return f"""{checkpoint}pragma synchronous = full; begin immediate;
            insert into t values ('{id}', randomblob(5000)); update total set n = n + 1; commit; select '{id}';"""

    def check(self) -> None:
        report = self.ask("pragma integrity_check;")
        assert report == "ok", report


class Git(Program):
    """By default git syncs no loose object and no reference. So its repository survives only if a crash keeps the order
    of the changes, and a commit is acknowledged after sync(1) of the directory that has the branch."""
    writers = 1

    def client_command(self) -> Sequence[str]:
        return "env", "-C", self.data, f"HOME={self.machine.home}", "GIT_CONFIG_NOSYSTEM=1", "sh", "-e"

    def create_tables(self) -> None:
        self.ask("""git init -q -b main; git config user.name test; git config user.email test@example.org
            mkdir t; echo 0 >total; git add -A; git commit -q -m start""")

    def start(self) -> None:
        """A user removes the lock files of a git that has crashed, and its unfinished work."""
        self.ask("""[ -d .git ] || exit 0
            find .git -name '*.lock' -delete; rm -f .git/gc.pid .git/packed-refs.new
            git reset -q --hard; git clean -q -f; mkdir -p t""")

    def commit_command(self, id: str, housekeeping: bool) -> str:
        return f"""{'git gc -q --prune=now' * housekeeping}
            read -r n <total; echo $((n + 1)) >total; head -c 5000 /dev/urandom >t/{id}
            git add -A; git commit -q -m {id}; sync .git/refs/heads; echo {id}"""

    def contents(self) -> tuple[list[str], int]:
        return self.ask("git ls-files t | cut -c 3-").split(), int(self.ask("git show HEAD:total"))

    def check(self) -> None:
        self.ask("git fsck --full --strict")


PROGRAMS = {"postgresql": PostgreSQL, "mariadb": MariaDB, "redis": Redis, "sqlite": SQLite, "git": Git}
