"""Runs seeded steps of writers and readers, one after the other, and checks each result (follow_model_rule.py):

    follow_model shared|ext4 A B SEED…       A and B are one directory on two mounts"""
import contextlib
import multiprocessing
import os
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from multiprocessing.connection import Connection
from random import Random
from typing import Any

from follow_model_rule import File, View
from inotify_help import Watcher

STEPS = int(os.environ.get("STEPS", 100))
STEPS_SHOWN = int(os.environ.get("STEPS_SHOWN", 30))
WITHOUT = set(os.environ.get("WITHOUT", "").split())
NAME, ROTATED = "log", "log.1"
# The largest write of a seed. Files of up to 4 KiB are stored inline, and a write of over 1 MiB is sent in parts.
SCALES = 300, 3000, 150_000, 300, 20_000, 2_500_000
PIECE_BYTES_MAX = 500_000
DESCRIPTORS_MAX = 5


def by_sendfile(fd: int, count: int) -> bytes:
    with open(os.memfd_create("copy"), "rb", 0) as copy:
        return os.pread(copy.fileno(), os.sendfile(copy.fileno(), fd, None, count), 0)


def size_of(fd: int) -> int:
    return os.fstat(fd).st_size


def copy_file(source: str, target: str) -> bytes:
    with open(source, "rb") as original, open(target, "wb") as copy:
        copy.write(data := original.read())
    return data


def serve(connection: Connection) -> None:
    while True:
        function, arguments = connection.recv()
        try:
            connection.send(function(*arguments))
        except OSError as error:
            connection.send(error)


class Program:
    """A process that makes the calls that it is sent, in one directory."""

    def __init__(self, label: str, directory: str) -> None:
        self.label, self.directory = label, directory
        self.views: list[View] = []
        self.connection, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(target=serve, args=(theirs,), daemon=True)
        self.process.start()
        theirs.close()

    def path(self, name: str = NAME) -> str:
        return f"{self.directory}/{name}"

    def call(self, function: Callable[..., Any], *arguments: Any) -> Any:
        self.connection.send((function, arguments))
        result = self.connection.recv()
        assert not isinstance(result, OSError), f"{function.__name__} of {self.label} fails: {result}"
        return result

    def end(self) -> None:
        self.process.kill()
        self.process.join()
        self.process.close()
        self.connection.close()


@dataclass(eq=False)
class Descriptor:
    program: Program
    fd: int
    file: File
    flags: int
    position: int = 0
    has_read: bool = False  # Its fstat then keeps the kernel's size, which readers of a replaced version need.
    met_rdwr: bool = False  # Its mount has had the file open with O_RDWR meanwhile.

    def __str__(self) -> str:
        return f"{self.program.label} fd {self.fd} ({self.file.label})"


def flag_names(flags: int) -> str:
    return "|".join(name for name in ("O_WRONLY", "O_RDWR", "O_APPEND", "O_TRUNC") if flags & getattr(os, name))


