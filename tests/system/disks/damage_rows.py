"""damage_rows.py FILE TABLE_DIRECTORY: flips a bit wherever a table file holds the middle of FILE's random bytes."""
import sys
from pathlib import Path


def main() -> None:
    content = Path(sys.argv[1]).read_bytes()
    middle = content[len(content) // 2:][:16]
    flipped = False
    for path in Path(sys.argv[2]).glob("*.sst"):
        at = path.read_bytes().find(middle)
        if at < 0:
            continue
        with path.open("r+b") as table:
            table.seek(at)
            table.write(bytes([middle[0] ^ 1]))
        flipped = True
    if not flipped:
        sys.exit(f"no table file in {sys.argv[2]} holds {sys.argv[1]}")


main()
