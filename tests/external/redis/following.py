#!/usr/bin/env python3
"""Tests `raft-server import --follow` against a real Redis and a real Valkey."""

import itertools
import json
import queue
import random
import signal
import subprocess
import threading
import unittest

import current
import servers
from importing import DEADLINE_MS, fill, keys_in, url_of, wait_for

READY = "all keys are copied"


class Follower:
    """A running `import --follow`."""

    def __init__(self, url, cluster, *options):
        command = [cluster.binary, "import", url, "--follow", "--config", cluster.config, "--json"]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        self.process = subprocess.Popen([*command, *options], text=True, **pipes)
        self.unread = queue.Queue()
        self.notes = []
        self.reader = threading.Thread(target=self.read_notes)
        self.reader.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def read_notes(self):
        for line in self.process.stderr:
            self.notes.append(line)
            self.unread.put(line)
        self.unread.put(None)

    def wait_for_note(self, text):
        while line := self.unread.get(timeout=120):
            if text in line:
                return line
        raise AssertionError(f"it has ended without saying {text!r}: {self.notes}")

    def result(self):
        """The exit code and the report."""
        report = self.process.stdout.read()
        self.reader.join()
        return self.process.wait(), json.loads(report or "null")

    def finish(self, number=signal.SIGINT):
        self.process.send_signal(number)
        return self.result()


def write_until(is_stopped, port):
    """Changes keys of all types, in two databases."""
    client = servers.Client(port)
    draw = random.Random(1)
    for count in itertools.count():
        if is_stopped.wait(0.001):
            return
        key = draw.randrange(300)
        commands = [
            ("SET", f"key:{key}", count),
            ("DEL", f"key:{key}"),
            ("PEXPIREAT", f"key:{key}", DEADLINE_MS + count),
            ("SET", f"key:{key}", "brief", "PX", 1),
            ("RENAME", f"key:{key}", f"key:{key + 1}"),
            ("MOVE", f"key:{key}", 7),
            ("RPUSH", f"list:{key % 5}", count),
            ("LPOP", f"list:{key % 5}"),
            ("HINCRBY", "counts", key, 1),
            ("ZADD", "ranking", count, key),
            ("XADD", "journal", "MAXLEN", 20, "*", "n", count),
        ]
        client.pipeline([("SELECT", draw.choice([0, 3])), draw.choice(commands)])


