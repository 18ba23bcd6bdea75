"""Tests the exercise `scratch` with Python programs. Build first, or set RAFT_CLUSTER_BINARY.

The argument `Quick`, `Soak`, `Batches` or `Speed` selects one class of tests. `Soak` and `Batches`
take hours on two cores, and `Speed` needs a release build and an idle machine.
"""

import contextlib
import json
import os
import random
import re
import shlex
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

from variants import (
    BATCHES,
    BY_TERM_MISTAKES,
    CAUSES,
    GO_ELECTION,
    HARMLESS,
    HARMLESS_BATCHES,
    MAP_ORDER,
    MISTAKES,
    NO_SNAPSHOTS,
    STYLE_MISTAKES,
    STYLES,
    constants,
    edited,
    source,
)

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", Path(__file__).resolve().parents[3] / "target"))
BINARY = Path(os.environ.get("RAFT_CLUSTER_BINARY", TARGET / "debug/raft-server")).resolve()
RUN = ["--run", f"exec {shlex.quote(sys.executable)} -S server.py"]


def free_ports():
    """Three consecutive ports below the ephemeral range."""
    while True:
        first = random.randrange(8000, 9990)
        with contextlib.suppress(OSError):
            for port in range(first, first + 3):
                socket.create_server(("127.0.0.1", port)).close()
            return list(range(first, first + 3))


def ask(ports, line, expected):
    """Sends the line to each server in turn until one gives the reply, and returns its port."""
    deadline, reply = time.monotonic() + 60, None
    while time.monotonic() < deadline:
        for port in ports:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as it:
                it.settimeout(20)
                it.sendall(line + b"\n")
                with it.makefile() as replies:
                    if (reply := replies.readline()).startswith(expected):
                        return port
        time.sleep(0.05)
    raise AssertionError(f"{line} got {reply!r}, and never {expected!r}")


class Exercise(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name)

    def lab(self, code, *arguments):
        command = [BINARY, "lab", *arguments]
        result = subprocess.run(command, cwd=self.directory, capture_output=True, text=True)
        self.assertEqual(result.returncode, code, result.stdout + result.stderr)
        return result

    def write(self, edits):
        (self.directory / "server.py").write_text(source(edits))

    def scores(self, code, edits, *options):
        self.write(edits)
        return json.loads(self.lab(code, "grade", ".", *RUN, "--json", *options).stdout)

    def mistake(self, style, name):
        stage, *edits = (MISTAKES | STYLE_MISTAKES.get(style, {}) | BY_TERM_MISTAKES)[name]
        return stage, STYLES[style] + edits + ([] if stage == "snapshots" else [NO_SNAPSHOTS])

    def check_cause(self, name):
        stage, edits = self.mistake("solution", name)
        with self.subTest(mistake=name):
            self.write(edits)
            report = self.lab(1, "grade", ".", *RUN, "--stage", stage).stdout
            change, rule = CAUSES[name]
            marked = rf"(\d+)  .*{change}.*\n(?: {{12}}.*\n)? +\^+  The first mistake: .*{rule}"
            self.assertRegex(report, marked)
            step = int(re.search(marked, report)[1])
            self.assertRegex(report, rf"cause +step {step}: .*{rule}")
            self.assertRegex(self.recording(report)["steps"][step]["events"][-1]["text"], rule)
            return self.recording(report)["steps"][step]

    def recording(self, report):
        page = (self.directory / re.search(r"page +(.*)", report)[1]).read_text()
        return json.loads(re.search(r'id="recording">(.*?)</script>', page)[1])

    def check_mistake(self, style, name, more_edits=()):
        stage, edits = self.mistake(style, name)
        with self.subTest(style=style, mistake=name, more_edits=more_edits):
            failure = self.scores(1, [*edits, *more_edits], "--stage", stage)["stages"][0][
                "failure"
            ]
            print(f"{style}, {name}: seed {failure['seed']}, {failure['property']}")
            # An edit that merely broke the program would prove nothing.
            self.assertNotIn("The program", failure["property"], failure["detail"])
            return failure

    def check_skeleton(self, language):
        self.lab(0, "exercise", "scratch", ".", "--language", language)
        self.assertIn("agree on no leader", self.lab(1, "grade", ".", "--stage", "election").stdout)


