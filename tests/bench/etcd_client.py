"""A client for etcd's gRPC interface that does as little as HTTP/2 allows, so that a benchmark measures etcd.

It has one call in flight on one connection, and never decodes a header: a call has succeeded if a message comes."""
import socket, struct

DATA, HEADERS, RESET, SETTINGS, PING, GO_AWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4
WINDOW_MAX = (1 << 31) - 1


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def field(number, value):
    """One field of a protocol buffer: a number, or bytes."""
    if isinstance(value, int): return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def grpc_message(body):
    return struct.pack(">BI", 0, len(body)) + body


def put_request(key, value):
    return field(1, key) + field(2, value)


def txn_request(guard, version, puts):
    """Does the puts if the key `guard` has that version."""
    return field(1, field(3, guard) + field(4, version)) + b"".join(field(2, field(2, put_request(*p))) for p in puts)


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def header_block(package, method):
    headers = {":method": "POST", ":scheme": "http", ":path": f"/{package}.{method}", ":authority": "etcd",
               "content-type": "application/grpc", "te": "trailers"}
    return b"".join(bytes([0, len(k)]) + k.encode() + bytes([len(v)]) + v.encode() for k, v in headers.items())


class Connection:
    def __init__(self, address, method, package="etcdserverpb"):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input, self.stream, self.headers = self.socket.makefile("rb"), -1, header_block(package, method)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" +
                            frame(SETTINGS, 0, 0, struct.pack(">HI", 4, WINDOW_MAX)) +
                            frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_MAX - 65535)))

    def call(self, body, flags=END_STREAM):
        """Begins a call, and returns its first message."""
        self.stream += 2
        self.socket.sendall(frame(HEADERS, END_HEADERS, self.stream, self.headers) +
                            frame(DATA, flags, self.stream, grpc_message(body)))
        return self.receive()

    def receive(self):
        while True:
            head, flags, stream = struct.unpack(">IBI", self.input.read(9))
            kind, payload = head & 255, self.input.read(head >> 8)
            if kind == DATA and payload: return payload
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            ended = stream == self.stream and (kind == RESET or kind == HEADERS and flags & END_STREAM)
            assert not ended and kind != GO_AWAY, f"etcd ends the call: {payload}"


def watch(address, prefix):
    """Returns a connection whose receive() waits for the next change of a key with that prefix."""
    connection = Connection(address, "Watch/Watch")
    connection.call(field(1, field(1, prefix) + field(2, prefix[:-1] + bytes([prefix[-1] + 1]))), flags=0)
    return connection
