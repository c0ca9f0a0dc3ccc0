"""The programs of sick-machine.sh. WORK has the shared mount `a` and the volume `v`.

    sick_load.py seed WORK                  writes the old files
    sick_load.py run WORK                   runs the programs and records the state, until WORK/stop exists
    sick_load.py audit WORK                 checks that each acknowledged write is there, once and in order
    sick_load.py flip WORK WHAT FILE...     flips one bit of WHAT in these files of a node

WHAT is `a` or `v` for the first old file of that mount, or `append` for an early append. Each program records its steps
in WORK/PROGRAM.steps, as lines "NUMBER MILLISECONDS ok" or "NUMBER MILLISECONDS ERROR".
"""
import base64
import itertools
import json
import os
import random
import sqlite3
import subprocess
import sys
import threading
import time
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Callable

OLD_FILES = 100
OLD_BYTES = 12 << 10
FIRST_BYTES = 300 << 10  # The middle of the first file shares no block of a table with rows that are read earlier.
PIECE_BYTES = 128 << 10  # Large files are read and written in pieces.
PIECES = 48
WRITE_PERIOD_S = 0.1
READ_PERIOD_S = 0.3
STATE_PERIOD_S = 0.5

work = Path(sys.argv[2])


class WrongData(Exception):
    """A read has returned wrong bytes. Unlike an I/O error, this is never allowed."""


def old_path(mount: str, number: int) -> Path:
    """Each file has its own directory, so that a mount prefetches no other file with it."""
    return work / mount / "old" / str(number) / "data"


def old_data(mount: str, number: int) -> bytes:
    """Text gets no extents, so the first file is in a table file."""
    data = random.Random(f"{mount}{number}").randbytes(OLD_BYTES if number else FIRST_BYTES)
    return data if number else base64.b64encode(data)[:FIRST_BYTES]


def piece(name: str, number: int) -> bytes:
    return random.Random(f"{name} {number}").randbytes(PIECE_BYTES)


def read_piece(path: Path, number: int) -> bytes:
    with open(path, "rb") as file:
        file.seek(number % PIECES * PIECE_BYTES)
        return file.read(PIECE_BYTES)


def line(number: int) -> bytes:
    return b"append %d\n" % number


def seed() -> None:
    for mount, number in itertools.product("av", range(OLD_FILES)):
        old_path(mount, number).parent.mkdir(parents=True)
        old_path(mount, number).write_bytes(old_data(mount, number))
    with closing(sqlite3.connect(work / "v/db")) as db:
        db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE steps (number INTEGER)")
    (work / "v/ring").touch()
    for mount in "av":
        data = b"".join(piece(f"large-{mount}", number) for number in range(PIECES))
        (work / mount / "large").write_bytes(data)
        (work / f"large-{mount}").write_bytes(data)


