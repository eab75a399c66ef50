import contextlib
import io
import math
import random
import sys
import tempfile
import threading
import unittest
from pathlib import Path
from unittest import mock

from cluster import BaseCluster, Waiter

from . import builds, hashes, loopback, schedule
from .builds import Build, Failure
from .loads import CALLS, LIMIT, LOADS, MILLIS, time_for
from .members import Members
from .options import parse
from .ratios import critical_rank, estimate, markdown_row, row

BUILDS = OLD, NEW = [Build(name, Path(name), Path(name)) for name in ("old", "new")]


class WithPrograms(unittest.TestCase):
    def build(self, name, **scripts):
        """A build whose programs are shell scripts."""
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        path = Path(directory.name)
        for program, script in scripts.items():
            (path / program).write_text(f"#!/bin/sh\n{script}\n")
            (path / program).chmod(0o755)
        return Build(name, path, path)


class Ratios(unittest.TestCase):
    def test_critical_ranks_are_one_above_those_of_wilcoxons_table(self):
        ranks = {count: critical_rank(count) for count in (1, 5, 6, 10, 20, 30, 50, 60)}
        self.assertEqual(ranks, {1: 0, 5: 0, 6: 1, 10: 9, 20: 53, 30: 138, 50: 435, 60: 649})

    def test_an_outlier_does_not_move_the_estimate(self):
        self.assertAlmostEqual(estimate([0.97] * 9 + [50]).estimate, 0.97)

    def test_swapping_the_builds_inverts_the_result(self):
        ratios = [0.8, 0.9, 0.95, 1.0, 1.1, 1.4, 2.0]
        there, back = estimate(ratios), estimate([1 / ratio for ratio in ratios])
        self.assertAlmostEqual(there.estimate * back.estimate, 1)
        self.assertAlmostEqual(there.interval[0] * back.interval[1], 1)

    def test_19_of_20_intervals_hold_the_true_ratio(self):
        draw = random.Random(1)
        samples = ([0.97 * math.exp(draw.gauss(0, 0.05)) for _ in range(12)] for _ in range(1000))
        hits = sum(low <= 0.97 <= high for low, high in (estimate(sample).interval for sample in samples))
        self.assertTrue(935 <= hits <= 975, hits)

    def test_a_row_pairs_the_rounds_and_knows_which_direction_is_better(self):
        old = [1000, 2000, 3000, 4000, 5000, 6000]
        new = [0.9 * figure for figure in old]
        words = " ".join(row("load", CALLS[0], old, new).split())
        self.assertEqual(words, "load, calls/s higher 3,500 3,150 0.900 0.900..0.900 0.90..0.90 6 WORSE")
        self.assertRegex(row("load", MILLIS[0], old, new), " lower .* better$")
        self.assertRegex(row("load", CALLS[0], new, old), " better$")
        self.assertRegex(row("load", MILLIS[0], new, old), " WORSE$")
        self.assertRegex(row("load", CALLS[0], old, old[::-1]), " within the noise$")
        self.assertRegex(row("load", CALLS[0], old[:5], new[:5]), r" - .*\(too few rounds\)$")

    def test_other_systems_get_the_ratios_within_the_rounds(self):
        cells = markdown_row("load", CALLS[0], [[100, 400], [200, 600]]).split(" | ")
        self.assertEqual(cells[1:], ["250 (100..400)", "400 (200..600)", "1.75 (1.50..2.00) |"])