class Quick(Exercise):
    def test_the_python_skeleton_lacks_only_raft(self):
        self.check_skeleton("python")

    def test_the_go_skeleton_has_go_1_22_or_warns_of_an_older_one(self):
        go = self.directory / "go"
        for installed, written in [("go1.25rc1", "1.22"), ("go1.19.8", "1.19"), ("", "1.22")]:
            name = installed or "none"
            go.write_text(f"#!/bin/sh\necho {installed}\n")
            go.chmod(0o755)
            with mock.patch.dict(os.environ, PATH=str(self.directory)):
                warning = self.lab(0, "exercise", "scratch", name, "--language", "go").stderr
            self.assertIn(f"go {written}\n", (self.directory / name / "go.mod").read_text())
            self.assertEqual("loop variable" in warning, written == "1.19", warning)

    def test_figure_8_and_a_vote_before_fsync_are_caught(self):
        self.check_mistake("solution", "figure-8")
        self.check_mistake("solution", "vote-before-fsync")

    def test_the_report_marks_the_wrong_vote(self):
        self.check_cause("no-election-restriction")

    def test_a_stuck_follower_gets_its_lost_snapshot_named_and_no_needless_crash(self):
        self.write(self.mistake("solution", "send-a-snapshot-only-once")[1])
        report = self.lab(1, "grade", ".", *RUN, "--stage", "snapshots").stdout
        self.assertIn("Preparing the report", report)
        leader, stuck = re.search(r"without faults among (n\d), (n\d), but", report).groups()
        self.assertRegex(report, rf"InstallSnapshot from {leader} to {stuck}, sent in step \d+")
        # The scenario itself loses that snapshot.
        self.assertNotIn("The deviation", report)
        self.assertNotIn("crashes", str(self.recording(report)["faults"]))

    def test_the_report_and_its_replay_name_the_deviation(self):
        self.write(self.mistake("solution", "install-an-old-snapshot")[1])
        options = ["grade", ".", *RUN, "--stage", "snapshots"]
        report = self.lab(1, *options).stdout
        deviation = r"The deviation: one InstallSnapshot from n1 to n3 arrives much later\."
        self.assertRegex(report, deviation)
        self.assertRegex(report, r"InstallSnapshot from n1.*\n.*\(sent \d+ steps earlier, in step")
        self.assertRegex(self.recording(report)["violation"]["detail"], deviation)
        again = self.lab(1, *options, "--seed", re.search(r"--seed (\d+)", report)[1])
        self.assertEqual(again.stdout, report)

    def test_the_order_of_a_broadcast_and_a_wrong_state_change_no_score(self):
        scores = self.scores(0, [], "--all", "--seeds", "4")
        self.assertEqual(scores["score"], 6)
        cost = scores["stages"][5]["per_write"]
        self.assertTrue(2 <= cost["messages"] < 100 and 1000 < cost["bytes"] < 50_000, cost)
        wrong_state = [("if has_picture:", "if True:"), ("server.state()", '{"log": [9, "a"]}')]
        self.assertEqual(self.scores(0, MAP_ORDER + wrong_state, "--all", "--seeds", "4"), scores)

    def test_each_stage_has_its_own_verdict(self):
        scores = self.scores(1, MISTAKES["follower-reads"][1:], "--seeds", "20")
        self.assertEqual([it["passed"] for it in scores["stages"]], [True, True, True, False])
        self.assertEqual((scores["score"], scores["score_max"]), (3, 4))

    def test_a_failure_is_shrunk_and_its_seed_repeats_it(self):
        self.write(
            [*MISTAKES["vote-twice"][1:], ("granted=granted", 'granted=granted, x="</script>"')]
        )
        options = ["grade", ".", *RUN, "--stage", "election"]
        report = self.lab(1, *options).stdout
        again = self.lab(1, *options, "--seed", re.search(r"--seed (\d+)", report)[1])
        self.assertEqual(again.stdout, report)
        self.assertIn('n1 > {"seq":1,', again.stderr)
        recording = self.recording(report)
        self.assertEqual(recording["violation"]["property"], "Election Safety")
        self.assertLess(len(recording["steps"]), 30)

    @contextlib.contextmanager
    def cluster(self, ports, *options):
        command = [BINARY, "lab", "cluster", ".", *RUN, "--port", str(ports[0]), *options]
        with subprocess.Popen(command, cwd=self.directory, stdout=subprocess.DEVNULL) as process:
            try:
                yield
            finally:
                process.kill()

    def test_a_real_cluster_survives_snapshots_crashes_and_a_torn_write(self):
        self.write([])
        ports = free_ports()
        with self.cluster(ports):
            leader = ask(ports, b"SET color light blue", "OK")
            for _ in range(20):
                leader = ask(ports, b"SET large " + b"x" * 1000, "OK")
            disk = self.directory / f"data/server-{ports.index(leader) + 1}-of-3.jsonl"
            self.assertLess(disk.stat().st_size, 10_000)
            for line in [b"", b"GET", b"\xff", b"SET x " + b"y" * 2000, b"PEER 9 {}\nHELP"]:
                ask([leader], line, "ERROR")
            ask([leader], b"CRASH", "OK")
            ask(set(ports) - {leader}, b"GET color", '"light blue"')
            ask([leader], b"GET color", ("ERROR not the leader", '"light blue"'))
        for path in self.directory.glob("data/*"):
            path.write_text(path.read_text() + '[{"term":')
        with self.cluster(ports, "--id", "1"), self.cluster(ports, "--id", "3"):
            ask(ports, b"get color", '"light blue"')
            ask(ports, b"GET other", "null")


