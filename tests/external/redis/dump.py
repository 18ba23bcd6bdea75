#!/usr/bin/env python3
"""Copies random keys of every type from Redis to a cluster and back, with DUMP and RESTORE.

The cluster must show what Redis shows, and Redis must end with the DEBUG DIGEST that it had. Both
must also answer alike to invalid arguments and to a WATCH. Hashes whose fields expire also come
from Valkey, which does not accept them in the format of Redis.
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


def check_fields(source_port, target_port):
    """A short and a long hash, whose encodings differ, keep the deadlines of their fields."""
    commands = [("FLUSHALL",)]
    for key, count in (("short", 5), ("long", 700)):
        commands += [("HSET", key, f"f{it}", it) for it in range(count)]
        for field in range(1, count, 2):
            commands.append(("HPEXPIREAT", key, 2**46 - field**4, "FIELDS", 1, f"f{field}"))
    servers.Client(source_port).pipeline(commands)
    expected = servers.expiring_fields(source_port)
    assert expected[b"long"][b"f1"] == (b"1", 2**46 - 1), expected
    copy(source_port, target_port)
    return None if servers.expiring_fields(target_port) == expected else "the fields differ"


def check_deadlines_out_of_range(valkey_port, port):
    """A deadline beyond our limit is lowered, and a field that has expired is left out."""
    valkey, ours = servers.Client(valkey_port), servers.Client(port)
    commands = [("FLUSHALL",), ("HSETEX", "some", "PXAT", 2**62, "FIELDS", 1, "far", 1), ("MULTI",)]
    for key in ("some", "all"):
        commands += [("HSETEX", key, "PX", 100, "FIELDS", 1, "near", 1), ("DUMP", key)]
    [_, (_, some), _, (_, every)] = valkey.pipeline([*commands, ("EXEC",)])[-1][1]
    assert servers.wait_for(lambda: valkey.call("HGET", "all", "near")[1] is None, 30)
    restore = [("FLUSHALL",), ("RESTORE", "some", 0, some), ("RESTORE", "all", 0, every)]
    found = ours.pipeline(restore), servers.expiring_fields(port), ours.call("EXISTS", "all")
    expected = [("+", b"OK")] * 3, {b"some": {b"far": (b"1", 2**46 - 1)}}, (":", 0)
    return None if found == expected else f"{found} instead of {expected}"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=4, help="how many seeds")
    seeds = range(parser.parse_args().seeds)
    settings = ["--enable-debug-command", "local", "--sanitize-dump-payload", "yes"]
    redis = servers.redis(*settings, program=current.server())
    with redis as redis_port, servers.Cluster(3) as cluster:
        results = {"replies": check_replies(redis_port, cluster.ports[0])}
        results["fields from Redis"] = check_fields(redis_port, cluster.ports[0])
        results["fields to Redis"] = check_fields(cluster.ports[0], redis_port)
        with servers.redis(program=current.valkey_server()) as valkey_port:
            results["fields from Valkey"] = check_fields(valkey_port, cluster.ports[0])
            results["out of range"] = check_deadlines_out_of_range(valkey_port, cluster.ports[0])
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
