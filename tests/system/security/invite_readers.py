"""Who reads the key file of an invite through descriptors of .ctrl/invite. Its argument is the program rgkvfs."""
import os
import subprocess
import sys

from cases import case, equal, outcome, top_a

INVITE = f"{top_a}/.ctrl/invite"
REASONS_OFFSET = 1 << 62
rgkvfs = sys.argv[3]


def name_in(key_file: bytes) -> str:
    line, comment = key_file.decode().splitlines()
    assert line.startswith("rgkv1 pin="), line
    return comment.removeprefix("# credential: ")


def ask(line: bytes, flags: int = os.O_RDWR) -> int:
    fd = os.open(INVITE, flags)
    os.write(fd, line)
    return fd


def cat() -> str:
    with open(INVITE, "rb") as f:
        return name_in(f.read())


def upgrade() -> None:
    subprocess.run([rgkvfs, "upgrade", top_a], check=True, stdout=subprocess.DEVNULL)


@case
def each_descriptor_reads_its_own_key(a: str, b: str) -> None:
    web, ops = ask(b"web read /\n"), ask(b"ops admin\n")
    equal([name_in(os.pread(web, 4096, 0)), name_in(os.pread(ops, 4096, 0))], ["web", "ops"])


@case
def plain_reads_after_the_write_return_the_whole_file(a: str, b: str) -> None:
    fd = ask(b"web read /\n")
    equal(name_in(b"".join(iter(lambda: os.read(fd, 7), b""))), "web")
    os.write(fd, b"ops admin\n")
    equal((name_in(os.read(fd, 4096)), os.read(fd, 4096)), ("ops", b""))


@case
def a_failed_write_leaves_its_reason_and_no_key(a: str, b: str) -> None:
    fd = ask(b"ops admin\n")
    equal([outcome(os.write, fd, b"web wirte /\n"), outcome(os.read, fd, 4096)], ["EINVAL", "ENOKEY"])
    equal(os.pread(fd, 4096, REASONS_OFFSET), b"after the name comes read, write or admin\n")


@case
def descriptors_neither_take_nor_block_the_key_of_an_echo(a: str, b: str) -> None:
    os.close(ask(b"web read /\n", os.O_WRONLY))
    os.close(ask(b"ops admin\n"))
    equal(outcome(os.read, ask(b"# only a comment\n"), 4096), "ENOKEY")
    equal([cat(), outcome(cat)], ["web", "ENOKEY"])


@case
def one_write_only_descriptor_serves_several_readers_in_turn(a: str, b: str) -> None:
    fd = ask(b"web read /\n", os.O_WRONLY)
    equal(cat(), "web")
    os.write(fd, b"ops admin\n")
    equal(cat(), "ops")
    os.write(fd, b"web read /\n"), os.write(fd, b"ops admin\n")
    equal([outcome(cat) for _ in range(3)], ["EBUSY", "EBUSY", "ENOKEY"])


@case
def unread_keys_outlast_an_upgrade(a: str, b: str) -> None:
    own = ask(b"own read /\n")
    os.close(ask(b"half read /\n", os.O_WRONLY))
    half = os.open(INVITE, os.O_RDONLY)
    start, writer = os.read(half, 20), os.open(INVITE, os.O_WRONLY)
    upgrade()
    os.write(writer, b"web read /\n")
    upgrade()
    equal([name_in(os.read(own, 4096)), name_in(start + os.read(half, 4096)), cat()], ["own", "half", "web"])
    upgrade()
    equal(outcome(cat), "ENOKEY")


@case
def an_overlap_outlasts_an_upgrade(a: str, b: str) -> None:
    os.close(ask(b"web read /\n", os.O_WRONLY))
    upgrade()
    os.close(ask(b"ops admin\n", os.O_WRONLY))
    upgrade()
    equal([outcome(cat) for _ in range(3)], ["EBUSY", "EBUSY", "ENOKEY"])
