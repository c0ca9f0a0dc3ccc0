"""The records of advice.py: what was acknowledged, which disk had it intact, and what the remedies warned of.

All files are random, so a search for a block's bytes shows whether a disk has it, without asking the product."""
import errno
import os
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from advice_world import Machine, World
from bad_files import write_synced
from bad_rows import ROW_BYTES

PHOTO_BYTES = 512 << 10  # The smallest write that gets extents.
EDGE_BYTES = 8  # The compression of a table file may merge the ends of a block with the bytes around it.


class Block(NamedTuple):
    name: str
    group: int
    offset: int
    data: bytes

    def find_in(self, content: bytes) -> int:
        """Returns the offset of an intact copy, or -1."""
        core, at = self.data[EDGE_BYTES:-EDGE_BYTES], -1
        while (at := content.find(core[:64], at + 1)) >= 0 and not content.startswith(core, at):
            pass
        return at


def read_copy(machine: Machine, group: int) -> dict[Path, bytes]:
    """The contents of the log, table and extent files that `machine` has of `group`."""
    contents = {}
    for folder in machine.data.glob(f"replicas/{group}-*"):
        for parent, _, names in os.walk(folder):
            for path in (Path(parent, name) for name in names if name.endswith((".wal", ".sst", ".ext"))):
                with suppress(FileNotFoundError):
                    contents[path] = path.read_bytes()
    return contents


