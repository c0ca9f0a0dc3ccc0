"""strangers.py HOST:PORT COUNT: opens COUNT connections, prints a line, and keeps them until it is killed.

No connection authenticates. A third of them send single bytes of a TLS handshake all the time."""
import contextlib
import socket
import sys

HANDSHAKE = b"\x16\x03\x01\x01\x00"


def main(address: str, count: int) -> None:
    host, port = address.rsplit(":", 1)
    held: list[socket.socket] = []
    while True:
        if len(held) < count:
            with contextlib.suppress(OSError):  # The node's backlog may be full.
                held.append(socket.create_connection((host, int(port)), 1))
            if len(held) == count:
                print("connected", flush=True)
        for n, connection in enumerate(held[::3]):
            with contextlib.suppress(OSError):
                connection.send(HANDSHAKE[n % len(HANDSHAKE):][:1])


main(sys.argv[1], int(sys.argv[2]))
