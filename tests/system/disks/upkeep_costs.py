"""One size of upkeep-costs.sh: upkeep_costs.py MIB DIRECTORY.

Three members hold one directory of photos. The events happen one after another, and their costs are summed over all
nodes. A limit is a fixed amount for the trouble, plus a multiple of the photos' size. That multiple is 0 where the cost
must not grow. The fixed amounts allow for compactions and for rows that a restart stores whole. They are below the
larger size, so one more copy or reading of the photos exceeds the limit there.

An upgrade converts no data, so it costs what a start does."""
import os
import signal
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from fnmatch import fnmatch
from pathlib import Path

from bad_files_cluster import Cluster, Node
from free_space import dictated_free
from upkeep_meter import MIB, Cost, Meter, io_mib

LOG_MIB = 8  # So much may be in memory only. With a much shorter log, a fifth of the rows gets no extents.
NODE_OPTIONS = ["--shards", "2", "--snapshot-bytes", f"{LOG_MIB}M", "--election-ms", "2000", "--heartbeat-ms", "200"]
PHOTO_MIB = 4
TROUBLE_PHOTOS = 3  # So many are deleted, or missed by an absent member.
SHORT_DISK_BYTES = 124 * MIB  # Such a disk keeps no log for an absent voter, and no old versions for long.
COMPARISON = 1 / 50  # The part of the photos that a member may read to compare them.
VERIFICATION = 3 * 1.2  # Each member reads its extents once, and its table files more often.


