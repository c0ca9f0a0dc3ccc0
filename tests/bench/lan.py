#!/usr/bin/env python3
"""Runs the rows of lan.sh on its systems, and prints the table. A failure empties a cell, and the exit status is 1.

rows:
  write    sequential write; it always runs before read, pages and aged
  read     cold sequential read
  pages    cold reads of 8 KiB
  aged     each page is overwritten three times; after --wait, the space and the cold reads of 8 KiB
  idle     the processor time of 30 idle volumes
  fsync    a small fsync alone, and beside a copy
  pgbench  new, and after --minutes; it runs only by name, and alone

systems:
  ext4, volume, volume=DIRECTORY (with rgkvd and rgkvfs of another optimised build), moosefs, gluster
"""
import argparse
import os
import shutil
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import lan_rows as rows
from lan_systems import Ext4, Gluster, MooseFS, System, Volume, machines_start

KINDS = {"ext4": Ext4, "moosefs": MooseFS, "gluster": Gluster}
ROWS = ["write", "read", "pages", "aged", "idle", "fsync"]
SECONDS_PER_YEAR = 365 * 86400
START = time.monotonic()
notes: list[str] = []

# Title, aim, and the cell from a system's figures `f` and ext4's figures `e`. A missing figure empties the cell.
Line = tuple[str, str, Callable[[rows.Figures, rows.Figures], str]]


def with_share(name: str) -> Callable[[rows.Figures, rows.Figures], str]:
    return lambda f, e: f"{f[name]:,.0f}" + (f" ({100 * f[name] / e[name]:.0f} %)" if name in e and e is not f else "")


def aged_pages(depth: int) -> Line:
    return (f"the same after three overwrites, depth {depth} (times slower than new)", "at most 1.5 times",
            lambda f, e: f"{with_share(f'old{depth}')(f, e)} ({f[f'new{depth}'] / f[f'old{depth}']:.1f})")


def written(f: rows.Figures) -> list[float]:
    return [f["ageing_written0"]] + [f[name] for name in ("ageing_written1", "ageing_written2") if name in f]


LINES: list[Line] = [
    ("cold reads of 8 KiB a second, depth 1 (of ext4)", "20 %, ahead of both peers", with_share("new1")),
    ("the same, depth 16", "20 %, ahead of both peers", with_share("new16")),
    aged_pages(1),
    aged_pages(16),
    ("disk bytes read for each byte of a new page", "4", lambda f, e: f"{f['new1_disk']:.1f}"),
    ("the same of an overwritten page", "4", lambda f, e: f"{f['old1_disk']:.1f}"),
    ("bytes on the links for each byte of a page, new · overwritten", "",
     lambda f, e: " · ".join(f"{f[name]:.1f}" for name in ("new1_link", "old1_link") if name in f)),
    ("space of {mib} MiB, {wait:g} s after the overwrites, times its size (with the log)", "1.5",
     lambda f, e: f"{f['space']:.2f} ({f['space_with_log']:.2f})"),
    ("cold sequential read, MB/s", "twice the link: 234", lambda f, e: f"{f['read']:.0f}"),
    ("its bytes on the links · from the disks, for each byte", "0 on the links",
     lambda f, e: f"{f['read_link']:.2f} · {f['read_disk']:.2f}"),
    ("sequential write, MB/s", "90 % of 58: 52", lambda f, e: f"{f['write']:.0f}"),
    ("a small fsync alone · beside a copy, ms (times)", "3 times",
     lambda f, e: f"{f['fsync']:.1f} · {f['fsync_beside']:.1f} ({f['fsync_beside'] / f['fsync']:.1f})"),
    ("that copy alone · beside the fsyncs, MB/s", "half its speed",
     lambda f, e: f"{f['copy']:.0f} · {f['copy_beside']:.0f}"),
    ("30 idle volumes, whole cluster, % of a core", "a third of 0.12.0's", lambda f, e: f"{f['idle']:.1f}"),
    ("pgbench, scale {scale}, transactions a second (of ext4)", "", with_share("pg_new")),
    ("the same after {minutes:g} minutes", "", with_share("pg_old")),
    ("KiB read from the disks for each transaction, new · old", "",
     lambda f, e: f"{f['pg_new_read'] / 1024:.0f} · {f['pg_old_read'] / 1024:.0f}"),
    ("transactions in those minutes", "", lambda f, e: f"{f['ageing_count']:,.0f}"),
    ("KiB written to each disk for each of them", "", lambda f, e: " · ".join(f"{n / 1024:.0f}" for n in written(f))),
    ("TB a year on the busiest disk, at 100 transactions a second", "",
     lambda f, e: f"{max(written(f)) * 100 * SECONDS_PER_YEAR / 1e12:.0f}"),
]


