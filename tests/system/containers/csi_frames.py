"""Sends HTTP/2 frames to csi-fake (tests/tools/csi_fake.c): what curl cannot do.

    csi_frames.py SOCKET LOG PID

The standard library has no HTTP/2, so nghttp2 decodes the replies' headers."""
import ctypes
import os
import select
import socket
import struct
import subprocess
import sys
import time
import urllib.parse
from dataclasses import dataclass, field

DATA, HEADERS, RST_STREAM, SETTINGS, WINDOW_UPDATE = 0, 1, 3, 4, 8
END_STREAM, END_HEADERS = 1, 4
OK, INVALID_ARGUMENT, NOT_FOUND, RESOURCE_EXHAUSTED, UNIMPLEMENTED, UNAVAILABLE = 0, 3, 5, 8, 12, 14
STREAMS_MAX, WORKERS_MAX, CONNECTIONS_MAX, REQUEST_BYTES_MAX = 32, 128, 128, 65536
DELETE, LIST = b"/csi.v1.Controller/DeleteVolume", b"/csi.v1.Controller/ListVolumes"
PATIENCE_S = 60 * int(os.environ.get("RGKVFS_TIME_FACTOR", 1))
nghttp2 = ctypes.CDLL("libnghttp2.so.14")


class Header(ctypes.Structure):
    _fields_ = [("name", ctypes.c_char_p), ("value", ctypes.c_char_p), ("lengths_and_flags", ctypes.c_size_t * 3)]


@dataclass
class Reply:
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    is_reset: bool = False

    def status(self) -> int:
        return int(self.headers["grpc-status"])

    def sentence(self) -> str:
        return urllib.parse.unquote(self.headers["grpc-message"], errors="strict")


def varint(n: int) -> bytes:
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def text(number: int, value: bytes) -> bytes:
    return varint(number << 3 | 2) + varint(len(value)) + value


def framed(message: bytes) -> bytes:
    return struct.pack(">BI", 0, len(message)) + message


class Connection:
    def __init__(self) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(sys.argv[1])
        self.socket.settimeout(PATIENCE_S)
        self.inflater = ctypes.c_void_p()
        nghttp2.nghttp2_hd_inflate_new(ctypes.byref(self.inflater))
        self.replies: dict[int, Reply] = {}
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, 0, 0)

    def send(self, kind: int, flags: int, stream: int, payload: bytes = b"") -> None:
        self.socket.sendall(len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload)

    def start(self, body: bytes, path: bytes = DELETE, ends: bool = True, method: bytes = b"POST",
              kind: bytes = b"application/grpc", authority: bytes = b"localhost") -> int:
        stream = 2 * len(self.replies) + 1
        self.replies[stream] = Reply()
        headers = {b":method": method, b":scheme": b"http", b":path": path, b":authority": authority,
                   b"content-type": kind}
        self.send(HEADERS, END_HEADERS, stream, b"".join(bytes([0, len(name)]) + name + bytes([len(value)]) + value
                                                         for name, value in headers.items()))
        for at in range(0, len(body), 16384):
            self.send(DATA, 0, stream, body[at:at + 16384])
        if ends:
            self.send(DATA, END_STREAM, stream)
        return stream

    def read(self, length: int) -> bytes:
        data = b""
        while len(data) < length:
            piece = self.socket.recv(length - len(data))
            assert piece, "the connection is closed"
            data += piece
        return data

    def inflate(self, block: bytes, reply: Reply) -> None:
        header, flags = Header(), ctypes.c_int()
        while not flags.value & 1:
            used = nghttp2.nghttp2_hd_inflate_hd2(self.inflater, ctypes.byref(header), ctypes.byref(flags), block,
                                                  ctypes.c_size_t(len(block)), 1)
            assert used >= 0
            block = block[used:]
            if flags.value & 2:
                reply.headers[header.name.decode()] = header.value.decode("ascii")
        nghttp2.nghttp2_hd_inflate_end_headers(self.inflater)

    def finish(self, stream: int) -> Reply:
        while "grpc-status" not in self.replies[stream].headers and not self.replies[stream].is_reset:
            length, kind, _, other = struct.unpack(">IBBI", b"\0" + self.read(9))
            payload = self.read(length)
            if kind == HEADERS:
                self.inflate(payload, self.replies[other])
            elif kind == RST_STREAM:
                self.replies[other].is_reset = True
            elif kind == DATA:
                self.replies[other].body += payload
                for window in 0, other:
                    self.send(WINDOW_UPDATE, 0, window, struct.pack(">I", length))
        return self.replies[stream]

    def delete(self, name: bytes) -> Reply:
        return self.finish(self.start(framed(text(1, name))))

    def hold(self) -> int:
        return self.start(framed(text(1, b"hold")))


