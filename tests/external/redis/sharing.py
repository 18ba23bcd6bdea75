#!/usr/bin/env python3
"""Two applications share a cluster: a cache in database 1, and a queue in database 2."""

import itertools
import json
import subprocess
import threading
import unittest
import urllib.request

import servers

MIB = 1 << 20
OK = ("+", b"OK")
DENIED = ("-", b"NOPERM No permissions to access database")
SETTINGS = '[limits]\nstore_bytes = "64MiB"\ndatabase_bytes = { 1 = "2MiB", 3 = "1GiB" }'


class Shared(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(servers.Cluster(3, SETTINGS, has_http=True))
        self.admin = servers.Client(self.cluster.ports[0])
        for name, database in [("cache", 1), ("queue", 2)]:
            self.set_user(name, "on", ">secret", "~*", "&*", "+@all", f"db={database}")
        self.cache = self.log_in("cache", 1)
        self.queue = self.log_in("queue", 2)

    def set_user(self, name, *rules):
        self.assertEqual(self.admin.call("ACL", "SETUSER", name, *rules), OK)

    def log_in(self, name, database, protocol=2, server=1):
        client = servers.Client(self.cluster.ports[server], protocol)
        self.assertEqual(
            client.pipeline([("AUTH", name, "secret"), ("SELECT", database)]), [OK, OK]
        )
        return client

    def assert_error(self, reply, *texts):
        self.assertEqual(reply[0], "-", reply)
        for text in texts:
            self.assertIn(text, reply[1].decode())


class Rights(Shared):
    def test_no_command_shows_what_other_databases_hold(self):
        for command in ["LOG 1", "BACKUP BEGIN 1", "MONITOR", "SLOWLOG GET"]:
            self.assertEqual(self.cache.call(*command.split()), DENIED, command)
        unselected = servers.Client(self.cluster.ports[0], 3)
        unselected.call("AUTH", "cache", "secret")
        for command in ["FEED a", "SUBSCRIBE __feed__::", "LEASE WAITERS a", "ONCE c 1 DEL a"]:
            self.assertEqual(unselected.call(*command.split()), DENIED, command)

    def test_a_script_or_a_function_stays_in_the_callers_databases(self):
        self.queue.call("SET", "job", 1)
        self.cache.call("SET", "page", 1)
        body = "return redis.call(unpack(ARGV))"
        library = f"#!lua name=l\nredis.register_function('f', function(_, ARGV) {body} end)"
        self.queue.call("FUNCTION", "LOAD", library)
        for command in ["SELECT 2", "MOVE page 2", "COPY page job DB 2", "SWAPDB 1 2", "FLUSHALL"]:
            for start in [("EVAL", body), ("FCALL", "f")]:
                reply = self.cache.call(*start, 0, *command.split())
                self.assert_error(reply, "No permissions to access database")
        asks = "return redis.acl_check_cmd('SELECT', ARGV[1])"
        self.assertEqual([self.cache.call("EVAL", asks, 0, it)[1] for it in (1, 2)], [1, None])
        self.assertEqual(self.queue.call("KEYS", "*"), ("*", [("$", b"job")]))

    def test_a_lease_of_another_application_cannot_be_used(self):
        _, lease = self.queue.call("LEASE", "GRANT", 60_000)
        self.queue.call("LOCK", "lock", "v", "LEASE", lease)
        self.assert_error(self.cache.call("LEASE", "REVOKE", lease), "NOPERM")
        self.assertEqual(self.cache.call("LEASE", "LIST"), ("*", []))
        self.assertEqual(self.queue.call("GET", "lock"), ("$", b"v"))

    def test_a_lease_does_not_reach_into_a_database_that_its_owner_has_lost(self):
        _, lease = self.queue.call("LEASE", "GRANT", 60_000)
        self.queue.call("LOCK", "lock", "v", "LEASE", lease)
        self.set_user("queue", "db=4")
        moved = self.log_in("queue", 4, server=0)
        for subcommand in ["RENEW", "REVOKE"]:
            self.assert_error(moved.call("LEASE", subcommand, lease), "NOPERM")

    def test_notifications_about_other_databases_are_withheld(self):
        self.admin.call("CONFIG", "SET", "notify-keyspace-events", "KEA")
        for command in ["SUBSCRIBE __keyevent@2__:set", "PUBLISH __keyspace@2__:job del"]:
            self.assert_error(self.cache.call(*command.split()), "NOPERM")
        listener = self.log_in("cache", 1)
        listener.call("PSUBSCRIBE", "*")
        self.queue.call("SET", "job", 1)
        self.cache.call("SET", "page", 1)
        self.assertEqual(listener.read()[1][2], ("$", b"__keyspace@1__:page"))

    def test_a_caching_client_hears_only_of_its_own_databases(self):
        for options in [["BCAST"], []]:
            client = self.log_in("cache", 1, protocol=3)
            client.pipeline([("CLIENT", "TRACKING", "ON", *options), ("MGET", "both", "own")])
            self.queue.call("SET", "both", 1)
            for key in [b"own", b"both"]:
                self.cache.call("SET", key, 1)
                self.assertEqual(client.read()[1][1], ("*", [("$", key)]))

    def test_losing_a_database_ends_what_goes_on_there(self):
        held, waiting = [self.queue.call("LEASE", "GRANT", 60_000)[1] for _ in range(2)]
        self.queue.call("LOCK", "lock", "v", "LEASE", held)
        feed, popping, locking, caching = [self.log_in("queue", 2, protocol=3) for _ in range(4)]
        feed.call("FEED", "jobs")
        popping.send([("BLPOP", "jobs", 0)])
        locking.send([("LOCK", "lock", "w", "LEASE", waiting, "WAIT", 0)])
        caching.pipeline([("CLIENT", "TRACKING", "ON"), ("LLEN", "jobs")])
        self.assertTrue(servers.wait_for(lambda: self.queue.call("LEASE", "WAITERS", "lock")[1], 9))
        self.queue.pipeline([("MULTI",), ("DEL", "jobs")])
        self.set_user("queue", "db=4")
        self.admin.pipeline([("SELECT", 2), ("DEL", "lock"), ("RPUSH", "jobs", "a")])
        for client in [feed, popping, locking]:
            self.assert_error(client.read(), "NOPERM")
        self.assertEqual(caching.read()[1][1][1], None, "its whole cache is invalid")
        self.assert_error(self.queue.call("EXEC"), "NOPERM")
        self.assertEqual(self.admin.call("EXISTS", "jobs", "lock"), (":", 1))

    def test_the_databases_of_a_user_survive_a_snapshot_and_a_restart(self):
        for port in self.cluster.ports:
            servers.Client(port).pipeline([("GET", "a"), ("SAVE",)])
        self.cluster.kill_all()
        self.cluster.start_all()
        self.assertEqual(self.log_in("cache", 1).call("SELECT", 2), DENIED)


class Limits(Shared):
    def fill(self, command):
        """Returns the number of accepted writes."""
        for number in range(100):
            if (reply := self.cache.call(*command(number)))[0] == "-":
                self.assert_error(reply, "NOSPACE", "database 1", "limits.database_bytes")
                return number
        self.fail("the limit has no effect")

    def figures(self):
        info = self.admin.pipeline([("GET", "a"), ("INFO", "databases")])[1][1].decode()
        lines = (line.split(":") for line in info.splitlines()[1:] if line)
        pairs = {name: [it.split("=") for it in rest.split(",")] for name, rest in lines}
        return {name: {key: int(it) for key, it in fields} for name, fields in pairs.items()}

    def test_every_way_of_writing_stops_at_the_limit_and_only_there(self):
        script = "return redis.call('SET', ARGV[1], ('x'):rep(100000))"
        for command in [
            lambda it: ("SET", it, "x" * 100_000),
            lambda it: ("RPUSH", "list", "x" * 100_000),
            lambda it: ("ONCE", "client", it + 1, "SETRANGE", it, 99_999, "x"),
            lambda it: ("EVAL", script, 0, it),
            lambda it: ("EVAL", "redis.call('DEL', 'none') " + script, 0, it),
        ]:
            self.assertIn(self.fill(command), range(18, 23))
            self.assertEqual(self.queue.call("RPUSH", "jobs", "x" * 100_000)[0], ":")
            self.assertEqual(self.queue.call("EVAL", script, 0, "key"), OK)
            self.assertEqual(self.cache.call("FLUSHDB"), OK)

    def test_nothing_is_brought_into_a_full_database_from_another(self):
        self.fill(lambda it: ("SET", it, "x" * 100_000))
        self.admin.call("SET", "large", "x" * 100_000)
        for command in [
            ("MOVE", "large", 1),
            ("COPY", "large", "copy", "DB", 1),
            ("EVAL", "return redis.call('MOVE', 'large', 1)", 0),
            ("EVAL", "redis.call('SELECT', 1) return redis.call('SET', 'new', 1)", 0),
        ]:
            self.assert_error(self.admin.call(*command), "NOSPACE", "database 1")
        self.admin.call("SELECT", 1)
        self.assertEqual(self.admin.call("MOVE", 0, 0), (":", 1))

    def test_pipelines_at_all_servers_stop_near_the_limit(self):
        def write(client, name):
            client.pipeline([("SETRANGE", f"{name}:{it}", 99_999, "x") for it in range(300)])

        clients = [self.log_in("cache", 1, server=it % 3) for it in range(6)]
        threads = [
            threading.Thread(target=write, args=it) for it in zip(clients, "abcdef", strict=True)
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertIn(self.figures()["database_1"]["bytes"], range(2 * MIB, 3 * MIB))

    def test_workers_drain_a_full_database(self):
        self.cache.call("RPUSH", "jobs", "a", "b")
        self.cache.pipeline([("XADD", "s", 1, "f", "v"), ("XGROUP", "CREATE", "s", "g", 0)])
        self.fill(lambda it: ("SET", it, "x" * 100_000))
        self.assertEqual(self.cache.call("BLMOVE", "jobs", "mine", "LEFT", "LEFT", 0), ("$", b"a"))
        read = self.cache.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
        self.assertEqual(len(read[1]), 1, read)
        take = "local job = redis.call('LPOP', 'jobs') redis.call('SET', 'lock', job) return job"
        self.assertEqual(self.cache.call("EVAL", take, 0), ("$", b"b"))

        names = (f"{it:01000}" for it in itertools.count())
        consumer = ("XREADGROUP", "GROUP", "g")
        replies = [self.cache.call(*consumer, next(names), "STREAMS", "s", 0) for _ in range(900)]
        self.assert_error(replies[-1], "NOSPACE", "database 1", "reserve")
        self.queue.call("RPUSH", "jobs", "a")
        self.assertEqual(self.queue.call("RPOPLPUSH", "jobs", next(names)), ("$", b"a"))

    def test_the_figures_name_the_database(self):
        self.queue.call("SET", "job", "x" * 1000)
        keys = self.fill(lambda it: ("SET", it, "x" * 100_000))
        figures = self.figures()
        self.assertEqual(figures.keys(), {"database_1", "database_2", "database_3"})
        self.assertEqual((figures["database_1"]["keys"], figures["database_2"]["limit"]), (keys, 0))
        self.assertIn(figures["database_2"]["bytes"], range(1000, 2000))
        with urllib.request.urlopen(f"http://127.0.0.1:{self.cluster.http_ports[0]}/metrics") as it:
            metrics = it.read().decode().splitlines()
        for name, field in [("keys", "keys"), ("memory_bytes", "bytes")]:
            value = figures["database_1"][field]
            self.assertIn(f'raft_server_database_{name}{{database="1"}} {value}', metrics)
        self.assertIn(f'raft_server_database_memory_limit_bytes{{database="1"}} {2 * MIB}', metrics)

        def reports(problem):
            command = [self.cluster.binary, "status", "--json", "--config", self.cluster.config]
            return problem in json.dumps(
                json.loads(subprocess.run(command, capture_output=True).stdout)
            )

        self.assertTrue(servers.wait_for(lambda: reports("database-full"), 20))
        self.cache.call("DEL", 0, 1)
        self.assertTrue(servers.wait_for(lambda: reports("database 1 takes"), 20))


if __name__ == "__main__":
    unittest.main(warnings="ignore")
