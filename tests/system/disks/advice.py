"""One seed of advice.sh: advice.py SEED DIRECTORY.

A cluster of one, three, five or six machines (advice_world.py) stores files, and gets into two or three troubles at
once (advice_troubles.py). An administrator follows the remedies blindly until the cluster is healthy (advice_admin.py).
The seed fails if the advice leads nowhere, if a suggested command cannot work, or if the test's own records
(advice_ledger.py) show one of these:

* A file has wrong bytes.
* A block that some disk had intact is neither readable nor in a copy that `status` names, and no remedy warned of that.
* A copy with changes that the survivor lacks was deleted without `recover --discard`.
* Two copies of a group have continued.
* A file, a group or the cluster was given up without need.

The seed decides the troubles, but not the timing, so a failure may need several runs to come back."""
import os
import random
import sys
import traceback
from contextlib import ExitStack
from pathlib import Path

from advice_admin import Administrator
from advice_ledger import Ledger
from advice_troubles import Troubles
from advice_world import World
from bad_files import write_synced

SIZES = [3, 1, 6, 3, 3, 5, 6, 5]


def run(world: World, draws: random.Random, performed: list[str]) -> str:
    """Returns the outcome, unless the seed fails."""
    heal = draws.choice(["30m", "30m", "off"])
    world.found_cluster(heal, grows_at_once=draws.random() < 0.3)
    ledger = Ledger(world)
    world.tell(f"heal {heal}")
    with world.mount() as root:
        ledger.make_directories(root)
        for directory in ledger.directories:  # What the administrator deletes to free space.
            write_synced(root / directory / "scratch", os.urandom(5000))
        ledger.write_files(root, "early", photos=3)
        Troubles(world, ledger, draws).strike(root)
    administrator = Administrator(world, ledger, draws, performed)
    if not administrator.follow_advice():
        return "backup"
    ledger.check_files()
    administrator.discard_old_copies()
    ledger.check_one_history()
    return "healthy"


def describe_end(world: World) -> list[str]:
    lines = [f"last status: {world.last_status.get('state')}"]
    for problem in world.last_status.get("problems", []):
        remedies = [" ".join([r["action"], r["machine"] or "", *r["argv"]]).strip() for r in problem["remedies"]]
        lines.append(f"  {problem['kind']}: {problem['text']} {remedies}")
    return lines + [f"{machine.name}: {line}" for machine in world.machines for line in machine.last_lines(4)]


def main() -> None:
    seed = int(sys.argv[1])
    performed: list[str] = []
    with ExitStack() as stack:
        world = World(stack, Path(sys.argv[2]), SIZES[seed % len(SIZES)])
        try:
            outcome = run(world, random.Random(seed), performed)
            details = world.story if os.environ.get("STORY") else []
        except Exception as error:
            outcome = "FAILED"
            reason = str(error) if isinstance(error, AssertionError) else traceback.format_exc()
            details = [f"why: {reason}", *world.story, *describe_end(world),
                       f"replay: SEEDS={seed} KEEP=1 tests/system/disks/advice.sh"]
    details += [f"logs: {world.work}"] * bool(os.environ.get("KEEP"))
    print("\n    ".join([f"seed {seed} size {world.size} {outcome} {' '.join(performed)}", *details]), flush=True)
    sys.exit(outcome == "FAILED")


if __name__ == "__main__":
    main()
