"""Writes a log in each way, while tail -F and rsyslog follow it, and compares what they deliver with what was written:

    follow_programs WORK WRITERS TAIL TAIL_BESIDE RSYSLOG RSYSLOG_BESIDE

All arguments but WORK are one directory on different mounts, so that no follower has another one beside it. The mounts
named BESIDE also have an idle reader of each log."""
import fnmatch
import os
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

PATIENCE_S = 20 * int(os.environ.get("RGKVFS_TIME_FACTOR", 1))
BURST_LINES = 1500 if os.environ.get("RGKVFS_FULL") else 150  # A burst outgrows the 4 KiB of an inline file.
ROUNDS = 10 if os.environ.get("RGKVFS_FULL") else 2
RSYSLOG_HEAD = """
global(workDirectory="{work}")
main_queue(queue.workerThreads="1")
module(load="imfile" mode="inotify")
template(name="line" type="string" string="%msg%\\n")
"""
RSYSLOG_INPUT = """
input(type="imfile" file="{log}" tag="{name}" reopenOnTruncate="on")
if $syslogtag == "{name}" then action(type="omfile" file="{output}" template="line")
"""


class Log:
    """A log, the lines that were written to it, and the files to which its followers deliver them."""

    def __init__(self, directory: str, name: str) -> None:
        self.name, self.path = name, f"{directory}/{name}"
        self.lines: list[bytes] = []
        self.outputs: dict[str, Path] = {}

    def next_line(self) -> bytes:
        self.lines.append(f"line {len(self.lines) + 1:06} of the log {self.name}\n".encode())
        return self.lines[-1]

    def burst(self, write: Callable[[bytes], object]) -> None:
        """Writes lines while the followers read, and then waits for them."""
        for _ in range(BURST_LINES):
            write(self.next_line())
        self.await_followers()

    def faults(self) -> list[str]:
        """Describes each follower that has not delivered exactly the lines so far."""
        faults = []
        for follower, output in self.outputs.items():
            got = output.read_bytes().splitlines(keepends=True)
            if got != self.lines:
                counts, wanted = Counter(got), set(self.lines)
                faults.append(f"{self.name}: of {len(wanted)} lines {follower} has lost {len(wanted - set(got))}, "
                              f"doubled {sum(count > 1 for count in counts.values())} and invented "
                              f"{len(set(got) - wanted)}")
        return faults

    def await_followers(self) -> None:
        """Waits until each follower has delivered the last line, and fails unless its output is then exact."""
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end and not all(self.lines[-1] in out.read_bytes() for out in self.outputs.values()):
            time.sleep(0.05)
        faults = self.faults()
        assert not faults, "\n".join(faults)


# A writer gets its log with a few lines, which the followers have delivered. It changes or replaces only lines that
# they have delivered, since a follower can lose the others on any file system.

def through_descriptor(log: Log, flags: int) -> None:
    with open(os.open(log.path, flags), "wb", 0) as file:
        file.seek(0, os.SEEK_END)
        for _ in range(ROUNDS):
            log.burst(file.write)


def append(log: Log) -> None:
    through_descriptor(log, os.O_WRONLY | os.O_APPEND)


def write_at_end(log: Log) -> None:
    through_descriptor(log, os.O_WRONLY)


def write_at_end_rdwr(log: Log) -> None:
    through_descriptor(log, os.O_RDWR)


def reopen_for_each_line(log: Log) -> None:
    def write(line: bytes) -> None:
        with open(os.open(log.path, os.O_WRONLY), "wb", 0) as file:
            os.pwrite(file.fileno(), line, os.fstat(file.fileno()).st_size)

    log.burst(write)


def patch(log: Log) -> None:
    """Rewrites the first line in place before each new line, as a program does that keeps a header."""
    def write(line: bytes) -> None:
        os.pwrite(file.fileno(), log.lines[0], 0)
        file.write(line)

    with open(log.path, "r+b", 0) as file:
        file.seek(0, os.SEEK_END)
        log.burst(write)


def start_again(log: Log, open_new_log: Callable[[], int]) -> None:
    """Followers detect a truncation by a smaller size, so the new log has one line until they have delivered it."""
    for _ in range(ROUNDS):
        with open(open_new_log(), "wb", 0) as file:
            file.write(log.next_line())
            log.await_followers()
            log.burst(file.write)


def redirect(log: Log) -> None:
    """Writes the log as `prog >log` does."""
    start_again(log, lambda: os.open(log.path, os.O_WRONLY | os.O_TRUNC))


