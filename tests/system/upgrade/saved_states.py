"""The cases of saved-states.sh. src/base/archive.c describes the encoding. A path is a tuple of tags."""

import os
import socket
import subprocess
from pathlib import Path

from cases import case, equal

Record = list[tuple[int, int | bytes]]

RELEASE = (7, 5)
STANDBY_RELEASE = (9, 2, 5)
VIEW_FORMAT = (4, 1, 1, 5, 4)
ORPHAN = (4, 8, 2, 23)
RETAINED_COPY = (5, 8, 1, 3, 12, 4)
LOCK_IS_LOCAL_BY_FORMAT = (5, 1, 14, 11)
DESCRIPTORS = 64
PASSED = "rgkvfs: ready to take over"


def decode(data: bytes) -> Record:
    fields: Record = []
    while data:
        tag, is_bytes = divmod(data[0], 2)
        if is_bytes:
            end = 5 + int.from_bytes(data[1:5], "little")
            fields.append((tag, data[5:end]))
        else:
            end = 1 + next(i for i in range(1, len(data)) if data[i] < 128)
            fields.append((tag, sum((byte & 127) << 7 * i for i, byte in enumerate(data[1:end]))))
        data = data[end:]
    return fields


def encode(fields: Record) -> bytes:
    data = bytearray()
    for tag, value in fields:
        if isinstance(value, bytes):
            data += bytes([2 * tag + 1]) + len(value).to_bytes(4, "little") + value
            continue
        groups = [value >> shift & 127 for shift in range(0, value.bit_length() or 1, 7)]
        data += bytes([2 * tag, *(group | 128 for group in groups[:-1]), groups[-1]])
    return bytes(data)


def with_field(data: bytes, path: tuple[int, ...], value: int | bytes) -> bytes:
    """Sets the field at `path`. Of a list it takes the last record."""
    fields = decode(data)
    at = max((i for i, (tag, _) in enumerate(fields) if tag == path[0]), default=len(fields))
    inner = fields[at][1] if at < len(fields) else b""
    if len(path) > 1:
        assert isinstance(inner, bytes)
        value = with_field(inner, path[1:], value)
    fields[at : at + 1] = [(path[0], value)]
    return encode(fields)


def saved(name: str) -> bytes:
    return Path(os.environ["CORPUS"], f"valid-0.16.0-{name}").read_bytes()


def trial(state: bytes) -> str:
    """Returns the only line that the trial prints. A socket stands in for all descriptors of the old program."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with ours, theirs, open(os.memfd_create("state"), "wb", buffering=0) as file:
        file.write(state)
        copies = " ".join(f"{fd}<&0" for fd in range(3, DESCRIPTORS))
        script = f'exec {DESCRIPTORS}<&{file.fileno()}; exec {copies}; exec "$RGKVFS" --handover-trial'
        result = subprocess.run(
            ["bash", "-c", script],
            env={**os.environ, "RGKVFS_HANDOVER": str(DESCRIPTORS)},
            stdin=theirs.fileno(),
            pass_fds=[file.fileno()],
            capture_output=True,
            text=True,
            check=False,
        )
    [line] = (result.stdout + result.stderr).splitlines()
    equal(result.returncode, 0 if line == PASSED else 1)
    return line


def assert_refused(state: bytes, words: str) -> None:
    line = trial(state)
    assert words in line, line


@case
def an_older_release_is_told_to_remount_whatever_else_its_state_has(_a: str, _b: str) -> None:
    state = with_field(saved("files"), VIEW_FORMAT, 35)
    for release in b"0.8.0", b"0.15.0":
        assert_refused(with_field(state, RELEASE, release), "before 0.16.0 cannot be upgraded in place: see")


@case
def so_is_a_standby_of_an_older_release(_a: str, _b: str) -> None:
    options = encode([(tag, value) for tag, value in decode(saved("volume")) if tag <= 2])
    equal(trial(with_field(options, STANDBY_RELEASE, b"0.16.0")), PASSED)
    assert_refused(with_field(options, STANDBY_RELEASE, b"0.15.0"), "cannot be upgraded in place")


@case
def a_cluster_below_the_floor_must_be_upgraded_first(_a: str, _b: str) -> None:
    equal(trial(with_field(saved("files"), VIEW_FORMAT, 39)), PASSED)
    assert_refused(with_field(saved("files"), VIEW_FORMAT, 38), "upgrade its nodes first")


@case
def a_reader_is_refused_only_if_it_has_a_local_copy(_a: str, _b: str) -> None:
    equal(trial(with_field(saved("locks"), RETAINED_COPY, b"")), PASSED)
    copy = encode([(1, 1), (2, 10), (3, 7), (4, 200000), (5, 200000)])
    assert_refused(with_field(saved("locks"), RETAINED_COPY, copy), "replaced under a much older release")


@case
def an_orphan_is_refused_only_if_it_is_a_copy_of_a_stored_file(_a: str, _b: str) -> None:
    equal(trial(with_field(saved("files"), ORPHAN, encode([(1, b"data"), (2, b"")]))), PASSED)
    copy = encode([(1, b"data"), (2, encode([(6, 7)]))])
    assert_refused(with_field(saved("files"), ORPHAN, copy), "removed under a much older release")


@case
def a_lock_that_the_cluster_does_not_know_must_be_released(_a: str, _b: str) -> None:
    assert_refused(with_field(saved("locks"), LOCK_IS_LOCAL_BY_FORMAT, 1), "release it, or remount")
