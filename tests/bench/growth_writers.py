"""growth_writers.py KIB DIRECTORY...: appends and syncs blocks in each directory until SIGTERM, and prints KiB/s.

The blocks compress well, so they load the links and the logs, but hardly fill the tables.
"""
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor


def write(directory: str, block: bytes, stop: threading.Event) -> float:
    with open(f"{directory}/load{os.getpid()}", "wb+") as file:
        began, count = time.monotonic(), 0
        while not stop.is_set():
            file.write(block)
            file.flush()
            os.fsync(file.fileno())
            count += 1
        seconds = time.monotonic() - began
        file.seek(0)
        assert all(file.read(len(block)) == block for _ in range(count))
    return count * len(block) / 1024 / seconds


def main() -> None:
    block, directories, stop = os.urandom(64) * 16 * int(sys.argv[1]), sys.argv[2:], threading.Event()
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    with ThreadPoolExecutor(len(directories)) as pool:
        rates = [pool.submit(write, directory, block, stop) for directory in directories]
        signal.sigwait([signal.SIGTERM])
        stop.set()
    print(round(sum(rate.result() for rate in rates)))


if __name__ == "__main__":
    main()