def rename_and_create(log: Log) -> None:
    def rotate() -> int:
        os.rename(log.path, f"{log.path}.1")
        return os.open(log.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)

    start_again(log, rotate)


def rename_over(log: Log) -> None:
    def replace() -> int:
        fd = os.open(f"{log.path}.new", os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        os.rename(f"{log.path}.new", log.path)
        return fd

    start_again(log, replace)


def copytruncate(log: Log) -> None:
    def rotate() -> int:
        shutil.copyfile(log.path, f"{log.path}.1")
        os.truncate(log.path, 0)
        return os.dup(file.fileno())

    with open(log.path, "ab", 0) as file:
        start_again(log, rotate)


WRITERS = (append, write_at_end, write_at_end_rdwr, reopen_for_each_line, patch, redirect, rename_and_create,
           rename_over, copytruncate)


class Followers(ExitStack):
    """Starts the readers of the logs, and ends them at the exit."""

    def __init__(self, work: str, logs: list[Log]) -> None:
        super().__init__()
        self.work, self.logs = Path(work), logs

    def start(self, command: list[str], stdout: Path | None = None) -> subprocess.Popen[bytes]:
        with open(self.work / "messages", "ab") as messages:
            output = self.enter_context(open(stdout, "ab")).fileno() if stdout else subprocess.PIPE
            process = self.enter_context(subprocess.Popen(command, stdout=output, stderr=messages))
        self.callback(process.kill)
        return process

    def new_output(self, log: Log, follower: str) -> Path:
        output = log.outputs[follower] = self.work / f"{log.name}.{follower.replace(' ', '-')}"
        output.touch()
        return output

    def start_idle_readers(self, directory: str) -> None:
        """Starts idle readers, each of which reads one line and keeps its log open, as a pager does."""
        for log in self.logs:
            reader = self.start(["sh", "-c", 'exec <"$0" && read -r line && echo "$line" && exec sleep infinity',
                                 f"{directory}/{log.name}"])
            assert reader.stdout and reader.stdout.readline() == log.lines[0], "an idle reader has not started"

    def start_tails(self, directory: str, follower: str) -> None:
        for log in self.logs:
            self.start(["tail", "-n", "+1", "-s", "0.05", "-F", f"{directory}/{log.name}"],
                       self.new_output(log, follower))

    def start_rsyslog(self, directory: str, follower: str) -> None:
        """Starts rsyslog with a configuration whose only inputs and outputs are files."""
        work = self.work / follower.replace(" ", "-")
        work.mkdir()
        inputs = [RSYSLOG_INPUT.format(log=f"{directory}/{log.name}", name=log.name,
                                       output=self.new_output(log, follower)) for log in self.logs]
        (work / "conf").write_text(RSYSLOG_HEAD.format(work=work) + "".join(inputs))
        self.start(["rsyslogd", "-n", "-f", f"{work}/conf", "-i", f"{work}/pid"], self.work / "messages")


def run(writer: Callable[[Log], None], log: Log) -> bool:
    try:
        log.await_followers()
        writer(log)
    except AssertionError as error:
        print(error, flush=True)
        return False
    return True


def main(work: str, directory: str, tail: str, tail_beside: str, rsyslog: str, rsyslog_beside: str) -> bool:
    """Returns True if all followers deliver each line once."""
    writers = [writer for writer in WRITERS if fnmatch.fnmatch(writer.__name__, os.environ.get("ONLY", "*"))]
    assert writers, "ONLY matches no writer"
    logs = [Log(directory, writer.__name__) for writer in writers]
    for log in logs:
        Path(log.path).write_bytes(b"".join(log.next_line() for _ in range(10)))
    with Followers(work, logs) as followers, ThreadPoolExecutor(len(logs)) as threads:
        followers.start_idle_readers(tail_beside)
        followers.start_tails(tail, "tail")
        followers.start_tails(tail_beside, "tail beside a reader")
        if shutil.which("rsyslogd"):
            followers.start_idle_readers(rsyslog_beside)
            followers.start_rsyslog(rsyslog, "rsyslog")
            followers.start_rsyslog(rsyslog_beside, "rsyslog beside a reader")
        passed = all(list(threads.map(run, writers, logs)))
    if not passed:
        print("The followers said:", *dict.fromkeys(Path(work, "messages").read_text().splitlines()), sep="\n  ")
    return passed


if __name__ == "__main__":
    sys.exit(not main(*sys.argv[1:]))
