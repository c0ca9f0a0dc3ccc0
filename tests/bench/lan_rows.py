"""The measurements of lan.sh. Each one measures one system once, and returns its figures by name."""
import contextlib
import functools
import json
import os
import random
import re
import statistics
import tempfile
import threading
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checked import expect_file, write_whole
from everyday_programs import AS_NOBODY, PGBENCH_CLIENTS, postgres
from everyday_rows import expect
from lan_systems import MIB, NEIGHBOUR, Costs, Ext4, System, Volume, drop_pages, processor_seconds, sh, until

Figures = dict[str, float]
PAGE = 8192
STRIPE = 128 * 1024  # A cold run reads one page of each stripe, so no read hits a block that another read has cached.
IDLE_VOLUMES = 30


def fio_job(options: str) -> dict:
    """Returns fio's report. The data do not compress."""
    output = sh(f"fio --output-format=json --name=row --thread --fallocate=none --refill_buffers {options}")
    return json.loads(output[output.index("{"):])["jobs"][0]


def fio(options: str) -> tuple[int, float]:
    """Returns the bytes, and the bytes per second."""
    job = fio_job(options)
    side = max(job["read"], job["write"], key=lambda side: side["io_bytes"])
    return side["io_bytes"], side["bw_bytes"]


def copy_job(mib: int) -> str:
    return f"--size={mib}M --create_on_open=1 --rw=write --bs=1M"


def copy(path: str, mib: int) -> float:
    return fio(f"--filename={path} {copy_job(mib)} --end_fsync=1")[1] / 1e6


@functools.cache
def digest_after(work: str, *jobs: str) -> str:
    """The MD5 sum of a local file that these fio jobs have written. fio's data depend only on the job."""
    with tempfile.TemporaryDirectory(dir=work) as directory:
        for job in jobs:
            fio(f"--filename={directory}/file {job}")
        return sh(f"md5sum <{directory}/file")


def verify(path: str, options: Namespace, *jobs: str) -> None:
    """Fails unless the file has the jobs' data. The jobs must have written the whole file."""
    drop_pages(path)
    if sh(f"md5sum <{path}") != digest_after(options.work, *jobs):
        raise OSError(f"{path} does not hold what was written")


def write(system: System, options: Namespace) -> Figures:
    """The first round writes `big`, for the other rows. No file is removed, because that would burden later rounds."""
    path, size = f"{system.top}/big{len(system.samples.get('write', [])) or ''}", options.mib * MIB
    system.settle()
    with Costs(system) as costs:
        rate = copy(path, options.mib)
        system.settle()  # The costs include what the servers write after the fsync.
    verify(path, options, copy_job(options.mib))
    figures = {"write": rate, "write_processor": costs.processor_seconds / size,
               "write_written": max(costs.written) / size}
    if not isinstance(system, Ext4):
        figures |= {"write_share": 8 * rate / options.mbit, "write_link": max(costs.links) / size}
    return figures


def push_out(system: System, options: Namespace) -> Figures:
    """Writes a compressible filler. A restarted node replays the end of its log into memory, and must find the filler
    there instead of the data that are to be read cold."""
    if isinstance(system, Volume):
        sh(f"yes | dd of=$(mktemp -p {system.home}/admin) bs=1M count=64 iflag=fullblock conv=fsync")
    return {}


def cold(system: System, options: Namespace, name: str, unit: float, job: str) -> Figures:
    """The rate in units per second. The costs are for each byte read."""
    system.make_cold()
    with Costs(system) as costs:
        size, rate = fio(f"--runtime={options.seconds} {job}")
    return {name: rate / unit, f"{name}_processor": costs.processor_seconds / size,
            f"{name}_disk": sum(costs.read) / size, f"{name}_link": sum(costs.links) / 2 / size}


def read(system: System, options: Namespace) -> Figures:
    return cold(system, options, "read", 1e6, f"--filename={system.top}/big --size={options.mib}M --rw=read --bs=1M")


def pages(system: System, options: Namespace, age: str, depth: int) -> Figures:
    chance, path = random.Random(depth), f"{system.top}/big"
    reads = [f"{path} read {start + chance.randrange(0, STRIPE, PAGE)} {PAGE}"
             for start in range(0, options.mib * MIB, STRIPE)]
    chance.shuffle(reads)
    log = Path(system.home, "reads")
    log.write_text("\n".join(["fio version 2 iolog", f"{path} add", f"{path} open", *reads, ""]))
    engine = "psync" if depth == 1 else f"libaio --iodepth={depth}"
    return cold(system, options, f"{age}{depth}", PAGE, f"--read_iolog={log} --direct=1 --ioengine={engine}")


def overwrite(system: System, options: Namespace) -> Figures:
    for seed in range(3):  # fio's map of blocks makes each pass write each page once.
        job = (f"--size={options.mib}M --rw=randwrite --bs={PAGE} --randseed={seed + 1}"
               " --direct=1 --ioengine=libaio --iodepth=16 --end_fsync=1")
        fio(f"--filename={system.top}/big {job}")
    verify(f"{system.top}/big", options, job)
    return {}


def space(system: System, options: Namespace) -> Figures:
    other_files = len(system.samples["write"]) - 1
    return {name: max(disk.bytes_used(with_log) for disk in system.disks) / (options.mib * MIB) - other_files
            for name, with_log in (("space", False), ("space_with_log", True))}


