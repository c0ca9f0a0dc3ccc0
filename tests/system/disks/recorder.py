"""A video recorder that deletes its oldest clips until df shows room, and then writes the next clip.

    recorder.py DIRECTORY KIND fill CLIPS
    recorder.py DIRECTORY KIND record FREE_MIB STOP_FILE

KIND is `video` (stored in extents) or `text` (stored in table files). `record` prints a line for each clip. It fails if
a call fails, if df makes it delete half of the archive, or if a clip is wrong at the end."""
import os
import random
import sys
import time
from pathlib import Path

MIB = 1 << 20
CLIP_SECONDS = 0.7
LETTERS = bytes(48 + i % 64 for i in range(256))


def content(kind: str, number: int) -> bytes:
    data = random.Random(number).randbytes(MIB)
    return data if kind == "video" else data.translate(LETTERS)


def write(directory: Path, kind: str, number: int) -> None:
    with open(directory / str(number), "wb") as clip:
        clip.write(content(kind, number))
        clip.flush()
        os.fsync(clip.fileno())


def free_bytes(directory: Path) -> int:
    space = os.statvfs(directory)
    return space.f_bavail * space.f_frsize


def record(directory: Path, kind: str, free_mib: int, stop: Path) -> None:
    clips = sorted(int(name) for name in os.listdir(directory))
    archive = len(clips)
    while not stop.exists():
        began = time.monotonic()
        while free_bytes(directory) < free_mib * MIB or len(clips) > 1.2 * archive:
            os.unlink(directory / str(clips.pop(0)))
            assert len(clips) > archive / 2, "df does not follow the deletions"
        clips.append(clips[-1] + 1)
        write(directory, kind, clips[-1])
        seconds = time.monotonic() - began
        print(f"{seconds:.2f} s for clip {clips[-1]}; {len(clips)} clips are kept", flush=True)
        time.sleep(max(0, CLIP_SECONDS - seconds))
    for number in clips[::8]:
        assert (directory / str(number)).read_bytes() == content(kind, number), f"clip {number} is wrong"


def main(directory: str, kind: str, verb: str, amount: str, stop: str = "") -> None:
    if verb == "record":
        record(Path(directory), kind, int(amount), Path(stop))
    else:
        for number in range(int(amount)):
            write(Path(directory), kind, number)


if __name__ == "__main__":
    main(*sys.argv[1:])
