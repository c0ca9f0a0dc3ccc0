"""tests/costs: what each job of CI costs. plan.py plans by that file.

    costs.py review BUILD_DIRECTORY     names the jobs of the run there that tests/costs describes badly
    costs.py record BUILD_DIRECTORY     writes the costs of the jobs that passed there into tests/costs
"""
import re
import statistics
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

TOP = Path(__file__).resolve().parents[2]
FILE = TOP / "tests/costs"
# The short form of a script should need no more processor seconds than this.
SCRIPT_CAP = 20
# `.ci/run --record` makes this build only to measure the machine: it is the cheapest job whose work never changes.
YARDSTICK = "build-0.1.0"
OLD_BUILD = re.compile(r"build-[0-9.]+")


class Cost(NamedTuple):
    processor: float  # Seconds, on the slow cores that the head of tests/costs names.
    wall: float  # Seconds from a script's start to its end, beside other scripts. 0 for a stage.


def is_script(job: str) -> bool:
    return job.endswith(".sh")


def scripts() -> list[str]:
    """The scripts that CI schedules, as tiers.mk finds them."""
    command = ["env", "-u", "MAKEFLAGS", "make", "-s", "-f", "tests/tiers.mk", "top_srcdir=.", "list-scripts"]
    return subprocess.check_output(command, cwd=TOP, text=True).split()


def recorded() -> dict[str, Cost]:
    rows = [line.split() for line in FILE.read_text().splitlines() if not line.startswith("#")]
    return {job: Cost(float(processor), float(wall)) for job, processor, wall in rows}


def measured(build: Path, jobs: set[str]) -> dict[str, Cost]:
    """What tests/timed.sh has printed for those of the jobs that passed."""
    costs = {}
    for job in jobs:
        stem = job.removesuffix(".sh") if is_script(job) else f"stages/{job}"
        result = build / f"{stem}.trs"
        if result.exists() and ":global-test-result: PASS" in result.read_text():
            log = (build / f"{stem}.log").read_text(errors="replace")
            wall, processor = re.findall(r"^duration: ([0-9.]+) s, processor ([0-9.]+) s", log, re.MULTILINE)[-1]
            costs[job] = Cost(float(processor), float(wall) if is_script(job) else 0)
    return costs


def on_slow_cores(new: dict[str, Cost], old: dict[str, Cost]) -> dict[str, Cost]:
    """Scales processor times by the builds of old releases, whose work never changes.

    Without that, a record from a fast machine would fill the shares with more than a slow machine can do in time.
    """
    ratios = [old[job].processor / cost.processor for job, cost in new.items()
              if OLD_BUILD.fullmatch(job) and cost.processor >= 5]  # A kept build costs less than that.
    factor = statistics.median(ratios or [1])
    return {job: Cost(cost.processor * factor, cost.wall) for job, cost in new.items()}


def review(new: dict[str, Cost], old: dict[str, Cost]) -> list[str]:
    notes = []
    for job, (processor, _) in sorted(new.items()):
        if job not in old:
            notes.append(f"{job} has no recorded cost: `.ci/run --record {job}` adds it")
        elif processor > 1.3 * old[job].processor + 10:
            notes.append(f"{job} took {processor:.0f} processor seconds, and not {old[job].processor:.0f}: "
                         f"`.ci/run --record {job}` corrects that")
        if is_script(job) and processor > SCRIPT_CAP:
            notes.append(f"{job} took {processor:.0f} processor seconds: split it into scripts of at most {SCRIPT_CAP}")
    return notes


def record(costs: dict[str, Cost]) -> None:
    head = [line for line in FILE.read_text().splitlines() if line.startswith("#")]
    rows = [f"{job:<56} {cost.processor:6.1f} {cost.wall:4.0f}" for job, cost in sorted(costs.items())]
    FILE.write_text("\n".join(head + rows) + "\n")


def main() -> None:
    if len(sys.argv) != 3 or sys.argv[1] not in ("review", "record"):
        sys.exit(__doc__)
    old = recorded()
    jobs = {job for job in old if not is_script(job)} | set(scripts())
    new = on_slow_cores(measured(Path(sys.argv[2]), jobs), old)
    if sys.argv[1] == "record":
        record({job: cost for job, cost in (old | new).items() if job in jobs})
    else:
        for note in review(new, old):
            print("costs:", note)


if __name__ == "__main__":
    main()
