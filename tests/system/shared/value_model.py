"""Runs real writers and readers on a few shared names, and judges what they saw: value_model WORK SEED…"""
import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from random import Random

import strict_threads
from value_model_history import SIZE_MIN, Change, History, Read, make_value, now
from write_model_targets import MIB, ask_script

assert strict_threads
MOUNTS = "a", "b"
WRITERS_PER_MOUNT = 3
JUDGED_MIN = 200  # Reads beside a writer that had no excuse. A slow machine gets additional time to reach this number.
PYTHON = f'"{sys.executable}" -IS "{Path(__file__).with_name("value_model_writer.py")}" "$1"'
# Each writer's weight, shell, command, and short writes. "$1" is a local file with the value, and "$2" the target.
WRITERS = {
    "bash echo": (8, "bash", 'value=$(<"$1"); echo "$value" >"$2"', "lines"),
    "bash printf": (4, "bash", 'value=$(<"$1"); printf "%s\\n" "$value" >"$2"', "lines"),
    "bash group": (5, "bash", 'IFS=; { read -r first; read -r last; } <"$1.ends"; '
                              '{ echo "$first" && cat "$1.middle" && echo "$last"; } >"$2"', "first"),
    "dash echo": (3, "dash", 'value=$(cat "$1"); echo "$value" >"$2"', "last"),
    "cp": (4, "dash", 'exec cp "$1" "$2"', "last"),
    "tar --overwrite": (2, "dash", 'exec tar -xf "$1.tar" --overwrite -C "${2%/*}"', "last"),
    "tar": (3, "dash", 'exec tar -xf "$1.tar" -C "${2%/*}"', "last"),
    "python that buffers": (1, "dash", f'exec {PYTHON} "$2" buffers', "lines"),
    "python that prints": (1, "dash", f'exec {PYTHON} - buffers >"$2"', "lines"),
    "python that flushes": (1, "dash", f'exec {PYTHON} "$2" flushes', "lines"),
    "python that syncs": (0.3, "dash", f'exec {PYTHON} "$2" syncs', "lines"),
    "python that pauses": (0.15, "dash", f'exec {PYTHON} "$2" pauses', "lines"),
    "bash :": (0.5, "bash", ': >"$2"', "last"),
    "dash :": (0.5, "dash", ': >"$2"', "last"),
}
numbers = itertools.count(1)


def pick_size(random: Random) -> int:
    longest, = random.choices([40, 600, 4096, 20_000, 300_000, 2 * MIB], [15, 35, 15, 20, 12, 2])
    size = random.randint(SIZE_MIN, longest)
    return size + -size % 4096 if random.random() < 0.1 else size


