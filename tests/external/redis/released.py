#!/usr/bin/env python3
"""What the last release has served, the new build serves with the same reply or exit code.

Each binary gets the same seeded work, one request at a time, on a small and on a large server.
`.ci/soak old-builds` builds the release, and RAFT_CLUSTER_BINARY names the new build.
"""

import argparse
import contextlib
import hashlib
import os
import random
import re
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import differential
import servers
from commands import TEMPLATES, Commands

MIB = 1 << 20
SETTINGS = "[limits]\nrequest_deadline_ms = 60000"
IMPORT_USER = "ACL SETUSER reader on nopass +@read +@connection +info ~*"

# Without the commands that the last release lacks.
RELEASED_TEMPLATES = re.sub(r"(INCREX|XACKDEL|XDELEX) [^;\n]*", "", TEMPLATES)

# With these errors a server declines a valid request, so a later build may serve it.
DECLINED = re.compile(rb"OOM|NOSPACE|TOOBIG|TRYAGAIN|ERR this long read")


class Run:
    """The work for one server. `results` has what each step got, and `served` names those steps
    that the server has served."""

    def __init__(self, cluster, seed):
        self.cluster, self.random = cluster, random.Random(seed)
        self.port, self.results, self.served = cluster.ports[0], {}, set()
        self.client = servers.Client(self.port)

    def record(self, step, result, is_served=True):
        assert step not in self.results, step
        digest = hashlib.sha256(repr(result).encode()).hexdigest()[:12]
        self.results[step] = f"{differential.show(result)} ({digest})"
        if is_served:
            self.served.add(step)

    def record_reply(self, step, reply):
        self.record(step, reply, not (reply[0] == "-" and DECLINED.match(reply[1])))

    def call(self, line, *arguments):
        command = [*line.split(), *arguments]
        self.record_reply(line, differential.normalize(command, self.client.call(*command)))

    def fill(self, start, words):
        for at in range(0, len(words), 10_000):
            reply = self.client.call(*start.split(), *words[at : at + 10_000])
            assert reply[0] != "-", reply

    def draw(self, count):
        return Commands(self.random, RELEASED_TEMPLATES).sequence(count)

    def random_commands(self):
        commands = self.draw(3000)
        replies = differential.run(servers.Client(self.port), commands, pipeline=1)
        for number, (command, reply) in enumerate(zip(commands, replies, strict=True)):
            self.record_reply(f"command {number}, {differential.show(command)}", reply)
        self.record("the state", sorted(servers.contents(self.port).items()))
        self.call("INFO SENTINEL")

    def values(self):
        for size in [0, 100, 5000, 300_000, MIB, 4 * MIB]:
            self.call(f"SET value:{size}", self.random.randbytes(size))
            for line in ["APPEND {} x", "GET {}", "GETRANGE {} 1 -2", "DUMP {}", "DEL {}"]:
                self.call(line.format(f"value:{size}"))

    def long_reads(self):
        numbers = self.random.sample(range(10**6), 100_000)
        pairs = [word for it in numbers for word in (it, f"member:{it}")]
        for start, words, reads in [
            ("HSET big", pairs, ["HGETALL big", "HKEYS big"]),
            ("ZADD big", pairs, ["ZRANGE big 0 -1 WITHSCORES", "ZUNION 2 big big"]),
            ("SADD big", numbers, ["SMEMBERS big", "SUNION big big"]),
            ("MSET", pairs, ["KEYS *7*"]),
        ]:
            self.fill(start, words)
            for line in reads:
                self.call(line)
            self.client.call("FLUSHALL")

    def sorts(self):
        for step in range(1, 7):
            self.fill("RPUSH numbers", self.random.sample(range(10**6), 125_000))
            self.call(f"SORT_RO numbers LIMIT {step} 10")
        self.call("LRANGE numbers 0 99999")

    def scripts(self):
        for script in [
            "for i = 1, 20000 do redis.call('RPUSH', 'jobs', cjson.encode({i})) end return 1",
            "return redis.call('LRANGE', 'jobs', 0, -1)",
            "return redis.sha1hex(table.concat(redis.call('LRANGE', 'jobs', 0, -1)):rep(8))",
        ]:
            self.record_reply(script, self.client.call("EVAL", script, 0))

    def feeds_and_bursts(self):
        feed, subscriber = servers.Client(self.port, 3), servers.Client(self.port)
        feed.call("FEED", "item:")
        subscriber.call("SUBSCRIBE", "news")
        burst = [("SET", f"item:{it}", it) for it in range(2000)]
        burst += [("PUBLISH", "news", it) for it in range(2000)]
        self.record("a burst", self.client.pipeline(burst))
        self.record("its messages", [subscriber.read() for _ in range(2000)])
        # The indexes depend on the server's own entries.
        changes = [[it for it in feed.read()[1] if it[0] != ":"] for _ in range(2000)]
        self.record("its changes", changes)

    def paused_readers(self):
        readers = [servers.Client(self.port) for _ in range(30)]
        for key, reader in enumerate(readers):
            self.call(f"SET unread:{key}", self.random.randbytes(MIB))
            reader.send([("GET", f"unread:{key}")])
        time.sleep(3)
        for key, reader in enumerate(readers):
            self.record_reply(f"GET unread:{key}, read after a pause", reader.read())

    def half_closed_connections(self):
        self.fill("MSET", [word for it in range(30_000) for word in (f"{it:a<400}", 1)])
        self.fill("RPUSH jobs", ["first", "second"])
        for line in ["INCR count", "LPOP jobs", f"KEYS *{'a?' * 100}b*"]:
            client = servers.Client(self.port)
            client.send([line.split()])
            client.socket.shutdown(socket.SHUT_WR)
            self.record_reply(f"{line:.20}, half-closed", client.read())

    def tool(self, step, *arguments):
        command, directory = [self.cluster.binary, *arguments], self.cluster.config.parent
        result = subprocess.run(command, cwd=directory, capture_output=True, timeout=120)
        self.record(step, result.returncode, result.returncode not in (1, 2, 12, 13))

    def locks(self):
        for options, script in [
            ("", 'test -n "$RAFT_LOCK_TOKEN"'),
            ("--ttl 5 --wait 5", "exit 7"),
            ("--no-wait", "timeout 5 sleep 0.1 | cat"),
            ("", "$0 lock job --no-wait -- true; exit $(($? + 100))"),
            ("--hold-at-least 1", "sleep 0.2 &"),
        ]:
            command = ["sh", "-c", script, self.cluster.binary]
            self.tool(f"lock {script}", "lock", "job", *options.split(), "--", *command)
        script = "echo $(setsid -f sh -c 'echo $$; exec sleep 20 >&- 2>&-')"
        command = ["timeout", "--preserve-status", "3", self.cluster.binary, "lock", "job", "--"]
        directory = self.cluster.config.parent
        result = subprocess.run([*command, "sh", "-c", script], cwd=directory, capture_output=True)
        daemon_runs = False
        with contextlib.suppress(OSError):
            daemon_runs = ") S " in Path(f"/proc/{int(result.stdout)}/stat").read_text()
            os.kill(int(result.stdout), signal.SIGKILL)
        self.record("lock, with a daemon", (result.returncode, daemon_runs), daemon_runs)

    def copies(self):
        differential.run(servers.Client(self.port), self.draw(500))
        for line in ["backup --to a.snap", "export --to a.rdb", "export --to a.jsonl"]:
            self.tool(line, *line.split())
        for file in ["a.snap", "a.rdb", "a.jsonl"]:
            self.client.call("FLUSHALL")
            self.tool(f"import {file}", "import", file)
            self.record(f"the keys of {file}", sorted(servers.contents(self.port).items()))

    def imports(self):
        name, binary = last_release()
        with servers.Cluster(1, program=binary) as source:
            servers.Client(source.ports[0]).pipeline([("SET", name, 1), IMPORT_USER.split()])
            for user in ["default", "reader"]:
                url = f"redis://127.0.0.1:{source.ports[0]}"
                self.tool(f"import from {name} as {user}", "import", url, "--source-user", user)
                self.record(f"its key, {name} {user}", self.client.call("GETDEL", name))


