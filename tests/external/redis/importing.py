#!/usr/bin/env python3
"""Tests `raft-server import` and `export` against a real Redis."""

import contextlib
import gzip
import itertools
import json
import lzma
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path

import current
import servers

DEADLINE_MS = 4_000_000_000_123


def run(cluster, *arguments):
    command = [cluster.binary, *arguments, "--config", cluster.config, "--json"]
    result = subprocess.run(command, capture_output=True, text=True, timeout=120)
    return result.returncode, json.loads(result.stdout or "null"), result.stderr


def run_import(source, cluster, *options):
    return run(cluster, "import", source, *options)


def url_of(port):
    return f"redis://127.0.0.1:{port}"


def keys_in(remarks):
    return [it["key"] for it in remarks]


def digest(port):
    kind, text = servers.Client(port).call("DEBUG", "DIGEST")
    assert kind == "+" and text.strip(b"0"), text
    return text


def wait_for(what, condition):
    assert servers.wait_for(condition, 30), f"timed out waiting until {what}"


def answers(port, *command):
    """The reply as text, or nothing while the server does not listen."""
    with contextlib.suppress(OSError):
        return str(servers.Client(port).call(*command))
    return ""


@contextlib.contextmanager
def shard_server():
    """Yields the client port and the bus port of a server that is in no Redis Cluster yet."""
    port, bus = servers.free_ports(2)
    with tempfile.TemporaryDirectory() as directory:
        options = f"--port {port} --cluster-port {bus} --cluster-enabled yes --bind 127.0.0.1"
        options += " --cluster-require-full-coverage no --repl-diskless-sync-delay 0"
        with servers.running([servers.REDIS, *options.split(), "--dir", directory]):
            wait_for("it starts", lambda: "PONG" in answers(port, "PING"))
            yield port, bus


