"""The machines of lan.sh, and the file systems on them.

A machine is a network namespace on a bridge. All systems share the three machines, but each has its own disks, so
the bytes of a disk belong to one system. Each system also has an IPC namespace, which identifies its processes, even
those that detach. Machine 1 has the client. Machine 0 has the master, and by default the leader.
"""
import contextlib
import os
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

MIB = 1 << 20
HOSTS = ["10.77.0.1", "10.77.0.2", "10.77.0.3"]
CLIENT, NEIGHBOUR = 1, 2
UNIT = Path(__file__).parents[2] / "src/rgkvd/rgkvd.service.in"
NODE_UID = 61184  # The first id of DynamicUser=. rgkvfs takes the id of `nobody` for an unknown user (net/owner.c).


def sh(command: str) -> str:
    result = subprocess.run(command, shell=True, capture_output=True, text=True, errors="replace")
    if result.returncode != 0:
        raise OSError(f"{command}: {result.stderr.strip() or result.stdout.strip()}")
    return result.stdout


def until(what: str, condition: Callable[[], object]) -> None:
    end, reason = time.monotonic() + 90, ""
    while time.monotonic() < end:
        try:
            if condition():
                return
        except OSError as error:
            reason = f": {error}"
        time.sleep(0.05)
    raise TimeoutError(f"no {what} after 90 s{reason}")


def on(machine: int) -> str:
    return f"nsenter --net=/run/netns/machine{machine} --uts=/run/name{machine}"


def machines_start(mbit: int) -> None:
    # The new /run hides the sockets of this host's services from the peers.
    sh("mount -t tmpfs tmpfs /run && mkdir -m 700 /run/rgkvfs && ip link add switch up type bridge")
    shape = f"root tbf rate {mbit}mbit burst 128kb latency 20ms"
    for i, host in enumerate(HOSTS):
        # GlusterFS finds its local copy by the host name.
        sh(f"touch /run/name{i} && unshare --uts=/run/name{i} hostname machine{i}")
        sh(f"ip netns add machine{i} && ip link add port{i} up master switch type veth peer name eth0 netns machine{i}"
           f" && tc qdisc add dev port{i} {shape} && {on(i)} sh -ec 'ip link set lo up; ip link set eth0 up;"
           f" ip addr add {host}/24 dev eth0; tc qdisc add dev eth0 {shape}'")


def link_bytes() -> list[int]:
    """The bytes on each machine's link, in each direction. So the sum counts each byte twice."""
    ports = [line.split(":")[1].split() for line in Path("/proc/net/dev").read_text().splitlines() if "port" in line]
    return [int(port[column]) for port in ports for column in (0, 8)]


def processor_seconds(pid: int) -> float:
    return time.clock_gettime(~pid << 3 | 2)  # The clock of clock_getcpuclockid(3).


def service_command(directory: str, data: str, options: str) -> str:
    """Runs the rgkvd of `directory` with the command line and the environment of its unit. `options` take the place of
    /etc/default/rgkvd. A capability takes the place of LimitNICE=, because many containers may raise no limit."""
    def setting(name: str) -> str:
        return " ".join(re.findall(f"^{name}=(.*)", UNIT.read_text(), re.MULTILINE))

    command = setting("ExecStart").replace("@sbindir@", directory).replace("${STATE_DIRECTORY}", data)
    return (f"setpriv --reuid {NODE_UID} --regid {NODE_UID} --clear-groups --no-new-privs --inh-caps +sys_nice"
            f" --ambient-caps +sys_nice env -i {setting('Environment')} sh -c 'umask {setting('UMask')};"
            f" ulimit -n $(ulimit -Hn); exec {command.replace('--config /etc/default/rgkvd', options)}'")


def drop_pages(*tops: str, above_kib: int = 0) -> None:
    """Drops the clean pages of the files below these directories from the page cache. Files may vanish meanwhile."""
    for path in sh(f"find {' '.join(tops)} -type f -size +{above_kib}k || true").splitlines():
        with contextlib.suppress(FileNotFoundError), open(path) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Disk:
    """An ext4 with a journal on a loop device. Direct I/O keeps the image out of the page cache."""

    def __init__(self, path: str) -> None:
        self.path = path
        sh(f"mkdir {path} && truncate -s 32G {path}.img"
           f" && mkfs.ext4 -q -N 65536 -J size=64 -E lazy_journal_init=1,nodiscard {path}.img"
           f" && mount -o loop,noinit_itable {path}.img {path} && rm {path}.img")
        self.device = os.path.basename(sh(f"findmnt -no SOURCE {path}").strip())
        sh(f"losetup --direct-io=on /dev/{self.device}")

    def bytes_read(self) -> int:
        return int(Path(f"/sys/block/{self.device}/stat").read_text().split()[2]) * 512

    def bytes_written(self) -> int:
        return int(Path(f"/sys/block/{self.device}/stat").read_text().split()[6]) * 512

    def bytes_used(self, with_log: bool) -> int:
        condition = "" if with_log else "! -path '*/wal/*' ! -path '*/spare-segments/*'"
        found = sh(f"find {self.path} -ignore_readdir_race -type f {condition} -printf '%i %b\\n'")
        return 512 * sum(int(line.split()[1]) for line in set(found.splitlines()))  # GlusterFS links each file twice.


