"""Linux's asynchronous I/O (io_submit), as libaio and QEMU use it."""
import ctypes
import errno
import mmap
import os
import platform
import struct

libc = ctypes.CDLL(None, use_errno=True)
SETUP, SUBMIT, GET_EVENTS = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}[platform.machine()]
READ, WRITE = 0, 1


def aligned(data: bytes) -> ctypes.Array:
    """Returns a copy of `data` that begins on a page, as O_DIRECT requires."""
    memory = mmap.mmap(-1, len(data), mmap.MAP_PRIVATE)
    memory.write(data)
    return (ctypes.c_char * len(data)).from_buffer(memory)


class Aio:
    DEPTH = 16

    def __init__(self) -> None:
        self.context = ctypes.c_ulong()
        assert libc.syscall(SETUP, self.DEPTH, ctypes.byref(self.context)) == 0, os.strerror(ctypes.get_errno())

    def call(self, op: int, fd: int, parts: list[tuple[int, ctypes.Array]]) -> list[int | str]:
        """Submits all (offset, buffer) together, and returns their results in order: counts, or names of errnos."""
        requests = [ctypes.create_string_buffer(struct.pack("Q8xHhIQQq16x", index, op, 0, fd, ctypes.addressof(buffer),
                                                            len(buffer), offset))
                    for index, (offset, buffer) in enumerate(parts)]
        pointers = (ctypes.c_void_p * len(parts))(*map(ctypes.addressof, requests))
        submitted = libc.syscall(SUBMIT, self.context, ctypes.c_long(len(parts)), pointers)
        assert submitted == len(parts), os.strerror(ctypes.get_errno())
        results: dict[int, int] = {}
        event, one = (ctypes.c_int64 * 4)(), ctypes.c_long(1)
        while len(results) < len(parts):
            if libc.syscall(GET_EVENTS, self.context, one, one, event, None) == 1:
                results[event[0]] = event[2]
            else:
                assert ctypes.get_errno() == errno.EINTR, os.strerror(ctypes.get_errno())
        return [result if result >= 0 else errno.errorcode[-result] for _, result in sorted(results.items())]
