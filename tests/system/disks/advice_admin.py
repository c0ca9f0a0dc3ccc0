"""The administrator of advice.py. He knows only the remedies of `status`, and the last line of a node that exits."""
import random
import re
import shlex
import signal
import time
from typing import NamedTuple

from advice_ledger import Ledger
from advice_world import CONTACTS_MAX, PATIENCE_S, TIME_FACTOR, Json, Machine, World

POLL_S = 2
NOTICE_S = 8  # He first looks this long after the troubles.
REMEDY_S = 12 * TIME_FACTOR  # For this long he repeats a remedy, before he tries the next one.
REMOVAL_S = 120 * TIME_FACTOR  # The blocks of a removed file stay for a minute.
COMMAND_S = 30 * TIME_FACTOR  # Then he interrupts a command that only shows the cluster's progress.
STALL_S = 70 * TIME_FACTOR  # After the last remedy he waits for this long, and then starts again with the first one.
ROUNDS_MAX = 2
TOTAL_S = 480 * TIME_FACTOR
NEW_MACHINES_MAX = 5


class Remedy(NamedTuple):
    problem: str
    action: str
    machine: Machine | None
    argv: tuple[str, ...]
    loses_data: bool

    def label(self) -> str:
        if self.action != "run":
            return self.action
        if self.argv[0] == "bash":
            return self.argv[2].rpartition("/")[2]  # The control file to which the script writes.
        options = [word for word in self.argv if word.startswith("--")]
        return "".join([self.argv[1], *options])

    def __str__(self) -> str:
        what = " ".join(self.argv) if self.action == "run" else self.action
        return what + (f" on {self.machine.name}" if self.machine else "") + " (loses data)" * self.loses_data


def last_words(machine: Machine) -> list[Remedy]:
    """The remedies in the last line of a node that has exited."""
    line, problem = machine.last_lines(1)[0], f"exit of {machine.name}"
    if "run: " in line and "connect --fresh" not in line:
        return [Remedy(problem, "run", machine, tuple(shlex.split(line.rpartition("run: ")[2])), True)]
    phrases = {"connect --fresh": "reset_node", "space": "free_space", "backup": "restore_backup"}
    return [Remedy(problem, action, machine, (), False) for word, action in phrases.items() if word in line]


def warned_groups(output: str) -> set[int]:
    """The groups for which `recover` has announced a loss, and then acted."""
    reports = [report for report in output.split("Recovering...")[:-1] if "Nothing is lost." not in report]
    return {int(g) for report in reports for g in re.findall(r"Group (\d+) .*\n(?:  .*\n)*  .*LOST", report)}


