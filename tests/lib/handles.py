"""File handles of a small tree, for a mount or for an NFS client.

    handles.py make DIRECTORY          makes the tree
    handles.py take DIRECTORY SAVED    writes the handles of all its files to SAVED
    handles.py change DIRECTORY        renames and removes files, and gives their names to new ones
    handles.py check DIRECTORY SAVED   after `change`: each handle must reach its own file, or none if that is removed
    handles.py stale DIRECTORY SAVED   no handle may reach a file
    handles.py show DIRECTORY NAME     prints the handle of one file

A file contains its first path. A directory has that text in its file `id`."""
import ctypes
import errno
import json
import os
import shutil
import sys
from pathlib import Path

libc = ctypes.CDLL(None, use_errno=True)
AT_FDCWD, HANDLE_BYTES = -100, 128
DIRECTORIES = ["a/b/c", "a/b", "a", "target", "removed-dir"]  # The deepest comes first, while its parents are unknown.
FILES = ["a/b/c/deep", "kept", "renamed", "linked", "removed", "replaced", "removed-dir/inside"]
REMOVED = ["removed", "replaced", "removed-dir", "removed-dir/inside"]
MOVED = {"a/b": "target/b2", "a/b/c": "target/b2/c"}


def checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def handle_of(path: str) -> str:
    handle = ctypes.create_string_buffer(HANDLE_BYTES.to_bytes(4, sys.byteorder), HANDLE_BYTES + 8)
    checked(libc.name_to_handle_at(AT_FDCWD, path.encode(), handle, ctypes.byref(ctypes.c_int()), 0))
    return handle.raw.hex()


def open_handle(handle: str, flags: int) -> int:
    return checked(libc.open_by_handle_at(AT_FDCWD, bytes.fromhex(handle), flags))


def make() -> None:
    for name in DIRECTORIES:
        os.makedirs(name, exist_ok=True)
        Path(name, "id").write_text(name)
    for name in FILES:
        Path(name).write_text(name)
    os.link("linked", "a/second-name")


def take(saved: str) -> None:
    Path(saved).write_text(json.dumps({name: handle_of(name) for name in FILES + DIRECTORIES}))


def show(name: str) -> None:
    print(handle_of(name))


def change() -> None:
    os.rename("a/b", "target/b2")
    os.rename("renamed", "target/renamed2")
    os.unlink("linked")
    os.unlink("removed")
    shutil.rmtree("removed-dir")
    for name in "a/b", "removed-dir":
        os.mkdir(name)
    for name in "a/b/id", "removed-dir/id", "removed-dir/inside", "renamed", "linked", "removed", "new":
        Path(name).write_text("another file")
    os.rename("new", "replaced")


def check_file(name: str, handle: str) -> None:
    with open(open_handle(handle, os.O_RDWR), "r+b", buffering=0) as file:
        text = file.read()
        assert text.rstrip(b"+") == name.encode(), f"{name} has {text!r}"
        file.write(b"+")
        os.fsync(file)


def check_directory(name: str, handle: str) -> None:
    fd = open_handle(handle, os.O_RDONLY)
    assert Path(f"/proc/self/fd/{fd}/id").read_text() == name, name
    assert os.path.samestat(os.fstat(fd), os.stat(MOVED.get(name, name))), name
    os.mkdir("visitor")
    os.rename("visitor", "visitor", dst_dir_fd=fd)
    assert "visitor" in os.listdir(fd), name
    os.rmdir("visitor", dir_fd=fd)
    os.close(fd)


def check_stale(name: str, handle: str) -> None:
    try:
        open_handle(handle, os.O_RDONLY)
    except OSError as error:
        assert error.errno == errno.ESTALE, f"{name}: {error}"
    else:
        raise AssertionError(f"the handle of {name} opens a file")


def check(saved: str) -> None:
    for name, handle in json.loads(Path(saved).read_text()).items():
        try:
            (check_stale if name in REMOVED else check_file if name in FILES else check_directory)(name, handle)
        except OSError as error:
            raise AssertionError(name) from error


def stale(saved: str) -> None:
    for name, handle in json.loads(Path(saved).read_text()).items():
        check_stale(name, handle)


if __name__ == "__main__":
    os.chdir(sys.argv[2])
    globals()[sys.argv[1]](*sys.argv[3:])
