#!/usr/bin/env python3
"""Runs the rows of lan.sh on its systems, and prints the table.

A round that fails gives no figures. A failure, a read that was not cold, or a leader that moved gives exit status 1.

rows:
  write    sequential write; it always runs before read, pages and aged
  read     cold sequential read
  pages    cold reads of 8 KiB
  aged     each page is overwritten three times; after --wait, the space and the cold reads of 8 KiB
  idle     the processor time of 30 idle volumes
  fsync    a small fsync alone, and beside a copy
  pgbench  new, and after --minutes; it runs only by name, and alone
  guest    a guest's disk: reads and writes in large images (--images); it runs only by name, and alone

systems:
  ext4, volume, moosefs, gluster
  shared   a shared mount; it runs only by name, and only the rows `write` and `guest`
  volume=DIRECTORY and shared=DIRECTORY use the rgkvd and rgkvfs of another optimised build
"""
import argparse
import os
import shutil
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import lan_guest as guest
import lan_rows as rows
from lan_systems import CLIENT, MIB, Ext4, Gluster, MooseFS, Shared, System, Volume, machines_start

KINDS = {"ext4": Ext4, "moosefs": MooseFS, "gluster": Gluster}
OWN_KINDS = {"volume": Volume, "shared": Shared}
BASELINE = "0.13.0"  # Some aims are multiples of this release's figures.
ROWS = ["write", "read", "pages", "aged", "idle", "fsync"]
SECONDS_PER_YEAR = 365 * 86400
START = time.monotonic()
notes: list[str] = []

# Title, aim, and the cell from a system's figures `f` and ext4's figures `e`. A missing figure empties the cell.
Line = tuple[str, str, Callable[[rows.Figures, rows.Figures], str]]


def with_share(name: str) -> Callable[[rows.Figures, rows.Figures], str]:
    return lambda f, e: f"{f[name]:,.0f}" + (f" ({100 * f[name] / e[name]:.0f} %)" if name in e and e is not f else "")


def aged_pages(depth: int) -> Line:
    return (f"the same after three overwrites, depth {depth} (times slower than new)",
            "ahead of both peers; at most 1.5 times",
            lambda f, e: f"{with_share(f'old{depth}')(f, e)} ({f[f'new{depth}'] / f[f'old{depth}']:.1f})")


def processor(factor: float, digits: int, *names: str) -> Callable[[rows.Figures, rows.Figures], str]:
    """The cell of ext4 stays empty, because ext4 has no processes."""
    return lambda f, e: " · ".join(f"{factor * f[name]:,.{digits}f}" for name in names if f.get(name))


def gain(name: str, aim: str) -> Line:
    return f"the same, times {BASELINE}", aim, lambda f, e: f"{f[name] / f[f'baseline_{name}']:.2f}"


def written(f: rows.Figures) -> list[float]:
    return [f["ageing_written0"]] + [f[name] for name in ("ageing_written1", "ageing_written2") if name in f]


def guest_lines(image: str, load: str) -> list[Line]:
    name = f"{image}_{load}"
    return [(f"{guest.IMAGES[image].title}: {guest.LOADS[load].title}, a second", f"shared: {guest.IMAGES[image].aim}",
             lambda f, e: f"{f[name]:,.0f}"),
            ("for each: processor µs · KiB from all disks · KiB to the busiest disk", "",
             lambda f, e: f"{1e6 * f[f'{name}_processor']:,.0f} · {f[f'{name}_read'] / 1024:,.0f}"
                          f" · {f[f'{name}_written'] / 1024:,.0f}")]


