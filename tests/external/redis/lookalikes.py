#!/usr/bin/env python3
"""Tests `import` and `export` against servers that differ from Redis as its substitutes do.

Each is a real Redis behind a relay that replaces some commands.
"""

import contextlib
import re
import socket
import threading
import unittest

import servers
from importing import keys_in, run, run_import, url_of


def reply(lua):
    return "EVAL", f"return {lua}", 0


def start_relay(port, replace):
    """`replace` gets the words of each request, and returns other words or None."""
    listener = socket.create_server(("127.0.0.1", 0))

    def requests(near, far):
        reader = servers.Client.__new__(servers.Client)
        reader.input = near.makefile("rb")
        with contextlib.suppress(OSError):
            while words := [word.decode() for _, word in reader.read()[1]]:
                far.send([replace(*words) or words])

    def replies(near, far):
        with contextlib.suppress(OSError):
            while data := far.socket.recv(65536):
                near.sendall(data)

    def serve():
        while True:
            ends = listener.accept()[0], servers.Client(port)
            ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for direction in (requests, replies):
                threading.Thread(target=direction, args=ends, daemon=True).start()

    threading.Thread(target=serve, daemon=True).start()
    return url_of(listener.getsockname()[1])


class Lookalikes(unittest.TestCase):
    def setUp(self):
        self.port = self.enterContext(servers.redis("--databases", "20"))
        self.cluster = self.enterContext(servers.Cluster(1))
        self.theirs, self.ours = servers.Client(self.port), servers.Client(self.cluster.ports[0])
        self.theirs.pipeline([("SET", "name", "ana"), ("SADD", "tags", "a", "b")])

    def import_with(self, replace, *options):
        return run_import(start_relay(self.port, replace), self.cluster, *options)[:2]

    def databases(self):
        return sorted({database for database, _ in servers.contents(self.cluster.ports[0])})

    def test_keys_that_are_not_counted_are_copied(self):
        self.theirs.pipeline([("SELECT", 3), ("SET", "b", 1), ("SELECT", 17), ("SET", "c", 1)])
        info = reply(r"'role:master\r\n# Keyspace\r\ndb0:keys=0,expires=0\r\n'")
        code, report = self.import_with(lambda it, *_: {"DBSIZE": reply(0), "INFO": info}.get(it))
        listed = [it["database"] for it in report["not_copied"]]
        self.assertEqual((code, report["keys"], listed, self.databases()), (12, 3, [17], [0, 3]))

    def test_a_server_that_ignores_select_has_one_database(self):
        def replace(name, *_):
            return ("SELECT", 0) if name == "SELECT" else None

        self.ours.pipeline([("SELECT", 5), ("SET", "name", "copied by 0.1.5")])
        code, report = self.import_with(replace, "--delete")
        self.assertEqual((code, report["keys"], self.databases()), (0, 2, [0]))
        self.assertEqual(self.import_with(replace, "--database", "4")[0], 0)
        self.assertEqual(self.databases(), [0, 4])
        code, report, _ = run(self.cluster, "export", "--to", start_relay(self.port, replace))
        self.assertEqual((code, [it["database"] for it in report["not_copied"]]), (12, [4]))

    def test_a_server_that_ignores_only_a_valid_select_is_not_verified(self):
        def replace(name, *words):
            return ("SELECT", 0) if name == "SELECT" and int(words[0]) < 16 else None

        code, report = self.import_with(replace)
        self.assertEqual((code, len(report["not_checked"]), self.databases()), (12, 1, [0]))

    def test_a_value_that_is_returned_only_in_part_is_listed(self):
        self.theirs.pipeline([("XADD", "events", "*", "a", 1)])
        short = {"GET": reply("nil"), "SMEMBERS": reply("{'a'}"), "XRANGE": reply("{}")}
        code, report = self.import_with(lambda name, *_: short.get(name))
        listed = sorted(keys_in(report["not_copied"]))
        self.assertEqual((code, listed, self.databases()), (12, ["events", "name", "tags"], []))

    def test_a_malformed_reply_is_not_taken_for_an_empty_one(self):
        for malformed in (
            {"SCAN": reply("nil"), "DBSIZE": reply(0)},
            {"TIME": reply("nil"), "PEXPIRETIME": ("UNKNOWN",)},
        ):
            self.assertEqual(self.import_with(lambda it, *_, all=malformed: all.get(it)), (1, None))

    def test_a_hash_whose_fields_or_deadlines_are_returned_only_in_part_is_listed(self):
        def replace(name, *words):
            if name == "HPEXPIRETIME":
                return reply("{-1}") if words else ("EXPIRE",)
            return reply("{'a', '1'}") if (name, *words) == ("HGETALL", "fields") else None

        self.theirs.pipeline([("HSET", key, "a", 1, "b", 2) for key in ("deadlines", "fields")])
        self.theirs.call("HSET", "whole", "a", 1)
        code, report = self.import_with(replace)
        self.assertEqual((code, keys_in(report["not_copied"])), (12, ["deadlines", "fields"]))

    def test_the_deadlines_of_members_are_listed(self):
        def replace(name, *words):
            if name == "PTTL" and len(words) == 2:
                return reply(5000 if words == ("tags", "b") else -1)
            return ("EXPIRE",) if name == "EXPIREMEMBER" else None

        self.theirs.call("HSET", "lasting", "a", 1)
        code, report = self.import_with(replace)
        self.assertEqual((code, report["keys"], keys_in(report["not_copied"])), (12, 3, ["tags"]))

    def test_a_set_whose_members_expire_is_listed(self):
        def replace(name, *words):
            if name != "SPEXPIRETIME":
                return None
            if not words:
                return ("PEXPIRETIME",)
            times = ("4102444800000" if it == "b" else "-1" for it in words[3:])
            return reply("{" + ",".join(times) + "}")

        self.theirs.call("SADD", "lasting", "a")
        code, report = self.import_with(replace)
        self.assertEqual((code, report["keys"], keys_in(report["not_copied"])), (12, 2, ["tags"]))
        self.assertEqual(self.ours.call("EXISTS", "tags"), (":", 0))

    def test_a_release_after_the_known_ones_is_copied_but_not_verified(self):
        info = self.theirs.call("INFO")[1].decode()
        info = re.sub(r"redis_version:.*\r", "redis_version:9.0.0\r", info)

        def replace(name, *words):
            return ("ECHO", info) if name == "INFO" else None

        code, report = self.import_with(replace)
        self.assertEqual((code, report["keys"]), (12, 2))
        self.assertIn("Redis 9.0.0", str(report))


if __name__ == "__main__":
    unittest.main(warnings="ignore")