class Run:
    def __init__(self, keeps: bool, tops: list[str], seed: int, counts: Counter[str]) -> None:
        self.keeps, self.counts, self.random = keeps, counts, Random(seed)
        self.scale = SCALES[seed % len(SCALES)]
        self.history: list[str] = []
        a, b = self.directories = [f"{top}/seed{seed}" for top in tops]
        os.mkdir(a)
        self.writers = [Program("writer@a", a), Program("writer@b", b)]
        self.loggers = [Program("logger@a", a), Program("logger@b", b)]
        self.readers = [Program(f"reader{number}@{mount}", a if mount == "a" else b)
                        for number, mount in enumerate(self.random.choice(["b", "ab", "bb", "abb", "aabb"]), 1)]
        self.views: dict[Descriptor, View] = {}
        self.log: Descriptor | None = None  # A writer's long-lived descriptor.
        self.watchers: dict[str, Watcher] = {}
        self.files = 0
        self.file = self.new_file()  # The file that has the name.
        self.changes = self.choose({self.append: 3, self.write_at_end: 3, self.patch: 4, self.write_log: 5,
                                    self.truncate: 1.5, self.empty: 1, self.put: 4, self.rename_over: 0.5,
                                    self.rotate: 0.5, self.copytruncate: 1})
        self.looks = self.choose({self.read: 5, self.pread: 4, self.reread: 1, self.sendfile: 2, self.fstat: 4,
                                  self.seek_end: 0.7, self.read_to_end: 2, self.disturbed_pass: 1.5, self.inotify: 0.7})

    def choose(self, weights: dict[Any, float]) -> dict[Any, float]:
        """Makes some kinds of steps rare in this seed, so that the other kinds are combined more often."""
        varied = {step: weight * self.random.choice([0.1, 1, 1]) for step, weight in weights.items()}
        return {step: weight for step, weight in varied.items() if step.__name__ not in WITHOUT}

    def pick(self, weights: dict[Any, float]) -> Any:
        return self.random.choices(list(weights), list(weights.values()))[0]

    def note(self, text: str) -> None:
        self.history.append(text)

    def note_state(self, file: File) -> None:
        self.history[-1] += f" -> {file.label} has {file.describe({file.newest})}"

    def new_file(self) -> File:
        self.files += 1
        return File(f"file{self.files}")

    def some_size(self) -> int:
        size = self.random.randint(1, self.random.choice([40, self.scale, self.scale]))
        return size + -size % 4096 if self.scale > 4096 and self.random.random() < 0.2 else size

    def some_bytes(self) -> bytes:
        return self.random.randbytes(self.some_size())

    def some_access(self) -> int:
        return os.O_RDWR if self.random.random() < 0.3 and "rdwr" not in WITHOUT else os.O_WRONLY

    def readers_beside(self, descriptor: Descriptor) -> list[Descriptor]:
        """Returns the other descriptors that read this file on the same mount."""
        return [other for other in self.views if other is not descriptor and other.file is descriptor.file
                and other.program.directory == descriptor.program.directory]

    def owns_kernel_size(self, descriptor: Descriptor) -> bool:
        """True unless the kernel keeps the file's one size and one set of pages for another descriptor's sendfile."""
        return not any(self.views[other].has_pages for other in self.readers_beside(descriptor))

    def copying_call(self, descriptor: Descriptor) -> Callable[..., bytes]:
        """Returns sendfile if the kernel's pages belong to this descriptor alone, and otherwise read."""
        yields = descriptor.has_read and any(any(map(descriptor.file.is_replaced, self.views[other].states))
                                             for other in self.readers_beside(descriptor))
        is_alone = self.owns_kernel_size(descriptor) and not descriptor.met_rdwr and not yields
        return by_sendfile if is_alone and "sendfile" not in WITHOUT else os.read

    # The writers' calls. Each step ends with fsync or close, so its change is acknowledged.

    def open_to_write(self, program: Program, flags: int, file: File, name: str = NAME) -> Descriptor:
        self.note(f"{program.label}: open {name} {flag_names(flags)}")
        descriptor = Descriptor(program, program.call(os.open, program.path(name), flags | os.O_CREAT), file, flags)
        for reader in self.readers_beside(descriptor):
            reader.met_rdwr |= bool(flags & os.O_RDWR)
        if flags & os.O_TRUNC:
            file.truncate(0)
        return descriptor

    def write(self, descriptor: Descriptor, offset: int | None = None, is_value: bool = False) -> None:
        """Writes random bytes: with pwrite at the offset, or without an offset at the descriptor's position."""
        program, file, data = descriptor.program, descriptor.file, self.some_bytes()
        if descriptor.flags & os.O_APPEND:
            descriptor.position = len(file.data)
        if not is_value:  # A longer write would be stored in steps, and an idle reader could keep one of those.
            data = data[:PIECE_BYTES_MAX]
        if offset is None:
            offset = descriptor.position
            self.note(f"{descriptor}: write {len(data)} at {offset}")
            written = program.call(os.write, descriptor.fd, data)
            descriptor.position += len(data)
        else:
            self.note(f"{descriptor}: pwrite {len(data)} at {offset}")
            written = program.call(os.pwrite, descriptor.fd, data, offset)
        assert written == len(data), f"only {written} bytes were written"
        file.write(offset, data)

    def finish(self, descriptor: Descriptor, call: Callable[[int], None] = os.close) -> None:
        self.history[-1] += f"; {call.__name__}"
        descriptor.program.call(call, descriptor.fd)
        self.note_state(descriptor.file)

    def write_value(self, writer: Program, file: File, name: str = NAME) -> None:
        """Opens with O_TRUNC, writes once or twice, and closes. No reader may see a part, so it is a single state."""
        first = len(file.states)
        descriptor = self.open_to_write(writer, os.O_WRONLY | os.O_TRUNC, file, name)
        for _ in range(self.random.randint(1, 2)):
            self.write(descriptor, is_value=True)
        del file.states[first:-1]
        self.finish(descriptor)

    # The writers' steps.

    def append(self, writer: Program) -> None:
        descriptor = self.open_to_write(writer, self.some_access() | os.O_APPEND, self.file)
        self.write(descriptor)
        self.finish(descriptor)

    def write_at_end(self, writer: Program) -> None:
        descriptor = self.open_to_write(writer, self.some_access(), self.file)
        if self.random.random() < 0.5:
            self.write(descriptor, len(self.file.data))
        else:
            descriptor.position = writer.call(os.lseek, descriptor.fd, 0, os.SEEK_END)
            assert descriptor.position == len(self.file.data), f"a writer's SEEK_END gives {descriptor.position}"
            self.write(descriptor)
        self.finish(descriptor)

    def patch(self, writer: Program) -> None:
        descriptor = self.open_to_write(writer, self.some_access(), self.file)
        self.write(descriptor, self.random.choice([0, *[self.random.randint(0, len(self.file.data))] * 3]))
        self.finish(descriptor)

    def write_log(self, writer: Program) -> None:
        """Writes through the descriptor of `prog >log`, `prog >>log` or `prog <>log`, which outlives other changes."""
        if self.log and self.random.random() < 0.15:
            self.note(f"{self.log}: no more writes")
            self.finish(self.log)
            self.log = None
        if not self.log:
            flags = self.some_access() | self.random.choice([os.O_TRUNC, os.O_TRUNC, os.O_APPEND, 0])
            self.log = self.open_to_write(self.loggers[self.writers.index(writer)], flags, self.file)
        self.write(self.log, None if self.log.flags & (os.O_TRUNC | os.O_APPEND) else len(self.log.file.data))
        self.finish(self.log, os.fsync)

    def truncate_to(self, writer: Program, size: int) -> None:
        if self.random.random() < 0.5:
            self.note(f"{writer.label}: truncate {NAME} to {size}")
            writer.call(os.truncate, writer.path(), size)
            self.file.truncate(size)
            self.note_state(self.file)
        else:
            descriptor = self.open_to_write(writer, self.some_access(), self.file)
            self.note(f"{descriptor}: ftruncate to {size}")
            writer.call(os.ftruncate, descriptor.fd, size)
            self.file.truncate(size)
            self.finish(descriptor)

    def truncate(self, writer: Program) -> None:
        self.truncate_to(writer, self.random.randint(1, len(self.file.data) * 3 // 2 + 1))

    def empty(self, writer: Program) -> None:
        self.truncate_to(writer, 0)

    def put(self, writer: Program) -> None:
        self.write_value(writer, self.file)

    def rename(self, writer: Program, old: str, new: str) -> None:
        self.note(f"{writer.label}: rename {old} to {new}")
        writer.call(os.rename, writer.path(old), writer.path(new))

    def rename_over(self, writer: Program) -> None:
        self.file = self.new_file()
        self.write_value(writer, self.file, "new")
        self.rename(writer, "new", NAME)

    def rotate(self, writer: Program) -> None:
        self.rename(writer, NAME, ROTATED)
        self.file = self.new_file()
        self.finish(self.open_to_write(writer, os.O_WRONLY, self.file))

    def copytruncate(self, writer: Program) -> None:
        self.note(f"{writer.label}: copy {NAME}")
        assert writer.call(copy_file, writer.path(), writer.path("copy")) == self.file.data, "the copy differs"
        self.truncate_to(writer, 0)

    # The readers' calls.

    def open_to_read(self) -> None:
        if len(self.views) == DESCRIPTORS_MAX:
            self.close(self.random.choice(list(self.views)))
        reader = self.random.choice(self.readers)
        if "reopen" in WITHOUT or self.random.random() < 0.6:
            for descriptor in [each for each in self.views if each.program is reader and each.file is self.file]:
                self.close(descriptor)
        self.note(f"{reader.label}: open {NAME} O_RDONLY")
        descriptor = Descriptor(reader, reader.call(os.open, reader.path(), os.O_RDONLY), self.file, os.O_RDONLY)
        self.history[-1] += f" = fd {descriptor.fd}"
        log = self.log
        descriptor.met_rdwr = bool(log and log.flags & os.O_RDWR and log.program.directory == reader.directory)
        self.views[descriptor] = View(self.file, reader.views, self.keeps, self.counts)

    def close(self, descriptor: Descriptor) -> None:
        self.note(f"{descriptor}: close")
        descriptor.program.call(os.close, descriptor.fd)
        descriptor.program.views.remove(self.views.pop(descriptor))

    def get(self, descriptor: Descriptor, call: Callable[..., bytes], count: int, *offset: int) -> bytes:
        """Reads with that call, at the offset if there is one, and checks the result."""
        if call is by_sendfile:  # The kernel answers from its own size and pages, which only fstat brings up to date.
            self.get_size(descriptor, seeks=False)
        start = offset[0] if offset else descriptor.position
        self.note(f"{descriptor}: {call.__name__.removeprefix('by_')} {count} at {start}")
        data = descriptor.program.call(call, descriptor.fd, count, *offset)
        self.history[-1] += f" = {len(data)} bytes"
        self.views[descriptor].check_read(start, count, data, call is by_sendfile)
        descriptor.has_read = True
        descriptor.position += 0 if offset else len(data)
        return data

    def get_size(self, descriptor: Descriptor, seeks: bool) -> int:
        self.note(f"{descriptor}: {'lseek SEEK_END' if seeks else 'fstat'}")
        program, fd = descriptor.program, descriptor.fd
        size = program.call(os.lseek, fd, 0, os.SEEK_END) if seeks else program.call(size_of, fd)
        self.history[-1] += f" = {size}"
        self.views[descriptor].check_size(size, seeks)
        return size

    # The readers' steps.

    def read(self, descriptor: Descriptor) -> None:
        self.get(descriptor, os.read, self.some_size())

    def sendfile(self, descriptor: Descriptor) -> None:
        self.get(descriptor, self.copying_call(descriptor), self.some_size())

    def pread(self, descriptor: Descriptor) -> None:
        self.get(descriptor, os.pread, self.some_size(), self.random.randint(0, len(descriptor.file.data)))

    def reread(self, descriptor: Descriptor) -> None:
        descriptor.position = descriptor.program.call(os.lseek, descriptor.fd, 0, os.SEEK_SET)
        self.read(descriptor)

    def fstat(self, descriptor: Descriptor) -> None:
        """Gets the size, and often checks it at once with a read across that end."""
        if any(self.views[other].has_pages for other in self.readers_beside(descriptor)
               if other.program is descriptor.program):
            return  # The kernel does not say which descriptor of the process is meant.
        size = self.get_size(descriptor, seeks=False)
        if self.random.random() < 0.5:
            self.get(descriptor, os.pread, 100, max(size - 50, 1))

    def seek_end(self, descriptor: Descriptor) -> None:
        if self.owns_kernel_size(descriptor):
            descriptor.position = self.get_size(descriptor, seeks=True)

    def read_to_end(self, descriptor: Descriptor) -> None:
        """Ends a sequential pass, as cat and a web server do."""
        call: Callable[..., bytes] = os.read
        if self.random.random() < 0.3:
            call = self.copying_call(descriptor)
        count = self.random.choice([1, 8]) * max(self.scale, 4096)
        while self.get(descriptor, call, count):
            pass

    def disturbed_pass(self, descriptor: Descriptor) -> None:
        """Reads from the beginning to the end, with a few changes after the first read."""
        self.reread(descriptor)
        for _ in range(self.random.randint(1, 3)):
            self.pick(self.changes)(self.random.choice(self.writers))
        self.read_to_end(descriptor)

    def inotify(self, descriptor: Descriptor) -> None:
        """Waits at the end for IN_MODIFY. The rule then allows only the newest state for the size and the read."""
        changes = {step: weight for step, weight in self.changes.items()
                   if step in (self.append, self.write_at_end, self.patch, self.put)}
        if descriptor.file is not self.file or not changes:
            return
        directory = descriptor.program.directory
        if directory not in self.watchers:
            self.note(f"{descriptor.program.label}: its mount gets a watch on the directory")
            self.watchers[directory] = Watcher().watch(directory)
        self.read_to_end(descriptor)
        # A mount's own events overtake those of other mounts, so only the other mount's fence ends the earlier events.
        self.watchers[directory].so_far(self.directories[1 - self.directories.index(directory)])
        self.pick(changes)(self.random.choice(self.writers))
        self.note(f"{descriptor}: wait for IN_MODIFY")
        self.watchers[directory].until(f"MODIFY {NAME}")
        self.counts["events"] += 1
        for step in self.random.sample([self.fstat, self.read], 2):
            step(descriptor)

    def step(self) -> None:
        kind = self.random.random()
        if kind < 0.1 or not self.views:
            self.open_to_read()
        elif kind < 0.35:
            self.pick(self.changes)(self.random.choice(self.writers))
        else:
            self.pick(self.looks)(self.random.choice(list(self.views)))

    def run(self) -> None:
        self.put(self.writers[0])
        for _ in range(STEPS):
            self.step()
        for descriptor in self.views:
            self.read_to_end(descriptor)
            self.reread(descriptor)

    def end(self) -> None:
        for program in self.writers + self.loggers + self.readers:
            program.end()
        for watcher in self.watchers.values():
            os.close(watcher.fd)
        for name in NAME, ROTATED, "copy":
            with contextlib.suppress(FileNotFoundError):
                os.unlink(f"{self.directories[0]}/{name}")


def main(target: str, a: str, b: str, *seeds: str) -> bool:
    """Returns True if all seeds pass."""
    counts: Counter[str] = Counter()
    failed = []
    for seed in seeds:
        run = Run(target == "shared", [a, b], int(seed), counts)
        try:
            run.run()
        except AssertionError as error:
            failed.append(seed)
            print(f"seed {seed} fails at call {len(run.history)}: {error}", *run.history[-STEPS_SHOWN:], sep="\n    ")
            print(f"  repeat it: SEEDS={seed} TARGETS={target} tests/system/shared/follow-model.sh", flush=True)
        finally:
            run.end()
    print(f"{target}: {len(seeds) - len(failed)} of {len(seeds)} seeds pass; the readers saw",
          ", ".join(f"{count} {what}" for what, count in sorted(counts.items())))
    wanted = ["changes in place", "moves", "events"] + ["kept versions"] * (target == "shared")
    missing = [what for what in wanted if not counts[what] and len(seeds) >= 10 and not WITHOUT]
    if missing:
        print("the seeds have checked no", " and no ".join(missing))
    return not failed and not missing


if __name__ == "__main__":
    sys.exit(not main(*sys.argv[1:]))