class Store:
    def __init__(self, stack: ExitStack, work: Path, mib: int) -> None:
        self.mib = mib
        self.cluster = Cluster(stack, work, True)
        self.members, self.fourth = self.cluster.nodes[:3], self.cluster.nodes[3]
        self.leader, self.follower, self.third = self.members
        self.wait = self.cluster.wait
        for node in self.cluster.nodes:
            node.options = [*NODE_OPTIONS, "--insecure"]  # The meter counts TCP, not Unix sockets.
        self.cluster.start("off")
        self.photos = self.cluster.shared / "photos"
        self.photos.mkdir()
        self.samples: list[bytes] = []  # Of different rows. A row that was read would be mended from the cache.
        self.add_photos("old", mib // PHOTO_MIB)
        self.meter = Meter(self.cluster.nodes)

    def add_photos(self, name: str, count: int) -> None:
        for number in range(count):
            photo = os.urandom(PHOTO_MIB * MIB)
            (self.photos / f"{name}{number}").write_bytes(photo)
            self.samples += [photo[at:at + 32] for at in range(30000, len(photo), MIB // 2)]

    def data_mib(self) -> int:
        return PHOTO_MIB * len(os.listdir(self.photos))

    def catch_up(self, node: Node) -> None:
        """Only a member that has all entries can take the lead."""
        self.cluster.make_leader(node)
        self.cluster.make_leader(self.leader)

    def restart(self, node: Node) -> None:
        self.meter.stop_node(node)
        self.cluster.start_node(node)

    def is_verified(self) -> bool:
        return self.cluster.read("verify").startswith("idle")

    def freeze_after(self, node: Node, counter: str, mib: float, begin: Callable[[], None]) -> None:
        """Calls `begin`, and freezes the node when its counter has grown by `mib`."""
        assert node.process
        goal = io_mib(node, counter) + mib
        begin()
        while io_mib(node, counter) < goal:
            time.sleep(0.004)
        node.process.send_signal(signal.SIGSTOP)


def thaw(node: Node) -> None:
    assert node.process
    node.process.send_signal(signal.SIGCONT)


def extent_files(node: Node) -> list[Path]:
    return sorted(node.data.glob("replicas/101-*/table.*/extents/*.ext"))


def used_mib(paths: list[Path]) -> float:
    blocks = 0
    for path in paths:
        with suppress(FileNotFoundError):
            blocks += path.stat().st_blocks
    return blocks * 512 / MIB


def read_if_there(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""


def table_bytes(node: Node) -> bytes:
    return b"".join(map(read_if_there, node.data.glob("replicas/101-*/table.*/*.sst")))


def flip(node: Node, samples: list[bytes]) -> None:
    """Uses up samples until one is in an extent. A row that a table file holds may also have dead bytes there."""
    tables = table_bytes(node)
    while True:
        sample = samples.pop(0)
        for path in [] if sample in tables else extent_files(node):
            if (at := read_if_there(path).find(sample)) >= 0:
                with path.open("r+b") as file:
                    os.pwrite(file.fileno(), bytes([sample[0] ^ 1]), at)
                return


# ---- the events: one that must prepare something begins the measurement again ----

def start_mount_snapshot_status(s: Store) -> None:
    s.restart(s.follower)
    s.catch_up(s.follower)
    snapshot = s.cluster.mount("b", "hard") / ".snapshots/one"
    snapshot.mkdir()
    snapshot.rmdir()
    s.cluster.read("status")


def verification(s: Store) -> None:
    assert s.cluster.run("verify"), s.cluster.read("verify")
    assert s.meter.cost().read > 3 * (s.mib - LOG_MIB), "not every member has read the photos"


def restart_in_verification(s: Store) -> None:
    s.wait("the follower leads the controller", lambda: s.cluster.takes_lead(s.follower, "ctl"))
    s.cluster.write("verify", f"start {s.mib // 6}M")
    s.wait("most is verified", lambda: s.meter.cost().read > 2.4 * (s.mib - LOG_MIB))
    s.restart(s.follower)
    s.wait("the verification has ended", s.is_verified)


def mend(s: Store, *nodes: Node) -> None:
    """The cost includes the verification that finds the bits."""
    def mends(node: Node) -> int:
        return node.log.read_text().count("has mended 1 of")

    before = {node: mends(node) for node in nodes}
    members = s.cluster.members()
    for node in nodes:
        flip(node, s.samples)
    s.meter.begin()
    s.cluster.run("verify")
    s.wait("the rows are mended", lambda: all(mends(node) > count for node, count in before.items()))
    s.wait("the cluster is sound", s.cluster.is_sound)
    assert s.cluster.members() == members, "a member was replaced"


def one_flipped_bit(s: Store) -> None:
    mend(s, s.third)


def flipped_bits_on_two_machines(s: Store) -> None:
    mend(s, s.leader, s.follower)


def come_back(s: Store, by_pass: bool) -> None:
    s.meter.begin()
    s.cluster.start_node(s.third)
    s.wait("the pass has ended", lambda: not by_pass or s.third.has_said("group 101: installed a snapshot"))
    s.catch_up(s.third)
    assert s.third.has_said("group 101: installed a snapshot") == by_pass, "the log was not kept"


def away_within_the_log(s: Store) -> None:
    s.meter.stop_node(s.third)
    s.add_photos("night", TROUBLE_PHOTOS)
    come_back(s, False)


def away_beyond_the_log(s: Store) -> None:
    s.meter.stop_node(s.third)
    s.add_photos("week", TROUBLE_PHOTOS)
    with dictated_free(SHORT_DISK_BYTES, str(s.leader.data), str(s.follower.data)):
        s.wait("the log is dropped", lambda: s.leader.has_said("group 101: the log is no longer kept"))
    come_back(s, True)


def new_member_with_election(s: Store) -> None:
    s.freeze_after(s.fourth, "rchar", 0.7 * s.data_mib(),
                   lambda: s.cluster.write("groups/101/members", f"add {s.fourth.address}"))
    s.cluster.make_leader(s.follower)
    thaw(s.fourth)
    s.wait("the new member votes", lambda: s.cluster.read("groups/101/members").count("role=voter") == 4)
    assert used_mib(extent_files(s.fourth)) > 0.9 * s.mib, "the new member has too few extents"


def mib_in_extents(node: Node, data: bytes) -> int:
    """A restart stores the rows of its log whole, so members differ."""
    tables = table_bytes(node)
    extents = b"".join(map(read_if_there, extent_files(node)))
    samples = (data[at:at + 32] for at in range(20000, len(data), MIB))
    return sum(sample not in tables and sample in extents for sample in samples)


def deletion(s: Store) -> None:
    """The new member deletes, too."""
    photos = [s.photos / f"old{number}" for number in range(TROUBLE_PHOTOS)]
    data = b"".join(map(Path.read_bytes, photos))
    held = {node: mib_in_extents(node, data) for node in s.cluster.members()}
    files = {node: extent_files(node) for node, mib in held.items() if mib > 2 * PHOTO_MIB or node is s.fourth}
    goals = {node: used_mib(paths) - PHOTO_MIB * TROUBLE_PHOTOS / 2 for node, paths in files.items()}
    assert goals, "no member has the photos in extents"
    s.meter.begin()
    for photo in photos:
        photo.unlink()
    with dictated_free(SHORT_DISK_BYTES, *(str(node.data) for node in held)):
        s.wait("the space is free", lambda: all(used_mib(files[node]) < goal for node, goal in goals.items()))


def begin_move(s: Store, group: int, node: Node) -> None:
    """The new group has one member."""
    s.cluster.write("join", f"{group} {node.address}")
    s.cluster.write("move", f"{int(os.getxattr(s.photos, 'user.rgkv.shard'))} {group}")


def move_with_restart(s: Store) -> None:
    s.freeze_after(s.fourth, "rchar", 0.5 * s.data_mib(), lambda: begin_move(s, 102, s.fourth))
    thaw(s.fourth)
    s.restart(s.fourth)
    s.wait("the photos have moved", lambda: int(os.getxattr(s.photos, "user.rgkv.group")) == 102)


# The event, its fixed amounts, and its multiples of the photos' size.
EVENTS: list[tuple[Callable[[Store], None], Cost, Cost]] = [
    (start_mount_snapshot_status, Cost(32, 24, 1), Cost(0, 0, 0)),
    (verification, Cost(80, 24, 1), Cost(VERIFICATION, 0, 0)),
    (restart_in_verification, Cost(96, 24, 2), Cost(1.1 * VERIFICATION, 0, 0)),
    (one_flipped_bit, Cost(80, 24, 1), Cost(VERIFICATION, 0, 0)),
    (flipped_bits_on_two_machines, Cost(80, 24, 1), Cost(VERIFICATION, 0, 0)),
    (away_within_the_log, Cost(40, 48, 24), Cost(0, 0, 0)),
    (away_beyond_the_log, Cost(72, 48, 28), Cost(2 * COMPARISON, 0, 0)),
    (new_member_with_election, Cost(64, 24, 16), Cost(1 + 2 * COMPARISON, 1.05, 1.02)),
    (deletion, Cost(32, 32, 3), Cost(0, 0, 0)),
    (move_with_restart, Cost(64, 48, 8), Cost(1.3, 1.3, 1.05)),
]


def measure(s: Store, table: list[str]) -> bool:
    """Appends a line for each event. True if all costs are within their limits."""
    holds = True
    for event, fixed, multiples in EVENTS:
        if not fnmatch(event.__name__, os.environ.get("ONLY", "*")):
            continue
        s.cluster.make_leader(s.leader)
        s.wait("the cluster is sound", s.cluster.is_sound)
        limits = [mib + multiple * s.data_mib() for mib, multiple in zip(fixed, multiples)]
        table.append(f"{event.__name__:30}{s.data_mib():7}")
        s.meter.begin()
        event(s)
        for mib, limit in zip(s.meter.cost(), limits):
            table[-1] += f"{mib:9.2f} {'<' if mib < limit else 'EXCEEDS'} {limit:<5.0f}"
            holds &= mib < limit
    return holds


def main() -> None:
    table = [f"{'MiB, with their limits':30}{'photos':>7}" + "".join(f"{name:>9}{'':8}" for name in Cost._fields)]
    with ExitStack() as stack:
        stack.callback(lambda: print("\n".join(table), flush=True))
        holds = measure(Store(stack, Path(sys.argv[2]), int(sys.argv[1])), table)
    sys.exit(not holds)


if __name__ == "__main__":
    main()
