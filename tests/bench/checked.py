"""Checked I/O for benchmarks. A short write, or a file with wrong contents, raises OSError."""
import os
from collections.abc import Iterable


def write_whole(fd: int, data: bytes, offset: int | None = None) -> None:
    """One system call. A short write fails, because the benchmark would count work that was not done."""
    count = os.write(fd, data) if offset is None else os.pwrite(fd, data, offset)
    if count != len(data):
        raise OSError(f"a write took only {count} of {len(data)} bytes")


def expect_file(path: str, pieces: Iterable[bytes]) -> None:
    """Fails unless the file holds exactly these pieces. Call this outside the timed part."""
    with open(path, "rb") as file:
        if any(file.read(len(piece)) != piece for piece in pieces) or file.read(1):
            raise OSError(f"{path} does not hold what was written")
