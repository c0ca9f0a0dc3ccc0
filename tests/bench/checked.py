"""Writes that cannot be short without notice, and the reading back of files. Both raise OSError."""
import os
from collections.abc import Iterable


def write_whole(fd: int, data: bytes, offset: int | None = None) -> None:
    """One system call. A short write fails, because the benchmark would count work that was not done."""
    count = os.write(fd, data) if offset is None else os.pwrite(fd, data, offset)
    if count != len(data):
        raise OSError(f"a write took only {count} of {len(data)} bytes")


def expect_file(path: str, pieces: Iterable[bytes]) -> None:
    """The file holds these pieces, and nothing else. Call it while no clock runs."""
    with open(path, "rb") as file:
        if any(file.read(len(piece)) != piece for piece in pieces) or file.read(1):
            raise OSError(f"{path} does not hold what was written")