class System:
    """A file system with three copies. `top` is the client's directory."""
    copies = 3
    program = "mkfs.ext4"  # The system is left out if this program is not installed.

    def __init__(self, title: str, work: str) -> None:
        self.title, self.home = title, tempfile.mkdtemp(dir=work)
        os.chmod(self.home, 0o755)
        self.disks = [Disk(f"{self.home}/disk{i}") for i in range(self.copies)]
        self.top = f"{self.home}/bench"
        self.mounts: dict[str, subprocess.Popen] = {}
        self.samples: dict[str, list[float]] = {}
        self.namespace = f"{self.home}/ipc"
        sh(f"touch {self.namespace} && unshare --ipc={self.namespace} true")

    def medians(self) -> dict[str, float]:
        return {name: statistics.median(values) for name, values in self.samples.items()}

    def processor_times(self) -> dict[int, float]:
        """The processor seconds of each server and mount, by process id."""
        times = {}
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(OSError):  # The process has ended.
                if os.path.samefile(f"/proc/{pid}/ns/ipc", self.namespace):
                    times[pid] = processor_seconds(pid)
        return times

    def start(self) -> None:
        self.mount("bench", CLIENT)

    def client_command(self, name: str, path: str) -> str:
        raise NotImplementedError

    def restart_servers(self) -> None:
        """Empties the caches that the servers have beside the page cache."""

    def is_as_placed(self) -> bool:
        return True

    def place_leader(self) -> None:
        """Makes is_as_placed() true."""

    def spawn(self, machine: int, name: str, command: str) -> subprocess.Popen:
        with open(f"{self.home}/{name}.log", "w") as log:
            return subprocess.Popen(f"exec {on(machine)} --ipc={self.namespace} {command}", shell=True,
                                    stdout=log, stderr=log)

    def log(self, name: str) -> str:
        return Path(f"{self.home}/{name}.log").read_text(errors="replace")

    def mount(self, name: str, machine: int) -> str:
        path = f"{self.home}/{name}"
        os.makedirs(path, exist_ok=True)
        self.mounts[name] = self.spawn(machine, name, self.client_command(name, path))
        until(f"mount {name}", lambda: os.path.ismount(path) and os.statvfs(path))
        return path

    def unmount(self, name: str) -> None:
        sh(f"umount {self.home}/{name}")
        self.mounts.pop(name).wait(120)

    def settle(self, seconds: float = 10) -> None:
        """Waits until the disks are synced and idle, but at most for `seconds`."""
        end, last = time.monotonic() + seconds, -MIB
        while time.monotonic() < end:
            sh("sync -f " + " ".join(disk.path for disk in self.disks))
            now = sum(disk.bytes_read() + disk.bytes_written() for disk in self.disks)
            if now - last < MIB // 4:
                return
            last = now
            time.sleep(0.2)

    def make_cold(self) -> None:
        self.unmount("bench")
        self.restart_servers()
        self.mount("bench", CLIENT)
        self.settle()
        drop_pages(*(disk.path for disk in self.disks))


class Costs:
    """What a system uses during a `with` block. The links are shared, so their bytes need the other systems idle."""

    def __init__(self, system: System) -> None:
        self.system = system

    def counters(self) -> list[list[int]]:
        disks = self.system.disks
        return [link_bytes(), [disk.bytes_read() for disk in disks], [disk.bytes_written() for disk in disks]]

    def __enter__(self) -> "Costs":
        self.first_counters, self.first_times = self.counters(), self.system.processor_times()
        return self

    def __exit__(self, *exception: object) -> None:
        times = self.system.processor_times()
        self.processor_seconds = sum(seconds - self.first_times.get(pid, 0) for pid, seconds in times.items())
        self.links, self.read, self.written = ([after - before for before, after in zip(first, last)]
                                               for first, last in zip(self.first_counters, self.counters()))


class Ext4(System):
    copies = 1

    def mount(self, name: str, machine: int) -> str:
        path = f"{self.home}/{name}"
        sh(f"mkdir -p {path} && mount --bind {self.disks[0].path} {path}")
        return path

    def unmount(self, name: str) -> None:
        sh(f"umount {self.home}/{name}")


