"""The values of value_model.py, the record of what happened to one name, and the rules that this record must obey.

All times are taken outside the programs, so an interval contains the real one. A slow machine can therefore excuse a
read, but never make a correct read look wrong."""
import math
import re
import time
from collections import Counter
from dataclasses import dataclass, field

SECOND = 0.95  # The mount's timers are not exact.
EXIT_WAIT = 4.9  # After five seconds a program's exit no longer waits for its data.
MARGIN_AGE = 2.5  # A mount may believe a report of free space for two seconds.
SIZE_MIN = 8  # Any shorter value is empty.
started = time.monotonic()


def now() -> float:
    return time.monotonic() - started


def make_value(number: int, size: int, width: int) -> bytes:
    """Returns lines of that width. Each names the value and its own position, so no part of a value equals another."""
    filler = b" %06d" % number * (min(width, size) // 7 + 1)
    lines = ((b"%06d:%d" % (number, line) + filler)[:width - 1] + b"\n" for line in range(size // width + 1))
    return b"".join(lines)[:size - 1] + b"\n" if size else b""


@dataclass(eq=False)
class Change:
    """A program's attempt to give a name a new value, or to remove the name."""
    what: str
    value: bytes | None  # None: the change only removes the name.
    number: int = 0
    mount: str = ""
    unlinks: bool = False  # It takes the name away from the file that other writers may have open.
    is_atomic: bool = False  # A rename or a transaction has no excuse.
    crosses_shards: bool = False
    syncs: bool = False
    closes: bool = True  # False: the program leaves the close to its exit.
    short_writes: str = "last"  # Which writes may be short: only the "last", any "lines", or the "first" as well.
    start: float = field(default_factory=now)
    end: float = math.inf
    error: str = ""
    first_seen: float = math.inf

    def __str__(self) -> str:
        value = "" if self.value is None else f" of value {self.number} ({len(self.value)} bytes)"
        return f"{self.start:.3f} to {self.end:.3f}: {self.what}{value} {self.error}"

    @property
    def latest_effect(self) -> float:
        return self.end if self.closes or self.end - self.start < EXIT_WAIT else math.inf

    @property
    def surely_stored(self) -> float:
        return min(math.inf if self.error else self.latest_effect, self.first_seen)

    def may_show_parts(self, moment: float) -> bool:
        """True if the writer may have synced by then, paused for a second, or made short writes for a second."""
        return not self.is_atomic and (self.syncs or min(self.end, moment) - self.start >= SECOND)


@dataclass
class Read:
    what: str
    start: float
    end: float
    shape: str  # whole, prefix, newline, mixture, empty, absent, or an error
    source: Change | None = None  # The writer of a whole value or a prefix.
    ends_line: bool = False
    summary: str = ""

    def __str__(self) -> str:
        return f"{self.start:.3f} to {self.end:.3f}: {self.what} saw {self.shape} {self.summary}"


class History:
    def __init__(self, name: str) -> None:
        self.name = name
        self.changes = [Change("nothing yet", None, unlinks=True, is_atomic=True, start=0, end=0)]
        self.by_number: dict[int, Change] = {}
        self.reads: list[Read] = []

    def begin(self, change: Change) -> None:
        self.by_number[change.number] = change
        self.changes.append(change)

    def saw(self, what: str, start: float, end: float, data: bytes | None) -> None:
        """Records a read that took effect in that interval. None means that the name was absent."""
        read = Read(what, start, end, "absent" if data is None else "empty")
        if data:
            source = self.by_number.get(int(data[:6])) if data[:6].isdigit() else None
            read.shape, read.summary = "mixture", f"({len(data)} bytes, beginning with {data[:12]!r})"
            # After a failed write, bash still writes its final newline.
            if data == b"\n":
                read.shape = "newline"
            elif source and source.value and source.value.startswith(data.removesuffix(b"\n")):
                read.shape = "whole" if data == source.value else "prefix"
                read.source, read.ends_line = source, data.endswith(b"\n")
                if read.shape == "whole":
                    source.first_seen = min(source.first_seen, end)
            else:
                numbers = sorted({int(number) for number in re.findall(rb"\n(\d{6}):", data)})
                read.summary += f" with lines of {numbers}, {data.count(0)} zeros, and the end {data[-20:]!r}"
        self.reads.append(read)

    def current(self, start: float, end: float) -> list[Change]:
        """Returns the changes whose effect may be visible in that interval: they have begun, and no change that is
        known to be stored began after their end."""
        # During a rename to another shard both names exist, and a writer of the old name may change only the new one.
        leaving = min((change.start for change in self.changes if change.crosses_shards and change.value is None and
                       change.start <= end and change.end >= start), default=math.inf)
        newest = max((change.start for change in self.changes if change.surely_stored < min(start, leaving)), default=0)
        return [change for change in self.changes if change.start <= end and change.latest_effect >= newest and
                not (change.is_atomic and change.error)]

    def may_be_absent(self, start: float, end: float) -> bool:
        return any(change.value is None or change.unlinks and not change.is_atomic and
                   (change.error or change.latest_effect >= start) for change in self.current(start, end))

    def is_right(self, read: Read, current: list[Change]) -> bool:
        """Judges a read without the excuse of a writer that was slow or has synced."""
        source = read.source
        if read.shape == "absent":
            return self.may_be_absent(read.start, read.end)
        if read.shape == "empty":  # A new file may be empty until it is closed, and stays so if its writer fails.
            return any(change.value == b"" or not change.is_atomic and
                       (change.error or change.latest_effect >= read.start) and
                       self.may_be_absent(change.start, change.end) for change in current)
        if read.shape == "newline":
            return any(change.error and change.short_writes == "lines" for change in current)
        if not source or source not in current:
            return False
        if read.shape == "whole":
            return True
        # A failed writer leaves a prefix only if one of its short writes was stored.
        return bool(source.error) and (source.short_writes == "first" or
                                       source.short_writes == "lines" and read.ends_line)

    def is_excused(self, read: Read, current: list[Change]) -> bool:
        if read.shape == "prefix":  # A writer that goes on in place also publishes the other values of its mount.
            return read.source in current and any(
                change.mount == read.source.mount and change.may_show_parts(read.end) and
                (change is read.source or change.end > read.source.start) for change in current)
        return read.shape in ("empty", "newline", "mixture") and any(each.may_show_parts(read.end) for each in current)

    def is_explained(self, failed: Change, limits: list[Change]) -> bool:
        """A change may fail at a limit, or because another program removes, replaces or creates the name."""
        def overlaps(other: Change, slack: float = 0) -> bool:
            return other is not failed and other.start <= failed.end and other.end + slack >= failed.start
        if "Operation canceled" in failed.error:  # The condition of a transaction was false.
            return failed.is_atomic
        is_vague = "echo: I/O error" in failed.error  # dash says that of every error.
        # A transaction fails with EIO if it has waited for another program's write, and a limit refuses that write.
        inherits = failed.what.startswith("transaction") and "Input/output error" in failed.error
        if is_vague or inherits or re.search("quota exceeded|No space left", failed.error):
            if any(overlaps(limit, MARGIN_AGE) for limit in limits):
                return True
        if is_vague or re.search("File exists|No such file|Stale file handle", failed.error):
            return any(overlaps(other) and (other.unlinks or failed.unlinks) for other in self.changes) or \
                self.may_be_absent(failed.start, failed.end)
        return False

    def faults(self, limits: list[Change], counts: Counter[str]) -> list[str]:
        """Describes each wrong read and each unexplained failure, with the changes around it."""
        def describe(what: str, around: list[Change]) -> str:
            return "\n        ".join([f"{self.name}: {what}", *map(str, around)])
        faults = [describe(f"unexplained failure, {change}", self.current(change.start, change.end))
                  for change in self.changes if change.error and not self.is_explained(change, limits)]
        for read in self.reads:
            current = self.current(read.start, read.end)
            if self.is_right(read, current):
                if not any(change.may_show_parts(read.end) for change in current):
                    counts["judged reads"] += 1
                    counts["judged reads beside a writer"] += any(change.end > read.start for change in current)
                else:
                    counts["right reads beside a slow writer"] += 1
            elif self.is_excused(read, current):
                counts["excused reads"] += 1
            else:
                is_stale = read.source and read.source not in current
                faults.append(describe(f"{read}, which is stale: {read.source}" if is_stale else str(read), current))
        return faults
