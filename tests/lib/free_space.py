"""Dictates the free space that nodes see. The script must start the nodes as free-space-lib.sh describes."""
import contextlib
import os
from collections.abc import Iterator


@contextlib.contextmanager
def dictated_free(free_bytes: int, *directories: str) -> Iterator[None]:
    """The nodes with these data directories see `free_bytes` until the block ends."""
    files = [f"{directory}/free-space" for directory in directories]
    for file in files:
        with open(f"{file}.new", "wb") as new:
            new.truncate(free_bytes)
        os.rename(new.name, file)
    try:
        yield
    finally:
        for file in files:
            os.unlink(file)
