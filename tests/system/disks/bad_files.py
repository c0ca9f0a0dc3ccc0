"""One seed of bad-files.sh: bad_files.py SEED DIRECTORY.

SQLite commits in a volume, and a program appends to a shared file. The seed damages one file of a node that runs, was
stopped or was killed. The cluster must become sound, by itself or by the remedy that it names, and again after that
node's next start. Then another machine is killed, and a new mount reads all acknowledged writes from the damaged one.

Each fourth seed instead damages different rows of all three members (bad_rows.py), which must heal in place.

The seed decides the kind of file and of damage, but not the timing. So a failure may need several runs to come back."""
import os
import random
import signal
import sqlite3
import sys
import threading
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

from bad_files_cluster import Cluster, Node
from bad_rows import draw_damages, sealed_files

BLOCK_BYTES = 4096
PHOTO_BYTES = 3500 << 10  # More than a log keeps, so each photo causes a flush.
WRITE_GAP_S = 0.1
# Patterns below the data directory, with their weights. The last one reaches all files, also those of later releases.
TARGETS = {
    "manifest": 1, "key": 1, "*": 2, "replicas/*": 1, "replicas/*/*": 2, "replicas/*/wal/*": 4,
    "replicas/*/wal/*.wal": 5, "replicas/*/table.*/*": 3,
    "replicas/*/table.*/*.sst": 4, "replicas/*/table.*/MANIFEST-*": 4, "replicas/*/table.*/CURRENT": 1,
    "replicas/*/table.*/extents/*": 4, "**/*": 5,
}


class Writer(threading.Thread):
    """Calls `write` with 0, 1, 2 and so on. No call may fail."""

    def __init__(self, write: Callable[[int], None]) -> None:
        super().__init__(daemon=True)
        self.write = write
        self.acknowledged = 0
        self.ending = threading.Event()
        self.has_ended_well = False
        self.start()

    def run(self) -> None:
        while not self.ending.wait(WRITE_GAP_S):
            self.write(self.acknowledged)
            self.acknowledged += 1
        self.has_ended_well = True


def write_synced(path: Path, data: bytes) -> None:
    with path.open("ab") as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def record(number: int) -> bytes:
    return b"%d %s\n" % (number, b"x" * (number * 37 % 900))


class Load:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.volume = cluster.mount("v", "volume=v")
        self.photos: list[bytes] = []
        self.database = sqlite3.connect(self.volume / "db", isolation_level=None, check_same_thread=False)
        self.database.executescript("pragma journal_mode=wal; pragma synchronous=full; create table t(value)")
        self.inserts = Writer(self.insert)
        self.appends = Writer(lambda number: write_synced(cluster.shared / "log", record(number)))

    def insert(self, number: int) -> None:
        self.database.execute("insert into t values(?)", [record(number)])

    def add_photo(self) -> None:
        photo = os.urandom(PHOTO_BYTES)
        write_synced(self.volume / f"photo{len(self.photos)}", photo)
        self.photos.append(photo)

    def advance(self) -> None:
        goals = {writer: writer.acknowledged + 3 for writer in (self.inserts, self.appends)}
        self.cluster.wait("the writers go on", lambda: all(w.acknowledged >= goal for w, goal in goals.items()))

    def end(self) -> None:
        for writer in self.inserts, self.appends:
            writer.ending.set()
            writer.join()
            assert writer.has_ended_well, "a write has failed"

    def check_photos(self, root: Path) -> None:
        for number, photo in enumerate(self.photos):
            assert (root / f"v/photo{number}").read_bytes() == photo, f"photo {number} has changed"

    def check(self, root: Path) -> None:
        """The database is still open, so no checkpoint has written its rows a second time."""
        appended = b"".join(map(record, range(self.appends.acknowledged)))
        assert (root / "log").read_bytes() == appended, "appends are lost or doubled"
        self.check_photos(root)
        for name in "db", "db-wal":
            (self.cluster.work / name).write_bytes((root / "v" / name).read_bytes())
        with closing(sqlite3.connect(self.cluster.work / "db")) as copy:
            assert copy.execute("pragma integrity_check").fetchall() == [("ok",)]
            rows = [value for value, in copy.execute("select value from t order by rowid")]
        assert rows == list(map(record, range(self.inserts.acknowledged))), "transactions are lost"


class Damage:
    def __init__(self, draws: random.Random) -> None:
        self.pattern, = draws.choices(list(TARGETS), list(TARGETS.values()))
        self.kind = draws.choice(["garbage", "zeros", "unreadable", "missing", "cut"])
        self.file_share = min(draws.uniform(0, 1.2), 0.999)  # It favours the newest file.
        self.offset_share = draws.choice([0, 1, 1, draws.random(), draws.random()])
        self.garbage = draws.randbytes(BLOCK_BYTES)

    def strike(self, node: Node) -> str:
        """Returns a description."""
        while True:
            try:
                paths = sorted(node.data.glob(self.pattern))
                path = paths[int(self.file_share * len(paths))]
                return f"{path.relative_to(node.data)} {self.strike_file(node, path)}"
            except FileNotFoundError:  # The node has just removed that file.
                continue

    def strike_file(self, node: Node, path: Path) -> str:
        content = b"" if path.is_dir() else path.read_bytes()
        used = [at for at in range(0, len(content), BLOCK_BYTES) if content[at:at + BLOCK_BYTES].strip(b"\0")]
        if self.kind == "missing" or not used:
            path.rename(node.data.with_name("lost+found"))
            return "missing"
        offset = used[round(self.offset_share * (len(used) - 1))]
        block = content[offset:offset + BLOCK_BYTES]
        with path.open("r+b") as file:
            if self.kind == "cut":
                offset += len(block.rstrip(b"\0")) * self.garbage[0] // 256 if self.offset_share else 0
                file.truncate(offset)
            elif self.kind == "unreadable":
                (node.disk / f"bad-{os.fstat(file.fileno()).st_ino}").symlink_to(str(offset))
            else:
                file.seek(offset)
                file.write(self.garbage[:len(block)] if self.kind == "garbage" else bytes(len(block)))
        return f"{self.kind} at {offset} of {len(content)}"


