"""What the cases of values.sh, values-local.sh and values-errors.sh share."""
import contextlib
import functools
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from cases import case, outcome, read

REPLACE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
EXCLUSIVE = os.O_WRONLY | os.O_CREAT | os.O_EXCL
OLD = b"yesterday\n" * 1000
BLOCK = b"n" * 65536  # A long write.
PAUSE = 1.5  # Outlasts the mount's timers of one second.
ATTEMPTS = 20


class TooSlow(Exception):
    pass


@contextlib.contextmanager
def within_a_second() -> Iterator[None]:
    """For steps that must end before a timer of the mount. If the block takes longer, its checks do not count, and
    file_case starts again. A call that always waits for such a timer therefore still fails the case."""
    end = time.monotonic() + 0.9
    try:
        yield
    except AssertionError:
        if time.monotonic() < end:
            raise
    if time.monotonic() >= end:
        raise TooSlow


def file_case(function: Callable[[str, str], None]) -> None:
    """Runs a case with the paths of one unused name on the two mounts. Each attempt has a new top-level directory."""
    @case
    @functools.wraps(function)
    def _(a: str, b: str) -> None:
        for attempt in range(ATTEMPTS):
            os.makedirs(f"{a}.{attempt}/d")
            with contextlib.suppress(TooSlow):
                return function(f"{a}.{attempt}/d/f", f"{b}.{attempt}/d/f")
        raise AssertionError(f"each of {ATTEMPTS} attempts has waited for a second")


def file_cases(**variants: object) -> Callable[[Callable[..., None]], None]:
    """Makes a file_case of each variant, which becomes the third argument."""
    def run(function: Callable[..., None]) -> None:
        for name, variant in variants.items():
            def one(here: str, there: str) -> None:
                function(here, there, variant)
            one.__name__ = f"{function.__name__}: {name}"
            file_case(one)
    return run


class Call(threading.Thread):
    """Starts a call in another thread, and gives it a moment to reach the mount."""

    def __init__(self, function: Callable[..., object], *arguments: object) -> None:
        super().__init__(daemon=True)
        self.call = functools.partial(outcome, function, *arguments)
        self.start()
        self.join(0.1)

    def run(self) -> None:
        self.value = self.call()

    def result(self) -> object:
        """Returns the call's result, or the name of its errno."""
        self.join(30)
        assert not self.is_alive(), "the call still waits"
        return self.value


def bash(script: str, *arguments: str) -> bytes:
    return subprocess.run(["bash", "-ec", script, "bash", *arguments], check=True, stdout=subprocess.PIPE).stdout


def cat(path: str) -> bytes:
    """Reads in another process."""
    return subprocess.run(["cat", path], check=True, stdout=subprocess.PIPE).stdout


def write_to(path: str, flags: int, data: bytes) -> None:
    fd = os.open(path, flags)
    os.write(fd, data)
    os.close(fd)


def redirect(path: str) -> int:
    """Opens the file as a shell does for `>path`, which closes the first descriptor before it writes."""
    first = os.open(path, REPLACE)
    second = os.dup(first)
    os.close(first)
    return second


def counter(top: str, name: str) -> int:
    return int(dict(line.split() for line in read(f"{top}/.ctrl/mount/stats").decode().splitlines())[name])


class Copy(threading.Thread):
    """Makes long writes without a pause while its block runs, and then closes the file. If a slow machine does cause a
    pause, the checks of the block do not count, as in within_a_second."""

    def __init__(self, path: str, flags: int) -> None:
        super().__init__(daemon=True)
        self.path, self.flags = path, flags
        self.written, self.has_paused = b"", False
        self.has_begun, self.is_over = threading.Event(), threading.Event()

    def run(self) -> None:
        previous = time.monotonic()
        fd = os.open(self.path, self.flags)
        while True:
            start = time.monotonic()
            os.write(fd, BLOCK)
            self.written += BLOCK
            self.has_begun.set()
            is_over = self.is_over.wait(0.1)
            self.has_paused |= time.monotonic() - previous > 0.9
            previous = start
            if is_over:
                return os.close(fd)

    def __enter__(self) -> "Copy":
        self.start()
        self.has_begun.wait()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over.set()
        self.join()
        if self.has_paused:
            raise TooSlow
