"""Chooses the jobs of a run of CI, so that the run keeps its budget however many tests there are.

A job is a script, or a stage of .ci/run. Each run has the core, the changed scripts, and one share of the other jobs.
The shares are filled by tests/costs, so more tests make more shares. turn.sh says whose turn it is.

The arguments are those of .ci/run. Standard output gets a line for each batch of jobs that run side by side, with the
builds that the jobs need. Standard error gets the explanation for people.
"""
import re
import subprocess
import sys
import textwrap
from dataclasses import dataclass
from functools import cached_property

import costs
from costs import TOP, Cost, is_script

# Two processors give 80 processor minutes in 40 minutes. The rest is left for the installation of packages, and for the
# moments when a processor idles.
PROCESSOR_BUDGET = 66 * 60
# Scripts mostly wait, so their wall times have a budget, too: tiers.mk runs four at once, in the 28 minutes that are
# left after the build and the quick tests.
WAITING_BUDGET = 4 * 28 * 60
# A script under this many processor seconds is cheap.
CHEAP = 10
# The core takes no further cheap script once it has this part of a budget, so that the costliest stage still fits
# beside the core. The cheapest scripts come first.
CORE_PART = 0.62
# The core and a share together take at most this part of a budget. The rest is left for changed scripts.
PLANNED_PART = 0.9
# A script without a recorded cost counts as the costliest that it may be.
UNRECORDED = Cost(costs.SCRIPT_CAP, 60)
# The scripts that open the data directory of a release have that release in their name.
OPENS_OLD_DATA = re.compile(r"tests/system/upgrade/.*-[0-9.]+\.sh")

CORE_STAGES = ["quick-tests", "lint", "seeds"]
ROTATING_STAGES = ["sanitized-seeds", "sanitized-daemons", "sanitized-units", "debian-13", "linux-6.1", "linux-6.12",
                   "mutants", "deb"]


@dataclass
class Suite:
    scripts: list[str]
    costs: dict[str, Cost]
    builds_of: dict[str, list[str]]  # The additional builds that a job needs: old releases, or the one with sanitizers.
    last_release: str

    def cost(self, job: str) -> Cost:
        return self.costs[job] if job in self.costs or not is_script(job) else UNRECORDED

    def with_builds(self, jobs: list[str]) -> list[str]:
        builds = [build for job in jobs for build in self.builds_of.get(job, [])]
        return list(dict.fromkeys(["build"] + builds + jobs))

    def processor(self, jobs: list[str]) -> float:
        return sum(self.cost(job).processor for job in self.with_builds(jobs))

    def fullness(self, jobs: list[str]) -> float:
        """The part of the tighter budget that a run of the jobs uses."""
        waiting = sum(self.cost(job).wall for job in jobs if is_script(job))
        return max(self.processor(jobs) / PROCESSOR_BUDGET, waiting / WAITING_BUDGET)

    @cached_property
    def core(self) -> list[str]:
        jobs = CORE_STAGES + [script for script in self.scripts if OPENS_OLD_DATA.fullmatch(script) or
                              self.builds_of.get(script) == [f"build-{self.last_release}"]]
        for script in sorted(self.scripts, key=self.cost):
            cheap = self.cost(script).processor < CHEAP and script not in self.builds_of
            if cheap and script not in jobs and self.fullness(jobs + [script]) <= CORE_PART:
                jobs.append(script)
        return jobs

    @cached_property
    def shares(self) -> list[list[str]]:
        """Puts each job outside the core into the first share that has room for it beside the core.

        The jobs come in a fixed order, and not by cost, so that a new cost moves few jobs to another share. A moved
        job can miss a cycle.
        """
        rest = sorted(set(self.scripts) - set(self.core),
                      key=lambda script: (self.builds_of.get(script, ["~"]), script))
        shares: list[list[str]] = []
        for job in ROTATING_STAGES + rest:
            for share in shares:
                if self.fullness(self.core + share + [job]) <= PLANNED_PART:
                    share.append(job)
                    break
            else:
                shares.append([job])
        return shares

    def run(self, turn: int, changed: list[str]) -> list[str]:
        """The jobs of a turn. If very many scripts have changed, a part of the share gives way to them."""
        cycle, number = divmod(turn, len(self.shares))
        share = self.shares[number]
        first = cycle % len(share)  # The order rotates, so that the same job is not always the one left out.
        jobs = list(dict.fromkeys(self.core + changed))
        for job in share[first:] + share[:first]:
            if job not in jobs and self.fullness(jobs + [job]) <= 1:
                jobs.append(job)
        return [job for job in jobs if job != "changed-mutants" or "mutants" not in jobs]


def read_suite() -> Suite:
    scripts = costs.scripts()
    builds_of = {stage: ["build-sanitized"] for stage in ROTATING_STAGES if stage.startswith("sanitized-")}
    for script in scripts:
        if releases := re.findall(r"builddir/releases/([0-9.]+)", (TOP / script).read_text()):
            builds_of[script] = sorted({f"build-{release}" for release in releases})
    return Suite(scripts, costs.recorded(), builds_of, (TOP / "tests/releases/commits").read_text().split()[-2])


def output_of(*command: str) -> str:
    return subprocess.check_output(command, cwd=TOP, text=True)


def changed_since(base: str, suite: Suite) -> list[str]:
    folders = {script.rsplit("/", 1)[0] for script in suite.scripts}
    scripts = output_of("sh", "tests/changed-scripts.sh", base, *folders).split()
    mutants = ["changed-mutants"] if output_of("git", "diff", "--name-only", base, "--", "tests/sim/mutants") else []
    return [script for script in scripts if script in suite.scripts] + mutants


def this_turn(suite: Suite) -> list[str]:
    turn, base = output_of("sh", "tests/ci/turn.sh").split()
    changed = changed_since(base, suite)
    jobs, shares = suite.run(int(turn), changed), suite.shares
    print(f"Turn {turn} runs the core, {len(changed)} jobs that have changed since {base[:8]}, "
          f"and share {int(turn) % len(shares) + 1} of {len(shares)}.", file=sys.stderr)
    for number, share in enumerate(shares, 1):
        text = f"Left out of share {number}: {' '.join(job for job in share if job not in jobs) or 'nothing'}"
        print(textwrap.fill(text, 120, subsequent_indent="    ", break_on_hyphens=False), file=sys.stderr)
    return jobs


def batches(suite: Suite, words: list[str]) -> list[list[str]]:
    parts = [suite.core] + suite.shares
    if not words:
        return [this_turn(suite)]
    if words == ["--all"]:
        return parts
    if words[0] == "--share":
        if words[1:] not in ([str(number)] for number in range(len(parts))):
            sys.exit(f"--share takes one number: 0 for the core, or a share from 1 to {len(parts) - 1}")
        return [parts[int(words[1])]]
    stages = [job for job in suite.costs if not is_script(job)]
    for word in words:
        if word not in suite.scripts + stages:
            sys.exit(f"{word} is neither a system or upgrade script nor one of these stages: {' '.join(stages)}")
    return [words]


def main() -> None:
    suite = read_suite()
    for jobs in batches(suite, sys.argv[1:]):
        print(f"Planned: {len(jobs)} jobs, {suite.processor(jobs) / 60:.0f} processor minutes on slow cores.",
              file=sys.stderr)
        print(*suite.with_builds(jobs))


if __name__ == "__main__":
    main()
