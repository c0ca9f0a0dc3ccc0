"""Takes free space away. For dictated_free, the script must start the nodes as free-space-lib.sh describes."""
import contextlib
import mmap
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


def use_up_overdraft(directory: str) -> None:
    """Adds 64 MiB to a directory that is at its limit, through a mapping of its empty file `overdraft`. Each changed
    byte counts as a block of 64 KiB."""
    with open(f"{directory}/overdraft", "r+b") as file:
        file.truncate(64 << 20)
        with mmap.mmap(file.fileno(), 0) as memory:
            memory.madvise(mmap.MADV_RANDOM)
            memory[::64 << 10] = b"x" * 1024
            memory.flush()