class Schedule(unittest.TestCase):
    def test_the_builds_take_turns_to_begin_and_keep_their_figures(self):
        turns = []
        run = schedule.in_turn(lambda build: turns.append(build) or len(turns))
        self.assertEqual(schedule.alternate(run, BUILDS, 3, 0), [[[1], [4], [5]], [[2], [3], [6]]])
        self.assertEqual(turns, [OLD, NEW, NEW, OLD, OLD, NEW])

    def test_another_side_begins_each_step_and_each_round(self):
        clock = iter(range(1, 13))
        run = schedule.in_steps(lambda _: ([next(clock)] for _ in range(2)))
        sides = schedule.alternate(run, [*BUILDS, OLD], 2, 0)
        self.assertEqual(sides, [[[1, 6], [9, 11]], [[2, 4], [7, 12]], [[3, 5], [8, 10]]])

    def test_no_round_begins_that_would_exceed_the_time(self):
        with mock.patch("time.monotonic", side_effect=range(0, 100, 3)):
            old, _ = schedule.alternate(schedule.in_turn(lambda _: 1), BUILDS, None, 10)
        self.assertEqual(len(old), 3)

    def test_lanes_run_at_the_same_time_and_share_the_rounds(self):
        barrier = threading.Barrier(3, timeout=60)

        def measure(build):
            barrier.wait()
            return 1 if build == OLD else 2

        self.assertEqual(
            schedule.alternate(schedule.in_turn(measure), BUILDS, 6, 0, 3), [6 * [[1]], 6 * [[2]]]
        )

    def test_slices_cancel_a_drift_and_leave_out_the_warm_up(self):
        speeds = iter([1, 1000, *(2**turn for turn in range(8))])
        run = schedule.in_slices(lambda _: contextlib.nullcontext(lambda: next(speeds)), 4)
        [old], [new] = run(BUILDS)
        self.assertAlmostEqual(old, 2**3.5)
        self.assertAlmostEqual(new, 2**3.5)

    def test_what_is_no_measurement_fails_and_names_its_build(self):
        for figure in 0, None, math.nan, math.inf:
            with self.assertRaisesRegex(Failure, "^new: "):
                schedule.alternate(schedule.in_turn({OLD: 1, NEW: figure}.get), BUILDS, 1, 0)


class Loads(WithPrograms):
    def test_a_benchmark_that_fails_after_its_figure_has_failed(self):
        good = self.build("old", paxos="""echo '{"values_per_s": 5}'""")
        bad = self.build("new", paxos="""echo '{"values_per_s": 5}'; echo wrong order >&2; exit 1""")
        with self.assertRaisesRegex(Failure, "^new: .* status 1\nwrong order"):
            loopback.streaming(good, "64", "9")([good, bad])

    def test_a_learner_that_never_catches_up_has_failed(self):
        build = self.build("old", paxos="""echo '{"catch_up_values_per_s": 5, "catch_up_ms": 10003}'""")
        with self.assertRaisesRegex(Failure, "did not catch up"):
            loopback.catch_up(build)([build, build])

    def test_a_caller_that_dies_has_failed(self):
        good = self.build("old", calls="while read -r _; do echo 5; done")
        bad = self.build("new", calls="read -r _; echo 5; echo wrong reply >&2; exit 101")
        with self.assertRaisesRegex(Failure, "^new: .*\nwrong reply"):
            loopback.rust_calls(good, "json", "1", "1")([good, bad])

    def test_the_older_benchmark_measures_both_programs(self):
        old = self.build("old", bench="""echo "{\\"values_per_s\\": $("$1")}" """, paxos="echo 1")
        self.assertEqual(
            loopback.streaming(old, "64", "9")([old, self.build("new", paxos="echo 2")]), [[1], [2]]
        )

    def test_later_loads_make_up_for_a_delay(self):
        self.assertEqual(time_for(LOADS, 0), LOADS[0].seconds)
        self.assertAlmostEqual(time_for(2 * LOADS[:1], LIMIT - 8), 4)


class ReplicatedCalls(unittest.TestCase):
    def members(self, *states):
        """Each member leads while its expression is true, and has a fixed count and digest."""
        cluster = BaseCluster("members", Waiter(0.2))
        self.addCleanup(cluster.close)
        answer = "json.dumps(dict(leads={}, machine=dict(count={}, digest={})))"
        script = f"import json, os, sys\nfor _ in sys.stdin: print({answer}, flush=True)"
        members = Members(cluster, [[sys.executable, "-c", script.format(*state)] for state in states])
        for process in members.processes.values():
            self.addCleanup(process.stdout.close)
        return members

    def test_members_must_have_applied_every_call_to_the_same_state(self):
        for states in [(True, 0, 1), (False, 0, 2)], [(True, 5, 1), (False, 5, 1)]:
            with self.assertRaisesRegex(AssertionError, "the same state after 0 commands"):
                self.members(*states).measure(lambda leader: leader)

    def test_a_measurement_is_repeated_if_the_leader_has_changed(self):
        members = self.members(("not os.path.exists('moved')", 0, 1), ("os.path.exists('moved')", 0, 1))
        with contextlib.redirect_stderr(io.StringIO()):
            self.assertEqual(members.measure(lambda id: (members.cluster.path / "moved").touch() or id), 2)


