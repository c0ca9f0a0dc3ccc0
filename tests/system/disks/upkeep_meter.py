"""Counts the bytes that all nodes of a cluster read, write and send. Reads from the page cache count like others."""
import signal
from pathlib import Path
from typing import NamedTuple

from bad_files_cluster import Node

MIB = 1 << 20
PACKET_HEADER_BYTES = 52


class Cost(NamedTuple):
    """In MiB."""
    read: float
    written: float
    sent: float


def io_mib(node: Node, counter: str) -> float:
    """The counters `rchar` and `wchar` include the sockets."""
    if not node.process:
        return 0
    words = Path(f"/proc/{node.process.pid}/io").read_text().split()
    return int(words[words.index(counter + ":") + 1]) / MIB


def sent_mib() -> float:
    size, packets = map(int, Path("/proc/net/dev").read_text().partition(" lo:")[2].split()[:2])
    return (size - packets * PACKET_HEADER_BYTES) / MIB


class Meter:
    """All traffic counts as between nodes, so no mount may transfer files during a measurement."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes = nodes
        self.ended = {"rchar": 0.0, "wchar": 0.0}
        self.begin()

    def totals(self) -> Cost:
        read, written = (mib + sum(io_mib(node, name) for node in self.nodes) for name, mib in self.ended.items())
        sent = sent_mib()
        return Cost(read - sent, written - sent, sent)

    def begin(self) -> None:
        self.before = self.totals()

    def cost(self) -> Cost:
        return Cost(*(max(now - before, 0) for now, before in zip(self.totals(), self.before)))

    def stop_node(self, node: Node) -> None:
        for name in self.ended:
            self.ended[name] += io_mib(node, name)
        node.end(signal.SIGTERM)
