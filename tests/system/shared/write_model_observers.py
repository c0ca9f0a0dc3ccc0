"""The programs that examine the file of write_model.py while it is written, and the check of what they saw."""
import ctypes
import errno
import multiprocessing
import os
import threading
from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from typing import Any

from aio_help import aligned

PAGE = 4096
processes = multiprocessing.get_context("fork")
# The writer publishes the number and the size of the last acknowledged version of the file.
version, size = processes.RawValue(ctypes.c_long), processes.RawValue(ctypes.c_long)


def outcome(call: Callable[..., Any], *arguments: Any) -> Any:
    """Returns the call's result, or the name of its errno."""
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def check_size(what: str, seen: int, sizes: list[int]) -> None:
    assert min(sizes) <= seen <= max(sizes), f"{what}: wrong size: {seen} instead of {sorted(set(sizes))}"


def check_bytes(what: str, seen: bytes, offset: int, length: int, versions: list[bytes]) -> None:
    """A read is not atomic, so each of its bytes may come from any of the versions."""
    parts = [contents[offset:offset + length] for contents in versions]
    if seen in parts:
        return
    check_size(what, offset + len(seen), [offset + len(part) for part in parts])
    for start in range(0, len(seen), PAGE):
        page, pages = seen[start:start + PAGE], {part[start:start + PAGE].ljust(PAGE, b"\0") for part in parts}
        if page not in pages:
            for at, (byte, *allowed) in enumerate(zip(page, *pages), offset + start):
                assert byte in allowed, f"{what}: wrong byte: {byte} at {at} instead of {allowed}"


@dataclass
class Sighting:
    first: int  # The acknowledged version before the call.
    result: bytes | int | str | None  # Data, a size, or the name of an errno.
    last: int  # The acknowledged version after the call.
    offset: int
    length: int


def examine(call: str, file: str | int, offset: int, length: int) -> bytes | int | None:
    if isinstance(file, int):
        buffer = aligned(bytes(length))
        count = os.preadv(file, [buffer], offset)
        return buffer.raw[:count]
    if call == "stat":
        return os.stat(file).st_size
    if call == "chmod":
        os.chmod(file, 0o600 | offset // PAGE % 0o100)
        return None
    with open(file, "rb", buffering=0) as opened:
        if call == "fsync":
            os.fsync(opened)
            return None
        return opened.seek(0, os.SEEK_END) if call == "seek" else os.pread(opened.fileno(), length, offset)


class Observer:
    """Repeats one call between start() and stop(), at least once. Create the processes before the file is opened, so
    that they inherit no descriptor of it. The observer "thread" reads through the writer's own descriptor."""

    def __init__(self, call: str) -> None:
        self.call = call
        self.pipe, self.far_end = processes.Pipe()
        if call == "thread":
            threading.Thread(target=self.serve, daemon=True).start()
        else:
            processes.Process(target=self.serve, daemon=True).start()
            self.far_end.close()

    def serve(self) -> None:
        while True:
            file, random = self.far_end.recv()
            pause = random.choice([0.001, 0.005, 0.02])
            seen: list[Sighting] = []
            while not seen or not self.far_end.poll(pause + len(seen) / 10_000):
                pages = size.value // PAGE
                offset, length = random.choice([max(pages - 1, 0), random.randint(0, pages)]) * PAGE, 16 * PAGE
                seen.append(Sighting(version.value, outcome(examine, self.call, file, offset, length), version.value,
                                     offset, length))
            self.far_end.recv()
            self.far_end.send(seen)

    def start(self, file: str | int, random: Random) -> None:
        self.pipe.send((file, Random(random.random())))

    def stop(self) -> list[Sighting]:
        self.pipe.send(None)
        return self.pipe.recv()