def read_block(root: Path, block: Block) -> str:
    """Returns "intact", "missing" or "damaged". Wrong bytes fail the test."""
    try:
        with open(os.open(root / block.name, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as file:
            data = os.pread(file.fileno(), ROW_BYTES, block.offset)
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.EIO):
            raise
        return "missing" if error.errno == errno.ENOENT else "damaged"
    assert data in (block.data, b""), f"{block.name} has wrong bytes in the block at {block.offset}"
    return "intact" if data else "missing"


class Ledger:
    def __init__(self, world: World) -> None:
        self.world = world
        self.members: dict[int, list[Machine]] = {}
        self.shards: dict[str, int] = {}
        self.directories: dict[str, int] = {}  # The group of each directory.
        self.blocks: list[Block] = []
        self.holders: dict[Block, set[Machine]] = defaultdict(set)
        self.logged: set[tuple[Machine, str]] = set()  # The files that were still in a machine's log.
        self.cut_logs: set[tuple[Machine, int]] = set()
        self.broken_copies: set[tuple[Machine, int]] = set()  # The table, the whole log or the identity is damaged.
        self.warned: set[int] = set()  # The groups for which `recover` has announced a loss.
        self.given_up: set[tuple[Machine, int]] = set()  # By a remedy that warned.
        self.discarded: set[Machine] = set()
        self.abandoned: set[int] = set()

    def make_directories(self, root: Path) -> None:
        """Finds a directory for each group."""
        groups, chosen = self.world.last_status["shards"]["holders"], {}
        for name in (f"d{number}" for number in reversed(range(12))):
            (root / name).mkdir()
            shard = int(os.getxattr(root / name, "user.rgkv.shard"))
            chosen[groups[shard]] = name, shard
        self.shards = dict(chosen.values())
        self.note_placement()

    def note_placement(self) -> None:
        status = self.world.last_status
        addresses = {group["gid"]: [m["addr"] for m in group["members"]] for group in status["replica_groups"]}
        self.members = {gid: [m for m in self.world.machines if m.address in addresses[gid]] for gid in addresses}
        self.directories = {name: status["shards"]["holders"][shard] for name, shard in self.shards.items()}
        self.blocks = [block._replace(group=self.directories[block.name.split("/")[0]]) for block in self.blocks]
        self.world.tell(", ".join(f"group {g} on {' '.join(m.name for m in on)}" for g, on in self.members.items()))

    def write_files(self, root: Path, prefix: str, photos: int) -> None:
        """Writes small files to each group, with `photos` large ones between them."""
        for directory, group in self.directories.items():
            for number, size in enumerate([300, 9000] + [PHOTO_BYTES, 2000] * photos):
                name, data = f"{directory}/{prefix}{number}", os.urandom(size)
                write_synced(root / name, data)
                self.blocks += [Block(name, group, at, data[at:at + ROW_BYTES]) for at in range(0, size, ROW_BYTES)]

    def survey(self) -> None:
        """Records which disk has which block intact."""
        self.holders.clear()
        for group, members in self.members.items():
            for machine in members:
                for path, content in read_copy(machine, group).items():
                    for block in (b for b in self.blocks if b.group == group and b.find_in(content) >= 0):
                        self.holders[block].add(machine)
                        if path.suffix == ".wal":
                            self.logged.add((machine, block.name))

    def note_damage(self, machine: Machine, path: Path, is_removed: bool) -> None:
        """Records what damage to `path` does to the copies of `machine`. Call it before the damage."""
        for copy in machine.data.glob("replicas/*-*"):
            key, segments = (machine, int(copy.name.split("-")[0])), list(copy.glob("wal/*.wal"))
            vital = [machine.data / "manifest", machine.data / "key", copy / "wal"]
            vital += [p for pattern in ("*.sst", "CURRENT", "MANIFEST-*") for p in copy.glob(f"table.*/{pattern}")]
            if any(p.is_relative_to(path) for p in vital) or (is_removed and segments == [path]):
                self.broken_copies.add(key)
            if path.is_relative_to(copy / "wal") or (not is_removed and any(map(path.samefile, segments))):
                self.cut_logs.add(key)

    def usable_members(self, group: int) -> list[Machine]:
        """The machines that have a copy which could continue, and which the administrator can get at."""
        return [m for m in self.members[group] if (m, group) not in self.broken_copies and not self.world.is_gone(m)]

    def check_backup_is_needed(self) -> None:
        assert not all(map(self.usable_members, self.members)), "a backup is advised, but each group could continue"

    def abandon(self, group: int) -> None:
        assert not self.usable_members(group), f"abandon is advised, but group {group} could continue"
        self.abandoned.add(group)

    def is_kept(self, block: Block, machine: Machine) -> bool:
        status = self.world.last_status
        return (any(p["kind"].startswith("old_copy_") and p["machine"] == machine.address
                    for p in status["problems"]) and
                any(block.find_in(content) >= 0 for content in read_copy(machine, block.group).values()))

    def may_lose(self, block: Block, machine: Machine) -> bool:
        """Whether a remedy has warned that the intact block on `machine` would be lost."""
        copy = machine, block.group
        is_cut = copy in self.cut_logs and (machine, block.name) in self.logged and block.group in self.warned
        return is_cut or copy in self.given_up or machine in self.discarded

    def check_loss(self, block: Block, fate: str) -> None:
        if block.group in self.abandoned:
            return
        what = f"{block.name} of group {block.group} is {fate} at {block.offset}"
        assert block.group in self.warned, f"{what}, and no remedy warned of any loss"
        if any(self.is_kept(block, machine) for machine in self.holders[block]):
            return
        for machine in self.holders[block]:
            assert self.may_lose(block, machine), f"{what} without a warning, and {machine.name} had it intact"
            is_ahead = fate == "missing" and (machine, block.group) not in self.cut_logs | self.broken_copies
            assert not is_ahead or machine.death or machine in self.discarded, \
                f"{what}, and the copy on {machine.name} that had it is deleted, or status does not name it"

    def give_up_file(self, root: Path, name: str) -> None:
        """Removes a file that the cluster lists as damaged. One of its blocks must really be beyond repair."""
        blocks = [block for block in self.blocks if block.name == name]
        assert not blocks or any(all(self.may_lose(b, m) for m in self.holders[b] & set(self.usable_members(b.group)))
                                 for b in blocks), f"{name} is listed as damaged, but each block was intact somewhere"
        (root / name).unlink(missing_ok=True)
        self.blocks = [block for block in self.blocks if block.name != name]

    def check_files(self) -> None:
        with self.world.mount() as root:
            losses = {block: fate for block in self.blocks if (fate := read_block(root, block)) != "intact"}
        self.world.tell(f"{len(self.blocks) - len(losses)} of {len(self.blocks)} blocks are readable")
        for block, fate in losses.items():
            self.check_loss(block, fate)

    def check_one_history(self) -> None:
        """Each group accepts a write, and a mount sees that write whichever machine it asks first."""
        news = [Block(f"{name}/news", group, 0, os.urandom(100)) for name, group in self.directories.items()]
        with self.world.mount() as root:
            for block in news:
                (root / block.name).parent.mkdir(exist_ok=True)
                write_synced(root / block.name, block.data)
        members = {m["addr"] for group in self.world.last_status["replica_groups"] for m in group["members"]}
        for machine in (m for m in self.world.reachable() if m.process):
            try:
                with self.world.mount(machine) as root:
                    assert all(read_block(root, b) == "intact" for b in news), f"{machine.name} serves another history"
            except OSError:  # A machine that was removed need not serve anything.
                if machine.address in members:
                    raise
