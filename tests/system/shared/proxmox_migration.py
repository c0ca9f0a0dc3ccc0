"""Live migrations as in Proxmox: proxmox_migration.py SOURCE_DIRECTORY TARGET_DIRECTORY SOCKET_DIRECTORY.

Proxmox's QEMU takes no locks, so nothing tells the target's mount that the image has changed since the target opened
it. No guest runs: the monitor's command qemu-io reads and writes in its place.
"""

import json
import subprocess
import sys
import time
from typing import Any


class Qemu:
    """A paused machine with one disk. The disk has cache=none, or with aio=threads cache=writeback."""

    def __init__(self, image: str, aio: str, *arguments: str) -> None:
        direct = "off" if aio == "threads" else "on"
        disk = (f"node-name=disk,driver={image.rsplit('.')[-1]},cache.direct={direct},detect-zeroes=on,"
                f"file.driver=file,file.filename={image},file.aio={aio},file.locking=off")
        self.process = subprocess.Popen(
            ["stdbuf", "-oL", "qemu-system-x86_64", "-S", "-nodefaults", "-display", "none", "-m", "2", "-qmp", "stdio",
             "-blockdev", disk, "-device", "virtio-scsi-pci", "-device", "scsi-hd,drive=disk,id=scsi0", *arguments],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.printed = ""
        self.call("qmp_capabilities")

    def __enter__(self) -> "Qemu":
        return self

    def __exit__(self, *exception: object) -> None:
        self.process.kill()
        self.process.wait()

    def call(self, command: str, **arguments: str) -> Any:
        assert self.process.stdin and self.process.stdout
        print(json.dumps({"execute": command, "arguments": arguments}), file=self.process.stdin, flush=True)
        self.printed = ""
        for line in self.process.stdout:
            assert not line.startswith('{"error"'), line
            if line.startswith('{"return"'):
                return json.loads(line)["return"]
            self.printed += line
        raise AssertionError(f"QEMU has ended during {command}")

    def io(self, command: str) -> None:
        reply = self.call("human-monitor-command", **{"command-line": f'qemu-io -d scsi0 "{command}"'})
        text = reply + self.printed
        assert "ops/sec" in text and "failed" not in text, f"{command}: {text}"

    def await_migration(self) -> None:
        while (status := self.call("query-migrate").get("status")) != "completed":
            assert status != "failed"
            time.sleep(0.05)


def migrate(source_image: str, target_image: str, aio: str, uri: str) -> None:
    subprocess.run(["qemu-img", "create", "-q", "-f", source_image.rsplit(".")[-1], source_image, "64M"], check=True)
    with Qemu(source_image, aio) as source, Qemu(target_image, aio, "-incoming", uri) as target:
        source.io("write -P 1 0 64k")
        source.io("write -P 2 32M 1M")  # A qcow2 file grows beyond the size that the target knows.
        source.call("migrate", uri=uri)
        source.await_migration()
        target.await_migration()
        probed_bytes = 512 if aio == "threads" else 4096  # The target has read these at its start.
        target.io(f"read -P 1 {probed_bytes} 4k")
        target.io("read -P 2 32M 1M")
        target.io("write -P 3 48M 64k")
        target.io("read -P 2 32M 1M")
        target.process.terminate()  # QEMU stores its cached metadata.
        target.process.wait()
    if source_image.endswith(".qcow2"):
        subprocess.run(["qemu-img", "check", "-q", source_image], check=True)


def main() -> None:
    source, target, sockets = sys.argv[1:]
    for image_format in "qcow2", "raw":
        for aio in "io_uring", "native", "threads":
            name = f"{aio}.{image_format}"
            print(name, flush=True)
            migrate(f"{source}/{name}", f"{target}/{name}", aio, f"unix:{sockets}/{name}")


if __name__ == "__main__":
    main()
