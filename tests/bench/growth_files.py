"""growth_files.py DIRECTORY MIB KIB: stores MIB in incompressible files of KIB each, syncs, and prints KiB/s."""
import os
import sys
import time

FILES_PER_FOLDER = 1000


def main() -> None:
    directory, total_kib, file_kib = sys.argv[1], int(sys.argv[2]) * 1024, int(sys.argv[3])
    contents = [os.urandom(file_kib * 1024) for _ in range(total_kib // file_kib)]
    began = time.monotonic()
    for number, content in enumerate(contents):
        folder = f"{directory}/{number // FILES_PER_FOLDER}"
        if number % FILES_PER_FOLDER == 0:
            os.mkdir(folder)
        with open(f"{folder}/{number}", "wb") as file:
            file.write(content)
            if number == len(contents) - 1:  # A volume stores its changes in order.
                file.flush()
                os.fsync(file.fileno())
    print(round(total_kib / (time.monotonic() - began)))


if __name__ == "__main__":
    main()
