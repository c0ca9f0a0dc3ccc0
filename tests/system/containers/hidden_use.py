"""hidden_use.py WAY VOLUME FLAG: uses a mount in a way that no process's mount table shows.

It makes FLAG.up when the use has begun. Once FLAG.go exists, it writes "kept" to the volume's file WAY, and ends.
"""
import concurrent.futures
import ctypes
import os
import pathlib
import socket
import sys
import time

CLONE_NEWNS, MS_BIND, MNT_DETACH = 0x20000, 4096, 2
libc = ctypes.CDLL(None)


def use(way: str, volume: str, flag: str) -> None:
    place = f"/mnt/{way}"
    os.mkdir(place)
    assert libc.unshare(CLONE_NEWNS) == 0
    assert libc.mount(volume.encode(), place.encode(), None, MS_BIND, None) == 0
    sender, receiver = socket.socketpair()
    if way == "socket":  # The bind is detached, and its only descriptor is in a message.
        fd = os.open(place, os.O_PATH)
        socket.send_fds(sender, [b"x"], [fd])
        os.close(fd)
        assert libc.umount2(place.encode(), MNT_DETACH) == 0
    pathlib.Path(f"{flag}.up").touch()
    while not os.path.exists(f"{flag}.go"):
        time.sleep(0.1)
    os.chdir(socket.recv_fds(receiver, 1, 1)[1][0] if way == "socket" else place)
    pathlib.Path(way).write_text("kept")


# Only a second thread is in the mount namespace, as in `docker cp` of Docker 26.
concurrent.futures.ThreadPoolExecutor().submit(use, *sys.argv[1:]).result()
