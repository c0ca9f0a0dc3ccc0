"""The rows of a guest's disk for lan.sh. fio uses an image as QEMU does with cache=none: O_RDWR, O_DIRECT, and locks.

Each system gets the same requests with the same data, so all images must end up equal to one local file.
"""
import contextlib
import fcntl
import os
import struct
from argparse import Namespace
from collections.abc import Iterator
from typing import NamedTuple

from lan_rows import Figures, copy, copy_job, fio_job, verify
from lan_systems import MIB, Costs, System, drop_pages

BLOCK = 4096
QEMU_LOCKS = (100, 101, 201, 203)  # It reads and writes the image, and lets nobody else write or resize it.


class Load(NamedTuple):
    title: str
    size: int  # Of a request. Blocks are at random places, and larger requests are sequential.
    depth: int
    read_percent: int
    parts: int  # A round touches one of so many parts of the image, so few requests can hit a cache.
    flushes: bool = False
    clustered: bool = False  # The blocks are every second one of a range.


# The sequential writes come before the random ones, because they would hide the loss of those.
LOADS = {
    "guest_read1": Load("random reads of 4 KiB, depth 1", BLOCK, 1, 100, 128),
    "guest_read16": Load("random reads of 4 KiB, depth 16", BLOCK, 16, 100, 64),
    "guest_scan": Load("sequential reads of 1 MiB, depth 4", MIB, 4, 100, 8),
    "guest_stream": Load("sequential writes of 1 MiB, depth 4", MIB, 4, 0, 8),
    "guest_near": Load("writes of 4 KiB, 8 KiB apart, depth 16", BLOCK, 16, 0, 32, clustered=True),
    "guest_write1": Load("random writes of 4 KiB, depth 1", BLOCK, 1, 0, 32),
    "guest_write16": Load("random writes of 4 KiB, depth 16", BLOCK, 16, 0, 32),
    "guest_flush": Load("random writes of 4 KiB, each with a flush", BLOCK, 1, 0, 256, flushes=True),
    "guest_mixed": Load("70 % reads and 30 % writes of 4 KiB, depth 16", BLOCK, 16, 70, 64),
}


def job_of(options: Namespace, name: str, turn: int) -> str:
    """The options of fio that decide the requests and their data. A mix of 100 % reads opens the file with O_RDWR."""
    load = LOADS[name]
    amount = options.image_mib * MIB // load.parts
    if load.clustered:
        start = options.image_mib * MIB - 2 * amount * (1 + turn % (load.parts // 2))
        places = f"--rw=write:{BLOCK} --offset={start} --size={2 * amount} --io_size={amount}"
    elif load.size == BLOCK:
        places = f"--rw=randrw --size={options.image_mib}M --io_size={amount}"
    else:
        places = f"--rw=rw --offset={turn % load.parts * amount} --size={amount}"
    seed = 1 + turn * len(LOADS) + list(LOADS).index(name)
    engine = "psync --fdatasync=1" if load.flushes else f"{options.engine} --iodepth={load.depth}"
    return (f"{places} --bs={load.size} --rwmixread={load.read_percent} --randrepeat=0 --randseed={seed}"
            f" --ioengine={engine}")


@contextlib.contextmanager
def locked(path: str) -> Iterator[None]:
    """fio cannot take these locks, so another descriptor holds them. That descriptor must not be a second writer."""
    with open(path) as file:
        for byte in QEMU_LOCKS:
            fcntl.fcntl(file, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, byte, 1, 0))
        yield


def fill_image(system: System, options: Namespace) -> Figures:
    copy(f"{system.top}/image", options.image_mib)
    return {}


def use_image(system: System, options: Namespace, name: str) -> Figures:
    """Requests per second, with a last flush. The costs are for each request, and include the servers' later work."""
    path = f"{system.top}/image"
    job = job_of(options, name, len(system.samples.get(name, [])))
    drop_pages(path, *(disk.path for disk in system.disks))
    with locked(path), Costs(system) as costs:
        result = fio_job(f"--filename={path} {job} --direct=1 --end_fsync=1")
        system.settle()
    count, rate = (result["read"][key] + result["write"][key] for key in ("total_ios", "iops"))
    return {name: rate, f"{name}_processor": costs.processor_seconds / count,
            f"{name}_read": sum(costs.read) / count, f"{name}_written": max(costs.written) / count}


def verify_image(system: System, options: Namespace) -> Figures:
    jobs = [job_of(options, name, turn) for name, load in LOADS.items() if load.read_percent < 100
            for turn in range(options.rounds)]
    verify(f"{system.top}/image", options, copy_job(options.image_mib), *jobs)
    return {}