def logged(line: str) -> int:
    with open(sys.argv[2], encoding="utf-8") as log:
        return log.read().splitlines().count("rgkvfs: " + line)


def await_logged(line: str, count: int) -> None:
    end = time.monotonic() + PATIENCE_S
    while logged(line) != count:
        assert time.monotonic() < end, f"the log has {logged(line)} lines '{line}' instead of {count}"
        time.sleep(0.02)


def bad_requests_get_errors_before_their_end(c: Connection) -> None:
    good = framed(text(1, b"db"))
    for status, stream in [
            (RESOURCE_EXHAUSTED, c.start(b"\0\xff\xff\xff\xff", ends=False)),
            (RESOURCE_EXHAUSTED, c.start(struct.pack(">BI", 0, REQUEST_BYTES_MAX + 1), ends=False)),
            (UNIMPLEMENTED, c.start(b"\1" + good[1:], ends=False)),
            (INVALID_ARGUMENT, c.start(good + good, ends=False)),
            (INVALID_ARGUMENT, c.start(good, ends=False, method=b"GET")),
            (INVALID_ARGUMENT, c.start(good, ends=False, kind=b"application/grpc+json")),
            (UNIMPLEMENTED, c.start(good, b"/csi.v1.Node/NodeStageVolume", ends=False)),
            (UNIMPLEMENTED, c.start(good, b"/csi.v1.Node/DeleteVolume", ends=False)),
            (UNIMPLEMENTED, c.start(good, DELETE + b"\0\n", ends=False))]:
        assert c.finish(stream).status() == status, (stream, c.replies[stream])
    assert c.finish(c.start(good, kind=b"text/plain")).headers[":status"] == "415"
    assert logged('"/csi.v1.Controller/DeleteVolume\\x00\\n" is refused: this socket has no such method') == 1


def malformed_messages_reach_no_handler(c: Connection) -> None:
    names = [b"db\0x", b"\0", b"d\xff", b"\xc0\x80", b"\xed\xa0\x80"]
    messages = [text(1, name) for name in names] + [b"\x0a\x05db", b"\x08\x01", b"\x0b", b"\0\0", b"\xff" * 11]
    for body in [b"", b"\0\0", framed(text(1, b"db"))[:-1]] + [framed(message) for message in messages]:
        assert c.finish(c.start(body)).status() == INVALID_ARGUMENT, body
    in_map = framed(text(4, text(1, b"keep") + text(2, b"0\0x")))
    assert "has a NUL" in c.finish(c.start(in_map, b"/csi.v1.Controller/CreateVolume")).sentence()


def unusual_requests_are_served(c: Connection) -> None:
    good = text(1, b"db")
    largest = good + text(2, bytes(REQUEST_BYTES_MAX - len(good) - 4))  # The secrets are not examined.
    assert len(largest) == REQUEST_BYTES_MAX
    for stream in [c.start(framed(good), authority=authority) for authority in (b"", b"/run/a b", b"%2Frun")] + [
            c.start(framed(good), kind=b"application/grpc+proto;x=y")]:
        assert c.finish(stream).sentence() == "db"
    # A window has 65535 bytes. The reply on another stream comes after the server has widened it.
    other, body = Connection(), framed(largest)
    stream = other.start(body[:60000], ends=False)
    assert other.delete(b"db").status() == NOT_FOUND
    other.send(DATA, END_STREAM, stream, body[60000:])
    assert other.finish(stream).sentence() == "db"


