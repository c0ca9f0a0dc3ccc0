"""mapped_stores.py sqlite|lmdb|mapper DIRECTORY: a program that keeps its files mapped, also after an error.

Each line of its input names a method of the store and its arguments, and gets one line as the answer. An error of the
store gives `error: TEXT`. Wrong contents end the program with `wrong: TEXT`.
"""
import hashlib
import mmap
import os
import sqlite3
import sys

import lmdb

GROWTH_BYTES = 256 << 10


class SQLite:
    def __init__(self, directory: str) -> None:
        self.db = sqlite3.connect(f"{directory}/db", timeout=60)
        self.db.executescript("""pragma journal_mode = wal; pragma synchronous = full; pragma wal_autocheckpoint = 200;
            create table if not exists t (id text primary key, pad); create table if not exists big (pad);
            create table if not exists total as select 0 n""")

    def commit(self, id: str) -> str:
        with self.db:
            self.db.execute("insert into t values (?, randomblob(3000))", (id,))
            self.db.execute("update total set n = n + 1")
        return id

    def grow(self) -> None:
        with self.db:
            self.db.execute("insert into big values (randomblob(?))", (GROWTH_BYTES,))

    def contents(self) -> str:
        """Returns the stored count of commits, and then their ids."""
        return " ".join(str(value) for value, in self.db.execute("select n from total union all select id from t"))

    def check(self) -> None:
        report, = self.db.execute("pragma integrity_check").fetchone()
        assert report == "ok", report


def pad(key: bytes, size: int) -> bytes:
    return hashlib.shake_128(key).digest(size)


class LMDB:
    def __init__(self, directory: str) -> None:
        self.env = lmdb.open(directory, map_size=1 << 30, max_dbs=2)
        self.rows, self.big = self.env.open_db(b"t"), self.env.open_db(b"big")

    def commit(self, id: str) -> str:
        with self.env.begin(write=True) as txn:
            txn.put(id.encode(), pad(id.encode(), 3000), db=self.rows)
            txn.put(b"n", b"%d" % (int(txn.get(b"n", b"0")) + 1))
        return id

    def grow(self) -> None:
        with self.env.begin(write=True) as txn:
            key = os.urandom(8)
            txn.put(key, pad(key, GROWTH_BYTES), db=self.big)

    def contents(self) -> str:
        with self.env.begin() as txn:
            return b" ".join((txn.get(b"n", b"0"), *(key for key, _ in txn.cursor(self.rows)))).decode()

    def check(self) -> None:
        with self.env.begin() as txn:
            for db in self.rows, self.big:
                assert all(value == pad(key, len(value)) for key, value in txn.cursor(db)), "a value has changed"


class Mapper:
    """Writes only through mappings of allocated ranges. A commit is a line in `index`, and is synced. `heap` grows in
    pieces that are never synced, like the output of a linker; each piece has a line `+` in `index`. `scratch`
    serves as the program's working memory, and is never synced."""

    def __init__(self, directory: str) -> None:
        index, scratch, self.heap = (os.open(f"{directory}/{name}", os.O_RDWR | os.O_CREAT, 0o600)
                                     for name in ("index", "scratch", "heap"))
        self.index, self.scratch = self.allocate(index, 0), self.allocate(scratch, 0)
        self.lines, self.remembered = self.index[:].rstrip(b"\0"), bytearray(self.scratch)

    @staticmethod
    def allocate(fd: int, piece: int) -> mmap.mmap:
        os.posix_fallocate(fd, piece * GROWTH_BYTES, GROWTH_BYTES)
        return mmap.mmap(fd, GROWTH_BYTES, offset=piece * GROWTH_BYTES)

    def check_memory(self) -> None:
        assert self.index[:].rstrip(b"\0") == self.lines and self.scratch[:] == self.remembered, "memory is set back"

    def append(self, line: bytes) -> None:
        self.check_memory()
        self.index[len(self.lines):len(self.lines) + len(line)] = line
        self.lines += line
        at = self.lines.count(b"\n") * mmap.PAGESIZE % GROWTH_BYTES
        self.scratch[at:at + 8] = self.remembered[at:at + 8] = os.urandom(8)

    def commit(self, id: str) -> str:
        self.append(f"{id}\n".encode())
        self.index.flush()
        return id

    def grow(self) -> None:
        piece = self.lines.count(b"+")
        with self.allocate(self.heap, piece) as memory:
            memory[:] = pad(b"%d" % piece, GROWTH_BYTES)
        self.append(b"+\n")

    def contents(self) -> str:
        ids = self.lines.replace(b"+", b"").decode().split()
        return " ".join((str(len(ids)), *ids))

    def check(self) -> None:
        self.check_memory()
        for piece in range(self.lines.count(b"+")):
            stored = os.pread(self.heap, GROWTH_BYTES, piece * GROWTH_BYTES)
            assert stored == pad(b"%d" % piece, GROWTH_BYTES), f"piece {piece} of the heap is wrong"


def main(kind: str, directory: str) -> None:
    store = {"sqlite": SQLite, "lmdb": LMDB, "mapper": Mapper}[kind](directory)
    print("ready", flush=True)
    for method, *arguments in map(str.split, sys.stdin):
        try:
            print(getattr(store, method)(*arguments) or "", flush=True)
        except lmdb.PanicError:  # LMDB must be opened again after the write of its root has failed.
            return
        except (OSError, sqlite3.OperationalError, lmdb.Error) as error:
            print("error:", error, flush=True)
        except (AssertionError, sqlite3.DatabaseError) as error:
            sys.exit(f"wrong: {error!r}")


main(*sys.argv[1:])
