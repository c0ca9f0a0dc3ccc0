"""removed_upload.py PATH: writes 4.75 MiB to a new file, and removes the file before it is closed."""
import os
import sys

with open(sys.argv[1], "wb", buffering=0) as file:
    try:
        for _ in range(38):
            file.write(bytes(128 << 10))
    finally:
        os.unlink(sys.argv[1])