def flip(what: str, paths: list[str]) -> None:
    wanted = line(2) if what == "append" else old_data(what, 0)[FIRST_BYTES // 2:][:32]
    for path in sorted(paths, reverse=True):
        with open(path, "r+b") as file:
            at = file.read().find(wanted)
            if at >= 0:
                os.pwrite(file.fileno(), bytes([wanted[0] ^ 1]), at)
                return
    sys.exit(f"none of these files has the bytes to damage: {paths}")


# ---- the programs ----


def append(number: int) -> None:
    with open(work / "a/appends", "ab") as file:
        file.write(line(number))


def read_old(mount: str, number: int) -> None:
    number %= OLD_FILES
    with open(old_path(mount, number), "rb") as file:
        if file.read() != old_data(mount, number):
            raise WrongData(file.name)
    number = (number + PIECES // 4) % PIECES
    if read_piece(work / mount / "large", number) != piece(f"large-{mount}", number):
        raise WrongData(f"{mount}/large")


def write_ring(number: int) -> None:
    """Makes new extents, and later dead ones."""
    with open(work / "v/ring", "r+b") as file:
        file.seek(number % PIECES * PIECE_BYTES)
        file.write(piece("ring", number))
        file.flush()
        os.fsync(file.fileno())


def repeat(name: str, period_s: float, step: Callable[[int], object]) -> None:
    with open(work / f"{name}.steps", "a", buffering=1) as steps:
        for number in itertools.count():
            if (work / "stop").exists():
                return
            began, outcome = time.monotonic(), "ok"
            try:
                step(number)
            except (OSError, sqlite3.Error, WrongData) as error:
                outcome = repr(error)
            print(number, int((time.monotonic() - began) * 1000), outcome, file=steps)
            time.sleep(period_s)


def run_sqlite() -> None:
    with closing(sqlite3.connect(work / "v/db", isolation_level=None)) as db:
        db.execute("PRAGMA synchronous = FULL")
        repeat("sqlite", WRITE_PERIOD_S, lambda number: db.execute("INSERT INTO steps VALUES (?)", [number]))


def run_when_sick(name: str, period_s: float, step: Callable[[int], object]) -> None:
    """Starts only when the sickness begins, so that no cache has the old files, and the log has the early appends."""
    while not (work / "sick").exists() and not (work / "stop").exists():
        time.sleep(0.05)
    repeat(name, period_s, step)


def record_states() -> None:
    """Each line of WORK/states is "SECONDS first TEXT" for the first line of the state, or "SECONDS KIND TEXT"."""
    began = time.monotonic()
    with open(work / "states", "a", buffering=1) as states:
        while not (work / "stop").exists():
            command = [os.environ["RGKVFS"], "check", "--json", str(work / "a")]
            state = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)
            texts = [("first", state["summary"])] + [(each["kind"], each["text"]) for each in state["problems"]]
            states.write("".join(f"{time.monotonic() - began:.1f} {kind} {text}\n" for kind, text in texts))
            time.sleep(STATE_PERIOD_S)


def run() -> None:
    threading.Thread(target=run_sqlite).start()
    threading.Thread(target=repeat, args=("appends", WRITE_PERIOD_S, append)).start()
    threading.Thread(target=run_when_sick, args=("shared-reads", READ_PERIOD_S, partial(read_old, "a"))).start()
    threading.Thread(target=run_when_sick, args=("volume-reads", READ_PERIOD_S, partial(read_old, "v"))).start()
    threading.Thread(target=run_when_sick, args=("large-writes", 2 * WRITE_PERIOD_S, write_ring)).start()
    record_states()


# ---- the audit ----


def audit_writes(name: str, stored: list[int]) -> None:
    """Each acknowledged write must be stored once and in order. A failed write may be stored or not."""
    steps = [text.split(maxsplit=2) for text in (work / f"{name}.steps").read_text().splitlines()]
    acknowledged = {int(number) for number, _, outcome in steps if outcome == "ok"}
    if lost := acknowledged - set(stored):
        sys.exit(f"{name}: these acknowledged writes are lost: {sorted(lost)}")
    if stored != sorted(set(stored)) or stored[-1] >= len(steps):
        sys.exit(f"{name}: writes are doubled, out of order or invented: {stored}")


def audit_ring() -> None:
    for text in (work / "large-writes.steps").read_text().splitlines()[-PIECES:]:
        number = int(text.split()[0])
        if text.endswith(" ok") and read_piece(work / "v/ring", number) != piece("ring", number):
            sys.exit(f"the acknowledged large write {number} is lost")


def audit() -> None:
    audit_ring()
    audit_writes("appends", [int(text.split()[1]) for text in (work / "a/appends").read_text().splitlines()])
    with closing(sqlite3.connect(work / "v/db")) as db:
        if (verdict := db.execute("PRAGMA integrity_check").fetchall()) != [("ok",)]:
            sys.exit(f"the database is damaged: {verdict}")
        audit_writes("sqlite", [number for number, in db.execute("SELECT number FROM steps ORDER BY rowid")])
    for mount, number in itertools.product("av", range(OLD_FILES)):
        read_old(mount, number)


if sys.argv[1] == "flip":
    flip(sys.argv[3], sys.argv[4:])
else:
    {"seed": seed, "run": run, "audit": audit}[sys.argv[1]]()
