#!/usr/bin/env python3
"""Measures the processor time of writes to small keys, on any Redis-protocol servers.

Use empty servers, because the script ends with FLUSHALL. The servers take turns, and each figure
is the median of the rounds, in microseconds per key.
"""

import argparse
import random
import statistics
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))

import harness

FILL_KEYS = 1000
ROUNDS = 5
QUIET_SECONDS = 1


class Server(harness.Client):
    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        super().__init__(int(port), host=host.strip("[]"))

    def info(self, section):
        lines = self.call("INFO", section)[1].decode().splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def cpu_seconds(self):
        fields = self.info("cpu")
        return float(fields["used_cpu_sys"]) + float(fields["used_cpu_user"])

    def run(self, commands, depth):
        for at in range(0, len(commands), depth):
            for kind, reply in self.pipeline(commands[at : at + depth]):
                if kind == "-":
                    raise SystemExit(f"{commands[at][0]} failed: {reply.decode()}")

    def time_commands(self, commands, depth):
        start = self.cpu_seconds()
        self.run(commands, depth)
        return self.cpu_seconds() - start

    def time_expiry(self, keys, depth):
        """Keys may be absent before they are removed, so this waits for their memory."""
        deadline = time.time() + 1 + len(keys) / 20_000
        self.run([("PEXPIREAT", key, int(deadline * 1000)) for key in keys], depth)
        if time.time() > deadline:
            raise SystemExit("the keys have expired too early; use an idle machine")
        time.sleep(max(0, deadline - time.time() - 0.1))
        start, before, used = self.cpu_seconds(), float("inf"), self.used_bytes()
        while used < before - len(keys):
            end = self.cpu_seconds()
            time.sleep(QUIET_SECONDS)
            before, used = used, self.used_bytes()
        return end - start

    def used_bytes(self):
        return int(self.info("memory")["used_memory"])


def measure_round(server, old, new, depth):
    """Leaves the server with as many keys as before."""
    half = len(old) // 2
    works = {
        "SET, new key": [("SET", key, 1000) for key in new],
        "INCR": [("INCR", key) for key in old],
        "EXPIRE": [("EXPIRE", key, 86400) for key in old[half:]],
        "DEL": [("DEL", key) for key in old[:half]],
    }
    seconds = {name: server.time_commands(it, depth) / len(it) for name, it in works.items()}
    return seconds | {"expiry": server.time_expiry(old[half:], depth) / len(old[half:])}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("addresses", nargs="+", metavar="HOST:PORT")
    parser.add_argument("--keys", type=int, default=1_000_000, help="random keys of 20 bytes")
    parser.add_argument("--pipeline", type=int, default=100, help="requests in flight")
    options = parser.parse_args()
    servers, rng = [Server(it) for it in options.addresses], random.Random(1)
    if any(server.call("DBSIZE")[1] for server in servers):
        raise SystemExit("a server is not empty")

    def random_keys(count):
        return [b"key:%016x" % rng.getrandbits(64) for _ in range(count)]

    keys, count = random_keys(options.keys), options.keys // (2 * ROUNDS)
    rounds = {server: [] for server in servers}
    try:
        for at in range(0, len(keys), FILL_KEYS):
            pairs = [word for key in keys[at : at + FILL_KEYS] for word in (key, 1000)]
            for server in servers:
                server.run([("MSET", *pairs)], 1)
        rng.shuffle(keys)
        for number in range(ROUNDS):
            old, new = keys[number * count :][:count], random_keys(count)
            for server in servers:
                rounds[server].append(measure_round(server, old, new, options.pipeline))
    finally:
        for server in servers:
            server.call("FLUSHALL")
    print(f"{'':14}" + "".join(f"{it:>18}" for it in options.addresses))
    for name in rounds[servers[0]][0]:
        medians = [statistics.median(it[name] for it in rounds[server]) for server in servers]
        print(f"{name:14}" + "".join(f"{it * 1e6:18.1f}" for it in medians))


if __name__ == "__main__":
    main()
