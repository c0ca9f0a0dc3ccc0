"""flip_newest.py DIRECTORY REPLICA: flips a bit of one of the files in the log's newest segment, which each start
reads. Fails unless that segment has extents."""
import os
import sys
from pathlib import Path

segment = max(Path(sys.argv[2]).glob("wal/*.wal"))
data = segment.read_bytes()
found = [at for file in Path(sys.argv[1]).iterdir() if (at := data.find(file.read_bytes()[999:1031])) >= 0]
if not found or segment.stat().st_nlink == 1:
    sys.exit(1)
os.pwrite(os.open(segment, os.O_WRONLY), bytes([data[min(found)] ^ 1]), min(found))
