"""The rows of everyday.sh in which whole programs write: git, rsync, npm and two databases."""
import contextlib
import functools
import json
import os
import shutil
import sqlite3
import tarfile
from collections.abc import Callable, Iterator

from everyday_rows import (MTIME, Steps, System, expect, expect_tree, read_file, row, run, tree_files, tree_source,
                           write_file)

FILES_PER_PACKAGE = 20
PGBENCH_CLIENTS = 4
AS_NOBODY = ("setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups")


def vacant(system: System, name: str) -> str:
    """The path, without what an earlier round has left there."""
    path = f"{system.top}/{name}"
    if os.path.exists(path):
        shutil.rmtree(path)
    return path


@row("clone", "`git clone`, {:,} files", 2000)
def git_clone(system: System, count: int) -> Steps:
    source, path = tree_source(system.work, count), vacant(system, "clone")
    # Without --no-hardlinks the local directory would link the objects that the others copy.
    yield lambda: run("git", "clone", "-q", "--no-hardlinks", source, path)
    expect_tree(f"{path}/tree", count)


@row("rsync", "`rsync -a`, {:,} files", 2000, "rsync")
def rsync(system: System, count: int) -> Steps:
    source, path = tree_source(system.work, count), vacant(system, "copy")
    yield lambda: run("rsync", "-a", f"{source}/tree/", path)
    expect_tree(path, count, MTIME)


@functools.cache
def package_files(count: int) -> dict[str, dict[str, bytes]]:
    """Package -> path -> contents."""
    contents = list(tree_files(count * FILES_PER_PACKAGE).values())
    return {f"package{n}": {f"lib/part{i % 3}/file{i}.js": data for i, data in enumerate(contents[n::count])}
            for n in range(count)}


@functools.cache
def package_archives(work: str, count: int) -> dict[str, str]:
    """Package -> its archive, as a dependency in package.json."""
    archives = {}
    for package, files in package_files(count).items():
        source = f"{work}/packages/{package}"
        write_file(f"{source}/package.json", json.dumps({"name": package, "version": "1.0.0"}).encode())
        for name, data in files.items():
            write_file(f"{source}/{name}", data)
        with tarfile.open(f"{source}.tgz", "w:gz") as archive:
            archive.add(source, "package")
        archives[package] = f"file:{source}.tgz"
    return archives


def npm_project(work: str, path: str, count: int) -> Callable[[], str]:
    """Makes a project, and returns the function that installs its packages."""
    write_file(f"{path}/package.json", json.dumps({"dependencies": package_archives(work, count)}).encode())
    return functools.partial(run, "npm", "install", "--offline", "--no-audit", "--no-fund", "--no-update-notifier",
                             "--ignore-scripts", cwd=path, HOME=f"{work}/npm-home")


@functools.cache
def fill_npm_cache(work: str, count: int) -> None:
    """Else the first system would pay for npm's cache, which is local."""
    npm_project(work, f"{work}/npm-first", count)()


@row("npm", "`npm install`, {:,} local packages", 100, "npm")
def npm_install(system: System, count: int) -> Steps:
    fill_npm_cache(system.work, count)
    path = vacant(system, "project")
    yield npm_project(system.work, path, count)
    for package, files in package_files(count).items():
        for name, data in files.items():
            expect(f"{package}/{name}", read_file(f"{path}/node_modules/{package}/{name}"), data)


@row("wal", "{:,} SQLite commits in WAL mode", 1000)
def sqlite_wal(system: System, count: int) -> Steps:
    path = vacant(system, "wal")
    os.mkdir(path)

    def connect() -> contextlib.closing:
        return contextlib.closing(sqlite3.connect(f"{path}/database", isolation_level=None))

    def commit() -> None:
        with connect() as db:
            db.execute("pragma synchronous = full")
            for n in range(count):
                db.execute("insert into squares values (?, ?)", (n, n * n))

    with connect() as db:
        expect("the journal mode", db.execute("pragma journal_mode = wal").fetchall(), [("wal",)])
        db.execute("create table squares (n integer primary key, square)")
    yield commit
    with connect() as db:
        expect("the rows", db.execute("select * from squares").fetchall(), [(n, n * n) for n in range(count)])


@contextlib.contextmanager
def postgres(work: str, data: str) -> Iterator[Callable[..., str]]:
    """Runs a server on that directory, and yields a function that runs its clients."""
    home = f"{work}/postgres"
    control = functools.partial(run, *AS_NOBODY, "pg_ctl", "-D", data, "-w", "-t", "300", cwd=home)
    control("-l", f"{home}/log", "-o", f"-k {home} -c listen_addresses=", "start")
    try:
        yield functools.partial(run, PGHOST=home, PGUSER="bench", PGDATABASE="postgres")
    finally:
        control("stop")


@functools.cache
def pgbench_source(work: str) -> str:
    """A data directory with pgbench's tables. Its branches are as many as the clients, so commits can overlap."""
    home = f"{work}/postgres"
    run("install", "-d", "-o", "nobody", home)
    run(*AS_NOBODY, "initdb", "--no-sync", "-A", "trust", "-U", "bench", f"{home}/data", cwd=home)
    with postgres(work, f"{home}/data") as client:
        client("sh", "-c", f"pgbench -i -q -s {PGBENCH_CLIENTS} 2>&1")
    return f"{home}/data"


@row("pgbench", f"pgbench, {PGBENCH_CLIENTS} clients with {{:,}} transactions each", 1000, "pgbench")
def pgbench(system: System, count: int) -> Steps:
    path = f"{system.top}/postgres"
    if not os.path.exists(path):
        run("cp", "-a", pgbench_source(system.work), path)
    with postgres(system.work, path) as client:
        client("psql", "-c", "truncate pgbench_history")
        yield lambda: client("pgbench", "-n", "-c", str(PGBENCH_CLIENTS), "-t", str(count))
        expect("the transactions, and whether the books balance", client("psql", "-Atc", """select count(*),
            (select sum(abalance) from pgbench_accounts) = (select sum(bbalance) from pgbench_branches)
            from pgbench_history"""), f"{PGBENCH_CLIENTS * count}|t\n")
