"""growth_writers.py KIB DIRECTORY...: appends and syncs blocks in each directory until SIGTERM.

It prints KiB/s, and the mean, the median and the 99th percentile of the microseconds for one block.

The blocks compress well, so they load the links and the logs, but hardly fill the tables.
"""
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor


def write(directory: str, block: bytes, stop: threading.Event, times: list[float]) -> float:
    with open(f"{directory}/load{os.getpid()}", "wb+") as file:
        began, count = time.monotonic(), 0
        while not stop.is_set():
            start = time.monotonic()
            file.write(block)
            file.flush()
            os.fsync(file.fileno())
            times.append(time.monotonic() - start)
            count += 1
        seconds = time.monotonic() - began
        file.seek(0)
        assert all(file.read(len(block)) == block for _ in range(count))
    return count * len(block) / 1024 / seconds


def main() -> None:
    block, directories, stop = os.urandom(64) * 16 * int(sys.argv[1]), sys.argv[2:], threading.Event()
    times: list[float] = []
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    with ThreadPoolExecutor(len(directories)) as pool:
        rates = [pool.submit(write, directory, block, stop, times) for directory in directories]
        signal.sigwait([signal.SIGTERM])
        stop.set()
    total = sum(rate.result() for rate in rates)
    times.sort()
    latencies = sum(times) / len(times), times[len(times) // 2], times[len(times) * 99 // 100]
    print(round(total), *(round(seconds * 1e6) for seconds in latencies))


if __name__ == "__main__":
    main()
