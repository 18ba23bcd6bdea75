#!/usr/bin/env python3
"""Copies random keys of every type from Redis to a cluster and back, with DUMP and RESTORE.

The cluster must show what Redis shows, and Redis must end with the DEBUG DIGEST that it had. Both
must also answer alike to invalid arguments and to a WATCH.
"""

import argparse
import itertools
import random
import sys

import current
import differential
import servers
from commands import Commands

OPTIONS = ["REPLACE", "absttl", "IDLETIME 5", "IDLETIME -1", "FREQ 5", "FREQ 256", "FREQ x", "FREQ"]


def copy(source_port, target_port):
    """Replaces all keys of the target. Returns their number."""
    source, target, count = servers.Client(source_port), servers.Client(target_port), 0
    target.call("FLUSHALL")
    for database in range(16):
        keys = [key for _, key in source.pipeline([("SELECT", database), ("KEYS", "*")])[1][1]]
        target.call("SELECT", database)
        for key in keys:
            (_, at), (_, payload) = source.pipeline([("PEXPIRETIME", key), ("DUMP", key)])
            reply = target.call("RESTORE", key, max(at, 0), payload, "ABSTTL")
            assert reply == ("+", b"OK"), (key, reply)
            count += 1
    return count


def check_round_trip(seed, redis_port, port):
    redis = servers.Client(redis_port)
    commands = Commands(random.Random(seed)).sequence(1500)
    differential.run(redis, [["FLUSHALL"], *(it for it in commands if "FLUSH" not in it[0])])
    digest, contents = redis.call("DEBUG", "DIGEST"), servers.contents(redis_port, True)
    assert copy(redis_port, port) > 10, "too few keys"
    if difference := differential.compare_states(redis_port, port):
        return difference
    copy(port, redis_port)
    if (redis.call("DEBUG", "DIGEST"), servers.contents(redis_port, True)) != (digest, contents):
        return f"after the way back, {differential.compare_states(redis_port, port)}"
    return None


def check_replies(redis_port, port):
    redis = servers.Client(redis_port)
    [_, (_, payload)] = redis.pipeline([("SET", "k", "v"), ("DUMP", "k")])
    commands = [["FLUSHALL"], ["DUMP", "k"], ["DUMP"], ["RESTORE", "k", 0]]
    for ttl, given in itertools.product([0, 10**13, -1, "x"], [payload, payload[1:], ""]):
        for options in itertools.product(["", *OPTIONS], repeat=2):
            commands.append(["RESTORE", "k", ttl, given, *" ".join(options).split()])
        commands.append(["DEL", "k"])
    for ttl, options in [(0, []), (0, []), (0, ["REPLACE"]), (1, ["REPLACE", "ABSTTL"])]:
        commands += [["WATCH", "k"], ["RESTORE", "k", ttl, payload, *options], ["MULTI"]]
        commands += [["RESTORE", "other", 0, payload], ["GETDEL", "other"], ["EXEC"]]
    replies = [differential.run(it, commands) for it in (redis, servers.Client(port))]
    return differential.compare_replies(commands, *replies)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=4, help="how many seeds")
    seeds = range(parser.parse_args().seeds)
    settings = ["--enable-debug-command", "local", "--sanitize-dump-payload", "yes"]
    redis = servers.redis(*settings, program=current.server())
    with redis as redis_port, servers.Cluster(3) as cluster:
        results = {"replies": check_replies(redis_port, cluster.ports[0])}
        for seed in seeds:
            results[f"seed {seed}"] = check_round_trip(seed, redis_port, cluster.ports[seed % 3])
        cluster.kill_all()
        cluster.start_all()
        results["after a restart"] = differential.compare_states(redis_port, cluster.ports[0])
    failures = [f"FAILED  {name}, {text}" for name, text in results.items() if text]
    print(*failures, f"{len(seeds)} round trips, {len(failures)} differences", sep="\n")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