def make_certificates(directory):
    """ca.pem, and a certificate for cache.example that serves both sides."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
    leaf = "-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:cache.example"
    for words in (
        f"{new} -keyout ca.key -out ca.pem -subj /CN=ca",
        f"{new} -keyout own.key -out own.pem -subj /CN=own -CA ca.pem -CAkey ca.key {leaf}",
    ):
        subprocess.run(words.split(), cwd=directory, check=True, capture_output=True)
    return [str(directory / name) for name in ("ca.pem", "own.pem", "own.key")]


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


def start_proxy(port, action, before=b"\r\nSCAN\r\n$1\r\n0\r\n"):
    """Calls `action` before it forwards a request with these bytes, and returns its port.

    A scan of the source starts a pass, and a scan of the target ends it. Only database 0 counts.
    """
    listener = socket.create_server(("127.0.0.1", 0))

    def forward(source, sink):
        database = b"0"
        while data := source.recv(65536):
            if selected := re.search(rb"SELECT\r\n\$\d+\r\n(\d\d?)\r\n", data):
                database = selected[1]
            if before in data and database == b"0":
                action()
            sink.sendall(data)

    def serve():
        while True:
            client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
            for ends in ((server, client), (client, server)):
                threading.Thread(target=forward, args=ends, daemon=True).start()

    threading.Thread(target=serve, daemon=True).start()
    return listener.getsockname()[1]


def on_calls(numbers, *requests):
    """An action that acts only on these calls. Each request is a client and its commands."""
    calls = itertools.count(1)

    def action():
        if next(calls) in numbers:
            for client, *commands in requests:
                assert all(kind != "-" for kind, _ in client.pipeline(commands))

    return action


def strings(client, *keys):
    return [value for _, value in client.call("MGET", *keys)[1]]


class Import(unittest.TestCase):
    def test_every_type_arrives_with_its_database_and_deadline(self):
        with servers.redis() as port, servers.Cluster(3) as cluster:
            fill(servers.Client(port))
            # The server that the import connects to first dies at its first write.
            watcher = servers.Client(cluster.ports[0], 3)
            watcher.call("FEED", "")
            victim = cluster.processes.pop(1)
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
            expected |= {None: "16 databases"}
            self.assertEqual(reasons.keys(), expected.keys())
            for key, text in expected.items():
                self.assertIn(text, reasons[key])
            self.assertEqual(ours.call("PFCOUNT", "visitors"), (":", 1))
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

            source.pipeline([("ZADD", "scores", "-0", "a"), ("XADD", "events", "1-1", "a", 1)])
            source.call("XGROUP", "CREATE", "events", "group", 0)

            def change():
                if source.call("INCR", "busy") == (":", 2):
                    source.pipeline([("DEL", "gone", "retyped"), ("SADD", "retyped", 1)])
                    source.pipeline([("LSET", "list", 0, 2), ("PEXPIREAT", "timed", DEADLINE_MS)])
                    source.call("ZADD", "scores", 1, "b")
                    source.call("XREADGROUP", "GROUP", "group", "ana", "STREAMS", "events", ">")

            code, report, _ = run_import(f"redis://127.0.0.1:{start_proxy(port, change)}", cluster)
            self.assertEqual((code, [it["key"] for it in report["not_copied"]]), (12, ["busy"]))
            source.call("DECR", "busy")
            self.assertEqual(servers.contents(port), servers.contents(cluster.ports[0]))

    def test_a_write_to_the_target_during_a_run_from_a_stored_source_is_kept(self):
        with servers.redis() as port, servers.Cluster(1) as cluster:
            theirs, ours = servers.Client(port), servers.Client(cluster.ports[0])
            file, keys = cluster.config.parent / "keys.jsonl", ["created", "deleted", "equal"]
            ours.call("MSET", "created", 5, "deleted", 5, "equal", 5)
            self.assertEqual(run(cluster, "export", "--to", file)[0], 0)
            writes = [("INCRBY", "created", 100), ("DEL", "deleted"), ("INCRBY", "equal", 100)]
            for target, target_port, command in (
                (theirs, port, lambda it: ("export", "--to", url_of(it))),
                (ours, cluster.ports[0], lambda it: ("import", file, f"127.0.0.1:{it}")),
            ):
                target.pipeline([("FLUSHALL",), ("SET", "equal", 5)])
                proxy = start_proxy(target_port, on_calls([1], (target, *writes)))
                code, report, _ = run(cluster, *command(proxy))
                self.assertEqual(strings(target, *keys), [b"105", None, b"105"])
                self.assertEqual((code, keys_in(report["not_copied"])), (12, keys))
                self.assertEqual(run(cluster, *command(target_port), "--replace")[0], 0)

    def test_a_change_in_redis_is_followed_only_if_no_client_has_written_the_key(self):
        with servers.redis() as port, servers.Cluster(1) as cluster:
            source, ours = servers.Client(port), servers.Client(cluster.ports[0])
            keys = ["both", "expiring", "followed", "gone", "kept"]
            for options, extra in (((), ["kept"]), (("--merge",), [])):
                source.call("MSET", *(word for key in keys for word in (key, 1)))
                ours.call("FLUSHALL")
                change = on_calls(
                    [2],
                    (source, ("MSET", "both", 2, "followed", 2), ("DEL", "gone", "kept")),
                    (ours, ("MSET", "both", 3, "kept", 3), ("PEXPIREAT", "expiring", DEADLINE_MS)),
                )
                code, report, _ = run_import(url_of(start_proxy(port, change)), cluster, *options)
                self.assertEqual(strings(ours, *keys), [b"3", b"1", b"2", None, b"3"])
                listed = keys_in(report["not_copied"]), keys_in(report["extra"])
                self.assertEqual((code, listed), (12, (["both", "expiring"], extra)))

    def test_a_change_after_the_comparison_is_noticed_in_a_limited_scope(self):
        with servers.redis() as port, servers.Cluster(1) as cluster:
            source, ours = servers.Client(port), servers.Client(cluster.ports[0])
            other = servers.Client(port)
            other.call("SELECT", 1)

            def run_with(calls, request, path, *options):
                source.call("SET", "a", 1)
                ours.call("SET", "a", 1)
                # DBSIZE precedes and follows the comparison of a database's keys.
                proxy = start_proxy(port, on_calls(calls, request), b"DBSIZE")
                code, report, _ = run_import(url_of(proxy) + path, cluster, *options)
                return code, len(report["not_checked"]), *strings(ours, "a")

            change, always = (source, ("INCR", "a")), range(100)
            self.assertEqual(run_with([2], change, "/0"), (0, 0, b"2"))
            self.assertEqual(run_with(always, (source, ("SET", "a", 1)), "/0"), (12, 1, b"1"))
            other.call("SET", "busy", 0)
            self.assertEqual(run_with([2], change, "", "--database", "0"), (0, 0, b"2"))
            self.assertEqual(run_with([2], change, "/0", "--match", "a*"), (0, 0, b"2"))
            self.assertEqual(run_with([2], change, "/0", "--dry-run"), (12, 0, b"1"))
            self.assertEqual(run_with(always, (other, ("INCR", "busy")), "/0"), (0, 0, b"1"))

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

    def test_a_second_import_lists_deleted_keys_and_removes_them_only_on_request(self):
        with servers.redis() as port, servers.Cluster(1) as cluster:
            source, ours = servers.Client(port), servers.Client(cluster.ports[0])
            source.pipeline([("MSET", "stays", 1, "goes", 1), ("SELECT", 2), ("SET", "last", 1)])
            self.assertEqual(run_import(url_of(port), cluster)[0], 0)
            source.pipeline([("FLUSHDB",), ("SELECT", 0), ("DEL", "goes")])
            code, report, _ = run_import(url_of(port), cluster, "--replace")
            self.assertEqual((code, keys_in(report["extra"])), (12, ["goes", "last"]))
            self.assertEqual(ours.call("DBSIZE"), (":", 2))
            code, report, _ = run_import(url_of(port), cluster, "--delete")
            self.assertEqual((code, report["deleted"]), (0, 2))
            self.assertEqual(servers.contents(port), servers.contents(cluster.ports[0]))

    def test_a_replica_is_trusted_only_while_it_is_in_sync(self):
        options = ("--repl-diskless-sync-delay", "0")
        with servers.redis() as port, servers.Cluster(1) as cluster:
            with servers.redis(*options) as primary:
                servers.Client(primary).call("SET", "theirs", 1)
                servers.Client(port).call("REPLICAOF", "127.0.0.1", primary)
                wait_for("it is in sync", lambda: "link_status:up" in answers(port, "INFO"))
                self.assertEqual(run_import(url_of(port), cluster)[0], 0)
            wait_for("it notices", lambda: "link_status:down" in answers(port, "INFO"))
            ours = servers.Client(cluster.ports[0])
            ours.call("SET", "newer", 1)
            code, report, _ = run_import(url_of(port), cluster, "--delete")
            self.assertEqual((code, ours.call("DBSIZE")), (12, (":", 2)))
            self.assertIn("not in sync", report["not_checked"][0]["reason"])

    def test_a_shard_and_its_replica_cover_only_their_own_slots(self):
        with (
            shard_server() as (port, bus),
            shard_server() as (replica, _),
            servers.Cluster(1) as cluster,
        ):
            primary, ours = servers.Client(port), servers.Client(cluster.ports[0])
            primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 8000)
            servers.Client(replica).call("CLUSTER", "MEET", "127.0.0.1", port, bus)
            replicate = ("CLUSTER", "REPLICATE", primary.call("CLUSTER", "MYID")[1])
            wait_for("they meet", lambda: "OK" in answers(replica, *replicate))
            for it in (port, replica):
                wait_for("it serves", lambda it=it: "state:ok" in answers(it, "CLUSTER", "INFO"))
            # The slot of "b" is 3300, and that of "a" is 15495.
            ours.pipeline([("MSET", "a", 1, "b", 1), ("RPUSH", "{b}long", *range(30_000))])
            code, report, _ = run(cluster, "export", "--to", url_of(port), "--one-shard")
            self.assertEqual((code, report["keys"]), (0, 2), report)
            self.assertEqual(primary.pipeline([("DEL", "b"), ("SET", "{b}new", 1)])[0], (":", 1))
            wait_for("it has caught up", lambda: "new" in answers(replica, "KEYS", "*"))
            code, report, _ = run_import(url_of(replica), cluster)
            self.assertIn("other shards", report["not_copied"][0]["reason"])
            self.assertEqual((code, keys_in(report["extra"])), (12, ["b"]))
            self.assertEqual(run_import(url_of(replica), cluster, "--one-shard", "--delete")[0], 0)
            keys = sorted(key for _, key in servers.contents(cluster.ports[0]))
            self.assertEqual(keys, [b"a", b"{b}long", b"{b}new"])

    def test_tls_a_unix_socket_and_a_user_who_may_only_read(self):
        with servers.Cluster(1) as cluster:
            directory, [tls_port] = cluster.config.parent, servers.free_ports(1)
            ca, cert, key = make_certificates(directory)
            options = ["--tls-port", str(tls_port), "--tls-ca-cert-file", ca]
            options += ["--tls-cert-file", cert, "--tls-key-file", key]
            with servers.redis(*options, "--unixsocket", directory / "socket") as port:
                user = ("reader", "on", ">secret", "+@read", "+@connection", "+info", "~*")
                setup = [("SET", "a", 1), ("ACL", "SETUSER", *user)]
                servers.Client(port).pipeline([*setup, ("ACL", "SETUSER", "default", "off")])
                (directory / "password").write_text("secret\n")
                command = [f"rediss://127.0.0.1:{tls_port}", cluster]
                login = [
                    "--source-user",
                    "reader",
                    "--source-password-file",
                    directory / "password",
                ]
                # Each error names the options that lead to the next.
                for more in (
                    ["--source-cacert", ca],
                    ["--source-sni", "cache.example"],
                    ["--source-cert", cert, "--source-key", key],
                    login[2:] + login[:2],
                ):
                    code, _, message = run_import(*command)
                    self.assertTrue(code != 0 and more[0] in message, message)
                    command += more
                for complete in (command, [f"unix://{directory}/socket", cluster, *login]):
                    code, report, message = run_import(*complete)
                    self.assertEqual((code, report and report["keys"]), (0, 1), (report, message))


def advised(message):
    """The commands that a message recommends."""
    return re.findall(r"`(.+?)`", message)


class Files(unittest.TestCase):
    """Each refusal recommends commands, and these tests run them."""

    def setUp(self):
        self.cluster = self.enterContext(servers.Cluster(1))
        self.directory = self.cluster.config.parent
        self.ours = servers.Client(self.cluster.ports[0])

    @contextlib.contextmanager
    def rewritten_redis(self, *options):
        """Yields a client of a Redis whose base file has a balance of 100."""
        with servers.redis("--dir", self.directory, "--appendonly", "yes", *options) as port:
            source = servers.Client(port)
            source.pipeline([("SET", "balance", 100), ("SAVE",), ("BGREWRITEAOF",)])
            done = "aof_rewrite_in_progress:0"
            wait_for("it has rewritten", lambda: done in answers(port, "INFO"))
            yield source

    def refusal(self, source):
        code, _, message = run_import(source, self.cluster)
        self.assertEqual((code, self.ours.call("DBSIZE")), (5, (":", 0)), message)
        return message

    def assert_advice_gives_40(self, message, data):
        save, start = (command.split() for command in advised(message))
        with tempfile.TemporaryDirectory() as copy:
            subprocess.run(["cp", "-r", data, copy], check=True)
            options = [copy if word == "DIR" else word for word in start[1:]]
            with servers.redis(*options) as port:
                save[1:1] = ["-p", str(port)]
                subprocess.run(save, check=True, capture_output=True)
            code, _, message = run_import(Path(copy) / "dump.rdb", self.cluster)
        self.assertEqual((code, strings(self.ours, "balance")), (0, [b"40"]), message)
        self.assertNotIn("warning", message)
        self.ours.call("FLUSHALL")

    def assert_is_outdated(self, file):
        code, report, _ = run_import(file, self.cluster)
        self.assertEqual(code, 12, report)
        self.assertIn("is newer than", json.dumps(report))

    def test_an_append_only_directory_is_imported_only_if_its_base_is_complete(self):
        data = self.directory / "appendonlydir"
        with self.rewritten_redis() as source:
            [base], [manifest] = data.glob("*.base.rdb"), data.glob("*.manifest")
            for name in (data, base, manifest):
                self.assertEqual(run_import(name, self.cluster)[0], 0)
                self.assertEqual(self.ours.call("GETDEL", "balance"), ("$", b"100"))
            source.call("DECRBY", "balance", 60)
        [increment] = data.glob("*.incr.aof")
        alone = shutil.copy(base, self.directory / "alone.rdb")
        unmarked = shutil.copy(self.directory / "dump.rdb", self.directory / base.name)
        for name in (data, base, manifest, increment, alone, unmarked):
            message = self.refusal(name)
            self.assertIn("append-only", message)
        self.assert_advice_gives_40(message, data)
        increment.unlink()
        self.assertIn("is missing", self.refusal(data))
        os.utime(self.directory / "dump.rdb", (0, 0))
        self.assert_is_outdated(self.directory / "dump.rdb")
        copied_at = base.stat().st_mtime + 3600
        for file in (*data.iterdir(), self.directory / "dump.rdb"):
            os.utime(file, (copied_at, copied_at))
        self.assert_is_outdated(self.directory / "dump.rdb")
        self.assertIn("name its appendonlydir", run_import(self.directory, self.cluster)[2])

    def test_a_single_append_only_file_is_imported_only_without_commands(self):
        data, single = self.directory / "appendonlydir", self.directory / "old" / "appendonly.aof"
        with self.rewritten_redis("--aof-use-rdb-preamble", "no") as source:
            source.call("DECRBY", "balance", 60)
        [base], [increment] = data.glob("*.base.aof"), data.glob("*.incr.aof")
        # As Redis 6 writes it, but without a checksum.
        preamble = b"REDIS0009\xfa\x0caof-preamble\xc0\x01\x00\x07balance\x03100\xff" + bytes(8)
        single.parent.mkdir()
        for start in (base.read_bytes(), preamble):
            single.write_bytes(start + increment.read_bytes())
            self.assert_advice_gives_40(self.refusal(single), single)
        single.write_bytes(preamble)
        self.assertEqual(run_import(single, self.cluster)[0], 0)

    def test_an_rdb_file_in_an_unknown_format_comes_in_through_redis(self):
        file = self.directory / "dump.rdb"
        file.write_bytes(b"REDIS0002\xfe\x00\x09\x01k\x07\x01\x01f\x01\x00v\xff\xff")
        self.assertIn("import from redis://", self.refusal(file))
        with servers.redis("--dir", self.directory) as port:
            self.assertEqual(run_import(url_of(port), self.cluster)[0], 0)
        self.assertEqual(self.ours.call("HGET", "k", "f"), ("$", b"v"))

    def test_a_compressed_or_reencoded_file_is_imported_after_the_advised_command(self):
        line = '{"key":"k","type":"string","value":"é","expires_at_ms":4102444800000000}\n'
        packed = [gzip.compress(line.encode()), lzma.compress(line.encode())]
        for contents in packed + [line.encode(it) for it in ("utf-16", "utf-16-be", "utf-32")]:
            (self.directory / "FILE").write_bytes(contents)
            [command] = advised(self.refusal(self.directory / "FILE"))
            subprocess.run(command, shell=True, cwd=self.directory, check=True)
            code, _, message = run_import(self.directory / "NEW", self.cluster)
            self.assertEqual((code, self.ours.call("GETDEL", "k")[1]), (0, "é".encode()))
            # The deadline is in microseconds.
            self.assertIn("after the year 9999", message)


class Export(unittest.TestCase):
    def test_eviction_is_named_as_the_cause_of_missing_keys(self):
        small = ("--maxmemory", "5mb", "--maxmemory-policy", "allkeys-lru")
        with servers.redis(*small) as port, servers.Cluster(1) as cluster:
            ours = servers.Client(cluster.ports[0])
            ours.pipeline([("SET", key, os.urandom(500).hex()) for key in range(6000)])
            code, report, _ = run(cluster, "export", "--to", url_of(port))
            causes = {"maxmemory" in it["reason"] for it in report["not_copied"]}
            self.assertEqual((code, causes), (12, {True}))

    def test_an_empty_cluster_or_backup_deletes_nothing(self):
        with servers.redis() as port, servers.Cluster(1) as cluster:
            target, backup = servers.Client(port), cluster.config.parent / "empty.snap"
            target.call("SET", "precious", 1)
            self.assertEqual(run(cluster, "backup", "--to", backup)[0], 0)
            for source in ((), ("--from", backup)):
                code, _, message = run(cluster, "export", *source, "--to", url_of(port), "--delete")
                self.assertEqual((code, target.call("DBSIZE")), (2, (":", 1)), message)
                self.assertIn("has no keys", message)

    def test_the_counters_of_a_stream_stop_at_the_greatest_value_of_redis(self):
        with servers.redis() as port, servers.Cluster(1) as cluster:
            theirs, ours = servers.Client(port), servers.Client(cluster.ports[0])
            greatest = 2**63 - 1
            commands = [
                ("XADD", "s", "1-1", "a", 1),
                ("XSETID", "s", "1-1", "ENTRIESADDED", greatest),
                ("XADD", "s", "2-1", "a", 1),
                ("XGROUP", "CREATE", "s", "g", 0, "ENTRIESREAD", greatest),
                ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"),
                ("XCLAIM", "s", "g", "c", 0, "1-1", "RETRYCOUNT", greatest),
                ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", 0),
            ]
            self.assertTrue(all(kind != "-" for kind, _ in ours.pipeline(commands)))
            for target in (cluster.config.parent / "dump.rdb", url_of(port)):
                code, report, message = run(cluster, "export", "--to", target)
                self.assertEqual(code, 0, (report, message))
            exported = servers.contents(port)
            restore = ("RESTORE", "s", 0, ours.call("DUMP", "s")[1], "REPLACE")
            self.assertEqual(theirs.call(*restore), ("+", b"OK"))
            self.assertEqual(servers.contents(port), exported)

    def test_a_file_with_an_idle_consumer_loads_into_redis_7_0_and_says_so(self):
        with servers.Cluster(1) as cluster:
            ours, file = servers.Client(cluster.ports[0]), cluster.config.parent / "dump.rdb"
            ours.pipeline([("XADD", "s", "1-1", "a", 1), ("XGROUP", "CREATE", "s", "g", 0)])
            ours.call("XGROUP", "CREATECONSUMER", "s", "g", "idle")
            for added, header in ((1, b"REDIS0009"), (2, b"REDIS0010")):
                ours.call("XSETID", "s", "1-1", "ENTRIESADDED", added)
                ours.call("XGROUP", "SETID", "s", "g", "$", "ENTRIESREAD", added)
                code, _, message = run(cluster, "export", "--to", file, "--force")
                self.assertEqual((code, file.read_bytes()[:9]), (0, header), message)
                self.assertEqual("Redis 7.0" in message, added == 2)
                with servers.redis("--dir", file.parent) as port:
                    self.assertEqual(servers.contents(port), servers.contents(cluster.ports[0]))

    def test_tls_and_a_login(self):
        with servers.Cluster(1) as cluster:
            directory, [tls_port] = cluster.config.parent, servers.free_ports(1)
            ca, cert, key = make_certificates(directory)
            options = ["--tls-port", str(tls_port), "--tls-ca-cert-file", ca]
            with servers.redis(*options, "--tls-cert-file", cert, "--tls-key-file", key) as port:
                target, password = servers.Client(port), directory / "password"
                target.call("ACL", "SETUSER", "writer", "on", ">secret", "+@all", "~*")
                target.call("ACL", "SETUSER", "default", "off")
                password.write_text("secret\n")
                servers.Client(cluster.ports[0]).call("SET", "a", 1)
                command = ["export", "--to", f"rediss://127.0.0.1:{tls_port}"]
                for more in (
                    ["--target-cacert", ca],
                    ["--target-sni", "cache.example"],
                    ["--target-cert", cert, "--target-key", key],
                    ["--target-password-file", password, "--target-user", "writer"],
                ):
                    code, _, message = run(cluster, *command)
                    self.assertTrue(code != 0 and more[0] in message, message)
                    command += more
                code, _, message = run(cluster, *command)
                self.assertEqual((code, strings(target, "a")), (0, [b"1"]), message)


def expiring(key, field, at_ms):
    return "HSETEX", key, "PXAT", at_ms, "FIELDS", 1, field, "token"


def now_ms():
    return int(time.time() * 1000)


def wait_until_past(at_ms):
    wait_for("the fields expire", lambda: now_ms() > at_ms + 100)


def fill_fields(client):
    commands = [("HSET", "plain", "a", 1), ("HSET", "short", "lasting", 1)]
    commands += [expiring("short", b"\xff", DEADLINE_MS), ("PEXPIREAT", "short", DEADLINE_MS + 1)]
    commands += [("HSET", "long", *(word for it in range(9000) for word in (it, -it)))]
    commands += [expiring("long", it, DEADLINE_MS + it) for it in range(1500)]
    commands += [("HPEXPIREAT", "long", DEADLINE_MS, "FIELDS", 7000, *range(2000, 9000))]
    commands += [expiring(f"user:{it}", "a", DEADLINE_MS - it) for it in range(600)]
    assert all(kind != "-" for kind, _ in client.pipeline(commands))


class FieldsOfRedis(unittest.TestCase):
    """Hash fields that expire."""

    program, file_format, needs = staticmethod(current.server), "rdb", "needs Redis 7.4"

    def server(self, *options):
        return servers.redis("--enable-debug-command", "yes", *options, program=self.program())

    def setUp(self):
        self.cluster = self.enterContext(servers.Cluster(1))
        self.directory, self.own_port = self.cluster.config.parent, self.cluster.ports[0]
        self.port = self.enterContext(self.server("--dir", self.directory))
        self.theirs, self.ours = servers.Client(self.port), servers.Client(self.own_port)

    def succeed(self, *arguments):
        code, report, message = run(self.cluster, *arguments)
        self.assertEqual(code, 0, (report, message))
        return report, message

    def assert_same(self, port):
        self.assertTrue(servers.contents(port) == servers.contents(self.port))
        self.assertTrue(servers.expiring_fields(port) == servers.expiring_fields(self.port))

    def test_deadlines_come_in_and_go_out_by_every_route(self):
        fill_fields(self.theirs)
        self.theirs.call("SAVE")
        file, backup, lines = (self.directory / it for it in ("dump.rdb", "a.snap", "a.jsonl"))
        self.succeed("import", url_of(self.port))
        self.assert_same(self.own_port)
        self.succeed("backup", "--to", backup)
        self.succeed("export", "--to", lines)
        for source in (file, backup, lines):
            self.ours.call("FLUSHALL")
            self.assertEqual(self.succeed("import", source)[0]["keys"], 603)
            self.assert_same(self.own_port)
        with self.server() as port:
            self.succeed("export", "--to", url_of(port))
            self.assert_same(port)
        _, message = self.succeed("export", "--to", file, "--force", "--format", self.file_format)
        self.assertIn(self.needs, message)
        with self.server("--dir", self.directory) as port:
            self.assert_same(port)

    def test_a_second_run_finds_a_changed_deadline(self):
        self.theirs.pipeline([("HSET", "gains", "a", 1), ("HSET", "loses", "a", "token")])
        self.theirs.pipeline([expiring(it, "a", DEADLINE_MS) for it in ("loses", "moves", "stays")])
        self.succeed("import", url_of(self.port))
        self.theirs.call("HPERSIST", "loses", "FIELDS", 1, "a")
        for key in ("gains", "moves"):
            self.theirs.call("HPEXPIREAT", key, DEADLINE_MS + 1, "FIELDS", 1, "a")
        code, report, _ = run_import(url_of(self.port), self.cluster)
        self.assertEqual((code, keys_in(report["not_copied"])), (12, ["gains", "loses", "moves"]))
        self.assertTrue(all("deadline of a field" in it["reason"] for it in report["not_copied"]))
        self.succeed("import", url_of(self.port), "--replace")
        self.assert_same(self.own_port)

    def test_fields_that_have_expired_but_are_still_stored_are_left_out(self):
        self.theirs.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        at_ms, keys = now_ms() + 1000, ("all", "long", "some")
        commands = [("HSET", "some", "lasting", 1), ("HSET", "long", *range(4000))]
        self.theirs.pipeline([*commands, *(expiring(it, "a", at_ms) for it in keys), ("SAVE",)])
        wait_until_past(at_ms)
        for source, expired in ((self.directory / "dump.rdb", 1), (url_of(self.port), 0)):
            self.ours.call("FLUSHALL")
            report, _ = self.succeed("import", source)
            self.assertEqual((report["keys"], report["expired"]), (2, expired))
            self.assertEqual([self.ours.call("HLEN", it)[1] for it in keys], [0, 2000, 1])

    def test_expiry_during_a_run_is_not_taken_for_a_write_to_the_target(self):
        at_ms, keys = now_ms() + 3000, ["all", "deleted", "followed", "written"]
        self.theirs.pipeline([expiring(key, "near", at_ms) for key in keys])
        self.theirs.pipeline([expiring(key, "far", DEADLINE_MS) for key in keys[1:]])
        change = on_calls(
            [1],
            (self.theirs, ("DEL", "deleted"), *(("HSET", it, "new", 1) for it in keys[2:])),
            (self.theirs, ("HSET", "all", "new", 1)),
            (self.ours, ("HDEL", "written", "far")),
        )
        passes = itertools.count(1)

        def before_pass():
            if next(passes) == 2:
                wait_until_past(at_ms)
                change()

        code, report, _ = run_import(url_of(start_proxy(self.port, before_pass)), self.cluster)
        listed = keys_in(report["not_copied"] + report["extra"])
        self.assertEqual((code, listed), (12, ["written"]))
        self.theirs.call("DEL", "written")
        self.assert_same(self.own_port)

    def test_a_hash_that_keeps_losing_fields_is_verified(self):
        start_ms = now_ms()
        self.theirs.pipeline([expiring("tokens", it, start_ms + 10 * it) for it in range(6000)])
        self.theirs.call("SAVE")
        for source in (url_of(self.port), self.directory / "dump.rdb"):
            self.ours.call("FLUSHALL")
            self.assertEqual(self.succeed("import", source)[0]["keys"], 1)
        with self.server() as port:
            self.assertEqual(self.succeed("export", "--to", url_of(port))[0]["keys"], 1)


class FieldsOfValkey(FieldsOfRedis):
    program, file_format, needs = staticmethod(current.valkey_server), "valkey", "needs Valkey 9"

    def test_a_deadline_beyond_the_limit_is_lowered(self):
        self.theirs.pipeline([expiring("far", "a", 2**62), ("SAVE",)])
        for source in (url_of(self.port), self.directory / "dump.rdb"):
            self.ours.call("FLUSHALL")
            self.succeed("import", source)
            found = servers.expiring_fields(self.own_port)
            self.assertEqual(found, {b"far": {b"a": (b"token", 2**46 - 1)}})


class Fields(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(servers.Cluster(1))
        self.directory = self.cluster.config.parent
        self.ours = servers.Client(self.cluster.ports[0])

    def test_a_redis_without_field_deadlines_does_not_get_the_hash(self):
        self.ours.pipeline([expiring("tokens", "a", DEADLINE_MS), ("HSET", "plain", "a", 1)])
        removed = ("--rename-command", "HPEXPIRETIME", "", "--rename-command", "HPEXPIREAT", "")
        with servers.redis(*removed, program=current.server()) as port:
            code, report, _ = run(self.cluster, "export", "--to", url_of(port))
            self.assertEqual((code, keys_in(report["not_copied"])), (12, ["tokens"]))
            self.assertIn("Redis 7.4", report["not_copied"][0]["reason"])
            self.assertEqual(list(servers.contents(port)), [(0, b"plain")])

    def test_a_time_in_another_unit_is_listed(self):
        times = {"micro": DEADLINE_MS * 1000, "milli": DEADLINE_MS, "never": -1, "seconds": 2**31}
        keys = [
            {"key": key, "type": "hash", "value": [["a", "1", at]]} for key, at in times.items()
        ]
        (self.directory / "keys.json").write_text(json.dumps(keys))
        code, report, _ = run_import(self.directory / "keys.json", self.cluster)
        self.assertEqual((code, keys_in(report["not_copied"])), (12, ["micro", "never", "seconds"]))
        self.assertEqual(list(servers.expiring_fields(self.cluster.ports[0])), [b"milli"])

    def test_the_dump_of_a_snapshot_shows_the_deadline(self):
        backup = self.directory / "a.snap"
        self.ours.call(*expiring("tokens", "a", DEADLINE_MS))
        self.assertEqual(run(self.cluster, "backup", "--to", backup)[0], 0)
        for options, expected in (
            ([], f'  "a" = "token" deadline_ms={DEADLINE_MS}\n'),
            (["--json"], f'{{"field":"a","value":"token","deadline_ms":{DEADLINE_MS}}}'),
        ):
            command = [self.cluster.binary, "snapshot", "dump", "--state", backup, *options]
            self.assertIn(expected, subprocess.check_output(command, text=True))


class RoundTrip(unittest.TestCase):
    """From a Redis into a cluster, and out again into another Redis."""

    @staticmethod
    def redis(*options):
        return servers.redis("--enable-debug-command", "yes", *options, program=current.server())

    @classmethod
    def setUpClass(cls):
        cls.port = cls.enterClassContext(cls.redis())
        cls.cluster = cls.enterClassContext(servers.Cluster(1))
        cls.directory = cls.cluster.config.parent
        source = servers.Client(cls.port)
        fill(source)
        source.call("SAVE")
        saved = Path(source.call("CONFIG", "GET", "dir")[1][1][1].decode()) / "dump.rdb"
        code, report, message = run_import(saved, cls.cluster)
        assert code == 0, (report, message)

    def export(self, target):
        code, report, message = run(self.cluster, "export", "--to", target)
        self.assertEqual((code, report and report["keys"]), (0, 1212), (report, message))

    def assert_same_as_at_first(self, port):
        self.assertEqual(digest(port), digest(self.port))
        # The digest covers neither the deadlines nor the groups of a stream.
        self.assertTrue(servers.contents(port) == servers.contents(self.port))

    def test_to_a_running_redis(self):
        with self.redis() as port:
            self.export(url_of(port))
            self.assert_same_as_at_first(port)

    def test_through_an_rdb_file(self):
        self.export(self.directory / "dump.rdb")
        with self.redis("--dir", self.directory) as port:
            self.assert_same_as_at_first(port)

    def test_through_json_lines(self):
        self.export(self.directory / "keys.jsonl")
        with servers.Cluster(1) as second, self.redis() as port:
            self.assertEqual(run_import(self.directory / "keys.jsonl", second)[0], 0)
            self.assertEqual(run(second, "export", "--to", url_of(port))[0], 0)
            self.assert_same_as_at_first(port)


class Libraries(unittest.TestCase):
    CODE = "#!lua name=mine\nredis.register_function('f', function() return %d end)"

    def setUp(self):
        self.port = self.enterContext(servers.redis(program=current.server()))
        self.cluster = self.enterContext(servers.Cluster(1))
        self.redis, self.ours = servers.Client(self.port), servers.Client(self.cluster.ports[0])
        self.redis.call("FUNCTION", "LOAD", self.CODE % 1)

    def copy(self, *arguments):
        code, report, message = run(self.cluster, *arguments)
        self.assertEqual((code, report and report["libraries"]), (0, 1), (report, message))

    def test_other_code_is_listed_until_it_may_be_replaced(self):
        self.ours.call("FUNCTION", "LOAD", self.CODE % 2)
        for options in [[], ["--replace", "--dry-run"]]:
            code, report, _ = run_import(url_of(self.port), self.cluster, *options)
            self.assertEqual(code, 12)
            self.assertIn("the library mine", report["not_copied"][0]["reason"])
            self.assertEqual(self.ours.call("FCALL", "f", 0), (":", 2))
        self.copy("import", url_of(self.port), "--replace")
        self.assertEqual(self.ours.call("FCALL", "f", 0), (":", 1))

    def test_through_files_and_back_to_redis(self):
        self.redis.call("SAVE")
        saved = Path(self.redis.call("CONFIG", "GET", "dir")[1][1][1].decode()) / "dump.rdb"
        self.copy("import", saved)
        directory = self.cluster.config.parent
        for name in ["all.jsonl", "dump.rdb"]:
            self.copy("export", "--to", directory / name)
            self.ours.call("FUNCTION", "FLUSH")
            self.copy("import", directory / name)
        self.redis.call("FUNCTION", "FLUSH")
        self.copy("export", "--to", url_of(self.port))
        self.assertEqual(self.redis.call("FCALL", "f", 0), (":", 1))
        with servers.redis("--dir", directory) as port:
            self.assertEqual(servers.Client(port).call("FCALL", "f", 0), (":", 1))

    def test_a_library_that_only_valkey_loads_is_not_exported_for_redis(self):
        self.ours.call("FUNCTION", "LOAD", (self.CODE % 1).replace("redis.", "server."))
        file = self.cluster.config.parent / "dump.rdb"
        code, report, message = run(self.cluster, "export", "--to", file)
        self.assertEqual(code, 12, message)
        self.assertIn("mine", str(report))
        file.unlink()
        self.copy("export", "--to", file, "--format", "valkey")
        with servers.redis("--dir", file.parent, program=current.valkey_server()) as port:
            self.assertEqual(servers.Client(port).call("FCALL", "f", 0), (":", 1))

    def test_each_restores_the_payload_of_the_other(self):
        for source, target in [(self.redis, self.ours), (self.ours, self.redis)]:
            target.call("FUNCTION", "FLUSH")
            _, payload = source.call("FUNCTION", "DUMP")
            self.assertEqual(target.call("FUNCTION", "RESTORE", payload), ("+", b"OK"))
            self.assertEqual(target.call("FCALL", "f", 0), (":", 1))


if __name__ == "__main__":
    unittest.main(warnings="ignore")
