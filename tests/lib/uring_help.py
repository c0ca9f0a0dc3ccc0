"""io_uring for the cases of uring.sh and no-proc.sh."""
import ctypes, errno, mmap, os, struct

libc = ctypes.CDLL(None, use_errno=True)
SETUP, ENTER, READ, WRITE, IOSQE_ASYNC, POSITION = 425, 426, 22, 23, 16, -1
REFUSED, REFUSALS = "refused", (errno.EOPNOTSUPP, errno.EINVAL)  # EINVAL comes if the kernel repeats the call.


class Ring:
    ENTRIES = 8

    def __init__(self) -> None:
        parameters = ctypes.create_string_buffer(120)
        self.fd = libc.syscall(SETUP, self.ENTRIES, parameters)
        assert self.fd >= 0, os.strerror(ctypes.get_errno())
        self.sq, self.cq = struct.unpack_from("7I", parameters, 40), struct.unpack_from("6I", parameters, 80)
        self.rings, self.entries = mmap.mmap(self.fd, 4096), mmap.mmap(self.fd, 4096, offset=0x10000000)
        self.count = 0

    def call(self, op: int, fd: int, buffer: ctypes.Array, offset: int, flags: int) -> int | str:
        """Submits one entry and waits for its result: a count, or the name of an errno."""
        slot = self.count % self.ENTRIES
        struct.pack_into("BBHiqQI36x", self.entries, 64 * slot, op, flags, 0, fd, offset,
                         ctypes.addressof(buffer), len(buffer))
        struct.pack_into("I", self.rings, self.sq[6] + 4 * slot, slot)
        struct.pack_into("I", self.rings, self.sq[1], self.count + 1)
        assert libc.syscall(ENTER, self.fd, 1, 1, 1, None, ctypes.c_size_t(0)) >= 0, os.strerror(ctypes.get_errno())
        result, = struct.unpack_from("i", self.rings, self.cq[5] + 16 * (self.count % (2 * self.ENTRIES)) + 8)
        self.count += 1
        struct.pack_into("I", self.rings, self.cq[0], self.count)
        return result if result >= 0 else REFUSED if -result in REFUSALS else errno.errorcode[-result]

    def write(self, fd: int, data: bytes, offset: int, flags: int = 0) -> int | str:
        return self.call(WRITE, fd, ctypes.create_string_buffer(data, len(data)), offset, flags)

    def read(self, fd: int, count: int, offset: int, flags: int = 0) -> bytes | str:
        buffer = ctypes.create_string_buffer(count)
        result = self.call(READ, fd, buffer, offset, flags)
        return result if isinstance(result, str) else buffer.raw[:result]
