"""The nodes and mounts of bad_files.py, and an administrator who does only what their messages advise."""
import os
import re
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

PATIENCE_S = 100 * int(os.environ.get("RGKVFS_TIME_FACTOR", "1"))
NODE_OPTIONS = ["--shards", "2", "--snapshot-bytes", "3M", "--election-ms", "1000"]


def free_addresses(count: int) -> list[str]:
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        ports = [s.getsockname()[1] for s in sockets]
    return [f"127.0.0.1:{port}" for port in ports]


class Node:
    def __init__(self, work: Path, number: int, address: str, controllers: str) -> None:
        self.address = address
        self.controllers = controllers
        self.disk = work / f"disk{number}"
        self.data = self.disk / "data"
        self.log = work / f"node{number}.log"
        self.process: subprocess.Popen[bytes] | None = None
        self.log_offset = 0
        self.options = NODE_OPTIONS
        self.launcher: list[str] = []

    def start(self) -> None:
        command = [*self.launcher, os.environ["RGKVD"], "--listen", self.address, "--controllers", self.controllers]
        with self.log.open("ab") as log:
            self.log_offset = log.tell()
            self.process = subprocess.Popen([*command, "--data", self.data, *self.options], stdout=log, stderr=log)

    def end(self, how: signal.Signals) -> None:
        if self.process:
            self.process.send_signal(how)
            status = self.process.wait(PATIENCE_S)
            self.process = None
            assert status in (0, -how), f"{self.log.name}: the node has ended with {status}"

    def has_said(self, words: str) -> bool:
        """Looks only at the last start."""
        return words.encode() in self.log.read_bytes()[self.log_offset:]


class Cluster:
    """Three members and perhaps a spare. `stack` ends all processes and mounts."""

    def __init__(self, stack: ExitStack, work: Path, has_spare: bool) -> None:
        addresses = free_addresses(3 + has_spare)
        self.stack = stack
        self.work = work
        self.controllers = ",".join(addresses[:3])
        self.nodes = [Node(work, i + 1, address, self.controllers) for i, address in enumerate(addresses)]
        self.shared = work / "a"
        self.remedies: list[str] = []
        for node in self.nodes:
            stack.callback(node.end, signal.SIGKILL)

    def wait(self, what: str, holds: Callable[[], object]) -> None:
        deadline, pause_s = time.monotonic() + PATIENCE_S, 0.02
        while not holds():
            assert time.monotonic() < deadline, f"waited in vain until {what}"
            self.attend_to_exits()
            time.sleep(pause_s)
            pause_s = min(2 * pause_s, 0.4)

    def attend_to_exits(self) -> None:
        for node in self.nodes:
            if not node.process or node.process.poll() is None:
                continue
            status, node.process = node.process.returncode, None
            assert status == 1 and node.has_said("A node has lost its identity"), f"{node.log.name}: exit {status}"
            if len(self.nodes) > 3:
                self.remedies.append("the spare")
                continue
            self.remedies.append("an empty data directory")
            node.data.rename(node.data.with_name("former"))
            node.start()

    def start_node(self, node: Node) -> None:
        node.start()
        self.wait("the node has started", lambda: not node.process or node.has_said("ready on"))

    def serve(self, mountpoint: Path, *command: str | Path) -> None:
        mountpoint.mkdir()
        with (self.work / "node-mounts.log").open("ab") as log:
            process = self.stack.enter_context(subprocess.Popen(command, stderr=log))
        self.stack.callback(lambda: subprocess.run(["umount", "-lc", mountpoint]))
        self.stack.callback(process.kill)
        self.wait(f"{mountpoint.name} is mounted", lambda: f" {mountpoint} " in Path("/proc/self/mounts").read_text())

    def mount(self, name: str, options: str) -> Path:
        self.serve(self.work / name, os.environ["RGKVFS"], self.controllers, self.work / name, "-f", "-o", options)
        return self.work / name

    def read(self, name: str) -> str:
        return (self.shared / ".ctrl" / name).read_text()

    def write(self, name: str, line: str) -> None:
        (self.shared / ".ctrl" / name).write_text(line + "\n")

    def run(self, verb: str) -> bool:
        done = subprocess.run([os.environ["RGKVFS"], verb, self.shared], capture_output=True, timeout=PATIENCE_S)
        return done.returncode == 0

    def start(self, heal: str) -> None:
        for node in self.nodes:
            self.start_node(node)
        self.mount("a", "hard")
        self.write("join", "101 " + self.controllers.replace(",", " "))
        assert self.read("settled") == "ok\n"
        self.write("machines", "copies 3")
        self.write("machines", f"heal {heal}")

    def members(self, group: str = "101") -> dict[Node, str]:
        """The group's nodes, with their member ids."""
        listed = re.findall(r"(\d+) addr=(\S+)", self.read(f"groups/{group}/members"))
        return {node: member for node in self.nodes for member, address in listed if address == node.address}

    def takes_lead(self, node: Node, group: str) -> bool:
        try:
            self.write(f"groups/{group}/leader", self.members(group)[node])
            return self.read(f"groups/{group}/leader").endswith(f" {node.address}\n")
        except OSError:  # The group is between two leaders, or the member cannot lead.
            return False

    def make_leader(self, node: Node) -> None:
        self.wait(f"{node.address} leads", lambda: self.takes_lead(node, "101"))

    def is_sound(self) -> bool:
        return ('"state": "sound"' in self.read("json/state") and "\nmay_fail 1\n" in "\n" + self.read("machines") and
                all(node.process for node in self.members()))

    def make_sound(self, node: Node) -> None:
        """The state may be older than the node's start. So the node must also show that both its copies work: one
        leads the controller, and the other passes a verification, which finds the damage that no call has met."""
        def is_verified() -> bool:
            if self.is_sound():
                controls = node not in self.members("ctl") or self.takes_lead(node, "ctl")
                return controls and self.run("verify") and self.is_sound()
            if "rgkvfs repair" in self.read("status"):
                self.remedies.append("rgkvfs repair")
                self.run("repair")
            return False

        self.wait("the cluster is sound and verified", is_verified)
