"""The load of compare.sh for ZooKeeper: prints requests per second.

zookeeper.py PORT put|get CONNECTIONS DEPTH VALUE_BYTES SECONDS

Each connection has a session, and DEPTH requests in flight, each for a znode of its own. A get is a sync and a getData,
sent together: without the sync it may be stale. The requests are made once, as bytes: a client library in Python would
take more processor time than the servers. The standard error gets this program's share of a core.
"""
import os
import select
import socket
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor

CREATE, DELETE, GET_DATA, SET_DATA, SYNC, CLOSE = 1, 2, 4, 5, 9, -11
WARM_UP_SECONDS = 1
SETUP_THREADS = 16  # With one thread, the first sessions can expire before the last ones begin.
REPLY_HEAD = struct.Struct(">iiqi")  # Length, request id, transaction id, error.


def number(n: int) -> bytes:
    return struct.pack(">i", n)


def sized(data: bytes) -> bytes:
    return number(len(data)) + data


def request(kind: int, body: bytes = b"", slot: int = 0) -> bytes:
    """The reply repeats the request's id. That is the slot, counted from 1, or 0 if the reply needs no action."""
    return sized(number(slot) + number(kind) + body)


class Connection:
    def __init__(self, port: int, op: str, paths: list[bytes], value_bytes: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(sized(struct.pack(">iqiq", 0, 0, 30000, 0) + sized(bytes(16))))
        self.socket.recv(int.from_bytes(self.socket.recv(4, socket.MSG_WAITALL), "big"), socket.MSG_WAITALL)
        self.paths, self.input, self.value = paths, b"", sized(os.urandom(value_bytes))
        open_to_all = number(1) + number(31) + sized(b"world") + sized(b"anyone")
        self.call_for_each_path(CREATE, (sized(b"") if op == "put" else self.value) + open_to_all + number(0))
        self.loads = {slot: request(SET_DATA, path + self.value + number(-1), slot) if op == "put"
                      else request(SYNC, path) + request(GET_DATA, path + b"\0", slot)
                      for slot, path in enumerate(paths, 1)}

    def receive(self) -> list[tuple[int, bytes]]:
        """Waits for data, and returns the slot and the body of each complete reply that has a slot."""
        data = self.input + (self.socket.recv(1 << 16) or sys.exit("ZooKeeper has closed the connection"))
        replies, start = [], 0
        while len(data) - start >= REPLY_HEAD.size:
            length, slot, _, error = REPLY_HEAD.unpack_from(data, start)
            end = start + 4 + length
            if end > len(data):
                break
            if error:
                sys.exit(f"ZooKeeper answered error {error}")
            if slot:
                replies.append((slot, data[start + REPLY_HEAD.size:end]))
            start = end
        self.input = data[start:]
        return replies

    def wait_for_all(self) -> list[bytes]:
        bodies: list[bytes] = []
        while len(bodies) < len(self.paths):
            bodies += (body for _, body in self.receive())
        return bodies

    def call_for_each_path(self, kind: int, rest: bytes) -> list[bytes]:
        self.socket.sendall(b"".join(request(kind, path + rest, slot) for slot, path in enumerate(self.paths, 1)))
        return self.wait_for_all()

    def renew_answered(self) -> int:
        """Sends each request again that has its reply, and returns their number."""
        loads = [self.loads[slot] for slot, _ in self.receive()]
        if loads:
            self.socket.sendall(b"".join(loads))
        return len(loads)

    def verify_and_close(self) -> None:
        self.wait_for_all()
        if not all(body.startswith(self.value) for body in self.call_for_each_path(GET_DATA, b"\0")):
            sys.exit("ZooKeeper: a znode does not hold what was written")
        self.call_for_each_path(DELETE, number(-1))
        self.socket.sendall(request(CLOSE))


def run(poll: select.epoll, connections: dict[int, Connection], seconds: float) -> float:
    done, start = 0, time.monotonic()
    while (took := time.monotonic() - start) < seconds:
        for fd, _ in poll.poll(1):
            done += connections[fd].renew_answered()
    return done / took


def main(op: str, port: int, count: int, depth: int, value_bytes: int, seconds: int) -> None:
    def connect(i: int) -> Connection:
        return Connection(port, op, [sized(b"/bench-%d-%d" % (i, k)) for k in range(depth)], value_bytes)

    with ThreadPoolExecutor(SETUP_THREADS) as pool:
        poll, connections = select.epoll(), {c.socket.fileno(): c for c in pool.map(connect, range(count))}
    for fd, connection in connections.items():
        poll.register(fd, select.EPOLLIN)
        connection.socket.sendall(b"".join(connection.loads.values()))
    run(poll, connections, WARM_UP_SECONDS)
    before = time.process_time()
    rate = run(poll, connections, seconds)
    print(f"zookeeper.py takes {(time.process_time() - before) / seconds:.0%} of a core", file=sys.stderr)
    with ThreadPoolExecutor(SETUP_THREADS) as pool:
        list(pool.map(Connection.verify_and_close, connections.values()))
    print(round(rate))


main(sys.argv[2], int(sys.argv[1]), *map(int, sys.argv[3:]))
