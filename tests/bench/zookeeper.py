"""The load of compare.sh for ZooKeeper: prints requests per second.

zookeeper.py PORT put|get CLIENTS VALUE_BYTES SECONDS

Each client has a session and a znode of its own. A get is a sync and a getData, sent together: without the sync it may be stale. The requests
are made once, as bytes: a client library in Python would take more processor time than the servers.
"""
import os
import select
import socket
import struct
import sys
import time

CREATE, GET_DATA, SET_DATA, SYNC, CLOSE = 1, 4, 5, 9, -11
NODE_EXISTS = -110
WARM_UP_SECONDS = 2


def number(n):
    return struct.pack(">i", n)


def sized(data):
    return number(len(data)) + data


def request(kind, body=b""):
    """Its id is its kind, so the answer tells what it is for."""
    return sized(number(kind) * 2 + body)


class Client:
    def __init__(self, port, op, path, value):
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(sized(struct.pack(">iqiq", 0, 0, 30000, 0) + sized(bytes(16))))
        self.frame()
        open_to_all = number(1) + number(31) + sized(b"world") + sized(b"anyone")
        self.socket.sendall(request(CREATE, path + value + open_to_all + number(0)))
        self.answer()
        self.load = request(SET_DATA, path + value + number(-1)) if op == "put" else request(SYNC, path) + request(GET_DATA, path + b"\0")

    def frame(self):
        (size,) = struct.unpack(">i", self.socket.recv(4, socket.MSG_WAITALL))
        return self.socket.recv(size, socket.MSG_WAITALL)

    def answer(self):
        kind, _, error = struct.unpack_from(">iqi", self.frame())
        if error not in (0, NODE_EXISTS):
            sys.exit(f"ZooKeeper answered error {error}")
        return kind


def run(poll, clients, seconds):
    done, end = 0, time.monotonic() + seconds
    while time.monotonic() < end:
        for fd, _ in poll.poll(1):
            if clients[fd].answer() != SYNC:
                clients[fd].socket.sendall(clients[fd].load)
                done += 1
    return done / seconds


def main(port, op, count, value_bytes, seconds):
    poll, clients = select.epoll(), {}
    for i in range(int(count)):
        client = Client(int(port), op, sized(b"/bench-%d" % i), sized(os.urandom(int(value_bytes))))
        clients[client.socket.fileno()] = client
        poll.register(client.socket, select.EPOLLIN)
        client.socket.sendall(client.load)
    run(poll, clients, WARM_UP_SECONDS)
    print(round(run(poll, clients, float(seconds))))
    for client in clients.values():
        client.socket.sendall(request(CLOSE))


main(*sys.argv[1:])