def print_table(systems: list[System], options: argparse.Namespace) -> None:
    ext4: rows.Figures = next((system.figures for system in systems if isinstance(system, Ext4)), {})
    print("| the client is on a follower | aim |", " | ".join(system.title for system in systems), "|")
    print("| --- " * (len(systems) + 2) + "|")
    for title, aim, cell in LINES:
        cells = []
        for system in systems:
            try:
                cells.append(cell(system.figures, ext4))
            except KeyError:
                cells.append("")
        if any(cells):
            print("|", title.format(**vars(options)), "|", aim, "|", " | ".join(cells), "|")
    print(f"\n`lan.sh {' '.join(sys.argv[1:])}` took {time.monotonic() - START:.0f} s. The peers have their defaults,",
          "without TLS.\nWriting 256 MiB on loopback (aim: 1.2 times the quicker peer):",
          "`everyday.sh --rows write volume moosefs gluster`." + "".join(f"\n* {note}" for note in notes))


def progress(text: str) -> None:
    sys.stderr.write(f"{time.monotonic() - START:4.0f} s: {text}\n")


def measure(system: System, row: Callable[..., rows.Figures], *arguments: object) -> None:
    name, start = f"{row.__name__} on {system.title}", time.monotonic()
    try:
        figures = row(system, *arguments)
        system.figures |= figures
        notes.extend(f"NOT COLD: {key} on {system.title} is {value:.2f}"
                     for key, value in figures.items() if key.endswith("_disk") and value < 0.9)
        if isinstance(system, Volume) and not system.is_as_placed():
            notes.append(f"LEADER MOVED: {name}")
            system.place_leader()
        system.settle()
        result = " ".join(f"{key}={value:.5g}" for key, value in figures.items())
    except Exception as error:  # The other cells of a long run must not be lost.
        notes.append(result := f"FAILED: {name}: {error!r}")
    progress(f"{name} took {time.monotonic() - start:.0f} s: {result}")