class Soak(Exercise):
    def test_the_rust_skeleton_lacks_only_raft(self):
        self.check_skeleton("rust")

    def test_the_go_skeleton_lacks_only_raft(self):
        self.check_skeleton("go")
        server = self.directory / "server.go"
        server.write_text(edited(server.read_text(), GO_ELECTION))
        self.lab(0, "grade", ".", "--stage", "election")

    def test_every_style_passes(self):
        for style, edits in STYLES.items():
            with self.subTest(style=style):
                self.assertEqual(self.scores(0, edits, "--all", "--thorough")["score"], 6)

    def test_a_solution_that_was_written_from_the_handout_alone_passes(self):
        solution = Path(__file__).with_name("independent.py")
        (self.directory / "server.py").write_text(solution.read_text())
        scores = self.lab(0, "grade", ".", *RUN, "--json", "--thorough").stdout
        self.assertEqual(json.loads(scores)["score"], 4)

    def test_a_jvm_starts_on_a_host_with_much_memory(self):
        self.write([])
        run = f"java -XX:MaxRAM=512g -version && {RUN[1]}"
        self.lab(0, "grade", ".", "--run", run, "--stage", "election", "--seeds", "1")

    def test_each_rule_marks_its_step(self):
        for name in CAUSES:
            self.check_cause(name)

    def test_the_page_shows_a_snapshot_and_an_empty_log(self):
        state = self.check_cause("empty-log-has-no-term")["servers"][0]["state"]
        self.assertEqual((state["snapshot"]["index"], state["terms"]), (state["last_index"], []))

    def test_the_length_of_a_term_follows_the_batch(self):
        self.check_mistake("solution", "figure-8", constants(16, backs_up_by_term=False))
        self.check_mistake("solution", "commit-beyond-the-batch", constants(64, True))
        self.check_mistake("pre-vote", "figure-8", constants(32, False))
        self.check_mistake("pre-vote", "commit-beyond-the-batch", constants(32, True))

    def test_a_long_term_fails_no_correct_program_with_large_batches(self):
        for seed in ("22", "34"):
            edits = [*constants(100, False), NO_SNAPSHOTS]
            self.scores(0, edits, "--stage", "replication", "--seed", seed)

    def test_faults_follow_a_recovery(self):
        self.check_mistake("solution", "idle-without-a-log")

    def test_scenarios_reach_a_reelection_and_a_contested_election(self):
        self.check_mistake("pre-vote", "count-old-acks")
        self.check_mistake("solution", "heartbeat-clears-vote")

    def test_scenarios_reach_a_snapshot_of_a_prefix_and_one_between_two_votes(self):
        self.check_mistake("solution", "install-drops-suffix")
        self.check_mistake("pipelined", "install-drops-suffix")
        self.check_mistake("solution", "snapshot-without-vote")

    def test_deviations_reach_a_slow_install_and_a_late_first_append(self):
        failure = self.check_mistake("solution", "slow-install-drops-later-entries")
        self.assertRegex(failure["deviation"], "InstallSnapshot .* stays pending")
        failure = self.check_mistake("solution", "append-the-first-entries-after-a-snapshot")
        self.assertRegex(failure["deviation"], "AppendEntries .* arrives much later")

    def test_a_scenario_repeats_the_first_entries_after_a_whole_log_is_compacted(self):
        self.check_mistake("figure-2", "first-entries-follow-the-snapshot")

    def test_a_log_ends_one_entry_before_the_snapshot(self):
        _, edits = self.mistake("solution", "append-the-last-entry-of-the-snapshot")
        failure = self.scores(1, edits, "--stage", "snapshots", "--seed", "6")["stages"][0][
            "failure"
        ]
        self.assertIn("one entry before the snapshot", failure["scenario"])
        self.assertNotIn("The program", failure["property"])

    def test_thorough_takes_every_deviation_and_shows_its_progress(self):
        self.write([])
        options = ["grade", ".", *RUN, "--stage", "replication", "--seeds", "4"]
        counts = r"4 seeds, (\d+) of (\d+) deviations"
        part, possible = re.search(counts, self.lab(0, *options).stdout).groups()
        thorough = self.lab(0, *options, "--thorough")
        self.assertTrue(0 < int(part) < int(possible) / 2, (part, possible))
        self.assertEqual(re.search(counts, thorough.stdout).groups(), (possible, possible))
        self.assertIn(f"50 of {possible} deviations", thorough.stderr)

    def test_retries_and_snapshots_catch_a_second_execution(self):
        self.check_mistake("solution", "detect-retries-on-arrival")
        self.check_mistake("solution", "snapshot-without-sessions")

    def test_every_mistake_is_caught(self):
        for style, mistakes in STYLE_MISTAKES.items():
            for name in MISTAKES | mistakes:
                if (style, name) not in HARMLESS:
                    self.check_mistake(style, name)


