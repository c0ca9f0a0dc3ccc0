"""The rows of a guest's disk for lan.sh. fio uses an image as QEMU does with cache=none: O_RDWR, O_DIRECT, and locks.

Each system gets the same requests with the same data, so each image must end up equal to a local file.
"""
import contextlib
import fcntl
import os
import struct
from argparse import Namespace
from collections.abc import Iterator
from typing import NamedTuple

from lan_rows import Figures, copy_job, fio_job, verify
from lan_systems import CLIENT, MIB, Costs, System, drop_pages

BLOCK = 4096
QEMU_LOCKS = (100, 101, 201, 203)  # It reads and writes the image, and lets nobody else write or resize it.
AGEING_SEED = 1 << 30  # With the seed of a load, that load would read only overwritten blocks.


class Load(NamedTuple):
    title: str
    size: int  # Of a request. Blocks are at random places, and larger requests are sequential.
    depth: int
    read_percent: int
    parts: int  # A round touches one of so many parts of the image, so few requests can hit a cache.
    flushes: bool = False
    clustered: bool = False  # The blocks are every second one of a range.


class Image(NamedTuple):
    title: str
    loads: list[str]
    aim: str = "ahead of both peers"
    aged: bool = False
    data: str = ""  # The options of fio for the data of all writes. By default they do not compress.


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
# The mixed load comes last, because its writes age the image.
READS = ["guest_read1", "guest_read16", "guest_scan", "guest_mixed"]
# The sequential writes come before the random ones, because they would hide the loss of those.
WRITES = ["guest_stream", "guest_near", "guest_write1", "guest_write16", "guest_flush"]
IMAGES = {
    "fresh": Image("fresh image", READS, aim="1.3 times the faster peer"),
    "aged": Image("aged image", READS, aged=True),
    "compressible": Image("compressible image", READS, data="--buffer_compress_percentage=50"),
    "writes": Image("image for writes", WRITES),
}


def filling_jobs(options: Namespace, image: str) -> list[str]:
    """The jobs of fio that make the image. When fio ages it, its map of blocks keeps it from writing one twice."""
    jobs = [copy_job(options.image_mib)]
    if IMAGES[image].aged:
        amount = options.image_mib * MIB // BLOCK // 3 * BLOCK
        jobs.append(f"--rw=randwrite --size={options.image_mib}M --io_size={amount} --bs={BLOCK} --randrepeat=0"
                    f" --randseed={AGEING_SEED} --direct=1 --ioengine=libaio --iodepth=16")
    return [f"{job} {IMAGES[image].data}" for job in jobs]


def job_of(options: Namespace, image: str, name: str, turn: int) -> str:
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
            f" --ioengine={engine} {IMAGES[image].data}")


@contextlib.contextmanager
def locked(path: str) -> Iterator[None]:
    """fio cannot take these locks, so another descriptor holds them. That descriptor must not be a second writer."""
    with open(path) as file:
        for byte in QEMU_LOCKS:
            fcntl.fcntl(file, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, byte, 1, 0))
        yield


def fill_image(system: System, options: Namespace, image: str) -> Figures:
    """Makes the image, and mounts the client again, so that no read finds the written blocks in the client's cache."""
    for job in filling_jobs(options, image):
        fio_job(f"--filename={system.top}/{image} {job} --end_fsync=1")
    system.unmount("bench")
    system.mount("bench", CLIENT)
    return {}


def use_image(system: System, options: Namespace, image: str, name: str) -> Figures:
    """Requests per second, with a last flush. The costs are for each request, and include the servers' later work."""
    path, row = f"{system.top}/{image}", f"{image}_{name}"
    job = job_of(options, image, name, len(system.samples.get(row, [])))
    drop_pages(path, *(disk.path for disk in system.disks))
    with locked(path), Costs(system) as costs:
        result = fio_job(f"--filename={path} {job} --direct=1 --end_fsync=1")
        system.settle()
    count, rate = (result["read"][key] + result["write"][key] for key in ("total_ios", "iops"))
    return {row: rate, f"{row}_processor": costs.processor_seconds / count,
            f"{row}_read": sum(costs.read) / count, f"{row}_written": max(costs.written) / count}


def verify_image(system: System, options: Namespace, image: str) -> Figures:
    jobs = [job_of(options, image, name, turn) for name in IMAGES[image].loads if LOADS[name].read_percent < 100
            for turn in range(options.rounds)]
    verify(f"{system.top}/{image}", options, *filling_jobs(options, image), *jobs)
    return {}
