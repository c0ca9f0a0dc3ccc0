"""idmapped_bind.py SOURCE TARGET FIRST: binds a directory so that its ids 0 to 65535 appear from FIRST on.
mount(8) can do that only from util-linux 2.39 on."""
import ctypes
import os
import struct
import subprocess
import sys
from pathlib import Path

OPEN_TREE, MOVE_MOUNT, MOUNT_SETATTR = 428, 429, 442
AT_FDCWD, AT_EMPTY_PATH, OPEN_TREE_CLONE, MOVE_MOUNT_F_EMPTY_PATH, MOUNT_ATTR_IDMAP = -100, 0x1000, 1, 4, 0x100000


def syscall(*args: int | bytes) -> int:
    result: int = ctypes.CDLL(None, use_errno=True).syscall(*args)
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


source, target, first = sys.argv[1:]
with subprocess.Popen(["unshare", "-U", "sh", "-c", "echo; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as p:
    assert p.stdout and p.stdout.readline()
    for name in "uid_map", "gid_map":
        Path(f"/proc/{p.pid}/{name}").write_text(f"0 {first} 65536")
    attributes = struct.pack("4Q", MOUNT_ATTR_IDMAP, 0, 0, os.open(f"/proc/{p.pid}/ns/user", os.O_RDONLY))
tree = syscall(OPEN_TREE, AT_FDCWD, source.encode(), OPEN_TREE_CLONE)
syscall(MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, attributes, len(attributes))
syscall(MOVE_MOUNT, tree, b"", AT_FDCWD, target.encode(), MOVE_MOUNT_F_EMPTY_PATH)
