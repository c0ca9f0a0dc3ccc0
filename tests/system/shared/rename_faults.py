"""The loads of rename-faults.sh.

    rename_faults.py replace MOUNT TAG SECONDS    replaces MOUNT/target by renames, and prints each error
    rename_faults.py watch MOUNT STOP_FILE        reads the target until the file exists; fails if it is missing or torn
"""
import os
import sys
import time
from pathlib import Path

REPEATS = 20000


def replace(mount: Path, tag: str, seconds: float) -> None:
    end = time.time() + seconds
    number = done = 0
    while time.time() < end:
        source = mount / f"src-{tag}-{number}"
        try:
            source.write_text(f"{tag} {number} " * REPEATS)
            os.rename(source, mount / "target")
            done += 1
        except OSError as error:
            print("replace:", error)
        number += 1
    assert done, "nothing was replaced"


def watch(mount: Path, stop: Path) -> None:
    reads = 0
    while not stop.exists():
        try:
            value = (mount / "target").read_text()
        except FileNotFoundError:
            sys.exit("the target is missing")
        except OSError:
            continue
        words = value.split(" ")
        if value != f"{words[0]} {words[1]} " * REPEATS:
            sys.exit(f"the target is torn: {len(value)} bytes {value[:40]!r}")
        reads += 1
    assert reads, "nothing was read"
    print(reads, "reads")


if sys.argv[1] == "replace":
    replace(Path(sys.argv[2]), sys.argv[3], float(sys.argv[4]))
else:
    watch(Path(sys.argv[2]), Path(sys.argv[3]))
