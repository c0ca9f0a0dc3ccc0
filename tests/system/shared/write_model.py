"""Changes one file by seeded random steps, and compares all results with a model: write_model WORK TARGET SEED…

* An acknowledged change is visible at once to all programs of the mount, and to the next holder of the lock.
* After fsync, msync or close, another mount reads exactly the model.
* Only a change can be refused, only for lack of space, and then it changes nothing.

The file is emptied only if it is locked itself, because it would otherwise get a new value, which has other rules.
A seed fixes the steps and the troubles, but timing decides which writes are refused, and therefore the later offsets.
Each write begins with the byte that its step prints.
"""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import sys
import time
from collections import Counter
from pathlib import Path
from random import Random

import aio_help
import strict_threads
import uring_help
import write_model_observers as observing
from aio_help import aligned, libc
from write_model_observers import PAGE, Observer, check_bytes, check_size, outcome
from write_model_targets import MIB, Ext4, Shared, Target, Volume

assert strict_threads
SIZE_MAX = 3 * MIB
KEEP_SIZE, PUNCH_HOLE, MS_SYNC = 1, 2, 4
WAYS = ["plain", "plain", "plain", "direct", "aio direct", "aio direct", "uring", "uring direct"]
libc.mmap.restype = ctypes.c_long

observers = {call: Observer(call) for call in ("stat", "seek", "chmod", "read", "fsync", "thread")}
aio, ring = aio_help.Aio(), uring_help.Ring()
scratch = os.memfd_create("scratch")
counts: Counter[str] = Counter()


def patched(contents: bytes, offset: int, data: bytes) -> bytes:
    view = memoryview(contents.ljust(offset, b"\0"))
    return b"".join((view[:offset], data, view[offset + len(data):]))


def c_error(result: int) -> str | None:
    return errno.errorcode[ctypes.get_errno()] if result == -1 else None


