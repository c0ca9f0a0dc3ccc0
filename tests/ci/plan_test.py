"""Tests of plan.py and costs.py. tests/source/ci.sh runs them."""
import dataclasses
import tempfile
import unittest
from pathlib import Path

import costs
import plan
from costs import Cost

REAL = plan.read_suite()
# A suite without scripts, for the tests that must not depend on today's costs.
BARE = plan.Suite([], dict.fromkeys(["build"] + plan.CORE_STAGES + plan.ROTATING_STAGES, Cost(200, 0)), {}, "0")


def with_more(suite: plan.Suite, count: int, cost: Cost) -> plan.Suite:
    added = {f"tests/system/new/{number}.sh": cost for number in range(count)}
    return dataclasses.replace(suite, scripts=suite.scripts + list(added), costs=suite.costs | added)


class Plan(unittest.TestCase):
    def check_cycle(self, suite: plan.Suite) -> int:
        """Each run keeps the budget, and any cycle of turns has each job. Returns the number of shares."""
        count = len(suite.shares)
        runs = [suite.run(turn, []) for turn in range(77, 77 + count)]
        for jobs in runs:
            self.assertLessEqual(suite.fullness(jobs), 1)
        left_out = set(suite.scripts + plan.CORE_STAGES + plan.ROTATING_STAGES).difference(*runs)
        self.assertEqual(left_out, set(), "these jobs never fit beside the core: split them, or shorten the core")
        return count

    def test_the_real_suite_keeps_the_budget_also_with_its_largest_core(self) -> None:
        self.check_cycle(REAL)
        self.check_cycle(with_more(REAL, 100, Cost(9, 10)))

    def test_more_tests_of_any_kind_lengthen_the_cycle_and_not_the_run(self) -> None:
        for cost in Cost(19, 30), Cost(9, 10), Cost(1, 120):
            self.assertGreater(self.check_cycle(with_more(BARE, 300, cost)), self.check_cycle(BARE))

    def test_many_changed_scripts_all_run_and_starve_no_script_of_a_share(self) -> None:
        suite = with_more(BARE, 120, Cost(19, 30))
        changed = suite.scripts[-45:]
        share = max(suite.shares, key=len)
        turns = [suite.shares.index(share) + cycle * len(suite.shares) for cycle in range(len(share))]
        runs = [suite.run(turn, changed) for turn in turns]
        for jobs in runs:
            self.assertLessEqual(set(changed), set(jobs))
            self.assertLessEqual(suite.fullness(jobs), 1)
        self.assertNotEqual(set(share) - set(runs[0]), set(), "nothing had to give way")
        self.assertEqual(set(share).difference(*runs), set())

    def test_the_core_has_the_last_upgrade_and_the_data_of_all_releases_at_any_cost(self) -> None:
        wanted = [f"tests/releases/upgrade-{REAL.last_release}.sh"]
        wanted += [f"tests/system/upgrade/{archive.name.partition('.tar.')[0]}.sh"
                   for archive in (costs.TOP / "tests/data").iterdir()]
        suite = dataclasses.replace(REAL, costs=REAL.costs | dict.fromkeys(wanted, Cost(100, 100)))
        self.assertGreater(len(wanted), 6)
        self.assertEqual(set(wanted) - set(suite.core), set())

    def test_a_script_without_a_cost_is_in_a_share(self) -> None:
        suite = dataclasses.replace(REAL, scripts=REAL.scripts + ["tests/system/new/new.sh"])
        self.assertIn("tests/system/new/new.sh", sum(suite.shares, []))

    def test_each_upgrade_comes_with_the_build_of_its_release(self) -> None:
        for script in REAL.scripts:
            if script.startswith("tests/releases/"):
                self.assertRegex(REAL.with_builds([script])[1], r"^build-[0-9.]+$")

    def test_a_script_with_two_releases_gets_both_builds_and_rotates(self) -> None:
        builds = ["build-0.15.0", "build-0.16.0"]
        suite = plan.Suite(["two.sh"], BARE.costs | dict.fromkeys(builds + ["two.sh"], Cost(1, 1)), {"two.sh": builds},
                           "0.16.0")
        self.assertEqual(suite.with_builds(["two.sh"]), ["build", *builds, "two.sh"])
        self.assertNotIn("two.sh", suite.core)

    def test_all_runs_each_job(self) -> None:
        self.assertCountEqual(sum(plan.batches(REAL, ["--all"]), []),
                              REAL.scripts + plan.CORE_STAGES + plan.ROTATING_STAGES)

    def test_each_stage_with_a_cost_is_planned(self) -> None:
        planned = REAL.with_builds(REAL.scripts + plan.CORE_STAGES + plan.ROTATING_STAGES + ["changed-mutants"])
        planned.append(costs.YARDSTICK)
        self.assertCountEqual([job for job in REAL.costs if not costs.is_script(job)],
                              [job for job in planned if not costs.is_script(job)])

    def test_wrong_arguments_are_refused(self) -> None:
        for words in ["--share"], ["--share", "99"], ["--share", "-1"], ["--al"], ["tests/system/none.sh"]:
            with self.assertRaises(SystemExit):
                plan.batches(REAL, words)


class Costs(unittest.TestCase):
    def test_only_jobs_that_passed_are_measured_by_their_last_duration(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            build = Path(name)
            (build / "stages").mkdir()
            for stem, result in ("good", "PASS"), ("bad", "FAIL"), ("stages/lint", "PASS"):
                (build / f"{stem}.trs").write_text(f":global-test-result: {result}\n")
                (build / f"{stem}.log").write_text("duration: 9.0 s, processor 9.0 s, from 12:00:00\n"
                                                   "duration: 2.5 s, processor 1.5 s, from 12:00:00\n")
            self.assertEqual(costs.measured(build, {"good.sh", "bad.sh", "absent.sh", "lint"}),
                             {"good.sh": Cost(1.5, 2.5), "lint": Cost(1.5, 0)})

    def test_a_fast_machine_records_the_costs_of_slow_cores(self) -> None:
        old = {"build-0.1.0": Cost(40, 50), "lint": Cost(60, 60)}
        new = {"build-0.1.0": Cost(20, 50), "lint": Cost(50, 60)}
        self.assertEqual(costs.on_slow_cores(new, old), old | {"lint": Cost(100, 60)})

    def test_the_review_names_new_grown_and_costly_jobs(self) -> None:
        old = {"same.sh": Cost(5, 9), "lint": Cost(100, 60), "costly.sh": Cost(30, 40)}
        new = old | {"lint": Cost(200, 60), "new.sh": Cost(1, 1)}
        self.assertEqual([note.split()[0] for note in costs.review(new, old)], ["costly.sh", "lint", "new.sh"])


if __name__ == "__main__":
    unittest.main()
