"""confirm_later.py FILE COMMAND...: runs the command with a terminal as its input. Once FILE exists, each question of
the command is answered with yes. Exits with the command's status."""
import os
import subprocess
import sys
import time
from pathlib import Path

ANSWERS = 10  # More than the questions of any command.


def main() -> None:
    keyboard, terminal = os.openpty()
    with subprocess.Popen(sys.argv[2:], stdin=terminal, stderr=subprocess.STDOUT) as command:
        while command.poll() is None and not Path(sys.argv[1]).exists():
            time.sleep(0.02)
        os.write(keyboard, b"yes\n" * ANSWERS)
    sys.exit(command.returncode)


main()