def fill(cluster: Cluster, load: Load, node: Node) -> None:
    """Gives the node table files and extents."""
    def files(pattern: str) -> set[Path]:
        return set(node.disk.glob(f"data/replicas/101-*/table.*/{pattern}"))

    while len(load.photos) < 2 or not files("extents/*"):
        assert len(load.photos) < 10, "the node makes no extents"
        load.add_photo()
        load.advance()
    cluster.wait("the node has table files", lambda: files("*.sst"))


def damage_one_file(stack: ExitStack, work: Path, draws: random.Random, story: list[str]) -> None:
    damage = Damage(draws)
    end = draws.choice([None, signal.SIGTERM, signal.SIGKILL])
    has_spare, heal = draws.choice([(True, "10s"), (True, "10s"), (False, "30m"), (False, "30m"), (False, "off")])
    cluster = Cluster(stack, work, has_spare)
    victim, leader = draws.choices(cluster.nodes[:3], k=2)
    story += [f"{victim.log.stem} {end.name if end else 'running'}", f"spare {has_spare}", f"heal {heal}"]
    if damage.kind == "unreadable":
        cluster.serve(work / "sick", os.environ["SICK_DISK"], victim.disk, victim.disk, work / "sick")
        victim.data = work / "sick/data"
    cluster.start(heal)
    stack.push(lambda failure, *_: story.append("\n" + cluster.read("status")) if failure else None)
    if draws.random() < 0.3:  # A stop gives the controller's copy a table file.
        victim.end(signal.SIGTERM)
        cluster.start_node(victim)
    cluster.make_leader(leader)
    load = Load(cluster)
    fill(cluster, load, victim)

    if end:
        victim.end(end)
    story.append(damage.strike(victim))
    if not end:
        if draws.random() < 0.5:
            load.add_photo()
        load.advance()
        cluster.make_sound(victim)
        story.append("restarted")
        victim.end(draws.choice([signal.SIGTERM, signal.SIGKILL]))
    cluster.start_node(victim)
    load.advance()
    cluster.make_sound(victim)
    story += cluster.remedies + ["replaced"] * ("was damaged" in cluster.read("status"))
    check_survivor(load, victim, draws, story)


def damage_rows_of_all(stack: ExitStack, work: Path, draws: random.Random, story: list[str]) -> None:
    cluster = Cluster(stack, work, has_spare=draws.random() < 0.5)
    nodes, heal = cluster.nodes[:3], draws.choice(["30m", "off"])
    story += [f"spare {len(cluster.nodes) > 3}", f"heal {heal}"]
    cluster.start(heal)
    stack.push(lambda failure, *_: story.append("\n" + cluster.read("status")) if failure else None)
    load = Load(cluster)
    while any(len(sealed_files(node)) < 3 for node in nodes):
        assert len(load.photos) < 15, "the nodes make no extents"
        load.add_photo()
        load.advance()
    members = cluster.members()
    damages = draw_damages(draws, nodes, b"".join(load.photos))
    story += [damage.strike() for damage in damages]

    for node in draws.sample(nodes, draws.randint(0, 3)):
        node.end(draws.choice([signal.SIGTERM, signal.SIGKILL]))
        cluster.start_node(node)
        load.advance()
        story.append(f"{node.log.stem} restarted")
    if draws.random() < 0.5:
        story.append("read before the verification")
        load.check_photos(cluster.shared)
    cluster.make_sound(nodes[0])
    for damage in damages:
        cluster.wait(f"{damage.path} is mended", damage.is_mended)
    assert cluster.members() == members and not cluster.remedies, "a member was replaced"
    assert not cluster.read("damaged"), "files are called damaged"
    check_survivor(load, draws.choice(nodes), draws, story)


def check_survivor(load: Load, victim: Node, draws: random.Random, story: list[str]) -> None:
    cluster = load.cluster
    members = list(cluster.members())
    survivor = victim if victim in members else members[-1]
    draws.choice([node for node in members if node is not survivor]).end(signal.SIGKILL)
    load.advance()
    load.end()
    cluster.make_leader(survivor)
    load.check(cluster.mount("reader", "hard"))
    load.database.close()
    story.append(f"{load.appends.acknowledged + load.inserts.acknowledged} writes found")


def main() -> None:
    seed, outcome = int(sys.argv[1]), "FAILED"
    story: list[str] = []
    try:
        with ExitStack() as stack:
            run = damage_one_file if seed % 4 else damage_rows_of_all
            run(stack, Path(sys.argv[2]), random.Random(seed), story)
        outcome = "ok"
    finally:
        print(f"seed {seed} {outcome}: {', '.join(story)}", flush=True)


if __name__ == "__main__":
    main()
