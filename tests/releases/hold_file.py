"""Holds a locked file open through an upgrade: hold_file.py FILE ORDERS

The file ORDERS/write orders two writes, of which a mount buffers the second. ORDERS/release orders a third write, and
the end. The program answers each order with a file whose name ends in "-done"."""
import fcntl
import os
import sys
import time
from pathlib import Path

fd = os.open(sys.argv[1], os.O_RDWR)
fcntl.flock(fd, fcntl.LOCK_EX)
for order, offsets in ("write", [0, 4]), ("release", [8]):
    while not Path(sys.argv[2], order).exists():
        time.sleep(0.1)
    for offset in offsets:
        os.pwrite(fd, b"new", offset)
    Path(sys.argv[2], f"{order}-done").touch()
os.fsync(fd)
