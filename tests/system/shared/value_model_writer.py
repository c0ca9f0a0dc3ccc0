"""The Python program among the writers of value_model.py: value_model_writer.py SOURCE TARGET HABIT

It copies SOURCE line by line. With the TARGET `-` it prints, and leaves the close to its exit."""
import os
import sys
import time


def main(source: str, target: str, habit: str) -> None:
    with open(source, "rb") as file:
        lines = file.readlines()
    output = sys.stdout.buffer if target == "-" else open(target, "wb")
    for number, line in enumerate(lines):
        output.write(line)
        if habit != "buffers":
            output.flush()
        if number == len(lines) // 2 and habit == "syncs":
            os.fsync(output)
        if number == len(lines) // 2 and habit == "pauses":
            time.sleep(1.3)
    output.flush()
    if target != "-":
        output.close()


main(*sys.argv[1:])