class Run:
    def __init__(self, target: Target, seed: int) -> None:
        self.target, self.plan, self.random = target, Random(seed), Random(seed)
        self.log: list[str] = []
        self.contents = b""
        self.versions: dict[int, list[bytes]] = {}  # Each version, and what may be visible until the next one.
        self.watching: list[Observer] = []
        self.mount = 0  # The index of the mount that holds the lock.
        self.fds: list[int] = []  # One for each mount: a second writer on a mount would end the buffering.
        self.lock_fds: list[int] = []  # Empty if the file itself is locked.
        self.mapping: ctypes.Array | None = None
        self.may_be_busy: set[int] = set()  # The descriptors whose next ftruncate may be taken for the kernel's.
        self.uses_uring: set[int] = set()
        self.writes = 0

    @property
    def fd(self) -> int:
        return self.fds[self.mount]

    @property
    def path(self) -> str:
        return f"{self.target.directories[self.mount]}/file"

    # ---- the model ----

    def note(self, text: str) -> None:
        self.log.append(f"version {observing.version.value}, size {len(self.contents)}: {text}")

    def acknowledge(self, contents: bytes, *transient: bytes) -> None:
        """Ends a change. Concurrent calls may have seen the new contents already, or the transient ones."""
        number = observing.version.value
        if self.watching:
            self.versions[number] += [contents, *transient]
            self.versions[number + 1] = [contents]
        self.contents = contents
        observing.version.value, observing.size.value = number + 1, len(contents)

    def check_refusal(self, what: str, error: str, adds_data: bool = True) -> None:
        assert error in self.target.refusals and (adds_data or error != "EDQUOT"), f"{what}: fails with {error}"
        counts[error] += 1

    def succeeds(self, what: str, result: object) -> None:
        self.note(what)
        assert not isinstance(result, str), f"{what}: fails with {result}"

    def check_stored(self, what: str) -> None:
        stored = Path(self.target.witness, "file").read_bytes()
        check_bytes(f"stored after {what}", stored, 0, 2 * SIZE_MAX, [self.contents])

    def new_data(self, length: int) -> bytes:
        """Returns data without zeros, so that it differs from a hole. The odd period reveals misplaced pages."""
        self.writes += 1
        period = bytes([self.writes % 255 + 1]) + self.random.randbytes(250).replace(b"\0", b"\1")
        return (period * (length // len(period) + 1))[:length]

    def pick_range(self, whole_pages: bool) -> tuple[int, int]:
        random, size = self.random, len(self.contents)
        longest, = random.choices([200, PAGE, 4 * PAGE, 40 * PAGE, 3 * MIB // 2], [3, 6, 6, 4, 1])
        unit = PAGE if random.random() < 0.5 or whole_pages else 1
        length = random.randint(1, longest)
        inside = int(random.random() * size)
        offset = random.choice([size, size, size + random.randrange(200_000), max(size - length // 2, 0),
                                inside, inside, inside, 0])
        offset, length = offset + -offset % unit, length + -length % unit
        return min(offset, SIZE_MAX - length), length

    # ---- reads and writes ----

    def transfer(self, way: str, writes: bool, parts: list[tuple[int, ctypes.Array]]) -> list[int | str]:
        fcntl.fcntl(self.fd, fcntl.F_SETFL, os.O_DIRECT if "direct" in way else 0)
        if "aio" in way:
            return aio.call(aio_help.WRITE if writes else aio_help.READ, self.fd, parts)
        (offset, buffer), = parts
        if "uring" in way:
            self.uses_uring.add(self.fd)
            return [ring.call(uring_help.WRITE if writes else uring_help.READ, self.fd, buffer, offset, 0)]
        return [outcome(os.pwritev if writes else os.preadv, self.fd, [buffer], offset)]

    def read_range(self, way: str, offset: int, length: int, *also_allowed: bytes) -> bytes:
        buffer = aligned(bytes(length))
        count, = self.transfer(way, False, [(offset, buffer)])
        self.note(f"{way} read of {length} at {offset} = {count}")
        assert isinstance(count, int), f"{way} read: fails with {count}"
        seen = buffer.raw[:count]
        check_bytes(f"{way} read", seen, offset, length, [self.contents, *also_allowed])
        return seen

    def write_ranges(self, way: str, ranges: list[tuple[int, int]]) -> None:
        """Writes ranges that do not overlap, and applies the acknowledged bytes to the model."""
        # FUSE copies a write into the page cache before the mount can refuse it, and a mapped page keeps those bytes.
        if self.target.uses_page_cache and self.target.refusals and "direct" not in way:
            self.unmap()
        parts = [(offset, aligned(self.new_data(length))) for offset, length in ranges]
        contents, transient, torn = self.contents, [], []
        for (offset, buffer), result in zip(parts, self.transfer(way, True, parts)):
            data = buffer.raw
            self.note(f"{way} write of {len(data)} at {offset} (byte {data[0]}) = {result}")
            if isinstance(result, int):
                assert result == len(data) or result and self.target.refusals, f"{way} write: is incomplete"
                contents = patched(contents, offset, data[:result])
                counts[f"{way} writes"] += 1
            else:
                old = self.contents[offset:offset + len(data)]
                self.check_refusal(f"{way} write", result, adds_data=len(old) < len(data) or 0 in old)
            if result == len(data):
                continue
            if "direct" in way or self.fd in self.uses_uring:
                self.may_be_busy.add(self.fd)
            uring_is_direct = isinstance(self.target, Shared) and not self.target.uses_page_cache
            if "direct" in way or way == "uring" and uring_is_direct:
                if len(data) > self.target.unsplit_max:  # The call fails even if some of its parts have succeeded.
                    torn.append((offset, data))
            elif self.target.uses_page_cache:  # A concurrent read may see the refused bytes in the page cache.
                transient.append(patched(contents, offset, data)[:len(contents)])
        attempted = contents
        for offset, data in torn:
            attempted = patched(attempted, offset, data)
        if torn:
            self.contents = contents
            contents = self.read_range("direct", 0, SIZE_MAX, attempted)
            # The kernel learns only from stat that a failed call has made the file longer.
            check_size("fstat", os.fstat(self.fd).st_size, [len(contents)])
            transient.append(attempted)
        self.acknowledge(contents, *transient)

    def write(self) -> None:
        way = self.random.choice(WAYS)
        ranges: list[tuple[int, int]] = []
        for _ in range(self.random.randint(1, 6) if "aio" in way else 1):
            offset, length = self.pick_range("direct" in way)
            if all(offset + length <= start or start + count <= offset for start, count in ranges):
                ranges.append((offset, length))
        self.write_ranges(way, ranges)

    def grow(self) -> None:
        """Adds pages one by one, as a log or a disk image does, and sometimes reads each of them back."""
        way, reads = self.random.choice(WAYS), self.random.random() < 0.3
        end = len(self.contents) + -len(self.contents) % PAGE
        for offset in range(end, SIZE_MAX, PAGE)[:self.random.randint(2, 8)]:
            self.write_ranges(way, [(offset, PAGE)])
            if reads:
                self.read_range(way, offset, PAGE)

    def read(self) -> None:
        way = self.random.choice(WAYS)
        offset, length = self.pick_range("direct" in way)
        self.read_range(way, max(offset - PAGE, 0), length)

    def measure(self) -> None:
        call = self.random.choice(["fstat", "stat", "SEEK_END"])
        self.note(call)
        file: int | str = self.path if call == "stat" else self.fd
        size = os.lseek(self.fd, 0, os.SEEK_END) if call == "SEEK_END" else os.stat(file).st_size
        check_size(call, size, [len(self.contents)])

    # ---- the mapping ----

    def use_mapping(self) -> None:
        """Reads and then changes a range. The kernel copies the bytes, so that a fault gives EFAULT and not SIGBUS."""
        if not self.contents:
            return
        if self.mapping is None:
            address = libc.mmap(None, ctypes.c_size_t(SIZE_MAX), mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED,
                                self.fd, ctypes.c_long(0))
            self.succeeds("mmap", c_error(address))
            self.mapping = (ctypes.c_char * SIZE_MAX).from_address(address)
        offset, length = self.pick_range(False)
        offset = max(min(offset, len(self.contents) - length), 0)
        view = memoryview(self.mapping)[offset:min(offset + length, len(self.contents))]
        count = outcome(os.pwrite, scratch, view, 0)
        self.succeeds(f"mapped read of {len(view)} at {offset}", count)
        check_bytes("mapped read", os.pread(scratch, count, 0), offset, len(view), [self.contents])
        data = self.new_data(len(view))
        os.pwrite(scratch, data, 0)
        count = outcome(os.preadv, scratch, [view], 0)
        self.note(f"mapped write of {len(data)} at {offset} (byte {data[0]}) = {count}")
        # Only ext4 reserves space in the page fault.
        assert count == len(data) or isinstance(self.target, Ext4) and self.target.refusals, "mapped write: faults"
        if count != "EFAULT":
            self.acknowledge(patched(self.contents, offset, data[:count]))
            counts["mapped writes"] += 1

    def unmap(self) -> None:
        if self.mapping is not None:
            self.succeeds("munmap", c_error(libc.munmap(self.mapping, ctypes.c_size_t(SIZE_MAX))))
            self.mapping = None

    # ---- other steps ----

    def end_change(self, what: str, error: str | None, contents: bytes) -> None:
        self.note(f"{what} = {error or 0}")
        if error:
            self.check_refusal(what, error, adds_data=len(contents) > len(self.contents))
        else:
            self.acknowledge(contents)

    def truncate(self) -> None:
        size = len(self.contents)
        size = self.random.choice([0, size // 8, size // 2 // PAGE * PAGE, size - self.random.randrange(3 * PAGE),
                                   size + self.random.randrange(200_000)])
        size = min(max(size, 1 if self.lock_fds else 0), SIZE_MAX)
        error = outcome(os.ftruncate, self.fd, size)
        if error == "EBUSY" and self.fd in self.may_be_busy and isinstance(self.target, Shared):  # See rgkv-calls(7).
            error = outcome(os.ftruncate, self.fd, size)
        self.may_be_busy.discard(self.fd)
        self.end_change(f"ftruncate to {size}", error, self.contents[:size].ljust(size, b"\0"))

    def punch(self) -> None:
        offset, length = self.pick_range(False)
        offset, length = offset % max(len(self.contents), 1), length * self.random.choice([1, 16])
        error = c_error(libc.fallocate(self.fd, PUNCH_HOLE | KEEP_SIZE, ctypes.c_long(offset), ctypes.c_long(length)))
        zeros = bytes(min(length, len(self.contents) - offset))
        self.end_change(f"hole of {length} at {offset}", error, patched(self.contents, offset, zeros))

    def sync(self) -> None:
        call = self.random.choice(["fsync", "fdatasync", "fsync of another descriptor", "fsync of another process"])
        if "process" in call:
            observers["fsync"].start(self.path, self.random)
            for sighting in observers["fsync"].stop():
                self.succeeds(call, sighting.result)
        elif "descriptor" in call:
            self.succeeds(call, outcome(observing.examine, "fsync", self.path, 0, 0))
        elif call == "fdatasync" and self.mapping is not None:
            call = "msync"
            self.succeeds(call, c_error(libc.msync(self.mapping, ctypes.c_size_t(SIZE_MAX), MS_SYNC)))
        else:
            self.succeeds(call, outcome(getattr(os, call), self.fd))
        self.check_stored(call)

    def lock(self, operation: int) -> None:
        self.succeeds(f"{'unlock' if operation == fcntl.LOCK_UN else 'lock'} on mount {self.mount}",
                      outcome(fcntl.flock, (self.lock_fds or self.fds)[self.mount], operation))

    def hand_over(self) -> None:
        """Unlocks without a sync, and locks again, mostly on the other mount. Both descriptors stay open."""
        self.check_observers()
        self.unmap()
        self.lock(fcntl.LOCK_UN)
        if len(self.fds) == 2 and self.random.random() < 0.7:
            self.mount = 1 - self.mount
            counts["hand-overs"] += 1
        self.lock(fcntl.LOCK_EX)
        if self.random.random() < 0.5:
            self.read_range("plain", 0, SIZE_MAX)

    def open(self, path: str) -> int:
        flags = self.random.choice([0, os.O_DIRECT])
        self.note("open with O_DIRECT" if flags else "open")
        return os.open(path, os.O_RDWR | flags)

    def reopen(self) -> None:
        self.check_observers()
        self.unmap()
        self.may_be_busy.discard(self.fd)
        self.uses_uring.discard(self.fd)
        self.succeeds("close", outcome(os.close, self.fds.pop(self.mount)))
        if isinstance(self.target, Shared):
            self.check_stored("close")
        self.fds.insert(self.mount, self.open(self.path))
        self.lock(fcntl.LOCK_EX)

    # ---- the observers ----

    def change_observers(self) -> None:
        """Often chooses none, because most of their calls make the mount send its buffered writes."""
        self.check_observers()
        calls = self.random.sample(["stat", "seek", "chmod", "read", "thread"], self.random.choice([0, 0, 1, 1, 1, 3]))
        self.note(f"observers: {calls}")
        self.versions = {observing.version.value: [self.contents]}
        self.watching = [observers[call] for call in calls]
        for observer in self.watching:
            observer.start(self.fd if observer.call == "thread" else self.path, self.random)

    def check_observers(self) -> None:
        """Stops the observers. Each result must fit the versions between the start and the end of its call."""
        sightings = [(observer.call, seen) for observer in self.watching for seen in observer.stop()]
        self.watching = []
        for call, seen in sightings:
            what = f"observer {call} during versions {seen.first} to {seen.last}"
            versions = [each for number in range(seen.first, seen.last + 1) for each in self.versions[number]]
            if isinstance(seen.result, str):
                assert (call, seen.result) == ("chmod", "ENOSPC") and "ENOSPC" in self.target.refusals, \
                    f"{what}: fails with {seen.result}"
            elif isinstance(seen.result, bytes):
                check_bytes(what, seen.result, seen.offset, seen.length, versions)
            elif seen.result is not None:
                check_size(what, seen.result, [len(contents) for contents in versions])
            counts["observations"] += 1

    # ---- a seed ----

    def take_steps(self, count: int, maps: bool) -> None:
        weights = {self.write: 12, self.grow: 3, self.read: 4, self.measure: 3, self.use_mapping: 4 * maps,
                   self.unmap: 1, self.truncate: 3, self.punch: 1, self.sync: 3, self.hand_over: 1.5, self.reopen: 0.5,
                   self.change_observers: 3}
        for step in self.plan.choices(list(weights), list(weights.values()), k=count):
            self.random = Random(self.plan.random())  # The outcome of a step must not change the later steps.
            step()

    def run(self) -> None:
        """Alternates between calm and trouble. Each trouble begins just after writes, which may still be buffered."""
        target, plan = self.target, self.plan
        self.acknowledge(self.new_data(plan.choice([100, 2 * PAGE, 300_000])))
        Path(self.path).write_bytes(self.contents)
        Path(self.path).with_name("lock").touch()
        self.fds = [self.open(f"{directory}/file") for directory in target.directories]
        if plan.random() < 0.5:
            self.lock_fds = [os.open(f"{directory}/lock", os.O_RDWR) for directory in target.directories]
        self.lock(fcntl.LOCK_EX)
        self.sync()
        for trouble in plan.sample(target.troubles, len(target.troubles)):
            maps = plan.random() < 0.4
            self.take_steps(20, maps)
            self.grow()
            with trouble(Random(plan.random())) as description:
                self.note(f"TROUBLE: {description}")
                if os.path.getsize(f"{target.witness}/file") < len(self.contents):
                    counts["troubles with buffered writes"] += 1
                if plan.random() < 0.04:
                    self.note("a pause, in which the mount sends its idle buffer")
                    time.sleep(1.2)
                self.take_steps(plan.choice([3, 20, 40]), maps)
            self.note("the trouble is over")
        self.sync()
        for _ in target.directories:  # The idle descriptor must not store anything old when it is closed.
            self.reopen()
            self.read_range("plain", 0, SIZE_MAX)
            self.lock(fcntl.LOCK_UN)
            self.mount = (self.mount + 1) % len(self.fds)

    def close(self) -> None:
        for observer in self.watching:
            observer.stop()
        self.unmap()
        for fd in self.fds + self.lock_fds:
            outcome(os.close, fd)
        os.unlink(self.path)


def passes(target: Target, seed: int) -> bool:
    with contextlib.closing(Run(target, seed)) as run:
        try:
            run.run()
        except (AssertionError, OSError) as error:
            shown = run.log[-int(os.environ.get("STEPS_SHOWN", 40)):]
            print(f"FAIL: seed {seed} ({target.name}): {error}", *shown, sep="\n    ", flush=True)
            return False
    return True


def main(work: str, kind: str, *seeds: str) -> None:
    target = {"shared": Shared, "volume": Volume, "ext4": Ext4}[kind]
    failed = [seed for seed in seeds if not passes(target(work, int(seed)), int(seed))]
    print(f"{kind}, {len(seeds)} seeds:", ", ".join(f"{count} {name}" for name, count in sorted(counts.items())))
    if failed:
        sys.exit(f"{len(failed)} seeds failed: TARGETS={kind} SEEDS='{' '.join(failed)}'")
    if "SEEDS" not in os.environ:  # A seed that was chosen by hand need not reach everything.
        needed = ["ENOSPC" if kind == "ext4" else "EDQUOT", "observations", "mapped writes"]
        needed += [f"{way} writes" for way in WAYS]
        for name in needed + (["troubles with buffered writes", "hand-overs"] if kind == "shared" else []):
            assert counts[name], f"the seeds had no {name}"


if __name__ == "__main__":
    main(*sys.argv[1:])
