"""Damage to the extents of all members, for bad_files.py. Each row stays whole on at least one member.

Only the photos have extents. They are random, so a few bytes of an extent file tell to which row they belong."""
import os
import random
from contextlib import suppress
from pathlib import Path

from bad_files_cluster import Node

ROW_BYTES = 64 << 10
BLOCK_BYTES = 4096
SAMPLE_BYTES = 16
DRAWS_MAX = 200


def sealed_files(node: Node) -> list[Path]:
    """The extent files that have left the log. Damage to the others would damage the log, too."""
    oldest_logged = min(int(path.stem, 16) for path in node.data.glob("replicas/101-*/wal/*.wal"))
    paths = node.data.glob("replicas/101-*/table.*/extents/*.ext")
    return sorted(path for path in paths if int(path.stem, 16) < oldest_logged)


class RowDamage:
    def __init__(self, draws: random.Random, node: Node, photos: bytes) -> None:
        self.node = node
        self.kind = draws.choice(["flip", "flip", "zeros", "zeros", "cut", "missing"])
        self.path = draws.choice(sealed_files(node))
        content = self.path.read_bytes()
        self.offset = 0 if self.kind == "missing" else draws.randrange(0, len(content), BLOCK_BYTES)
        end = self.offset + 1 if self.kind in ("flip", "zeros") else len(content)
        samples = (content[at:at + SAMPLE_BYTES] for at in range(self.offset, end, ROW_BYTES // 4))
        # Bytes of photos that the damage destroys, with their offsets in `photos`.
        self.samples = {s: at for s in samples if len(s) == SAMPLE_BYTES and any(s) and (at := photos.find(s)) >= 0}
        # Neither samples nor photos are aligned with rows, so the neighbours count as damaged, too.
        self.rows = {at // ROW_BYTES + step for at in self.samples.values() for step in range(-2, 3)}

    def strike(self) -> str:
        """Returns a description."""
        if self.kind == "missing":
            self.path.unlink()
        elif self.kind == "cut":
            os.truncate(self.path, self.offset)
        else:
            with self.path.open("r+b") as file:
                flipped = bytes([os.pread(file.fileno(), 1, self.offset)[0] ^ 1])
                os.pwrite(file.fileno(), flipped if self.kind == "flip" else bytes(BLOCK_BYTES), self.offset)
        return f"{self.node.log.stem} {self.path.name} {self.kind} at {self.offset}"

    def is_mended(self) -> bool:
        """Looks at the node's own files, because a read through a mount could be served by another member."""
        missing = set(self.samples)
        for path in self.node.data.glob("replicas/101-*/table.*/**/*.[es][xs]t"):
            with suppress(FileNotFoundError):
                content = path.read_bytes()
                missing = {sample for sample in missing if sample not in content}
        return not missing


def draw_damages(draws: random.Random, nodes: list[Node], photos: bytes) -> list[RowDamage]:
    """One to three damages for each node, in an order in which each one still finds its bytes."""
    for _ in range(DRAWS_MAX):
        damages = [RowDamage(draws, node, photos) for node in nodes for _ in range(draws.randint(1, 3))]
        damages = list({(d.path, d.offset): d for d in damages if d.samples}.values())
        rows = [{row for d in damages if d.node is node for row in d.rows} for node in nodes]
        if all(rows) and not set.intersection(*rows):
            return sorted(damages, key=lambda d: -d.offset)
    raise AssertionError("no damage leaves each row whole somewhere")
