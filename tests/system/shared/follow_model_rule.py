"""The rule that follow_model.py checks: a descriptor keeps its version only against a replacement.

A file is a list of states, one for each acknowledged change. A replacement begins a new version, and every other change
continues the current one. A descriptor has the set of states that explain all its results so far, and a result that
leaves none is wrong. A descriptor in the current version has exactly the newest state. In a replaced version:

    must move to the newest state   a read at offset 0 that is not the first read
                                    a size, or a read at any offset, after a read has got the end of the kept version
                                    the process opens the file again
    may move to a later version     the version is empty, or nothing of it was read since the process opened the file
                                    SEEK_END, and a size after the last byte was read, or beside a second descriptor
                                    any call after a read has got the end, if the version has grown since
                                    another descriptor of the process has moved, or may move
    stays                           in all other cases, so a sequential pass never mixes two versions

A read never makes use of "may" right after a size, because the size and the bytes must agree. The exception is a read
at offset 0, which begins a new pass. A replaced version may lack the changes that its descriptor had not seen before
the replacement.

sendfile uses the kernel's pages, and never makes a descriptor move. Afterwards only a read must move it.

rsyslog needs "at any offset": it reads its last block again before each read at the end, to detect a truncation."""
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field


@dataclass(frozen=True)
class State:
    data: bytes
    version: int


@dataclass(eq=False)
class File:
    label: str
    states: list[State] = field(default_factory=lambda: [State(b"", 0)])

    @property
    def newest(self) -> int:
        return len(self.states) - 1

    @property
    def data(self) -> bytes:
        return self.states[-1].data

    def is_replaced(self, state: int) -> bool:
        return self.states[state].version != self.states[-1].version

    def change(self, data: bytes, replaces: bool = False) -> None:
        self.states.append(State(data, self.states[-1].version + replaces))

    def write(self, offset: int, data: bytes) -> None:
        self.change(self.data[:offset].ljust(offset, b"\0") + data + self.data[offset + len(data):])

    def truncate(self, size: int) -> None:
        self.change(self.data[:size].ljust(size, b"\0"), replaces=size == 0)

    def describe(self, states: set[int]) -> str:
        return ", ".join(f"state {state} (version {self.states[state].version}, {len(self.states[state].data)} bytes)"
                         for state in sorted(states)[-4:]) or "no state"


class View:
    """What one descriptor may show. `process` lists the views of its process. Without `keeps` the rule is ext4's."""

    def __init__(self, file: File, process: list["View"], keeps: bool, counts: Counter[str]) -> None:
        self.has_pages = self.has_read = False
        self.file, self.process, self.keeps, self.counts = file, process, keeps, counts
        self.stopped_at = 0  # The offset after the last read.
        process.append(self)
        for view in self.family():
            if view is self or (not view.has_pages and any(map(file.is_replaced, view.states))):
                view.begin()

    def begin(self) -> None:
        """Moves to the newest state, because the process has opened the file."""
        self.states = {self.file.newest}
        self.is_unread = True  # Nothing was read since the process opened the file, or moved to this version.
        self.got_end = False  # The last read has returned no bytes.
        self.sized_at: int | None = None  # The file's newest state at a size, if that was the process's last call.

    def family(self) -> list["View"]:
        """Returns the process's views of this file, including this one."""
        return [view for view in self.process if view.file is self.file]

    def has_read_all(self, state: int) -> bool:
        return self.stopped_at >= len(self.file.states[state].data)

    def has_ended(self, state: int) -> bool:
        return self.got_end and self.has_read_all(state)

    def is_led_away(self, state: int) -> bool:
        """True if another descriptor of the process has left the version of that state, or may leave it. fstat does not
        tell a FUSE file system its descriptor, so a process may have only one version of a file."""
        version = self.file.states[state].version
        return any(view.is_unread or view.has_read_all(other) or self.file.states[other].version > version
                   for view in self.family() if view is not self for other in view.states)

    def allowed(self, must_move: Callable[[int], bool], may_move: Callable[[int], bool]) -> set[int]:
        """Returns the states that the next call may show. The two functions judge a state of a replaced version."""
        file, result = self.file, set()
        for state in self.states:
            if not self.keeps or not file.is_replaced(state):
                result.add(file.newest)
                continue
            later = [other for other in range(state, file.newest) if file.is_replaced(other)]
            kept = [other for other in later if file.states[other].version == file.states[state].version]
            if self.sized_at == file.newest:
                kept = [state]
            for other in kept:
                if must_move(other):
                    result.add(file.newest)
                elif self.sized_at != file.newest and (self.is_unread or may_move(other) or self.is_led_away(other)):
                    result.update(later, [file.newest])
                else:
                    result.add(other)
        return result

    def observe(self, allowed: set[int], explains: Callable[[bytes], bool]) -> None:
        """Keeps the allowed states that explain a result, and fails if there are none."""
        file = self.file
        matching = {state for state in allowed if explains(file.states[state].data)}
        if not matching:
            others = {state for state in range(len(file.states)) if explains(file.states[state].data)}
            raise AssertionError(f"the result fits {file.describe(others)} of {file.label}, but the rule allows only "
                                 f"{file.describe(allowed)}; the newest is {file.describe({file.newest})}")
        if file.newest not in matching:
            self.counts["kept versions"] += 1
        elif not any(explains(file.states[state].data) for state in self.states):
            self.counts["moves" if all(map(file.is_replaced, self.states)) else "changes in place"] += 1
        for view in self.family():
            view.sized_at = None
            oldest = file.states[min(view.states)].version
            if moved_to := {state for state in matching if file.states[state].version > oldest}:
                view.states |= moved_to
                view.is_unread, view.got_end = True, False
        unrefuted = {state for state in range(min(self.states), file.newest)
                     if not file.is_replaced(state) and explains(file.states[state].data)}
        self.states = matching | unrefuted  # A result that a change did not affect does not show that it was seen.

    def check_read(self, offset: int, count: int, result: bytes, by_pages: bool) -> None:
        def explains(data: bytes) -> bool:
            return data[offset:offset + count] == result

        def must_move(state: int) -> bool:
            return not by_pages and (self.has_ended(state) or (offset == 0 and self.has_read and not self.is_unread))

        if offset == 0 and not by_pages:
            self.sized_at = None
        def may_move(state: int) -> bool:
            return self.got_end or not self.file.states[state].data or (offset == 0 and not by_pages)

        allowed = self.allowed(must_move, may_move)
        self.observe(allowed, explains)
        self.has_pages, self.has_read = self.has_pages or by_pages, not by_pages
        if result or not by_pages:  # The kernel answers a sendfile at the end without the mount.
            self.is_unread, self.got_end, self.stopped_at = False, not result, offset + len(result)

    def check_size(self, size: int, seeks: bool) -> None:
        def explains(data: bytes) -> bool:
            return len(data) == size

        self.sized_at, is_unsure = None, seeks or len(self.family()) > 1
        allowed = self.allowed(lambda state: self.has_ended(state) and not self.has_pages,
                               lambda state: is_unsure or self.got_end or self.has_read_all(state))
        self.observe(allowed, explains)
        self.sized_at = self.file.newest