class Volume(System):
    """Three nodes in one group, with the options of rgkvd.service. Each mount but `admin` is a volume."""

    def __init__(self, title: str, work: str, build: str, port: int, leader_machine: int) -> None:
        super().__init__(title, work)
        self.release = sh(f"{build}/rgkvfs --version").split()[1]
        self.addresses = [f"{host}:{port}" for host in HOSTS]
        self.leader_address = self.addresses[leader_machine]
        self.nodes: list[subprocess.Popen] = []
        self.control = Path(f"{self.home}/admin/.ctrl")
        self.leader = self.control / "groups/101/leader"
        sh(f"cp {build}/rgkvd {build}/rgkvfs {self.home} && cd {self.home} && mkdir keys"
           f" && chown {NODE_UID} keys disk?")

    def start(self) -> None:
        self.start_nodes()
        (self.control / "join").write_text(f"101 {' '.join(self.addresses)}\n")
        self.place_leader()
        super().start()

    def start_nodes(self) -> None:
        for i, address in enumerate(self.addresses):
            options = f"--listen {address} --controllers {','.join(self.addresses)} --key {self.home}/keys/key"
            command = service_command(self.home, f"{self.disks[i].path}/data", options)
            self.nodes.append(self.spawn(i, f"node{i}", command))
            until(f"node {i}", lambda: "ready on" in self.log(f"node{i}"))
        self.mount("admin", NEIGHBOUR)

    def mount_options(self, name: str) -> str:
        return "hard" if name == "admin" else f"volume={name},wait=60"

    def client_command(self, name: str, path: str) -> str:
        options = f"key={self.home}/keys/key,allow_other,{self.mount_options(name)}"
        return f"{self.home}/rgkvfs {','.join(self.addresses)} {path} -f -o {options}"

    def is_as_placed(self) -> bool:
        return self.leader_address in self.leader.read_text().split()

    def place_leader(self) -> None:
        (self.control / "settled").read_text()
        members = (self.control / "groups/101/members").read_text().splitlines()
        member = next(line.split()[0] for line in members if self.leader_address in line)
        until("leader", lambda: self.is_as_placed() or not self.leader.write_text(f"{member}\n"))

    def restart_servers(self) -> None:
        self.unmount("admin")
        for node in self.nodes:
            node.terminate()
        while self.nodes:
            self.nodes.pop().wait(120)
        self.start_nodes()
        self.place_leader()


class Shared(Volume):
    """The same cluster, with shared mounts."""

    def mount_options(self, name: str) -> str:
        return "hard"


class MooseFS(System):
    program = "mfsmaster"

    def server(self, machine: int, program: str, name: str, *settings: str) -> None:
        state = f"{self.disks[machine].path}/{name}"
        lines = ["WORKING_USER = root", "WORKING_GROUP = root", f"DATA_PATH = {state}", *settings, ""]
        Path(f"{self.home}/{name}.cfg").write_text("\n".join(lines))
        self.spawn(machine, name, f"{program} -f -c {self.home}/{name}.cfg")

    def start(self) -> None:
        sh(f"cd {self.home} && mkdir disk0/master && printf 'MFSM NEW' >disk0/master/metadata.mfs"
           " && echo '* / rw,alldirs,admin,maproot=0:0' >exports")
        self.server(0, "mfsmaster", "master", f"EXPORTS_FILENAME = {self.home}/exports",
                    "TOPOLOGY_FILENAME = /dev/null")
        until("master", lambda: "initialized properly" in self.log("master"))
        for i, disk in enumerate(self.disks):
            sh(f"cd {disk.path} && mkdir server{i} chunks && echo $PWD/chunks >{self.home}/disks{i}")
            self.server(i, "mfschunkserver", f"server{i}", f"HDD_CONF_FILENAME = {self.home}/disks{i}",
                        f"MASTER_HOST = {HOSTS[0]}")
        until("three servers", lambda: self.log("master").lower().count("register end") >= 3)
        super().start()
        until("three copies", lambda: sh(f"cd {self.top} && {on(CLIENT)} sh -ec 'mfssetgoal 3 .; echo x >probe;"
                                         " mfsfileinfo probe; rm probe'").count("VALID") == 3)

    def client_command(self, name: str, path: str) -> str:
        return f"mfsmount -f -H {HOSTS[0]} {path}"


class Gluster(System):
    program = "glusterd"

    def start(self) -> None:
        servers = [self.spawn(i, f"server{i}", "unshare --mount sh -ec 'for d in /run /var/lib/glusterd"
                              " /var/log/glusterfs; do mount -t tmpfs tmpfs $d; done; echo private;"
                              " exec glusterd --no-daemon'") for i in range(3)]
        until("servers", lambda: all("private" in self.log(f"server{i}") for i in range(3)))
        commands = [f"nsenter --net --mount -t {server.pid} gluster --mode=script" for server in servers]
        gluster = commands[0]
        for host in HOSTS[1:]:
            until("peer", lambda: sh(f"{gluster} peer probe {host}"))
        # Ask each server, because any of them refuses the volume until it is connected to both others.
        for command in commands:
            until("peers", lambda: sh(f"{command} peer status").count("Peer in Cluster (Connected)") == 2)
        bricks = " ".join(f"{host}:{disk.path}/brick" for host, disk in zip(HOSTS, self.disks))
        sh(f"{gluster} volume create bench replica 3 {bricks} force && {gluster} volume start bench")
        super().start()
        until("three copies", lambda: sh(f"cd {self.home} && echo x >bench/probe && cat disk0/brick/probe"
                                         " disk1/brick/probe disk2/brick/probe && rm bench/probe"))

    def client_command(self, name: str, path: str) -> str:
        return f"glusterfs --no-daemon --log-file /dev/stderr --volfile-server {HOSTS[0]} --volfile-id bench {path}"