LINES: list[Line] = [
    ("cold reads of 8 KiB a second, depth 1 (of ext4)", "20 %, ahead of both peers", with_share("new1")),
    ("the same, depth 16", "20 %, ahead of both peers", with_share("new16")),
    aged_pages(1),
    aged_pages(16),
    ("processor µs for a new page, depth 1 · 16", "",
     processor(1e6 * rows.PAGE, 0, "new1_processor", "new16_processor")),
    ("the same for an overwritten page", "", processor(1e6 * rows.PAGE, 0, "old1_processor", "old16_processor")),
    ("disk bytes read for each byte of a new page", "4", lambda f, e: f"{f['new1_disk']:.1f}"),
    ("the same of an overwritten page", "4", lambda f, e: f"{f['old1_disk']:.1f}"),
    ("bytes on the links for each byte of a page, new · overwritten", "",
     lambda f, e: " · ".join(f"{f[name]:.1f}" for name in ("new1_link", "old1_link") if name in f)),
    ("space of {mib} MiB, {wait:g} s after the overwrites, times its size (with the log)", "1.5",
     lambda f, e: f"{f['space']:.2f} ({f['space_with_log']:.2f})"),
    ("cold sequential read, MB/s", "", lambda f, e: f"{f['read']:.0f}"),
    gain("read", "1.6"),
    ("processor ms for a MiB read", "", processor(1e3 * MIB, 1, "read_processor")),
    ("its bytes on the links · from the disks, for each byte", "0 on the links",
     lambda f, e: f"{f['read_link']:.2f} · {f['read_disk']:.2f}"),
    ("sequential write, MB/s", "", lambda f, e: f"{f['write']:.1f}"),
    gain("write", "1.35 on gigabit"),
    ("the same, % of the link", "85 on 200 Mbit/s", lambda f, e: f"{100 * f['write_share']:.0f}"),
    ("processor ms for a MiB written", "", processor(1e3 * MIB, 1, "write_processor")),
    ("bytes on the busiest link for a written byte", "1.05", lambda f, e: f"{f['write_link']:.2f}"),
    ("bytes on the busiest disk for a written byte", "", lambda f, e: f"{f['write_written']:.2f}"),
    ("a small fsync alone · beside a copy, ms (times)", "3 times",
     lambda f, e: f"{f['fsync']:.1f} · {f['fsync_beside']:.1f} ({f['fsync_beside'] / f['fsync']:.1f})"),
    ("that copy alone · beside the fsyncs, MB/s", "half its speed",
     lambda f, e: f"{f['copy']:.0f} · {f['copy_beside']:.0f}"),
    ("30 idle volumes, whole cluster, % of a core", "a third of 0.12.0's", lambda f, e: f"{f['idle']:.1f}"),
    ("pgbench, scale {scale}, transactions a second (of ext4)", "", with_share("pg_new")),
    ("the same after {minutes:g} minutes", "", with_share("pg_old")),
    ("processor ms for a transaction, new · in those minutes · old", "",
     processor(1e3, 1, "pg_new_processor", "ageing_processor", "pg_old_processor")),
    ("KiB read from the disks for each transaction, new · old", "",
     lambda f, e: f"{f['pg_new_read'] / 1024:.0f} · {f['pg_old_read'] / 1024:.0f}"),
    ("transactions in those minutes", "", lambda f, e: f"{f['ageing_count']:,.0f}"),
    ("KiB written to each disk for each of them", "80, over 20 minutes",
     lambda f, e: " · ".join(f"{n / 1024:.0f}" for n in written(f))),
    ("TB a year on the busiest disk, at 100 transactions a second", "",
     lambda f, e: f"{max(written(f)) * 100 * SECONDS_PER_YEAR / 1e12:.0f}"),
    *(line for image in guest.IMAGES for load in guest.IMAGES[image].loads for line in guest_lines(image, load)),
]


def column(system: System, systems: list[System]) -> rows.Figures:
    """The system's medians, and as `baseline_NAME` those of the same kind of mount in the release BASELINE."""
    figures = system.medians()
    for other in systems:
        if isinstance(other, Volume) and other.release == BASELINE and type(other) is type(system):
            figures |= {f"baseline_{name}": value for name, value in other.medians().items()}
    return figures


def print_table(systems: list[System], options: argparse.Namespace) -> None:
    columns = {system.title: column(system, systems) for system in systems}
    print(f"| {options.mbit:,} Mbit/s, the client is on a {options.client} | aim |", " | ".join(columns), "|")
    print("| --- " * (len(systems) + 2) + "|")
    for title, aim, cell in LINES:
        cells = []
        for figures in columns.values():
            try:
                cells.append(cell(figures, columns.get("ext4", {})))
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
        system.place_leader()
        figures = row(system, *arguments)
        for key, value in figures.items():
            system.samples.setdefault(key, []).append(value)
        notes.extend(f"NOT COLD: {key} on {system.title} is {value:.2f}"
                     for key, value in figures.items() if key.endswith("_disk") and value < 0.9)
        if not system.is_as_placed():
            notes.append(f"LEADER MOVED: {name}")
        system.settle()
        result = " ".join(f"{key}={value:.5g}" for key, value in figures.items())
    except Exception as error:  # The other cells of a long run must not be lost.
        notes.append(result := f"FAILED: {name}: {error!r}")
    progress(f"{name} took {time.monotonic() - start:.0f} s: {result}")


