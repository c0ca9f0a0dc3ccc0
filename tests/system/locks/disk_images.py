"""The cases of disk-images.sh. The further arguments are the process of the second mount, and a volume's mount."""
import fcntl
import itertools
import os
import signal
import subprocess
import sys
import time

from cases import case, equal, outcome, read, top_a, top_b, wait_until

FORMATS = ("raw", "qcow2")
CACHE_MODES = ("none", "directsync", "writeback", "writethrough", "unsafe")
PROMPT = b"qemu-io> "
mount_b, volume = int(sys.argv[3]), sys.argv[4]


def format_of(path: str) -> str:
    return path.rsplit(".", 1)[1]


def qemu_img(*arguments: str) -> str:
    """Returns the error message, which is empty after a success."""
    done = subprocess.run(["qemu-img", *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return f"status {done.returncode}: {done.stdout}" if done.returncode else ""


def create(path: str) -> str:
    equal(qemu_img("create", "-f", format_of(path), path, "4M"), "")
    return path


def check_metadata(path: str) -> None:
    """Status 3 means leaked clusters, which a crash or a failed write may leave."""
    error = qemu_img("check", path) if format_of(path) == "qcow2" else ""
    assert not error or error.startswith("status 3:"), error


class Disk:
    """A running qemu-io. The filter blkdebug bars other writers of a raw image, as a guest's device does."""

    def __init__(self, path: str, options: str = "-t none", alone: bool = True) -> None:
        self.process = subprocess.Popen("qemu-io", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, bufsize=0)
        file = "file.driver=blkdebug,file.unshare-child-perms.0=write,file.image" if alone else "file"
        self.open = f"open {options} -d unmap -o driver={format_of(path)},{file}.filename={path}"
        self.output()

    def output(self) -> str:
        assert self.process.stdout
        text = b""
        while not text.endswith(PROMPT):
            more = self.process.stdout.read(4096)
            assert more, f"qemu-io has ended: {text!r}"
            text += more
        return text[:-len(PROMPT)].decode()

    def do(self, command: str) -> str:
        assert self.process.stdin
        self.process.stdin.write(f"{command}\n".encode())
        return self.output()

    def must(self, *commands: str) -> None:
        for command in commands:
            equal((command, self.do(command)), (command, ""))

    def refuses(self, command: str, reason: str) -> None:
        text = self.do(command)
        assert reason.lower() in text.lower(), f"after `{self.open}`, `{command}` prints {text!r}"


def opened(path: str, options: str = "-t none") -> Disk:
    disk = Disk(path, options)
    disk.must(disk.open)
    return disk


@case
def a_second_writer_is_refused_until_the_first_closes(a: str, b: str) -> None:
    for kind in FORMATS:
        first, second = opened(create(f"{a}/disk.{kind}")), Disk(f"{b}/disk.{kind}")
        for turn in range(4):
            first.must(f"read -q -P {turn} 0 128k", f"write -q -P {turn + 1} 0 128k")
            second.refuses(second.open, "Is another process using the image")
            first.must("close")
            wait_until(30, lambda: not second.do(second.open), "the image is free")
            first, second = second, first


@case
def the_target_of_a_migration_reads_what_the_source_wrote_last(a: str, b: str) -> None:
    """Both sides keep the image open, and only the permission to write changes sides."""
    create(f"{a}/disk.raw")
    source, target = Disk(f"{a}/disk.raw", alone=False), Disk(f"{b}/disk.raw", "-r -t none", alone=False)
    source.must(source.open)
    target.must(target.open)
    for turn in range(4):
        target.must(f"read -q -P {turn} 1M 4k")
        source.must(f"write -q -P {turn + 1} 1M 8k", "reopen -r")
        target.must("reopen -w", f"read -q -P {turn + 1} 1028k 4k")
        source, target = target, source


def try_to_write(stale: Disk) -> None:
    for reopen in ("flush", "reopen -c none", "reopen -c writeback", "reopen -r"):
        for command in ("write -P 3 0 64k", "write -z -u 64k 64k", "discard 0 1M", "write 2M 512", "truncate 8M"):
            stale.do(command)
        stale.do(reopen)
        stale.do("reopen -w")


@case
def a_frozen_host_cannot_write_when_it_is_back(a: str, b: str) -> None:
    stale = {}
    for kind, cache in itertools.product(FORMATS, CACHE_MODES):
        name = f"{kind}-{cache}/disk.{kind}"
        os.mkdir(os.path.dirname(f"{top_a}/{name}"))
        opened(create(f"{top_a}/{name}")).must("write -q -P 1 0 128k", "close")
        stale[f"{top_a}/{name}"] = opened(f"{top_b}/{name}", f"-t {cache}")
    for disk in stale.values():
        disk.must("write -q -P 3 0 4k")  # In some modes this write stays in the mount's buffer.
    successors = {path: Disk(path) for path in stale}
    os.kill(mount_b, signal.SIGSTOP)
    try:
        for disk in successors.values():
            wait_until(60, lambda: not disk.do(disk.open), "the locks of the frozen mount pass on")
            disk.must("read -q -P 1 4k 124k", "write -q -P 2 0 128k", "flush")
        contents = {path: read(path) for path in stale}
    finally:
        os.kill(mount_b, signal.SIGCONT)
    for path, disk in stale.items():
        try_to_write(disk)
        successors[path].must("close")
        try_to_write(disk)
        disk.refuses("write -f 0 4k", "failed")
        disk.do("close")
        assert read(path) == contents[path], f"{path} has changed"
        check_metadata(path)
        wait_until(30, lambda: not disk.do(disk.open), "a new start on the former host")
        disk.must("read -q -P 2 0 128k", "write -q -f 0 4k")


@case
def a_frozen_host_keeps_its_guests_while_another_starts_a_clone_of_their_template(a: str, b: str) -> None:
    opened(create(f"{a}/template.qcow2")).must("write -q -P 1 0 128k", "close")
    for name in ("first", "second"):
        equal(qemu_img("create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", "template.qcow2", f"{a}/{name}.qcow2"), "")
    first = opened(f"{b}/first.qcow2")
    os.kill(mount_b, signal.SIGSTOP)
    try:
        time.sleep(10)  # The lock lease has run out, so a conflict would end the frozen mount's locks at once.
        opened(f"{a}/second.qcow2").must("read -q -P 1 0 128k", "write -q -f -P 3 0 4k", "close")
    finally:
        os.kill(mount_b, signal.SIGCONT)
    first.must("read -q -P 1 0 128k", "write -q -f -P 2 0 4k", "close")


def used_bytes(directory: str) -> int:
    return int(os.getxattr(directory, "user.rgkv.bytes"))


@case
def a_refused_write_can_be_repeated_under_a_higher_limit(a: str, b: str) -> None:
    for kind in FORMATS:
        disk, refusals = opened(create(f"{a}/disk.{kind}")), 0
        os.setxattr(b, "user.rgkv.max", b"%d" % (used_bytes(b) + (1 << 20)))
        for block in range(32):
            write = f"write -q {'-f' if block % 4 == 3 else ''} -P {block + 1} {block * 128}k 128k"
            if disk.do(write):
                refusals += 1
                disk.refuses(write.replace("-q", "-f"), "Disk quota exceeded")
                os.removexattr(b, "user.rgkv.max")
                disk.must(write)
        equal(refusals, 1)
        disk.must("close")
        opened(f"{b}/disk.{kind}").must(*(f"read -q -P {n + 1} {n * 128}k 128k" for n in range(32)), "close")
        check_metadata(f"{b}/disk.{kind}")


@case
def a_discard_frees_space_and_a_snapshot_keeps_the_data(a: str, b: str) -> None:
    for kind in FORMATS:
        disk = opened(create(f"{a}/disk.{kind}"))
        disk.must("write -q -P 1 0 4M", "flush")
        os.mkdir(f"{top_b}/.snapshots/{kind}")
        before = used_bytes(b)
        disk.must("discard -q 1M 3M", "flush", "read -q -P 1 0 1M", "read -q -P 0 1M 3M")
        equal(before - used_bytes(b), 3 << 20)
        snapshot = f"{top_b}/.snapshots/{kind}/{os.path.basename(b)}/disk.{kind}"
        opened(snapshot, "-r").must("read -q -P 1 0 4M")
        check_metadata(snapshot)


@case
def only_a_reader_that_expects_writers_opens_an_image_in_a_volume(a: str, b: str) -> None:
    for kind in FORMATS:
        owner, image = opened(create(f"{volume}/disk.{kind}")), f"{top_a}/owned/disk.{kind}"
        owner.must("write -q -P 1 0 1M", "flush")
        equal(qemu_img("convert", "-U", image, f"{a}/copy.raw"), "")
        assert read(f"{a}/copy.raw") == b"\1" * (1 << 20) + bytes(3 << 20), "the copy differs"
        equal(qemu_img("compare", "-U", image, f"{a}/copy.raw") + qemu_img("map", "-U", image), "")
        assert "Failed to lock" in qemu_img("convert", image, f"{a}/copy.raw")
        writer = Disk(image)
        writer.refuses(writer.open, "Read-only file system")
    for start, length in ((0, 0), (100, 2), (0x40000000, 1)):  # The last one is SQLite's.
        equal(outcome(fcntl.lockf, os.open(image, os.O_RDONLY), fcntl.LOCK_SH, length, start), "EROFS")