class Batches(Exercise):
    """The verdict depends neither on the size of a batch nor on how the leader backs up."""

    def test_backing_up_by_entry(self):
        self.check_every_batch(by_term=False)

    def test_backing_up_by_term(self):
        self.check_every_batch(by_term=True)

    def check_every_batch(self, by_term):
        for batch in BATCHES:
            edits = constants(batch, by_term)
            with self.subTest(batch=batch, by_term=by_term):
                self.assertEqual(self.scores(0, edits, "--all")["score"], 6)
            for name in MISTAKES | STYLE_MISTAKES["solution"]:
                if (name, batch) not in HARMLESS_BATCHES:
                    self.check_mistake("solution", name, edits)
            if by_term and batch < max(BATCHES):
                self.check_mistake("solution", "commit-beyond-the-batch", edits)


class Speed(Exercise):
    def test_every_style_is_graded_within_two_minutes(self):
        for style, edits in STYLES.items():
            with self.subTest(style=style):
                start = sum(os.times()[2:4])
                self.assertEqual(self.scores(0, edits, "--all")["score"], 6)
                seconds = sum(os.times()[2:4]) - start
                print(f"{style}: {seconds:.0f} s of processor time")
                self.assertLess(seconds, 120)


if __name__ == "__main__":
    unittest.main()