def sentences_arrive_intact_and_are_logged_safely(c: Connection) -> None:
    name = " 100% caf\u00e9\n\x1b[0m "
    reply = c.delete(name.encode())
    assert (reply.status(), reply.sentence()) == (NOT_FOUND, name)
    assert reply.headers["grpc-message"] == "%20100%25 caf%C3%A9%0A%1B[0m%20"
    assert logged("DeleteVolume failed with status 5:  100% caf\u00e9\\n\\x1b[0m ") == 1
    assert set(c.delete("\u20ac".encode() * 5000).sentence()) == {"\u20ac"}


def a_reply_may_be_larger_than_a_pipe(c: Connection) -> None:
    reply = c.finish(c.start(framed(b"\x08" + varint(1 << 20)), LIST))
    assert reply.status() == OK and reply.body == framed(text(2, b"x" * (1 << 20)))
    assert c.finish(c.start(framed(b"\x08" + varint(4 << 20)), LIST)).status() == RESOURCE_EXHAUSTED


def a_killed_call_has_an_unknown_outcome(c: Connection) -> None:
    assert c.delete(b"die").status() == UNAVAILABLE


def another_protocol_loses_only_its_connection(c: Connection) -> None:
    with socket.socket(socket.AF_UNIX) as other:
        other.connect(sys.argv[1])
        other.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
        while other.recv(100):
            pass
    assert c.delete(b"db").status() == NOT_FOUND


def a_call_blocks_no_other_and_sees_its_cancellation(c: Connection) -> None:
    first, _ = c.hold(), c.hold()
    await_logged("holds", 2)
    assert c.delete(b"db").status() == NOT_FOUND and logged("goes on") == 0
    c.send(RST_STREAM, 0, first, struct.pack(">I", 8))
    await_logged("goes on", 1)
    c.socket.close()
    await_logged("goes on", 2)


def streams_and_processes_are_bounded(c: Connection) -> None:
    end = time.monotonic() + PATIENCE_S
    while subprocess.run(["pgrep", "--parent", sys.argv[3]], capture_output=True).stdout:
        assert time.monotonic() < end, "earlier calls do not end"
        time.sleep(0.02)
    before = logged("holds")
    full = [Connection() for _ in range(WORKERS_MAX // STREAMS_MAX)]
    for other in full * STREAMS_MAX:
        other.hold()
    await_logged("holds", before + WORKERS_MAX)
    assert full[0].finish(full[0].hold()).is_reset
    assert c.delete(b"db").status() == UNAVAILABLE
    for other in full:
        other.socket.close()
    await_logged("goes on", before + WORKERS_MAX)


def unfinished_requests_are_bounded(c: Connection) -> None:
    body = framed(text(1, b"db") + text(2, bytes(60000)))
    streams = []
    for _ in range(STREAMS_MAX - 1):
        streams.append(c.start(body[:-1], ends=False))
        assert c.delete(b"db").status() == NOT_FOUND  # This reply comes after the server has widened the window.
    for stream in streams[:2]:
        c.send(DATA, END_STREAM, stream, body[-1:])
        assert c.finish(stream).status() == NOT_FOUND
    assert all(c.replies[stream].headers.get("grpc-status") == str(UNAVAILABLE) for stream in streams[2:])


def a_connection_over_the_limit_waits_for_its_turn(c: Connection) -> None:
    idle = [Connection() for _ in range(CONNECTIONS_MAX - 1)]
    for other in idle:
        other.read(9)
    late = Connection()
    stream = late.start(b"")
    assert c.finish(c.start(b"")).status() == INVALID_ARGUMENT
    assert not select.select([late.socket], [], [], 0)[0]
    c.socket.close()
    assert late.finish(stream).status() == INVALID_ARGUMENT


if __name__ == "__main__":
    for case in [bad_requests_get_errors_before_their_end, malformed_messages_reach_no_handler,
                 unusual_requests_are_served, sentences_arrive_intact_and_are_logged_safely,
                 a_reply_may_be_larger_than_a_pipe, a_killed_call_has_an_unknown_outcome,
                 another_protocol_loses_only_its_connection, a_call_blocks_no_other_and_sees_its_cancellation,
                 streams_and_processes_are_bounded, unfinished_requests_are_bounded,
                 a_connection_over_the_limit_waits_for_its_turn]:
        case(Connection())
