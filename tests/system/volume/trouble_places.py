"""Where the programs of volume_troubles.py keep their data, and how such a place loses its room."""
import errno
import os
import time

from volume_machine import SHARED, Machine, run


class LocalMachine(Machine):
    """It reaches the nodes through loopback."""

    def make_network(self, router: str, address: str) -> None:
        self.enter = ()


def fill(path: str) -> None:
    """Appends to the file until not even a block fits."""
    with open(path, "ab", 0) as file:
        for size in 1 << 20, 1 << 16, 1 << 12:
            try:
                while True:
                    file.write(os.urandom(size))
                    os.fsync(file.fileno())
            except OSError as error:
                assert error.errno == errno.ENOSPC, f"the filler gets {error}"


def open_synchronous(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_SYNC, 0o666)


def has_room(directory: str) -> bool:
    """Tries a new file. The pause keeps repeated tries from filling the disk.

    Without O_SYNC a shared mount may buffer the write just before the disk is full, and fsync then waits for space.
    """
    time.sleep(0.3)
    try:
        with open(f"{directory}/probe", "wb", opener=open_synchronous) as file:
            try:
                file.write(bytes(1 << 20))
                file.flush()
            finally:
                os.unlink(file.name)
        return True
    except OSError as error:
        assert error.errno in (errno.ENOSPC, errno.EDQUOT), f"a new file gets {error}"
        return False


def free_bytes(directory: str) -> int:
    space = os.statvfs(directory)
    return space.f_bavail * space.f_frsize


def leave_free(directory: str, room_bytes: int) -> None:
    """A file `other` takes the rest of a local disk."""
    run("fallocate", "-l", str(free_bytes(directory) - room_bytes), f"{directory}/other")


class Volume:
    def __init__(self, machine: Machine, name: str, options: str) -> None:
        self.machine, self.name, self.options, self.path = machine, name, options, f"{machine.home}/{name}"

    def mount(self) -> None:
        self.mounted = self.machine.mount(self.name, self.options).wait()

    def unmount(self) -> None:
        self.mounted.unmount()

    def set_option(self, option: str) -> None:
        with open(f"{self.path}/.ctrl/mount/options", "w") as file:
            print(option, file=file)

    def leave_room(self, room_bytes: int) -> None:
        """Sets the limit. With a negative room it is below the usage."""
        run("sync", self.path)
        directory = f"{SHARED}/{self.name}"
        used, names = (int(os.getxattr(directory, f"user.rgkv.{key}")) for key in ("bytes", "files"))
        os.setxattr(directory, "user.rgkv.max", b"%d" % (used + 1024 * names + room_bytes))


class Ext4:
    def __init__(self, machine: Machine, name: str) -> None:
        self.path = f"{machine.home}/{name}"
        os.mkdir(self.path)
        run("mkfs.ext4", "-q", "-b", "4096", "-m", "0", f"{self.path}.image", "200M")

    def mount(self) -> None:
        run("mount", "-o", "loop", f"{self.path}.image", self.path)

    def unmount(self) -> None:
        run("umount", self.path)

    def leave_room(self, room_bytes: int) -> None:
        run("sync", "-f", self.path)
        leave_free(self.path, room_bytes)
