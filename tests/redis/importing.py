#!/usr/bin/env python3
"""Tests `raft-server import` against a real Redis."""

import json
import socket
import subprocess
import threading
import unittest

import servers

DEADLINE_MS = 4_000_000_000_123


def run_import(url, cluster, *options):
    command = [cluster.binary, "import", url, "--config", cluster.config, "--json", *options]
    result = subprocess.run(command, capture_output=True, text=True, timeout=120)
    return result.returncode, json.loads(result.stdout or "null"), result.stderr


def fill(client):
    many = range(30_000)
    commands = [
        ("SET", b"\xff\r\n", b"\0\r\n"),
        ("SET", "", ""),
        ("SET", "timed", "x" * 900_000, "PXAT", DEADLINE_MS),
        ("HSET", "hash", "b", 1, "a", ""),
        ("ZADD", "scores", 0.1, "a", "-inf", "b", "1e300", "c", 2**53, ""),
        ("MSET", *(word for it in range(1200) for word in (f"key:{it}", it))),
        ("SELECT", 15),
        ("RPUSH", "list", *(it % 7 for it in many)),
        ("PEXPIREAT", "list", DEADLINE_MS),
        ("SADD", "set", *many),
        ("HSET", "hash", *(word for it in many for word in (it, -it))),
        ("ZADD", "scores", *(word for it in many for word in (it / 3, it))),
        *(("XADD", "events", f"{it}-1", "n", it, "", b"\xff") for it in range(2500)),
        ("PEXPIREAT", "events", DEADLINE_MS),
        ("XGROUP", "CREATE", "events", b"\xff", 0),
        ("XGROUP", "CREATE", "events", "late", "$", "ENTRIESREAD", 2500),
        ("XGROUP", "CREATECONSUMER", "events", "late", "idle"),
        ("XREADGROUP", "GROUP", b"\xff", "ana", "COUNT", 1200, "STREAMS", "events", ">"),
        ("XCLAIM", "events", b"\xff", "bob", 0, "7-1", "IDLE", 10**9, "RETRYCOUNT", 5),
        ("XACK", "events", b"\xff", "8-1"),
        ("XDEL", "events", "9-1", "2499-1"),
        ("XTRIM", "events", "MINID", 3),
        ("XGROUP", "CREATE", "empty", "group", "$", "MKSTREAM"),
        ("XGROUP", "CREATE", "trimmed", "group", "$", "MKSTREAM"),
        ("XADD", "trimmed", "*", "a", 1),
        ("XREADGROUP", "GROUP", "group", "ana", "STREAMS", "trimmed", ">"),
        ("XTRIM", "trimmed", "MAXLEN", 0),
    ]
    assert all(kind != "-" for kind, _ in client.pipeline(commands))


def start_proxy(port, before_scan):
    """Forwards one connection, and calls `before_scan` whenever a pass starts. Returns its port."""
    listener = socket.create_server(("127.0.0.1", 0))

    def forward(source, sink):
        while data := source.recv(65536):
            if b"\r\nSCAN\r\n$1\r\n0\r\n" in data:
                before_scan()
            sink.sendall(data)

    def serve():
        client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
        threading.Thread(target=forward, args=(server, client), daemon=True).start()
        forward(client, server)

    threading.Thread(target=serve, daemon=True).start()
    return listener.getsockname()[1]


