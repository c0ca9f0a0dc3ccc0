"""Measures the rows of everyday.sh, which mounts the file systems, and prints the table.

Progress goes to the standard error. A row that fails has no time in the table, and the exit status is 1.
"""
import argparse
import contextlib
import os
import shutil
import sqlite3
import statistics
import subprocess
import sys
import time

import everyday_programs  # It adds its rows to ROWS.
from everyday_rows import ROWS, Sample, Steps, System, WrongResult, run, tree_source

STRANGER = 65534


def sample(system: System, steps: Steps) -> Sample:
    timed = next(steps)
    system.drain()
    idle, before = system.counters(), system.counters()  # Their difference is the cost of reading the counters.
    start = time.perf_counter()
    result = timed()
    system.drain()
    seconds = time.perf_counter() - start
    after = system.counters()
    with contextlib.suppress(StopIteration):
        steps.send(result)
    return Sample(seconds, [max(0, a - b - (b - i)) for i, b, a in zip(idle, before, after)])


def measure(system: System, name: str, count: int) -> None:
    if name not in system.rows or name in system.failed:
        return
    start = time.perf_counter()
    try:
        with contextlib.closing(ROWS[name].run(system, count)) as steps:
            system.samples[name].append(sample(system, steps))
        system.drain()  # The next system must not share the processors with this one's queue.
        print(f"  {name} on {system.title}: {system.samples[name][-1].seconds:.3f} s,",
              f"{time.perf_counter() - start:.1f} s with its preparation and check", file=sys.stderr)
    except (WrongResult, OSError, subprocess.CalledProcessError, sqlite3.Error) as error:
        print(f"FAIL: {name} on {system.title}: {error}", file=sys.stderr)
        system.failed.add(name)


def cell(system: System, name: str) -> str:
    if name in system.failed:
        return "failed"
    if not system.samples[name]:
        return ""
    seconds, counts = zip(*system.samples[name])
    median = statistics.median(seconds)
    text = f"{median:.{3 if median < 0.1 else 2 if median < 10 else 1}f}"
    medians = " / ".join(f"{statistics.median_low(values):,}" for values in zip(*counts))
    return f"{text} ({medians})" if medians else text


def print_table(systems: list[System], counts: dict[str, int], rounds: int, commit_delay_ms: int) -> None:
    print("| |", " | ".join(system.title for system in systems), "|")
    print("| --- " * (len(systems) + 1) + "|")
    for name, count in counts.items():
        print("|", ROWS[name].title.format(count), "|", " | ".join(cell(system, name) for system in systems), "|")
    print(f"\nSeconds, medians of {rounds}. In brackets: round trips to the cluster / FUSE requests.")
    if commit_delay_ms:
        print(f"Each sync of the disk took {commit_delay_ms} ms longer.")


def parse_rows(text: str) -> list[str]:
    names = text.split(",") if text else list(ROWS)
    if not set(names) <= set(ROWS):
        sys.exit(f"{text}: the rows are {', '.join(ROWS)}")
    return names


def is_installed(name: str) -> bool:
    program = ROWS[name].program
    if program and not shutil.which(program):
        print(f"left out: the row {name}, because {program} is not installed", file=sys.stderr)
        return False
    return True


def become_stranger(systems: list[System], counts: dict[str, int]) -> None:
    """Continues as an ordinary user. Root keeps each system's top directory, and the tree that git, ls and grep read."""
    for system in systems:
        os.chmod(system.top, 0o777)
        for count in {counts[name] for name in ("git", "ls", "grep") if name in counts}:
            path = system.repository(count)
            run("chown", "-R", str(STRANGER), f"{path}/.git", tree_source(system.work, count))
            os.chown(path, STRANGER, STRANGER)
        os.chmod(system.work, 0o777)
    os.setgroups([])
    os.setgid(STRANGER)
    os.setuid(STRANGER)


def main() -> int:
    parser = argparse.ArgumentParser(prog="everyday.sh", allow_abbrev=False)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1)
    parser.add_argument("--rows", default="")
    parser.add_argument("--commit-delay", type=int, default=0, metavar="MS")
    parser.add_argument("--as", choices=("root", "owner", "stranger"), default="root", dest="user")
    parser.add_argument("--work", help=argparse.SUPPRESS)
    parser.add_argument("--system", nargs=4, action="append", default=[], help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.rounds < 1 or not options.scale > 0:
        parser.error("rounds and scale must be positive")
    if options.commit_delay < 0:
        parser.error("the commit delay must not be negative")
    counts = {name: max(1, round(ROWS[name].count * options.scale)) for name in parse_rows(options.rows)}
    systems = [System(kind, title, mount, parse_rows(rows), options.work)
               for kind, title, mount, rows in options.system]
    if not systems:
        return 0
    counts = {name: count for name, count in counts.items() if is_installed(name)}
    os.umask(0o022)
    if options.user != "root":
        counts.pop("pgbench", None)  # It runs as a user of its own.
    if options.user == "stranger":
        become_stranger(systems, counts)
    for turn in range(options.rounds):
        print(f"round {turn + 1} of {options.rounds}", file=sys.stderr)
        first = turn % len(systems)  # Each round begins with another system.
        for name, count in counts.items():
            for system in systems[first:] + systems[:first]:
                measure(system, name, count)
    print_table(systems, counts, options.rounds, options.commit_delay)
    return 1 if any(system.failed for system in systems) else 0


if __name__ == "__main__":
    sys.exit(main())