def pick_value(random: Random, number: int, size: int) -> bytes:
    """The lines are so long that a writer of single lines normally ends within its second."""
    width = max(random.choice([12, 80, 5000]), size // random.choice([20, 200]))
    value = make_value(number, size, width)
    return value[:-2] + b".\n" if value.endswith(b"\n\n") else value  # A shell's variable would lose an empty line.


read_locks: dict[str, threading.Lock] = {}


def read_file(path: str) -> bytes | None:
    """Reads a file under a lock for its path. An open switches the process's descriptors for that file to its newest
    value (rgkv-calls(7)), so concurrent readers could mix two values, as on ext4."""
    try:
        with read_locks.setdefault(path, threading.Lock()):
            return Path(path).read_bytes()
    except FileNotFoundError:
        return None


class Run:
    def __init__(self, work: str, seed: int) -> None:
        self.work, self.seed = work, seed
        self.counts: Counter[str] = Counter()
        self.limits: list[Change] = []
        self.troubles: list[str] = []
        self.is_over, self.watches_ready = threading.Event(), threading.Semaphore(0)
        self.tops = self.make_directories()
        # The names `kept` are never removed or renamed over, so a read of them has the fewest possible results.
        self.histories = [History(f"{top}/{name}") for top in self.tops for name in ("kept", "moving")]
        self.moving = [history for history in self.histories if history.name.endswith("moving")]

    def make_directories(self) -> list[str]:
        """Returns two new top-level directories in different shards."""
        tops: dict[bytes, str] = {}
        for top in map(f"seed{self.seed}.{{}}".format, itertools.count()):
            os.mkdir(self.path("a", top))
            tops.setdefault(os.getxattr(self.path("a", top), "user.rgkv.shard"), top)
            if len(tops) == 2:
                break
        return list(tops.values())

    def path(self, mount: str, name: str) -> str:
        return f"{self.work}/{mount}/{name}"

    # ---- writers ----

    def run_writer(self, kind: str, value: bytes, target: str, begin: Callable[[], object]) -> str:
        """Calls `begin` right before the program starts. Returns the program's complaint, or "" for exit status 0."""
        _, shell, command, _ = WRITERS[kind]
        source = Path(self.work, f"source{threading.get_ident()}")
        source.write_bytes(value)
        if kind == "bash group":
            first, *middle, last = value.splitlines(keepends=True)
            Path(f"{source}.ends").write_bytes(first + last)
            Path(f"{source}.middle").write_bytes(b"".join(middle))
        elif kind.startswith("tar"):
            with tarfile.open(f"{source}.tar", "w", format=tarfile.GNU_FORMAT) as archive:
                archive.add(source, os.path.basename(target))
        begin()
        result = subprocess.run([shell, "-c", command, shell, source, target], stdin=subprocess.DEVNULL, text=True,
                                stderr=subprocess.PIPE, env={"PATH": os.environ["PATH"], "LC_ALL": "C"})
        return f"FAILS with {result.returncode}: {result.stderr!r}" if result.returncode else ""

    def pick_writer(self, random: Random, size: int, may_unlink: bool) -> tuple[str, bytes, int]:
        kinds = [kind for kind in WRITERS if may_unlink or kind != "tar"]
        kind, = random.choices(kinds, [WRITERS[kind][0] for kind in kinds])
        number = next(numbers)
        is_empty = kind.endswith(":") or WRITERS[kind][1] == "dash" and "echo" not in kind and random.random() < 0.03
        value = pick_value(random, number, 0 if is_empty else size)
        return "bash echo" if kind == "bash group" and value.count(b"\n") < 2 else kind, value, number

    def write(self, random: Random, mount: str, size: int | None = None) -> None:
        history = random.choice(self.histories)
        kind, value, number = self.pick_writer(random, size or pick_size(random), history in self.moving)
        change = Change(f"{kind} on {mount}", value, number, mount=mount, unlinks=kind == "tar", syncs="syncs" in kind,
                        closes="prints" not in kind, short_writes=WRITERS[kind][3])

        def begin() -> None:
            change.start = now()
            history.begin(change)
        change.error = self.run_writer(kind, value, self.path(mount, history.name), begin)
        change.end = now()
        self.counts["failed writers" if change.error else kind] += 1
        if random.random() < 0.5:
            self.read_name(history, random.choice(MOUNTS), "the read after a writer")

    def write_large(self, random: Random) -> None:
        self.write(random, random.choice(MOUNTS), random.choice([8 * MIB, random.randint(2 * MIB, 8 * MIB)]))

    def attempt(self, history: History, change: Change, call: Callable[[], object]) -> bool:
        history.begin(change)
        try:
            call()
        except OSError as error:
            change.error = f"FAILS: {error.strerror}"
        change.end = now()
        return not change.error

    def rename(self, random: Random) -> None:
        """Renames a finished file to a shared name, or a shared name away from its writers."""
        history, mount, top = random.choice(self.moving), random.choice(MOUNTS), random.choice(self.tops)
        shared, own = self.path(mount, history.name), self.path(mount, f"{top}/own{next(numbers)}")
        crosses = not history.name.startswith(f"{top}/")
        what = f"rename {'across' if crosses else 'within'} directories"
        if random.random() < 0.3:
            kind, value, number = self.pick_writer(random, pick_size(random), True)
            if not self.run_writer(kind, value, own, lambda: None):
                change = Change(f"{what} on {mount}", value, number, unlinks=True, is_atomic=True)
                self.counts[what] += self.attempt(history, change, lambda: os.rename(own, shared))
        else:
            change = Change(f"{what} on {mount}, away", None, unlinks=True, is_atomic=True, crosses_shards=crosses)
            if self.attempt(history, change, lambda: os.rename(shared, own)):
                data = read_file(own.replace(self.path(mount, ""), self.path(random.choice(MOUNTS), "")))
                assert data is not None, f"{own} is missing after {change}"
                history.saw(f"the read after a {what}", change.start, now(), data)
                self.counts[what] += 1
        Path(own).unlink(missing_ok=True)

    def transact(self, random: Random) -> None:
        """Replaces a value if it is the one that was just read, or asks whether a writer's first line is the value."""
        history, mount = random.choice(self.histories), random.choice(MOUNTS)
        change = Change(f"transaction on {mount}", None, is_atomic=True)
        if random.random() < 0.5:
            expected = self.read_name(history, mount, "the read before a transaction")
            change.number = next(numbers)
            change.value = pick_value(random, change.number, 100)
        else:
            expected = b"".join((history.changes[-1].value or b"").partition(b"\n")[:2])
        if expected is None or len(expected) > 20_000:
            return
        text = b'if %s = "%s"\n' % (history.name.encode(), expected.replace(b"\n", b"\\n").replace(b"\0", b"\\x00"))
        if change.value:
            text += b"put %s %d\n%s\n" % (history.name.encode(), len(change.value), change.value)
            history.begin(change)
        start = now()
        try:
            with open(self.path(mount, ".ctrl/txn"), "wb", 0) as file:
                file.write(text + b"commit\n")
            history.saw(f"a condition on {mount}", start, now(), expected)
            self.counts["true conditions"] += 1
        except OSError as error:
            change.error = f"FAILS: {error.strerror}"
        change.end = now()
        if change.error and not change.value:  # A mere condition changes nothing, but its error needs a reason.
            history.begin(change)

    # ---- readers ----

    def read_name(self, history: History, mount: str, what: str) -> bytes | None:
        start = now()
        try:
            data = read_file(self.path(mount, history.name))
        except OSError as error:
            history.reads.append(Read(f"{what} on {mount}", start, now(), "an error", summary=str(error)))
            return None
        history.saw(f"{what} on {mount}", start, now(), data)
        return data

    def read(self, random: Random, mount: str) -> None:
        """Prefers the name with the newest writer."""
        history = random.choice(self.histories)
        if random.random() < 0.6:
            history = max(self.histories, key=lambda each: each.changes[-1].start)
        self.read_name(history, mount, "a reader")

    def list_directory(self, random: Random, mount: str) -> None:
        top, start = random.choice(self.tops), now()
        names = [f"{top}/{name}" for name in os.listdir(self.path(mount, top))]
        assert len(names) == len(set(names)), f"a listing on {mount} has {names}"
        for history in self.histories:
            if history.name.startswith(f"{top}/") and history.name not in names:
                history.saw(f"a listing on {mount}", start, now(), None)
        for name in names:  # As `ls -l` does.
            with contextlib.suppress(FileNotFoundError):
                os.stat(self.path(mount, name))
        self.counts["listings"] += 1

    def snapshot(self, random: Random) -> None:
        directory, start = self.path(random.choice(MOUNTS), f".snapshots/s{next(numbers)}"), now()
        os.mkdir(directory)
        end = now()
        for history in self.histories:
            history.saw("a snapshot", start, end, read_file(f"{directory}/{history.name}"))
        os.rmdir(directory)
        self.counts["snapshots"] += 1

    def watch(self, mount: str, top: str) -> None:
        """Reads a shared name at each of its events, until the name `end` appears."""
        histories = {history.name: history for history in self.histories}
        with open(self.path(mount, f".ctrl/watch/{top}@")) as events:
            self.watches_ready.release()
            for line in events:
                path = line.split()[-1]
                if path == f"{top}/end":
                    return
                if path in histories:
                    self.read_name(histories[path], mount, "a watcher")
                    self.counts["events"] += 1
        raise AssertionError(f"the watch of {top} has ended")

    # ---- troubles ----

    def limit(self, random: Random) -> None:
        directory = self.path("a", random.choice(self.tops))
        size = random.choice([1, int(os.getxattr(directory, "user.rgkv.bytes")) + random.choice([4096, 100_000])])
        limit = Change("limit", None)
        self.limits.append(limit)
        os.setxattr(directory, "user.rgkv.max", b"%d" % size)
        time.sleep(1.5)
        os.removexattr(directory, "user.rgkv.max")
        limit.end = now()

    def group_of(self, top: str) -> int:
        return int(os.getxattr(self.path("a", top), "user.rgkv.group"))

    def move(self, random: Random) -> None:
        top = random.choice(self.tops)
        shard = int(os.getxattr(self.path("a", top), "user.rgkv.shard"))
        Path(self.path("a", ".ctrl/move")).write_text(f"{shard} {101 + 102 - self.group_of(top)}\n")
        assert Path(self.path("a", ".ctrl/settled")).read_text() == "ok\n"

    def kill(self, request: str) -> None:
        os.kill(ask_script(request), signal.SIGKILL)
        time.sleep(1)
        ask_script("restart")

    def kill_leader(self, random: Random) -> None:
        self.kill(f"leader {self.group_of(random.choice(self.tops))}")

    def kill_node(self, random: Random) -> None:
        self.kill(f"node {random.randint(1, 3)}")

    # ---- a seed ----

    def repeat(self, step: Callable[[Random], None], pause: float, random: Random) -> None:
        while not self.is_over.wait(random.uniform(0, 2 * pause)):
            step(Random(random.random()))  # The outcome of a step must not change the later steps.

    def judge(self) -> tuple[list[str], Counter[str]]:
        counts = self.counts.copy()
        return [fault for history in self.histories for fault in history.faults(self.limits, counts)], counts

    def run(self) -> None:
        plan = Random(self.seed)
        actors: list[tuple[Callable[[Random], None], float]] = [  # Each step, and its mean pause in seconds.
            (self.write_large, 4), (self.rename, 0.25), (self.transact, 0.05), (self.snapshot, 0.7)]
        for mount in MOUNTS:
            actors += [(partial(self.write, mount=mount), 0.15)] * WRITERS_PER_MOUNT
            actors += [(partial(self.read, mount=mount), 0.02), (partial(self.list_directory, mount=mount), 0.2)]
        threads = [threading.Thread(target=self.repeat, args=(*actor, Random(plan.random()))) for actor in actors]
        watchers = [threading.Thread(target=self.watch, args=place) for place in zip(MOUNTS, self.tops)]
        for watcher in watchers:
            watcher.start()
            self.watches_ready.acquire()
        for thread in threads:
            thread.start()
        troubles = [self.limit, self.limit, self.move, self.move, self.kill_leader, self.kill_leader, self.kill_node]
        for trouble in plan.sample(troubles, len(troubles)):
            time.sleep(1.2)
            start = now()
            trouble(Random(plan.random()))
            self.troubles.append(f"{start:.3f} to {now():.3f}: {trouble.__name__}")
        for _ in range(60):
            time.sleep(1)
            if not self.lacking(self.judge()[1]):
                break
        self.is_over.set()
        for thread in threads:
            thread.join()
        for top, watcher in zip(self.tops, watchers):
            os.mkdir(self.path("a", f"{top}/end"))
            watcher.join()
        for history, mount in itertools.product(self.histories, MOUNTS):
            self.read_name(history, mount, "the last read")

    def lacking(self, counts: Counter[str]) -> list[str]:
        """Returns what the run has done too seldom to mean anything."""
        least = {"judged reads beside a writer": JUDGED_MIN, "snapshots": 3, "true conditions": 3, "events": 30,
                 "rename within directories": 3, "rename across directories": 3, "listings": 3}
        least |= {kind: 1 for kind, (weight, *_) in WRITERS.items() if weight >= 1}
        return [name for name, count in least.items() if counts[name] < count]


def passes(work: str, seed: int) -> bool:
    print(f"seed {seed}", flush=True)
    run = Run(work, seed)
    run.run()
    faults, counts = run.judge()
    print("   ", ", ".join(f"{count} {name}" for name, count in sorted(counts.items())))
    faults += [f"too few {name}" for name in run.lacking(counts)]
    if faults:
        print(f"FAIL: seed {seed} has {len(faults)} faults", *faults[:20], "troubles:", *run.troubles, sep="\n    ")
    for top in run.tops:
        shutil.rmtree(run.path("a", top))
    return not faults


def main(work: str, *seeds: str) -> None:
    failed = [seed for seed in seeds if not passes(work, int(seed))]
    if failed:
        sys.exit(f"{len(failed)} seeds failed: SEEDS='{' '.join(failed)}'")


if __name__ == "__main__":
    main(*sys.argv[1:])