class Import(unittest.TestCase):
    def test_every_type_arrives_with_its_database_and_deadline(self):
        with servers.redis() as port, servers.Cluster(3) as cluster:
            fill(servers.Client(port))
            # The server that the import connects to first dies at its first write.
            watcher = servers.Client(cluster.ports[0], 3)
            watcher.call("FEED", "")
            victim = cluster.processes.pop(0)
            killer = threading.Thread(target=lambda: (watcher.read(), victim.kill(), victim.wait()))
            killer.start()
            code, report, progress = run_import(f"redis://127.0.0.1:{port}", cluster)
            killer.join()
            self.assertEqual((code, report["keys"], report["not_copied"]), (0, 1212, []), progress)
            self.assertIn("database 15: verifying, 7 keys, done", progress)
            self.assertTrue(servers.contents(port) == servers.contents(cluster.ports[1]))
            idle = [("SELECT", 15), ("XPENDING", "events", b"\xff", "IDLE", 10**9, "-", "+", 9)]
            self.assertEqual(len(servers.Client(cluster.ports[1]).pipeline(idle)[1][1]), 1)

    def test_what_cannot_be_copied_is_listed_and_nothing_is_overwritten_unasked(self):
        settings = "[limits]\nvalue_bytes = 1000"
        with servers.redis("--databases", "17") as port, servers.Cluster(1, settings) as cluster:
            source, ours = servers.Client(port), servers.Client(cluster.ports[0])
            source.pipeline([("MSET", "fine", 1, "both", "theirs", "long", "x" * 2000)])
            source.pipeline([("XGROUP", "CREATE", "events\n", "x" * 2000, 0, "MKSTREAM")])
            source.pipeline([("PFADD", "visitors", "ana")])
            source.pipeline([("SELECT", 16), ("SET", "far", 1)])
            ours.call("MSET", "both", "ours", "only", "ours")
            url = f"redis://127.0.0.1:{port}"
            code, report, _ = run_import(url, cluster)
            reasons = {it["key"]: it["reason"] for it in report["not_copied"]}
            self.assertEqual(code, 12)
            expected = {"both": "--replace", "long": "limits.value_bytes", "events\\n": "TOOBIG"}
            expected |= {"visitors": "HyperLogLog", None: "16 databases"}
            self.assertEqual(reasons.keys(), expected.keys())
            for key, text in expected.items():
                self.assertIn(text, reasons[key])
            values = [value for _, value in ours.call("MGET", "fine", "both", "only", "long")[1]]
            self.assertEqual(values, [b"1", b"ours", b"ours", None])
            run_import(url, cluster, "--replace")
            self.assertEqual(
                ours.call("MGET", "both", "only")[1], [("$", b"theirs"), ("$", b"ours")]
            )

    def test_a_database_that_cannot_be_selected_is_listed(self):
        options = ("--rename-command", "SELECT", "CHOOSE")
        with servers.redis(*options) as port, servers.Cluster(1) as cluster:
            servers.Client(port).pipeline([("SET", "near", 1), ("CHOOSE", 3), ("SET", "far", 1)])
            code, report, _ = run_import(f"redis://127.0.0.1:{port}", cluster)
            listed = [it["database"] for it in report["not_copied"]]
            self.assertEqual((code, report["keys"], listed), (12, 1, [3]))

    def test_changes_during_the_import_are_copied_and_a_busy_key_is_listed(self):
        with servers.redis() as port, servers.Cluster(1) as cluster:
            source = servers.Client(port)
            source.pipeline([("MSET", "gone", 1, "retyped", 1, "timed", 1), ("RPUSH", "list", 1)])

            def change():
                if source.call("INCR", "busy") == (":", 2):
                    source.pipeline([("DEL", "gone", "retyped"), ("SADD", "retyped", 1)])
                    source.pipeline([("LSET", "list", 0, 2), ("PEXPIREAT", "timed", DEADLINE_MS)])

            code, report, _ = run_import(f"redis://127.0.0.1:{start_proxy(port, change)}", cluster)
            self.assertEqual((code, [it["key"] for it in report["not_copied"]]), (12, ["busy"]))
            source.call("DECR", "busy")
            self.assertEqual(servers.contents(port), servers.contents(cluster.ports[0]))

    def test_a_password_is_used_and_never_shown_and_one_database_can_be_chosen(self):
        with servers.redis() as port, servers.Cluster(1) as cluster:
            source = servers.Client(port)
            source.pipeline([("SET", "busy", 0), ("CONFIG", "SET", "requirepass", "p@ssword")])
            for login in ["", ":wrong-p%40ssword@"]:
                code, _, message = run_import(f"redis://{login}127.0.0.1:{port}", cluster)
                self.assertEqual(code, 9, message)
                self.assertNotIn("wrong-p", message)
            source.pipeline([("SELECT", 1), ("SET", "other", 1), ("SELECT", 0)])
            code, report, _ = run_import(f"redis://:p%40ssword@127.0.0.1:{port}/1", cluster)
            self.assertEqual((code, report["keys"]), (0, 1))
            self.assertEqual(list(servers.contents(cluster.ports[0])), [(1, b"other")])


if __name__ == "__main__":
    unittest.main(warnings="ignore")