class Hashes(WithPrograms):
    def compare(self, edit):
        script = """seq "$1" $(($1 + $2 - 1)) | sed 's/$/ ok abc/'"""
        both = [self.build("old", hashes=script), self.build("new", hashes=f"{script} | sed '{edit}'")]
        with contextlib.redirect_stdout(io.StringIO()) as output:
            return hashes.compare(both, range(10, 40)), output.getvalue()

    def test_equal_hashes_pass(self):
        self.assertEqual(
            self.compare(""), (0, "old: old\nnew: new\n\nSeeds 10 to 39: 30 of 30 hashes are equal.\n")
        )

    def test_seeds_that_differ_or_fail_are_named(self):
        status, output = self.compare("/^[13]7 /s/abc/abd/; /^20 /s/ok/fails/")
        self.assertEqual(status, 1)
        self.assertIn("DIFFER: 17 20 37\n", output)
        self.assertIn("FAIL with new: 20\n", output)

    def test_a_missing_seed_is_no_agreement(self):
        with self.assertRaisesRegex(Failure, "new .* 15 of the seeds 16 to 31"):
            self.compare("/^20 /d")


class Options(WithPrograms):
    def test_a_name_chooses_its_group(self):
        options = parse(["0.6.0", "--only", "idle,loss-unicast,loss-unicast-10", "HEAD"])
        names = ["loss-unicast-10", "loss-unicast-30", "loss-unicast-50", "idle"]
        self.assertEqual([load.name for load in options.loads], names)
        self.assertEqual((options.old, options.new), ("0.6.0", "HEAD"))

    def test_other_systems_get_the_loads_that_they_all_run(self):
        self.assertEqual({load.kind for load in parse(["etcd,nats"]).loads}, {"store"})
        self.assertEqual({load.kind for load in parse(["nats"]).loads}, {"store", "fanout"})
        self.assertEqual(
            [load.seconds for load in parse(["none", "--only=stalls", "--millis=20"]).loads], [0.02] * 2
        )

    def test_defaults(self):
        options = parse(["HEAD"])
        self.assertEqual((options.new, options.loads, options.rounds), (None, LOADS, None))
        self.assertEqual(parse(["HEAD", "--hashes"]).seeds, range(320))
        self.assertEqual(parse(["HEAD", "--hashes", "--from=7", "--seeds=2"]).seeds, range(7, 9))

    def test_bad_options_are_refused(self):
        for line, complaint in {
            "": "OLD",
            "HEAD --only los": "no load 'los'",
            "HEAD --only=": "no load ''",
            "etcd --only fanout": "does not run with these sides",
            "etcd,openraft": "no load runs on all",
            "none --hashes": "two commits",
            "HEAD --millis 20": "only for the further loads",
            "HEAD --rounds 0": "from 1 to 1000",
            "HEAD --from 0": "need --hashes",
            "HEAD --hashes --only idle": "for loads",
        }.items():
            with contextlib.redirect_stderr(io.StringIO()) as output, self.assertRaises(SystemExit) as exit:
                parse(line.split())
            self.assertEqual(exit.exception.code, 2)
            self.assertIn(complaint, output.getvalue().splitlines()[-1])

    def test_a_release_stands_for_its_commit(self):
        with mock.patch("subprocess.run", return_value=mock.Mock(stdout="c9d163ce1234\n")) as git:
            self.assertEqual(builds.find("0.6.0"), builds.Source("0.6.0 (c9d163ce)", commit="c9d163ce1234"))
        self.assertEqual(git.call_args.args[0][-1], "c9d163ce^{commit}")

    def test_a_directory_must_have_what_the_loads_need(self):
        source = builds.find(str(self.build("old", paxos="").programs))
        self.assertEqual(builds.build(source, []).programs, source.directory)
        with self.assertRaisesRegex(Failure, "lacks 'calls'"):
            builds.build(source, ["calls"])

    def test_a_commit_keeps_its_profile_unless_that_has_link_time_optimization(self):
        def profile(lto):
            return f'[profile.release]\nlto = "{lto}"\ncodegen-units = 1\n\n[profile.other]\nlto = "fat"\n'

        plain = '[profile.release]\n\n[profile.other]\nlto = "fat"\n'
        self.assertEqual(builds.without_link_time_optimization(profile("fat")), plain)
        self.assertEqual(builds.without_link_time_optimization(profile("off")), profile("off"))