class FollowRedis(unittest.TestCase):
    program = staticmethod(current.server)

    def setUp(self):
        self.port = self.enterContext(servers.redis(program=self.program()))
        self.cluster = self.enterContext(servers.Cluster(1))
        self.source = servers.Client(self.port)
        self.target = servers.Client(self.cluster.ports[0])
        self.source.call("MSET", "a", 1, "b", 2)

    def follow(self, *options):
        follower = self.enterContext(Follower(url_of(self.port), self.cluster, *options))
        follower.wait_for_note(READY)
        return follower

    def assert_verified(self, follower, number=signal.SIGINT):
        code, report = follower.finish(number)
        self.assertEqual(code, 0, (report, follower.notes))
        expected = servers.contents(self.port)
        self.assertTrue(expected == servers.contents(self.cluster.ports[0]))
        self.assertEqual(report["keys"], len(expected))

    def test_the_target_catches_up_with_a_running_application(self):
        fill(servers.Client(self.port))
        is_stopped = threading.Event()
        writer = threading.Thread(target=write_until, args=(is_stopped, self.port))
        writer.start()
        try:
            follower = self.follow()
            self.assertIn(" s behind", follower.wait_for_note("following"))
        finally:
            is_stopped.set()
            writer.join()
        self.assert_verified(follower, signal.SIGTERM)

    def test_the_last_step_reads_only_what_has_changed(self):
        self.source.call("MSET", *(word for it in range(5000) for word in (f"key:{it}", it)))
        follower = self.follow()
        self.source.pipeline([("CONFIG", "RESETSTAT"), ("SET", "key:7", "new")])
        self.assertEqual(follower.finish()[0], 0)
        statistics = self.source.call("INFO", "stats")[1].decode()
        commands = int(statistics.split("total_commands_processed:")[1].split()[0])
        self.assertLess(commands, 200)
        self.assertEqual(self.target.call("GET", "key:7"), ("$", b"new"))

    def test_changes_that_the_source_does_not_name_are_copied(self):
        self.source.pipeline([("XADD", "s", it, "f", "v") for it in (1, 2)])
        self.source.call("XGROUP", "CREATE", "s", "g", 0)
        for change in [
            ("XREADGROUP", "GROUP", "g", "ana", "STREAMS", "s", ">"),
            ("XACK", "s", "g", 1),
            ("XCLAIM", "s", "g", "bob", 0, 2),
            ("XGROUP", "CREATE", "s", "other", "$"),
            ("XSETID", "s", 9),
            ("SWAPDB", 0, 1),
            ("FLUSHALL",),
        ]:
            with self.subTest(change):
                follower = self.follow("--replace", "--delete")
                self.assertNotEqual(self.source.call(*change)[0], "-")
                self.assert_verified(follower)

    def test_a_library_that_is_loaded_meanwhile_is_copied(self):
        follower = self.follow()
        code = "#!lua name=mine\nredis.register_function('f', function() return 1 end)"
        self.source.call("FUNCTION", "LOAD", code)
        self.assert_verified(follower)
        self.assertEqual(self.target.call("FCALL", "f", 0), (":", 1))

    def test_a_lost_connection_leads_to_another_full_pass(self):
        follower = self.follow()
        self.source.pipeline([("CLIENT", "KILL", "TYPE", "normal"), ("SET", "c", 3), ("DEL", "a")])
        follower.wait_for_note("all keys are compared again")
        self.assert_verified(follower)

    def test_a_restart_of_the_cluster_loses_no_change(self):
        follower = self.follow()
        self.cluster.kill_all()
        self.source.call("SET", "a", "new")
        self.cluster.start_all()
        self.assert_verified(follower)

    def test_what_another_program_writes_to_the_target_is_listed(self):
        follower = self.follow()
        self.target.call("SET", "foreign", 1)
        code, report = follower.finish()
        self.assertEqual((code, keys_in(report["extra"])), (12, ["foreign"]))
        self.assertEqual(self.target.call("GET", "foreign"), ("$", b"1"))

    def test_a_key_that_was_listed_long_before_the_signal_is_still_listed(self):
        self.target.call("SET", "a", "ours")
        follower = self.follow()
        self.source.call("SET", "b", "new")
        wait_for("it is copied", lambda: self.target.call("GET", "b") == ("$", b"new"))
        code, report = follower.finish()
        self.assertEqual((code, keys_in(report["not_copied"])), (12, ["a"]))
        self.assertEqual(self.target.call("GET", "a"), ("$", b"ours"))

    def test_a_key_that_the_user_may_not_read_is_listed_and_is_not_deleted(self):
        self.target.call("SET", "b", 2)
        self.source.call("ACL", "SETUSER", "default", "resetkeys", "~a")
        code, report = self.follow("--delete").finish()
        self.assertEqual((code, keys_in(report["not_copied"])), (12, ["b"]))
        self.assertEqual(self.target.call("GET", "b"), ("$", b"2"))

    def test_what_could_not_be_copied_for_a_while_is_copied_in_the_end(self):
        follower = self.follow()
        self.source.pipeline([("SETRANGE", "a", 70 << 20, "x"), ("SET", "b", "next")])
        wait_for("it is copied", lambda: self.target.call("GET", "b") == ("$", b"next"))
        self.source.call("SET", "a", "short")
        self.assert_verified(follower)

    def test_a_second_signal_ends_it_while_the_source_does_not_answer(self):
        follower = self.follow()
        self.source.call("CLIENT", "PAUSE", 60_000)
        follower.process.send_signal(signal.SIGINT)
        follower.process.send_signal(signal.SIGTERM)
        self.assertEqual(follower.process.wait(10), 1)

    def test_a_source_that_does_not_report_changes_is_refused(self):
        self.source.call("ACL", "SETUSER", "default", "-client|tracking")
        with Follower(url_of(self.port), self.cluster) as follower:
            follower.wait_for_note("import again with --replace --delete")
            self.assertNotIn(follower.result()[0], (0, 12))
        self.assertEqual(self.target.call("DBSIZE"), (":", 0))

    def test_a_replica_can_be_followed_by_a_user_with_the_manuals_rights(self):
        options = ["--replicaof", "127.0.0.1", str(self.port), "--replica-read-only", "no"]
        self.source.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
        port = self.enterContext(servers.redis(*options, program=self.program()))
        replica = servers.Client(port)
        wait_for("it has the keys", lambda: replica.call("DBSIZE") == (":", 2))
        rights = ["-@all", "+@read", "+@connection", "+info", "+function|list"]
        replica.call("ACL", "SETUSER", "default", *rights, "resetchannels")
        with Follower(url_of(port), self.cluster) as follower:
            follower.wait_for_note(READY)
            self.source.pipeline([("SET", "c", 3), ("DEL", "a"), ("WAIT", 1, 0)])
            self.assert_verified(follower)


class FollowValkey(FollowRedis):
    program = staticmethod(current.valkey_server)


class FollowCluster(unittest.TestCase):
    def test_nothing_is_deleted_while_the_source_may_hide_keys(self):
        with servers.Cluster(1) as old, servers.Cluster(1) as new:
            source, target = servers.Client(old.ports[0]), servers.Client(new.ports[0])
            source.call("SET", "a", 1)
            source.call("ACL", "SETUSER", "ana", "on", ">secret", "+@all", "~a")
            url = f"redis://ana:secret@127.0.0.1:{old.ports[0]}"
            with Follower(url, new, "--delete") as follower:
                follower.wait_for_note(READY)
                source.call("SET", "hidden", 1)
                target.call("SET", "hidden", 1)
                self.assertEqual(follower.finish()[0], 12)
            self.assertEqual(target.call("GET", "hidden"), ("$", b"1"))


if __name__ == "__main__":
    unittest.main(warnings="ignore")
