"""The machines of advice.py. Each has its own network namespace, host name and disk, and the test is their router."""
import errno
import json
import math
import os
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from bad_files_cluster import Node

Json = dict[str, Any]
TIME_FACTOR = int(os.environ.get("RGKVFS_TIME_FACTOR", "1"))
PATIENCE_S = 100 * TIME_FACTOR
STARTS_MAX = 3
CONTACTS_MAX = 9
DISK_BYTES = 240 << 20  # A disk with less than 128 MiB free counts as nearly full.
NODE_OPTIONS = ["--shards", "8", "--snapshot-bytes", "1M", "--memory-bytes", "64M", "--election-ms", "1500",
                "--heartbeat-ms", "300"]


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


class Machine(Node):
    def __init__(self, work: Path, number: int, controllers: str) -> None:
        self.name, self.host = f"kv{number}", f"10.77.{number}.2"
        super().__init__(work, number, f"{self.host}:7400", controllers)
        home = work / self.name
        self.log = home / "log"
        self.launcher = ["nsenter", f"--net={home}/net", f"--uts={home}/uts"]
        self.options = NODE_OPTIONS
        self.death = ""  # How long the machine stays off: "rebooting", "until given up" or "for good".
        self.fullness = ""  # "until freed" or "for good".
        self.is_cut_off = False
        self.exits = 0  # Since the administrator last started the node.
        shell(f"""mkdir {home}; : >{home}/net; : >{home}/uts
            mount --mkdir -t tmpfs -o size={DISK_BYTES} tmpfs {self.disk}
            unshare --net={home}/net --uts={home}/uts sh -ec 'hostname {self.name}; printf "%s\\n" "link set lo up" \
                "link add eth0 up type veth peer name {self.name} netns {os.getpid()}" \
                "addr add {self.host}/24 dev eth0" "route add default via 10.77.{number}.1" | ip -batch -'
            ip addr add 10.77.{number}.1/24 dev {self.name}; ip link set {self.name} up""")

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def power_off(self, death: str) -> None:
        self.death = death
        shell(f"ip route add blackhole {self.host}")
        self.kill()

    def power_on(self) -> None:
        if self.death:
            shell(f"ip route del blackhole {self.host}")
        self.death, self.exits = "", 0
        if not self.process:
            self.start()

    def fill_disk(self, fullness: str, free_bytes: int) -> None:
        """Allocates in shrinking steps, because the node takes space meanwhile, too."""
        self.fullness = fullness
        with (self.disk / "filler").open("wb") as filler:
            while (excess := shutil.disk_usage(self.disk).free - free_bytes) > 0:
                try:
                    os.posix_fallocate(filler.fileno(), filler.seek(0, os.SEEK_END), excess // 2)
                except OSError as error:
                    assert error.errno == errno.ENOSPC, error

    def last_lines(self, count: int) -> list[str]:
        return self.log.read_text(errors="replace").splitlines()[-count:]

    def keeps_exiting(self) -> bool:
        return not self.death and self.exits >= STARTS_MAX

    def supervise(self) -> None:
        """Restarts a node that has exited, as systemd does."""
        if not self.process or self.process.poll() is None:
            return
        status, self.process = self.process.returncode, None
        assert status == 1, f"the node of {self.name} has ended with {status}"
        self.exits += 1
        if not self.keeps_exiting():
            self.start()


class World:
    """`stack` ends all processes. Disks and networks end with the test's namespaces."""

    def __init__(self, stack: ExitStack, work: Path, size: int) -> None:
        self.stack, self.work, self.size = stack, work, size
        self.copies = 3 if size == 6 else size
        self.controllers = ",".join(f"10.77.{i + 1}.2:7400" for i in range(self.copies))
        self.machines: list[Machine] = []
        self.returns: dict[Machine, float] = {}  # When an absent machine comes back by itself.
        self.partition = ""  # "until fixed" or "until given up".
        self.last_status: Json = {}
        self.story: list[str] = []
        self.began = time.monotonic()
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")

    def tell(self, event: str) -> None:
        self.story.append(f"{time.monotonic() - self.began:4.0f} s  {event}")

    def find(self, name: str) -> Machine | None:
        return next((m for m in self.machines if name in (m.name, m.host, m.address)), None)

    def sleep(self, seconds: float) -> None:
        """Lets time pass, in which nodes are restarted and machines return."""
        time.sleep(seconds)
        for machine in self.machines:
            machine.supervise()
            if self.returns.get(machine, math.inf) <= time.monotonic():
                self.bring_back(machine)

    def wait(self, what: str, holds: Callable[[], object], pause_s: float = 0.5) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while not holds():
            assert time.monotonic() < deadline, f"waited in vain until {what}"
            self.sleep(pause_s)

    def add_machine(self) -> Machine:
        is_founder = len(self.machines) < self.size
        machine = Machine(self.work, len(self.machines) + 1, self.controllers if is_founder else self.contacts())
        self.machines.append(machine)
        self.stack.callback(machine.kill)
        self.route()
        machine.start()
        self.wait(f"{machine.name} is ready", lambda: machine.has_said("ready on"), 0.1)
        return machine

    def bring_back(self, machine: Machine) -> None:
        self.tell(f"{machine.name} is back")
        self.returns.pop(machine, None)
        machine.is_cut_off = False
        self.route()
        machine.power_on()

    def route(self) -> None:
        """Drops all packets between the machines that are cut off and the others."""
        if self.partition:
            rules = [f"rule add pref 9 from {a.host} to {b.host} blackhole\n"
                     for a in self.machines for b in self.machines if a.is_cut_off != b.is_cut_off]
            subprocess.run(["ip", "-batch", "-"], input="".join(["rule flush pref 9\n", *rules]), text=True, check=True)

    def reachable(self) -> list[Machine]:
        return [m for m in self.machines if not m.death and not m.is_cut_off]

    def is_gone(self, machine: Machine) -> bool:
        """Whether the administrator can do nothing to bring the machine back."""
        is_absent = bool(machine.death) or (machine.is_cut_off and self.partition == "until given up")
        return is_absent and machine not in self.returns

    def contacts(self) -> str:
        """The first controllers, and the machines that may have replaced them."""
        return ",".join([self.controllers, *(m.address for m in self.machines[self.copies:CONTACTS_MAX])])

    def spawn(self, arguments: list[str], machine: Machine | None = None) -> subprocess.Popen[str]:
        """Starts a command on `machine`, or else on the first reachable one, or else on the router."""
        machine = machine or next(iter(self.reachable()), None)
        programs = {"rgkvfs": os.environ["RGKVFS"], "rgkvd": os.environ["RGKVD"]}
        command = [*(machine.launcher if machine else []), programs.get(arguments[0], arguments[0]), *arguments[1:]]
        environment = os.environ | {"RGKVFS_CONTROLLERS": self.contacts()}
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                   text=True, errors="replace", env=environment)
        self.stack.callback(process.kill)
        return process

    def finish(self, process: subprocess.Popen[str], limit_s: float = PATIENCE_S) -> tuple[int, str]:
        """Returns the exit status and the output. After `limit_s` the command is killed."""
        deadline = time.monotonic() + limit_s
        while (left_s := deadline - time.monotonic()) > 0:
            with suppress(subprocess.TimeoutExpired):
                output = process.communicate(timeout=min(left_s, 0.5))[0]
                return process.returncode, output.strip()
            self.sleep(0)
        process.kill()
        output = process.communicate()[0]
        return process.returncode, output.strip()

    def await_new_manifest(self, process: subprocess.Popen[str]) -> None:
        """Returns when some node has stored an order, or `process` has ended."""
        def versions() -> list[int]:
            return [path.stat().st_mtime_ns for path in paths]

        paths = list(self.work.glob("disk*/data/manifest"))
        before = versions()
        self.wait("the command acts", lambda: process.poll() is not None or versions() != before, 0.005)

    def run(self, *arguments: str) -> tuple[int, str]:
        return self.finish(self.spawn(["rgkvfs", *arguments]))

    def status(self) -> Json:
        output = self.run("status", "--json", f"--cluster={self.contacts()}")[1]
        assert "{" in output, f"status prints no JSON: {output}"
        self.last_status = json.JSONDecoder().raw_decode(output, output.index("{"))[0]
        return self.last_status

    @contextmanager
    def mount(self, contact: Machine | None = None) -> Iterator[Path]:
        """Makes a new mount, which has nothing cached. Raises OSError if that fails. Calls that hang fail, too."""
        root = Path(tempfile.mkdtemp(prefix="mount", dir=self.work))
        contacts = contact.address if contact else self.contacts()
        process = self.spawn(["rgkvfs", contacts, str(root), "-f", "-o", f"timeout={15 * TIME_FACTOR}"], contact)
        self.wait("the mount starts or fails",
                  lambda: process.poll() is not None or f" {root} " in Path("/proc/self/mounts").read_text(), 0.1)
        if process.poll() is not None:
            raise OSError(f"no mount: {self.finish(process)[1]}")
        watchdog = threading.Timer(PATIENCE_S, process.kill)
        watchdog.start()
        try:
            yield root
        finally:
            watchdog.cancel()
            subprocess.run(["umount", "-lc", root])
            self.finish(process, 3)

    def found_cluster(self, heal: str, grows_at_once: bool) -> None:
        """Six machines form two separate groups if they grow at once, and otherwise groups that overlap."""
        for _ in range(self.size if grows_at_once else self.copies):
            self.add_machine()
        with self.mount() as root:
            commands = [["join", "101", *self.controllers.split(",")], ["heal", heal]]
            commands += [["copies", str(self.copies)]] * (self.size > 1) + [["grow", "on"]] * (self.size == 6)
            for command in commands:
                status, output = self.run(*command, str(root))
                assert status == 0, f"{command}: {output}"

            def is_balanced() -> bool:
                text = (root / ".ctrl/machines").read_text()
                return "balance settled" in text and text.count("role=voter") == len(self.machines)

            while self.size == 6:
                self.wait("the cluster has grown", is_balanced)
                if len(self.machines) == self.size:
                    break
                self.add_machine()
        self.wait("the new cluster is healthy", lambda: self.status()["state"] == "sound")