def run(systems: list[System], options: argparse.Namespace) -> None:
    def in_turns(row: Callable[..., rows.Figures], *arguments: object) -> None:
        for system in systems:
            measure(system, row, options, *arguments)

    def together(some: list[System], row: Callable[..., rows.Figures]) -> None:
        with ThreadPoolExecutor(len(systems)) as pool:
            list(pool.map(lambda system: measure(system, row, options), some))

    def space_later(system: System) -> None:
        time.sleep(options.wait)
        measure(system, rows.space, options)

    if options.rows & {"write", "read", "pages", "aged"}:
        in_turns(rows.write)
    if options.rows & {"read", "pages", "aged"}:
        together(systems, rows.push_out)
    if "read" in options.rows:
        in_turns(rows.read)
    if options.rows & {"pages", "aged"}:
        in_turns(rows.pages, "new", 1)
        in_turns(rows.pages, "new", 16)
    if "aged" in options.rows:
        # The other systems overwrite in place and need no wait, so they are aged while the volumes wait.
        others = [system for system in systems if not isinstance(system, Volume)]
        with rows.trimming(systems), ThreadPoolExecutor(len(systems)) as pool:
            waits = []
            for volume in (system for system in systems if system not in others):
                measure(volume, rows.overwrite, options)
                waits.append(pool.submit(space_later, volume))
            together(others, rows.overwrite)
            together(others, rows.space)
            for wait in waits:
                wait.result()
        together(systems, rows.push_out)
        in_turns(rows.pages, "old", 1)
        in_turns(rows.pages, "old", 16)
    if "idle" in options.rows:
        in_turns(rows.idle)
    if "fsync" in options.rows:
        in_turns(rows.fsync)
    if "pgbench" in options.rows:
        rows.database_source(options.work, options.scale)
        together(systems, rows.database_copy)
        in_turns(rows.pgbench_cold, "pg_new")
        with rows.trimming(systems):
            together(systems, rows.pgbench_ageing)
        in_turns(rows.pgbench_cold, "pg_old")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("lan.sh", description=__doc__, allow_abbrev=False,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("systems", nargs="*", metavar="SYSTEM", default=["ext4", "volume", "moosefs", "gluster"])
    add("--rows", type=lambda text: set(text.split(",")), default=set(ROWS))
    add("--quick", action="store_true", help="small sizes and short times, to try the script")
    add("--mib", type=int, default=384, help="size of the file; a copy has half of it (%(default)s)")
    add("--seconds", type=int, default=4, help="limit of a cold read; pgbench is timed for five times that (4)")
    add("--rounds", type=int, default=1, help="of each cold read; a figure is the median (%(default)s)")
    add("--wait", type=float, default=180, help="seconds from the overwrites to the space (%(default)s)")
    add("--scale", type=int, default=50, help="of pgbench's database, 15 MiB each (%(default)s)")
    add("--minutes", type=float, default=20, help="of pgbench's ageing, on all systems at once (%(default)s)")
    add("--rate", default="1gbit", help="of each link, in each direction (%(default)s)")
    if parser.parse_intermixed_args().quick:
        parser.set_defaults(mib=16, seconds=1, wait=5, scale=1, minutes=0.1)
    options = parser.parse_intermixed_args()
    if not (options.rows <= set(ROWS) or options.rows == {"pgbench"}):
        parser.error(f"--rows is pgbench, or some of {','.join(ROWS)}")
    if min(options.mib - 1, options.seconds, options.rounds, options.scale, options.minutes, options.wait) <= 0:
        parser.error("sizes and times must be positive, and the file needs 2 MiB")
    for name in options.systems:
        if name not in (*KINDS, "volume") and not (name.startswith("volume=") and os.path.isfile(f"{name[7:]}/rgkvd")):
            parser.error(f"{name} is not ext4, moosefs, gluster, volume, or volume=DIRECTORY with an rgkvd")
    if len(set(options.systems)) != len(options.systems):
        parser.error("a system is named twice")
    if not shutil.which(program := "pgbench" if "pgbench" in options.rows else "fio"):
        parser.error(f"{program} is not installed")
    return options


def main() -> int:
    options = parse_options()
    options.work = os.environ.get("LAN_WORK") or sys.exit("lan.sh runs this program, in namespaces of its own")
    os.umask(0o022)
    machines_start(options.rate)
    systems: list[System] = []
    for i, name in enumerate(options.systems):
        if name not in KINDS:
            systems.append(Volume(name, options.work, name[7:] or os.environ["LAN_BUILD"], 7400 + i))
        elif shutil.which(KINDS[name].program):
            systems.append(KINDS[name](name, options.work))
        else:
            progress(f"left out: {name} is not installed")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda system: system.start(), systems))
    progress("the systems run")
    run(systems, options)
    print_table(systems, options)
    return 1 if any(note.startswith(("FAILED", "NOT COLD")) for note in notes) else 0


if __name__ == "__main__":
    sys.exit(main())
