#!/usr/bin/env python3
"""Compares the commands and INFO sections of each port with a real Redis and a real Sentinel."""

import contextlib
import re
import tempfile
import unittest
from pathlib import Path

import current
import servers

# With these, libraries set up a connection and find out what kind of server they have reached.
REQUESTS = """PING; HELLO 2; HELLO 3; ROLE; COMMAND COUNT; COMMAND INFO ping; COMMAND DOCS ping;
    ACL WHOAMI; CLIENT ID; CLIENT INFO; CLIENT SETNAME a; CLIENT GETNAME; CLIENT REPLY ON;
    CLIENT SETINFO LIB-NAME a; CLIENT TRACKING ON; CLIENT TRACKING ON OPTIN; CLIENT TRACKING OFF;
    CLIENT TRACKING ON BCAST PREFIX a NOLOOP; CLIENT TRACKINGINFO; CLIENT GETREDIR;
    CLIENT NO-EVICT ON; CLIENT NO-TOUCH ON; SUBSCRIBE +switch-master; PSUBSCRIBE *; UNSUBSCRIBE;
    PUNSUBSCRIBE; SELECT 0; GET a; SET a b; MULTI; DBSIZE; TIME; CONFIG GET maxmemory"""
SENTINEL_REQUESTS = """MASTERS; MASTER mymaster; GET-MASTER-ADDR-BY-NAME mymaster; MYID;
    REPLICAS mymaster; SLAVES mymaster; SENTINELS mymaster; CKQUORUM mymaster"""
SECTIONS = """server clients memory persistence stats replication cpu modules commandstats
    errorstats cluster keyspace sentinel""".split()


def refused(port, requests):
    return [it for it in requests if servers.Client(port, 3).call(*it.split())[0] == "-"]


def sections(port):
    """The sections that INFO has when it is asked for each by name."""
    client = servers.Client(port)
    return [it for it in SECTIONS if client.call("INFO", it)[1]]


def fields(port, section):
    return set(re.findall(r"^(\w+):", servers.Client(port).call("INFO", section)[1].decode(), re.M))


def commands(port):
    return {name.decode() for _, name in servers.Client(port).call("COMMAND", "LIST")[1]}


def answers(port):
    with contextlib.suppress(OSError):
        return servers.Client(port).call("SENTINEL", "MASTERS")[0] == "*"


class Ports(unittest.TestCase):
    def test_each_port_answers_as_its_counterpart(self):
        redis = self.enterContext(servers.redis(program=current.server()))
        sentinel, our_sentinel = servers.free_ports(2)
        config = Path(self.enterContext(tempfile.TemporaryDirectory())) / "sentinel.conf"
        monitor = f"sentinel monitor mymaster 127.0.0.1 {redis} 1"
        config.write_text(f"bind 127.0.0.1\nport {sentinel}\n{monitor}\n")
        self.enterContext(servers.running([current.server(), config, "--sentinel"]))
        self.assertTrue(servers.wait_for(lambda: answers(sentinel), 30))
        cluster = servers.Cluster(1)
        with cluster.config.open("a") as file:
            file.write(f'sentinel = "127.0.0.1:{our_sentinel}"\n')
        [ours] = self.enterContext(cluster).ports

        requests = re.split(r";\s*", REQUESTS)
        queries = [f"SENTINEL {it}" for it in re.split(r";\s*", SENTINEL_REQUESTS)]
        for port, real in [(ours, redis), (our_sentinel, sentinel)]:
            with self.subTest(is_sentinel=real == sentinel):
                self.assertEqual(refused(port, requests), refused(real, requests))
                self.assertEqual(sections(port), sections(real))
                # The client port serves as a sentinel too.
                self.assertEqual(refused(port, queries), refused(sentinel, queries))

        # Only the commands that administer a server need the client port.
        names = [it for it in sorted(commands(sentinel) & commands(ours)) if it != "shutdown"]
        missing = [
            name
            for name in names
            if "Sentinel port" in str(servers.Client(our_sentinel).call(*name.split("|")))
            and not re.fullmatch(r"acl\|.*|client\|(list|kill|unblock)|publish", name)
        ]
        self.assertGreater(len(names), 10)
        self.assertEqual(missing, [])

    def test_a_rule_may_name_each_command_and_category_of_redis(self):
        redis = self.enterContext(servers.redis(program=current.server()))
        [ours] = self.enterContext(servers.Cluster(1)).ports
        categories = [f"@{it.decode()}" for _, it in servers.Client(redis).call("ACL", "CAT")[1]]
        rules = [f"+{it}" for it in [*categories, *commands(redis)]]
        self.assertEqual(servers.Client(ours).call("ACL", "SETUSER", "u", *rules), ("+", b"OK"))

    def test_info_has_the_fields_that_its_state_implies(self):
        # Redis 7, because that is the version which INFO names.
        redis = self.enterContext(servers.redis())
        cluster = self.enterContext(servers.Cluster(2))
        ours, without_journal = cluster.ports[0], fields(redis, "persistence")
        for section in ["replication", "keyspace"]:
            self.assertEqual(fields(ours, section), fields(redis, section))

        servers.Client(redis).call("CONFIG", "SET", "appendonly", "yes")
        implied = fields(redis, "persistence") - without_journal
        self.assertIn("aof_current_size", implied)
        self.assertLessEqual(implied, fields(ours, "persistence"))

        cluster.stop(2)
        servers.Client(redis).call("REPLICAOF", "127.0.0.1", cluster.ports[1])
        self.assertTrue(servers.wait_for(lambda: "master_host" in fields(ours, "replication"), 30))
        self.assertEqual(fields(ours, "replication"), fields(redis, "replication"))


if __name__ == "__main__":
    unittest.main(warnings="ignore")  # about the sockets of clients that are dropped