def run(systems: list[System], options: argparse.Namespace) -> None:
    def in_turns(row: Callable[..., rows.Figures], *arguments: object) -> None:
        for turn in range(options.rounds):
            for system in reversed(systems) if turn % 2 else systems:
                measure(system, row, options, *arguments)

    def together(some: list[System], row: Callable[..., rows.Figures]) -> None:
        with ThreadPoolExecutor(len(systems)) as pool:
            list(pool.map(lambda system: measure(system, row, options), some))

    def space_later(system: System) -> None:
        time.sleep(options.wait)
        measure(system, rows.space, options)

    if "guest" in options.rows:
        for image in (image for image in guest.IMAGES if image in options.images):
            for system in systems:
                measure(system, guest.fill_image, options, image)
            for name in guest.IMAGES[image].loads:
                in_turns(guest.use_image, image, name)
            for system in systems:
                measure(system, guest.verify_image, options, image)
    if options.rows & {"write", "read", "pages", "aged"}:
        in_turns(rows.write)
    systems = [system for system in systems if not isinstance(system, Shared)]
    if not systems:
        return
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
        for system in systems:
            measure(system, rows.idle, options)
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
    add("--mib", type=int, default=256, help="size of the file; a copy has half of it (%(default)s)")
    add("--image-mib", type=int, default=1024, help="size of each guest image, a multiple of 8 (%(default)s)")
    add("--images", type=lambda text: set(text.split(",")), default=set(guest.IMAGES),
        help=f"of the guest, some of {','.join(guest.IMAGES)} (all)")
    add("--engine", choices=["libaio", "io_uring"], default="libaio", help="of the guest; libaio is QEMU's io=native")
    add("--seconds", type=int, default=4, help="limit of a cold read; pgbench is timed for five times that (4)")
    add("--rounds", type=int, default=3, help="of each rate, in alternating order; a figure is the median (3)")
    # Old versions stay for 60 s, the next save notes their garbage, and a trim waits for 90 quiet seconds.
    add("--wait", type=float, default=210, help="seconds from the overwrites to the space (%(default)s)")
    add("--scale", type=int, default=50, help="of pgbench's database, 15 MiB each (%(default)s)")
    add("--minutes", type=float, default=20, help="of pgbench's ageing, on all systems at once (%(default)s)")
    add("--tps", type=int, default=0, help="limit of the transactions a second during the ageing (none)")
    add("--mbit", type=int, default=1000, help="Mbit/s of each link, in each direction (%(default)s)")
    add("--client", choices=["follower", "leader"], default="follower", help="role of its machine's node (follower)")
    if parser.parse_intermixed_args().quick:
        parser.set_defaults(mib=16, image_mib=16, seconds=1, rounds=1, wait=5, scale=1, minutes=0.1)
    options = parser.parse_intermixed_args()
    if not (options.rows <= set(ROWS) or options.rows in ({"pgbench"}, {"guest"})):
        parser.error(f"--rows is pgbench, guest, or some of {','.join(ROWS)}")
    if min(options.mib - 1, options.seconds, options.rounds, options.scale, options.minutes, options.wait) <= 0:
        parser.error("sizes and times must be positive, and the file needs 2 MiB")
    if options.image_mib <= 0 or options.image_mib % 8:
        parser.error("--image-mib is a positive multiple of 8")
    if not options.images <= set(guest.IMAGES):
        parser.error(f"--images is some of {','.join(guest.IMAGES)}")
    if options.mbit <= 0 or options.tps < 0:
        parser.error("rates must be positive")
    for name in options.systems:
        kind, _, build = name.partition("=")
        if name not in (*KINDS, *OWN_KINDS) and not (kind in OWN_KINDS and os.path.isfile(f"{build}/rgkvd")):
            parser.error(f"{name} is no system, or its directory has no rgkvd; --help lists the systems")
    if len(set(options.systems)) != len(options.systems):
        parser.error("a system is named twice")
    if not shutil.which(program := "pgbench" if "pgbench" in options.rows else "fio"):
        parser.error(f"{program} is not installed")
    return options


def main() -> int:
    options = parse_options()
    options.work = os.environ.get("LAN_WORK") or sys.exit("lan.sh runs this program, in namespaces of its own")
    os.umask(0o022)
    machines_start(options.mbit)
    systems: list[System] = []
    for i, name in enumerate(options.systems):
        kind, _, build = name.partition("=")
        if kind in OWN_KINDS:
            leader = CLIENT if options.client == "leader" else 0
            systems.append(OWN_KINDS[kind](name, options.work, build or os.environ["LAN_BUILD"], 7400 + i, leader))
        elif shutil.which(KINDS[name].program):
            systems.append(KINDS[name](name, options.work))
        else:
            progress(f"left out: {name} is not installed")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda system: system.start(), systems))
    progress("the systems run")
    run(systems, options)
    print_table(systems, options)
    return 1 if notes else 0


if __name__ == "__main__":
    sys.exit(main())
