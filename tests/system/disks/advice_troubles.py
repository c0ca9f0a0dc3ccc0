"""The troubles of advice.py. Most of them hit the members of one group, so that they add up."""
import errno
import random
import signal
import time
from pathlib import Path

from advice_ledger import Ledger, read_copy
from advice_world import TIME_FACTOR, Machine, World, shell
from bad_files import Damage
from bad_rows import ROW_BYTES

SEAL_S = 2.5  # A log's seal follows a write within a second. Before that, a cut log looks like a torn write.


class Troubles:
    def __init__(self, world: World, ledger: Ledger, draws: random.Random) -> None:
        self.world, self.ledger, self.draws = world, ledger, draws
        self.directory = draws.choice(sorted(ledger.directories))
        self.laggards: list[Machine] = []

    @property
    def group(self) -> int:
        return self.ledger.directories[self.directory]

    @property
    def members(self) -> list[Machine]:
        return self.ledger.members[self.group]

    def victims(self) -> list[Machine]:
        """Draws one machine, or up to a majority of the group."""
        among = self.members if self.draws.random() < 0.75 else self.world.machines
        return self.draws.sample(among, self.draws.choice([1, len(self.members) // 2 or 1, *[len(among) // 2 + 1] * 2]))

    def absentees(self) -> list[Machine]:
        """Like victims(), but often all members that have the late files. A grown cluster can lose a whole group."""
        if (self.laggards or self.world.size == 6) and self.draws.random() < 0.4:
            return [m for m in self.members if m not in self.laggards]
        return self.victims()

    def fill_disks(self) -> None:
        for machine in (m for m in self.victims() if not m.fullness):
            may_last = self.world.size > 1 and not any(m.fullness == "for good" for m in self.world.machines)
            fullness = self.draws.choice(["until freed"] + ["for good"] * may_last)
            free_mib = self.draws.choice([0, 0, 6, 40])
            machine.fill_disk(fullness, free_mib << 20)
            self.world.tell(f"{machine.name} is full {fullness}, with {free_mib} MiB free")

    def kill_machines(self) -> None:
        for machine in (m for m in self.absentees() if not m.death):
            is_last = self.world.reachable() == [machine]
            machine.power_off(self.draws.choice(["rebooting"] + ["until given up", "for good"] * 2 * (not is_last)))
            if machine.death == "rebooting":
                self.world.returns[machine] = time.monotonic() + self.draws.uniform(5, 40)
            self.world.tell(f"{machine.name} is dead, {machine.death}")

    def split_network(self) -> None:
        self.world.partition = self.world.partition or self.draws.choice(["until fixed", "until given up"])
        for machine in self.absentees():
            if machine in self.world.reachable() and len(self.world.reachable()) > 1:
                machine.is_cut_off = True
                self.world.tell(f"{machine.name} is cut off {self.world.partition}")
        self.world.route()

    def damage_files(self, pattern: str = "") -> None:
        for machine in self.victims():
            damage = Damage(self.draws)
            pattern = pattern or damage.pattern
            if damage.kind == "unreadable":  # That needs a FUSE disk, which costs too much here.
                damage.kind = "garbage"
            machine.end(self.draws.choice([signal.SIGTERM, signal.SIGKILL, signal.SIGKILL]))
            paths = sorted(machine.data.glob(pattern)) or sorted(machine.data.glob("**/*"))
            path = paths[int(damage.file_share * len(paths))]
            self.ledger.note_damage(machine, path, damage.kind == "missing")
            self.world.tell(f"{machine.name}: {path.relative_to(machine.data)} {damage.strike_file(machine, path)}")
            shell(f"rm -rf {machine.disk}/lost+found")

    def damage_logs(self) -> None:
        self.damage_files(f"replicas/{self.draws.choice([0, self.group, self.group])}-*/wal/*.wal")

    def flip_bit(self, machine: Machine, path: Path, offset: int, content: bytes) -> None:
        self.ledger.note_damage(machine, path, is_removed=False)
        with path.open("r+b") as file:
            file.seek(offset)
            file.write(bytes([content[offset] ^ 1]))

    def damage_blocks(self) -> None:
        """Damages the same block on all members or on all but one, or another block on each, or both."""
        blocks = [b for b in self.ledger.blocks if b.group == self.group and "early" in b.name]
        common = self.draws.choice(blocks)
        spared: list[Machine] = self.draws.choice([[], [], [self.draws.choice(self.members)], self.members])
        has_own = spared == self.members or self.draws.random() < 0.5
        for machine in self.members:
            own = self.draws.choice([b for b in blocks if len(b.data) == ROW_BYTES])
            for block in [common] * (machine not in spared) + [own] * has_own:
                for path, content in read_copy(machine, self.group).items():
                    if (at := block.find_in(content)) >= 0:
                        self.flip_bit(machine, path, at + 100, content)
                        self.world.tell(f"{machine.name}: {block.name} is damaged at {block.offset}, in {path.name}")

    def write_late_files(self, root: Path) -> None:
        """Writes files that a minority of the machines misses."""
        healthy = [m for m in self.members if not m.fullness]
        to_spare = max(len(healthy) - (len(self.members) // 2 + 1), 0)
        self.laggards = self.draws.sample(healthy, min(to_spare, self.draws.choice([0, 1, 2, 2])))
        for machine in self.laggards:
            machine.kill()
            self.world.tell(f"{machine.name} misses the late files")
        try:
            self.ledger.write_files(root, "late", self.draws.choice([0, 0, 1]))
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.ETIMEDOUT) or not any(m.fullness for m in self.world.machines):
                raise
            self.world.tell(f"a late file is refused: {error.strerror}")

    def await_balance(self) -> None:
        """Lets a grown cluster balance the new files, and empty its full disks, so that the ledger knows where the
        files are."""
        placements = []

        def is_steady() -> bool:
            placements.append(self.world.status()["cluster"]["placement"])
            return placements[-4:] == placements[-1:] * 4

        self.world.wait("the files have moved", is_steady, 2)
        self.ledger.note_placement()

    def strike(self, root: Path) -> None:
        """Causes two or three troubles. Stopped nodes start only after the last one, so nothing heals in between."""
        menu = [self.fill_disks] * 2 + [self.damage_blocks] * 2 + [self.damage_files] * 2 + [self.damage_logs]
        menu += [self.kill_machines] + [self.kill_machines, self.split_network] * 2 * (self.world.size > 1)
        chosen = sorted(self.draws.sample(menu, self.draws.choice([2, 3])), key=menu.index)
        if chosen[0] == self.fill_disks:
            chosen.pop(0)()
        if self.world.size == 6:
            self.await_balance()
        self.write_late_files(root)
        time.sleep(SEAL_S * TIME_FACTOR)
        self.ledger.survey()
        for block in self.ledger.blocks:
            assert len(self.ledger.holders[block]) > self.world.copies // 2, f"no majority has {block.name} on disk"
        for trouble in chosen:
            trouble()
        self.ledger.survey()
        for machine in (m for m in self.world.machines if not m.death):
            machine.power_on()