PARTS = [Run.sorts, Run.random_commands, Run.values, Run.long_reads, Run.scripts]
PARTS += [Run.feeds_and_bursts, Run.half_closed_connections, Run.locks, Run.copies, Run.imports]
PARTS += [Run.paused_readers]


def last_release():
    """Its name and its binary."""
    line = (servers.ROOT / "tests/data/releases.txt").read_text().splitlines()[-1]
    commit, name, _ = line.split()
    return name, servers.TARGET / "released" / commit


def run_all(program, memory_mib, seed):
    with servers.Cluster(1, SETTINGS, program, memory_mib) as cluster:
        run = Run(cluster, seed)
        for part in PARTS:
            run.client.call("FLUSHALL")
            part(run)
        return run


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    seed, failures = parser.parse_args().seed, 0
    for memory_mib in [128, 1024]:
        new = run_all(None, memory_mib, seed)
        # A step that no binary serves would compare nothing.
        if memory_mib == 1024 and (declined := new.results.keys() - new.served):
            failures += 1
            print(f"FAILED  a large server declines {sorted(declined)}")
        name, program = last_release()
        old = run_all(program, memory_mib, seed)
        steps = [it for it in old.results if it in old.served]
        for step in (it for it in steps if old.results[it] != new.results[it]):
            failures += 1
            print(f"FAILED  {step}\n  {name} {old.results[step]}\n  now   {new.results[step]}")
        print(f"seed {seed}, {memory_mib} MiB: {len(steps)} steps of {name}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
