"""Lists every file of a mount with all its attributes, and compares a mount with such a listing.

    listing.py record MOUNT [DIRECTORY]     prints a line of JSON for each file; without DIRECTORY, also for snapshots
    listing.py compare MOUNT LISTING [IN_FLIGHT]    prints each difference, and fails if there is one
    listing.py compare MOUNT LISTING IN_FLIGHT NAME…    the same for these top-level names alone

A later line of a listing replaces an earlier one with the same path. IN_FLIGHT has a line for each operation that was
unfinished when the nodes were killed:

    rename FROM TO    the target's group had committed its part, so the whole tree must be at TO, and nothing at FROM
    mkdir PATH        only a minority had the entry, so PATH is an empty directory or does not exist
    expire PATH       the file must be gone, because its lifetime has ended
    create PATH       the test has added this file to the listing
    recover .         a recovery has given the files new inode numbers and etags
    recount PATH      the usage of this directory may have changed
"""
import errno
import hashlib
import json
import os
import stat
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Attributes = dict[str, Any]
Listing = dict[str, Attributes]

UNLISTED_XATTRS = ["user.rgkv.ttl", "user.rgkv.max", "user.rgkv.bytes", "user.rgkv.etag"]
HASHED_BYTES_MAX = 64 << 20
BLOCK_BYTES = 4096
CREDENTIALS = ".rgkvfs-keys"  # The cluster's own file, which only 0.4.1 lists.
SCHEDULED_SNAPSHOTS = ".snapshots/@GMT-"
CHANGED_BY_AN_ENTRY = ["mtime", "ctime", "nlink", "size", "user.rgkv.bytes", "user.rgkv.etag"]
CHANGED_BY_A_RECOVERY = ["ino", "user.rgkv.etag"]
CHANGED_BY_A_RENAME = ["ctime", "user.rgkv.etag"]


def hash_contents(path: Path, size: int) -> str:
    """Hashes a file. A huge file must be sparse: only its nonzero blocks are hashed, with their offsets."""
    if size <= HASHED_BYTES_MAX:
        return hashlib.sha256(path.read_bytes()).hexdigest()[:16]
    digest = hashlib.sha256()
    with path.open("rb", buffering=0) as file:
        offset = 0
        while offset < size:
            offset = os.lseek(file.fileno(), offset, os.SEEK_DATA) // BLOCK_BYTES * BLOCK_BYTES
            block = os.pread(file.fileno(), BLOCK_BYTES, offset)
            if any(block):
                digest.update(b"%d " % offset + block)
            offset += BLOCK_BYTES
    return digest.hexdigest()[:16]


def read_unlisted_xattrs(path: Path) -> Attributes:
    found = {}
    for name in UNLISTED_XATTRS:
        try:
            found[name] = os.getxattr(path, name, follow_symlinks=False).decode()
        except OSError as error:
            if error.errno not in (errno.ENODATA, errno.EOPNOTSUPP):
                raise
    return found


def read_attributes(path: Path) -> Attributes:
    s = path.lstat()
    attributes = {"mode": stat.filemode(s.st_mode), "uid": s.st_uid, "gid": s.st_gid, "size": s.st_size,
                  "ino": s.st_ino, "nlink": s.st_nlink, "atime": s.st_atime_ns, "mtime": s.st_mtime_ns,
                  "ctime": s.st_ctime_ns, **read_unlisted_xattrs(path)}
    attributes["xattrs"] = {name: os.getxattr(path, name, follow_symlinks=False).hex()
                            for name in os.listxattr(path, follow_symlinks=False)}
    if stat.S_ISLNK(s.st_mode):
        attributes["target"] = os.readlink(path)
    elif stat.S_ISREG(s.st_mode):
        attributes["contents"] = hash_contents(path, s.st_size)
    return attributes


def walk(mount: Path, name: str) -> Iterator[tuple[str, Attributes]]:
    path = mount / name
    children = sorted(set(os.listdir(path)) - {CREDENTIALS}) if stat.S_ISDIR(path.lstat().st_mode) else []
    yield name, read_attributes(path)
    for child in children:
        yield from walk(mount, os.path.normpath(f"{name}/{child}"))


def forget(attributes: Attributes, names: list[str]) -> None:
    for name in names:
        attributes.pop(name, None)


def list_mount(mount: Path) -> Listing:
    listing = dict(walk(mount, "."))
    forget(listing["."], ["atime"])  # The cluster's root stores none.
    if (mount / ".snapshots").exists():
        for snapshot in sorted(os.listdir(mount / ".snapshots")):
            listing.update(walk(mount, f".snapshots/{snapshot}"))
    return listing


def finish_operation(words: list[str], wanted: Listing, found: Listing) -> None:
    """Changes the wanted listing to the allowed outcome of one line of IN_FLIGHT."""
    verb, path = words[:2]
    if verb == "recount":
        forget(wanted[path], ["user.rgkv.bytes"])
        return
    if verb == "recover":
        for attributes in wanted.values():
            forget(attributes, CHANGED_BY_A_RECOVERY)
        return
    if verb == "rename":
        for name in [name for name in wanted if name == path or name.startswith(path + "/")]:
            wanted[words[2] + name[len(path):]] = wanted.pop(name)
        renamed = wanted[words[2]]
        forget(renamed, CHANGED_BY_A_RENAME)
        if not renamed["mode"].startswith("d"):
            del renamed["ino"]  # A file gets a number of its new shard, whereas a directory stays in the old one.
    elif verb == "expire":
        del wanted[path]
    elif verb == "mkdir":
        if path not in found:
            return
        wanted[path] = {"mode": "drwxr-xr-x"}
    elif verb != "create":
        sys.exit(f"{verb} is no operation")
    for name in words[1:]:
        forget(wanted[os.path.dirname(name) or "."], CHANGED_BY_AN_ENTRY)


def differences(wanted: Listing, found: Listing) -> Iterator[str]:
    """Yields a line for each difference. New scheduled snapshots are allowed, because the schedule continues."""
    for path in sorted(wanted.keys() | found.keys()):
        if path not in found:
            yield f"{path}: is missing"
        elif path in wanted:
            yield from (f"{path}: {name} is {found[path].get(name)}, and was {value}"
                        for name, value in wanted[path].items() if found[path].get(name) != value)
        elif not path.startswith(SCHEDULED_SNAPSHOTS) or "/".join(path.split("/")[:2]) in wanted:
            yield f"{path}: is new"


def compare(mount: Path, listing: Path, in_flight: Path | None = None, *only: Path) -> None:
    names = list(map(str, only))
    wanted = dict(json.loads(line) for line in listing.read_text().splitlines())
    found = dict(entry for name in names for entry in walk(mount, name)) if names else list_mount(mount)
    for line in in_flight.read_text().splitlines() if in_flight else []:
        finish_operation(line.split(), wanted, found)
    if names:
        wanted = {path: attributes for path, attributes in wanted.items() if path.split("/")[0] in names}
    lines = list(differences(wanted, found))
    if lines:
        sys.exit("\n".join(lines))
    print(f"{len(wanted)} paths and {sum(map(len, wanted.values()))} attributes are equal")


def record(mount: Path, directory: Path | None = None) -> None:
    for entry in walk(mount, str(directory)) if directory else list_mount(mount).items():
        print(json.dumps(entry))


if __name__ == "__main__":
    if sys.argv[1] == "record":
        record(*map(Path, sys.argv[2:]))
    else:
        compare(*map(Path, sys.argv[2:]))
