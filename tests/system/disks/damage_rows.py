"""damage_rows.py FILE TABLE_DIRECTORY: flips a bit wherever a table file holds the middle of FILE's random bytes."""
import sys
import time
from pathlib import Path


def flip(path: Path, middle: bytes) -> bool:
    try:
        with path.open("r+b") as table:
            at = table.read().find(middle)
            if at >= 0:
                table.seek(at)
                table.write(bytes([middle[0] ^ 1]))
            return at >= 0
    except FileNotFoundError:
        return False


def main() -> None:
    content, directory = Path(sys.argv[1]).read_bytes(), Path(sys.argv[2])
    middle = content[len(content) // 2:][:16]
    flips = 0
    # A running node may be compacting the files, and the output can hold a whole copy. So repeat until no file changes.
    sizes_before: dict[Path, int] = {}
    while True:
        try:
            sizes = {path: path.stat().st_size for path in directory.glob("*.sst")}
        except FileNotFoundError:
            continue
        if sizes == sizes_before:
            break
        flips += sum(flip(path, middle) for path in sizes)
        sizes_before = sizes
        time.sleep(0.3)
    if not flips:
        sys.exit(f"no table file in {sys.argv[2]} holds {sys.argv[1]}")


main()
