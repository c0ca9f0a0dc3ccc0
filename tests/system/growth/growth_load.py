"""The files of grow-and-shrink.sh. A file's bytes follow from its path, and cannot be compressed.

growth_load.py write|check|delete FILES BYTES DIRECTORY   the directory has FILES files, of BYTES on average
growth_load.py record DIRECTORY STOP                      a video recorder, until the file STOP exists
"""

import os
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

THREADS = 8
RECORDING_BYTES = 30_000
RECORDINGS_KEPT = 20
RECORDING_GAP_S = 0.2


def content(path: Path, size: int) -> bytes:
    return random.Random(str(path)).randbytes(size)


def check(path: Path, size: int) -> None:
    if path.read_bytes() != content(path, size):
        sys.exit(f"{path} has other bytes than were written")


def size_of(number: int, files: int, mean: int) -> int:
    """In each full hundred of files, one file has nearly all the bytes."""
    if number // 100 == files // 100:
        return mean
    small = mean // 50
    return small if number % 100 else 100 * mean - 99 * small


def visit_folder(verb: str, folder: Path, numbers: range, mean: int) -> None:
    if verb == "write":
        folder.mkdir()
    for number in numbers:
        path = folder / str(number)
        size = size_of(number, numbers.stop, mean)
        if verb == "write":
            path.write_bytes(content(path, size))
        elif verb == "check":
            check(path, size)
        else:
            path.unlink()
    if verb == "delete":
        folder.rmdir()


def visit(verb: str, directory: Path, files: int, size: int) -> None:
    """Each thread has its own folder, because the kernel serialises the changes of one directory."""
    if verb == "write":
        directory.mkdir(exist_ok=True)
    with ThreadPoolExecutor(THREADS) as pool:
        jobs = [
            pool.submit(visit_folder, verb, directory / str(i), range(i, files, THREADS), size) for i in range(THREADS)
        ]
    for job in jobs:
        job.result()


def record(directory: Path, stop: Path) -> None:
    """Prints the number of each recording when it is synced."""
    number = 0
    while not stop.exists():
        path = directory / str(number)
        with path.open("wb") as recording:
            recording.write(content(path, RECORDING_BYTES))
            recording.flush()
            os.fsync(recording.fileno())
        print(number, flush=True)
        if number >= RECORDINGS_KEPT:
            oldest = directory / str(number - RECORDINGS_KEPT)
            check(oldest, RECORDING_BYTES)
            oldest.unlink()
        number += 1
        time.sleep(RECORDING_GAP_S)


def main() -> None:
    verb, *words = sys.argv[1:]
    if verb == "record":
        record(Path(words[0]), Path(words[1]))
    else:
        visit(verb, Path(words[2]), int(words[0]), int(words[1]))


if __name__ == "__main__":
    main()