class Administrator:
    """Each action is a method, which returns False if the world makes it impossible, and raises OSError if it fails."""

    def __init__(self, world: World, ledger: Ledger, draws: random.Random, performed: list[str]) -> None:
        self.world, self.ledger, self.draws, self.performed = world, ledger, draws, performed
        self.deadlines: dict[Remedy, float] = {}  # Of the remedies that he has begun in this round.

    def remedies(self, status: Json) -> list[Remedy]:
        """All remedies in their order, except that giving up the whole cluster comes last."""
        found = []
        for problem in (p for p in status["problems"] if p["state"] != "sound"):
            assert problem["remedies"], f"the problem {problem['kind']} has no remedy"
            for remedy in problem["remedies"]:
                machine = self.world.find(remedy["machine"])
                assert machine or not remedy["machine"], f"a remedy names the unknown machine {remedy['machine']}"
                if machine and machine.keeps_exiting() and not machine.is_cut_off:
                    found += last_words(machine)
                found.append(Remedy(f"{problem['kind']} {problem['machine'] or ''}".strip(), remedy["action"], machine,
                                    tuple(remedy["argv"]), remedy["loses_data"]))
        found += [remedy for m in self.world.reachable() if m.keeps_exiting() for remedy in last_words(m)]
        return sorted(found, key=lambda remedy: remedy.action == "restore_backup")

    def wait(self, _: Remedy) -> bool:
        return True

    def inspect(self, _: Remedy) -> bool:
        return False

    def start_node(self, remedy: Remedy) -> bool:
        machines = [m for m in self.world.machines if remedy.machine in (m, None) and not self.world.is_gone(m)]
        for machine in machines:
            if machine.death:
                self.world.bring_back(machine)
            elif remedy not in self.deadlines:
                machine.power_on()
        return bool(machines)

    def fix_network(self, _: Remedy) -> bool:
        machines = [m for m in self.world.machines if m.is_cut_off and not self.world.is_gone(m)]
        for machine in machines:
            self.world.bring_back(machine)
        return bool(machines)

    def free_space(self, remedy: Remedy) -> bool:
        if not remedy.machine:
            with self.world.mount() as root:
                for directory in self.ledger.directories:
                    (root / directory / "scratch").unlink(missing_ok=True)
        elif remedy.machine.fullness == "until freed":
            (remedy.machine.disk / "filler").unlink(missing_ok=True)
            if remedy.machine.keeps_exiting():
                remedy.machine.power_on()
        return not remedy.machine or remedy.machine.fullness == "until freed"

    def make_token(self) -> None:
        """`connect` needs a whole system, so the test starts nodes itself. But the token must be obtainable."""
        status, output = self.world.run("token")
        if status:
            raise OSError(f"token exits with {status}: {output}")

    def add_machine(self, remedy: Remedy) -> bool:
        if remedy not in self.deadlines:
            if len(self.world.machines) == self.world.size + NEW_MACHINES_MAX:
                return False
            self.make_token()
            self.world.add_machine()
        return True

    def reset_node(self, remedy: Remedy) -> bool:
        machine = remedy.machine
        assert machine, "reset_node names no machine"
        if machine not in self.world.reachable():
            return False
        if remedy not in self.deadlines:
            if remedy.problem.startswith("exit") and not self.world.last_status["serves"]:
                return False  # A node that cannot start does not know whether the cluster can make a token.
            self.make_token()
            machine.kill()
            machine.data.rename(machine.disk / f"former{len(self.performed)}")
            machine.controllers = ",".join(m.address for m in self.world.reachable()[:CONTACTS_MAX] if m is not machine)
            machine.power_on()
            if remedy.loses_data:
                self.ledger.discarded.add(machine)
        return True

    def restore_files(self, _: Remedy) -> bool:
        with self.world.mount() as root:
            for line in (root / ".ctrl/damaged").read_text().splitlines():
                if line.startswith("file "):
                    self.world.tell(f"    damaged: {line}")
                    self.ledger.give_up_file(root, line.split()[1].lstrip("/"))
        return True

    def restore_backup(self, _: Remedy) -> bool:
        self.ledger.check_backup_is_needed()
        return True

    def give_up(self, names: list[str], warned: set[int]) -> None:
        """Notes that a command has given machines up. Those that were only waiting for that return soon."""
        for machine in filter(None, map(self.world.find, names)):
            self.ledger.given_up.update((machine, group) for group in warned)
            if machine.death != "for good" and machine not in self.world.reachable():
                self.world.returns.setdefault(machine, time.monotonic() + self.draws.uniform(0, 30))

    def recover(self, remedy: Remedy) -> None:
        """Runs `recover`: once, or twice at the same time, or until it is killed."""
        world, argv = self.world, list(remedy.argv)
        is_local, discards = "--data" in argv, "--discard" in argv
        command = argv + ["--yes"] + [world.contacts()] * (not is_local)
        manner = self.draws.choice(["once"] * 2 + ["killed", "twice"] * (remedy not in self.deadlines and not is_local))
        places = [remedy.machine or self.draws.choice(world.reachable()) for _ in range(1 + (manner == "twice"))]
        processes = [world.spawn(command, machine) for machine in places]
        if manner == "killed":
            world.await_new_manifest(processes[0])
        limit_s = self.draws.choice([0, 0.01, 0.3]) if manner == "killed" else PATIENCE_S
        results = [world.finish(process, limit_s) for process in processes]
        self.performed += [f"recover-{manner}"] * (manner != "once")
        for status, output in results:
            world.tell(f"    {manner}, exit {status}: {' '.join(output.split())}")
            if discards:
                self.ledger.discarded.update(filter(None, map(world.find, argv)))
            elif is_local and "are lost" in output:
                self.ledger.warned.update(self.ledger.members)
            elif "Recovering..." in output:
                self.ledger.warned |= warned_groups(output)
                self.give_up(",".join(argv).split(","), warned_groups(output))
        if is_local:
            places[0].power_on()
        status, output = results[0]
        if manner == "once" and status and not (status == 1 and "no copy can continue" in output):
            raise OSError(f"exit {status}")

    def give_up_node(self, remedy: Remedy) -> bool:
        machine = remedy.machine
        if not machine or machine not in self.world.reachable() or remedy in self.deadlines:
            return False
        machine.power_off("until given up")
        self.recover(remedy._replace(machine=None))
        self.world.bring_back(machine)
        return True

    def run(self, remedy: Remedy) -> bool:
        if not remedy.argv or remedy.machine and remedy.machine not in self.world.reachable():
            return False
        verb = remedy.argv[1]
        if verb == "recover":
            self.recover(remedy)
            return True
        if remedy.label() == "abandon" and remedy.loses_data:
            self.ledger.abandon(int(re.findall(r"\d+", remedy.argv[2])[0]))
        with self.world.mount() as root:
            command = [*remedy.argv, str(root)] if remedy.argv[0] == "rgkvfs" else ["env", f"-C{root}", *remedy.argv]
            status, output = self.world.finish(self.world.spawn(command, remedy.machine), COMMAND_S)
        if status == -signal.SIGKILL:
            self.world.tell(f"    interrupted: {output[-200:]!r}")
            self.performed.append(f"{remedy.label()}-interrupted")
        elif status and (verb, status) != ("verify", 1):
            raise OSError(f"exit {status}: {output}")
        if verb in ("remove", "replace"):
            self.give_up(list(remedy.argv), set(self.ledger.members) if remedy.loses_data else set())
        return True

    def perform(self, remedy: Remedy) -> bool:
        """Returns False if the remedy is impossible, or has had its time."""
        is_new, told = remedy not in self.deadlines, len(self.world.story)
        if not is_new and time.monotonic() > self.deadlines[remedy]:
            return False
        if is_new:
            self.world.tell(f"{remedy.problem}: {remedy}")
        try:
            if not getattr(self, remedy.action)(remedy):
                del self.world.story[told:]
                return False
        except OSError as error:  # That is excused only if the cluster has changed since it gave the advice.
            self.world.tell(f"    failed: {error}")
            self.world.sleep(POLL_S)
            assert remedy not in self.remedies(self.world.status()), f"the advice cannot work: {remedy}: {error}"
            self.performed.append("outdated")
            return True
        if is_new:
            self.performed.append(remedy.label())
            self.deadlines[remedy] = time.monotonic() + (REMOVAL_S if remedy.action == "restore_files" else REMEDY_S)
        return True

    def confirms_health(self) -> bool:
        """Brings back the machines that can return, or else verifies all copies."""
        absent = [m for m in self.world.machines if m not in self.world.reachable() and m.death != "for good"]
        for machine in absent:
            self.world.bring_back(machine)
        if absent:
            for _ in range(REMEDY_S):
                self.world.sleep(1)
            return False
        try:
            with self.world.mount() as root:
                status, output = self.world.finish(self.world.spawn(["rgkvfs", "verify", str(root)]), COMMAND_S)
        except OSError as error:  # A node that has just started may find damage after `status` has answered.
            self.world.tell(f"healthy; {error}")
            assert self.world.status()["state"] != "sound", f"a healthy cluster cannot be mounted: {error}"
            self.performed.append("outdated")
            return False
        self.world.tell(f"healthy; verify exits with {status}: {' '.join(output.split())[:200]}")
        return status == 0 and self.world.status()["state"] == "sound"

    def discard_old_copies(self) -> None:
        """Follows the notices about kept copies, until none is left."""
        def notices() -> list[Json]:
            return [p for p in self.world.status()["problems"] if p["kind"] == "old_copy_kept"]

        for argv in {tuple(r["argv"]) for p in notices() for r in p["remedies"] if "--discard" in r["argv"]}:
            status, output = self.world.run(*argv[1:], "--yes", self.world.contacts())
            assert status == 0, f"the advice cannot work: {argv}: {output}"
            self.performed.append("recover--discard")
        self.world.wait("the old copies are discarded", lambda: not notices(), POLL_S)

    def follow_advice(self) -> bool:
        """Returns True when the cluster is healthy, and False if a backup is needed."""
        began = acted = time.monotonic()
        rounds = 1
        for _ in range(NOTICE_S):
            self.world.sleep(1)
        while "restore_backup" not in self.performed:
            status = self.world.status()
            if status["state"] == "sound":
                if self.confirms_health():
                    return True
            elif any(map(self.perform, self.remedies(status))):
                acted = time.monotonic()
            if time.monotonic() > acted + STALL_S:
                acted, rounds = time.monotonic(), rounds + 1
                self.deadlines.clear()
            assert rounds <= ROUNDS_MAX and time.monotonic() < began + TOTAL_S, "the advice leads nowhere"
            self.world.sleep(POLL_S)
        return False
