"""One row of the table:  volume_troubles.py TROUBLE OPTIONS PROGRAM…

The programs run side by side, each on a volume of its own. All finish a step before the next one begins, so none
profits from the space that another one frees. A cell that fails is left out from then on.
"""
import os
import signal
import sys
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait

from free_space import dictated_free
from trouble_cell import Cell
from trouble_places import LocalMachine, fill, free_bytes, has_room, leave_free
from volume_machine import PATIENCE_S, SHARED, WORK, wait_until

TROUBLE, OPTIONS, *NAMES = sys.argv[1:]
NODES = [int(pid) for pid in os.environ["NODE_PIDS"].split()]
DISKS = [f"{WORK}/node{number + 1}" for number in range(len(NODES))]
TIMEOUT = "timeout=60"  # Only an outage gets a short one, so that a busy machine fails no call.
MIB = 1 << 20
LOW_WATER_BYTES = 64 * MIB


class Row:
    def __init__(self) -> None:
        options = None if TROUBLE == "ext4" else OPTIONS.replace("default", "rw").replace("timeout", TIMEOUT)
        self.cells = [Cell(name, options) for name in NAMES]
        self.threads = {cell: ThreadPoolExecutor(1) for cell in self.cells}  # Processes end with their thread.

    def start(self, step: Callable[[Cell], object]) -> dict[Cell, Future]:
        return {cell: self.threads[cell].submit(step, cell) for cell in self.cells}

    def finish(self, what: str, futures: dict[Cell, Future]) -> None:
        wait(futures.values(), 1.5 * PATIENCE_S)
        for cell, future in futures.items():
            failure = future.exception() if future.done() else "it hangs"
            if failure and cell in self.cells:
                print(f"FAIL: {TROUBLE}/{OPTIONS}/{cell.name}: {what}: {cell.with_last_errors(failure)}")
                cell.print_logs()
                cell.switch_off()
                self.cells.remove(cell)

    def each(self, *steps: Callable[[Cell], object]) -> None:
        for step in steps:
            self.finish(step.__name__, self.start(step))

    def leave_room(self, room_bytes: int) -> None:
        self.finish("leave_room", self.start(lambda cell: cell.place.leave_room(room_bytes)))


RUN_OUT = Cell.grow_until_refused, Cell.keep_trying, Cell.behaves_as_on_a_full_disk
DIG_OUT = Cell.drop_table, Cell.remove_file


def limit(row: Row) -> None:
    """The program grows until its place is full."""
    row.leave_room(3 * MIB)
    row.each(*RUN_OUT, *DIG_OUT, Cell.await_room)


def lowered(row: Row) -> None:
    """The limit falls below the usage, after the mount was promised much room."""
    row.leave_room(100 * MIB)
    row.each(Cell.commit)
    row.leave_room(-MIB)
    row.each(Cell.await_no_room, *RUN_OUT, *DIG_OUT, Cell.await_room)


def least_free_bytes() -> int:
    """Over three seconds, since a node takes room for a moment whenever it rewrites table files."""
    samples: list[int] = []
    for _ in range(30):
        samples += map(free_bytes, DISKS)
        time.sleep(0.1)
    return min(samples)


def full(row: Row) -> None:
    """Another volume fills the cluster, and keeps its data. It also takes what the nodes free by themselves."""
    for disk in DISKS:
        leave_free(disk, 200 * MIB)
    with LocalMachine() as machine:
        filler = f"{machine.mount('filler').wait().path}/file"
        for steps in RUN_OUT, [Cell.restart_without_room], DIG_OUT:
            fill(filler)
            row.each(*steps)
        wait_until(lambda: not row.cells or least_free_bytes() > LOW_WATER_BYTES + 3 * MIB * len(row.cells),
                   "the nodes give the space back")
        row.each(Cell.await_room, Cell.go_on)
    for disk in DISKS:
        os.unlink(f"{disk}/other")


def taken(row: Row, left_bytes: int = 40 * MIB) -> None:
    """Another program takes the nodes' disks for a moment, and a part of their reserve. So overwrites may fail, too."""
    with dictated_free(left_bytes, *DISKS):
        wait_until(lambda: not has_room(SHARED), "the cluster refuses writes")
        futures = row.start(Cell.try_growing)
        wait(futures.values(), 10)  # A program may wait for room.
    row.finish("without room", futures)
    row.each(Cell.await_room)


def exhausted(row: Row) -> None:
    """It takes even the room for write-back, which then waits."""
    taken(row, 8 * MIB)


def outage(row: Row) -> None:
    """The nodes stand still for longer than a lease. Write-back and commits begin when the mounts have noticed it."""
    def set_timeout(option: str) -> None:
        if "timeout" in OPTIONS:
            row.finish(option, row.start(lambda cell: cell.place.set_option(option)))

    pages = {cell: cell.pages() for cell in row.cells}
    for pid in NODES:
        os.kill(pid, signal.SIGSTOP)
    set_timeout("timeout=1")
    time.sleep(5)
    kernel = ThreadPoolExecutor(len(NAMES))
    evictions = {cell: kernel.submit(pages[cell].evict) for cell in row.cells}
    wait(evictions.values(), 2)
    acknowledged = {cell: len(cell.acknowledged) for cell in row.cells}
    commits = row.start(Cell.try_commit if "timeout" in OPTIONS else Cell.commit)
    time.sleep(4)
    early = [cell.name for cell in row.cells if len(cell.acknowledged) > acknowledged[cell]]
    set_timeout(TIMEOUT)
    for pid in NODES:
        os.kill(pid, signal.SIGCONT)
    row.finish("evict", evictions)
    row.finish("commit", commits)
    row.each(Cell.restart_after_errors)
    assert not early, f"commits are acknowledged without the cluster: {early}"


TROUBLES = {"ext4": limit} | {trouble.__name__: trouble for trouble in (limit, lowered, full, taken, exhausted, outage)}


def main() -> bool:
    row, begin = Row(), time.monotonic()
    try:
        row.each(Cell.begin)
        TROUBLES[TROUBLE](row)
        row.each(Cell.go_on, Cell.audit_on_a_new_mount)
    finally:
        for cell in row.cells:
            cell.switch_off()
    for cell in row.cells:
        print(f"ok: {TROUBLE}/{OPTIONS}/{cell.name}: {len(cell.acknowledged)} commits, {cell.crashes} crashes,",
              f"{len(cell.errors)} errors", *(f"({error[-70:]})" for error in cell.errors[:1]))
    print(f"{TROUBLE}/{OPTIONS}: {time.monotonic() - begin:.0f} s")
    return len(row.cells) == len(NAMES)


sys.exit(not main())