def median_fsync_ms(path: str, is_over: Callable[[], bool]) -> float:
    times: list[float] = []
    record = os.urandom(512)
    with open(path, "xb", buffering=0) as file:
        while not times or not is_over():
            start = time.perf_counter()
            write_whole(file.fileno(), record)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - start)
            time.sleep(0.02)
    expect_file(path, [record] * len(times))
    return statistics.median(times) * 1e3


def fsync(system: System, options: Namespace) -> Figures:
    """The copy runs on the third machine: into another volume, or through another mount of a peer."""
    other, log = tempfile.mkdtemp(dir=system.mount("other", NEIGHBOUR)), f"{tempfile.mkdtemp(dir=system.top)}/log"
    end = time.monotonic() + options.seconds / 2
    figures = {"fsync": median_fsync_ms(log, lambda: time.monotonic() > end)}
    figures["copy"] = copy(f"{other}/alone", options.mib // 2)
    system.settle()
    with ThreadPoolExecutor() as pool:
        beside = pool.submit(copy, f"{other}/beside", options.mib // 2)
        until("copy", lambda: beside.done() or os.path.getsize(f"{other}/beside"))
        figures["fsync_beside"] = median_fsync_ms(f"{log}-beside", beside.done)
    figures["copy_beside"] = beside.result()
    for name in "alone", "beside":
        verify(f"{other}/{name}", options, copy_job(options.mib // 2))
    system.unmount("other")
    return figures


def idle(system: System, options: Namespace) -> Figures:
    if not isinstance(system, Volume):
        return {}
    names = [f"idle{i}" for i in range(IDLE_VOLUMES - 1)]  # `bench` is idle, too.
    for i, name in enumerate(names):
        Path(system.mount(name, i % 3), "file").write_text(name)
    time.sleep(options.seconds)
    processes = system.nodes + [system.mounts[name] for name in names + ["bench"]]
    pids = [process.pid for process in processes]
    before, start = sum(map(processor_seconds, pids)), time.monotonic()
    time.sleep(2 * options.seconds)
    share = (sum(map(processor_seconds, pids)) - before) / (time.monotonic() - start)
    for name in names:
        system.unmount(name)
    return {"idle": 100 * share}


@functools.cache
def database_source(work: str, scale: int) -> str:
    data, as_nobody = f"{work}/postgres/data", "cd / && " + " ".join(AS_NOBODY)
    sh(f"install -d -o nobody {work}/postgres && {as_nobody} initdb --no-sync -A trust -U bench {data}"
       f" && echo 'shared_buffers = 16MB' >>{data}/postgresql.conf")
    with postgres(work, data) as client:
        client("sh", "-c", f"pgbench -i -q -s {scale} 2>&1")
    sh(f"{as_nobody} pg_resetwal {data}")  # Drops the WAL of the import, which is as large as the tables.
    return data


def database_copy(system: System, options: Namespace) -> Figures:
    sh(f"install -d -o nobody {system.home}/postgres && cp -a {database_source(options.work, options.scale)}"
       f" {system.top}/database && find {system.top}/database -type f -size +1M -exec sync {{}} +")
    return {}


@contextlib.contextmanager
def repeating(seconds: float, action: Callable[[], object]) -> Iterator[None]:
    stop = threading.Event()

    def repeat() -> None:
        while not stop.wait(seconds):
            action()

    with ThreadPoolExecutor() as pool:
        thread = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        thread.result()


def trimming(systems: list[System]) -> contextlib.AbstractContextManager:
    """Returns free blocks to the host during ageing. Else each image would grow by every byte written to it."""
    return repeating(15, lambda: [sh(f"fstrim {disk.path}") for system in systems for disk in system.disks])


def small_page_cache(system: System) -> contextlib.AbstractContextManager:
    """Keeps only the last two seconds' pages of the large tables and of the servers' files in the page cache."""
    tables = sh(f"find {system.top}/database/base -type f -size +1M").split()
    disks = [] if isinstance(system, Ext4) else [disk.path for disk in system.disks]
    return repeating(2, lambda: drop_pages(*tables, *disks, above_kib=256))


def pgbench(system: System, name: str, seconds: float, *arguments: str) -> Figures:
    """Runs pgbench. The costs are for each transaction, and include PostgreSQL's last checkpoint."""
    with Costs(system) as costs:
        with postgres(system.home, f"{system.top}/database") as client, small_page_cache(system):
            output = client("pgbench", "-n", "-c", str(PGBENCH_CLIENTS), "-T", str(max(1, round(seconds))), *arguments)
        system.settle()
    count, rate = map(float, re.findall(r"(?:actually processed:|tps =) ([\d.]+)", output))
    figures = {name: rate, f"{name}_count": count, f"{name}_read": sum(costs.read) / count,
               f"{name}_processor": costs.processor_seconds / count}
    figures |= {f"{name}_written{i}": written / count for i, written in enumerate(costs.written)}
    total = count + sum(sum(counts) for key, counts in system.samples.items() if key.endswith("_count"))
    with postgres(system.home, f"{system.top}/database") as client:
        expect("the transactions, and whether the books balance", client("psql", "-Atc", """select count(*),
            sum(delta) = (select sum(bbalance) from pgbench_branches) from pgbench_history"""), f"{total:.0f}|t\n")
    return figures


def pgbench_cold(system: System, options: Namespace, name: str) -> Figures:
    system.make_cold()
    return pgbench(system, name, 5 * options.seconds)


def pgbench_ageing(system: System, options: Namespace) -> Figures:
    return pgbench(system, "ageing", 60 * options.minutes, *([f"--rate={options.tps}"] if options.tps else []))
