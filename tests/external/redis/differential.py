#!/usr/bin/env python3
"""Sends the same random commands to Redis and to a cluster, and compares replies and final state.

Each seed uses one protocol version and one server. After the last, the state is compared once more
after all servers have been killed and have restarted from a snapshot and their logs.

With --valkey, the commands are those that only Valkey has, and Valkey takes the place of Redis.
"""

import argparse
import random
import re
import sys
import urllib.request

import current
import database_rights
import function_commands
import servers
from commands import TEMPLATES, VALKEY_TEMPLATES, Commands

PIPELINE = 200

UNORDERED = {"KEYS", "HKEYS", "HVALS", "SMEMBERS", "SINTER", "SUNION", "SDIFF", "SPOP"}
UNORDERED |= {"SRANDMEMBER", "SSCAN", "HRANDFIELD", "ZRANDMEMBER"}
UNORDERED_PAIRS = {"HGETALL", "HSCAN", "ZSCAN"}

# Valkey's wording of an error, and Redis' wording, which is ours.
VALKEY_ERRORS = {
    "member .* does not exist": "could not decode requested zset member",
    "BYRADIUS, BYBOX and BYPOLYGON": "BYRADIUS and BYBOX",
}


def normalize(command, reply):
    """Removes what Redis leaves open: the order within a set, the sign of a zero, and times."""
    name, (kind, contents) = command[0], reply
    if kind == "-":
        # Our errors are UTF-8, also where they quote a binary name: see src/docs/use/redis.md.
        text = contents.decode(errors="replace")
        for valkey, redis in VALKEY_ERRORS.items():
            text = re.sub(valkey, redis, text)
        return kind, text.encode()
    if name == "GEOPOS" or "WITHCOORD" in command:
        # Redis sometimes prints a digit more than the number needs. Valkey prints 17 decimals.
        positions = contents if name == "GEOPOS" else [details[-1] for _, details in contents]
        decimals = 9 if "BYPOLYGON" in command else 30
        for numbers in filter(None, (numbers for _, numbers in positions)):
            numbers[:] = [(kind, round(float(it), decimals)) for kind, it in numbers]
    if command[:2] == ["ZRANGE", "distances"]:
        words = [word for it in contents for word in (it[1] if it[0] == "*" else [it])]
        return kind, list(
            zip(words[::2], (f"{float(it):.7e}" for _, it in words[1::2]), strict=True)
        )
    if name.startswith("Z"):
        kind, contents = without_negative_zero(reply)
    if not isinstance(contents, list):
        return kind, contents
    if name == "FUNCTION" and command[1] == "LIST":
        return kind, sorted(contents, key=repr)
    if name in ("HTTL", "HPTTL"):
        # The two servers run one after the other, so only the magnitude is the same.
        return kind, [(it, left if left < 0 else f"{left:.1e}") for it, left in contents]
    if name == "XINFO" and command[1] == "STREAM":
        return kind, servers.comparable_stream(contents)
    if name == "XINFO":
        return kind, [(it[0], servers.comparable_stream(it[1])) for it in contents]
    if name == "XPENDING" and len(command) > 3:
        return kind, [item[:2] + item[3:] for _, item in contents]
    items = contents[1][1] if name.endswith("SCAN") else contents
    if name == "ZSCAN" and command[-1] != "NOSCORES":
        # Only here does Redis still print 17 digits, if the set is large.
        items[1::2] = [(kind, float(score)) for kind, score in items[1::2]]
    has_pairs = "RAND" in name and str(command[-1]).startswith("WITH")
    if name.endswith("SCAN") and command[-1] in ("NOVALUES", "NOSCORES"):
        items.sort()
    elif name in UNORDERED_PAIRS or has_pairs and items and items[0][0] != "*":
        items[:] = sorted(zip(items[::2], items[1::2], strict=True))
    elif name in UNORDERED:
        items.sort()
    return kind, contents


def without_negative_zero(reply):
    """We store -0 as 0."""
    kind, contents = reply
    if isinstance(contents, list):
        return kind, [without_negative_zero(item) for item in contents]
    if contents == b"-0":
        return kind, b"0"
    return reply


def run(client, commands, pipeline=PIPELINE):
    """The normalized replies. Those in the reply to EXEC are normalized for their commands."""
    replies, queued = [], []
    for start in range(0, len(commands), pipeline):
        replies += client.pipeline(commands[start : start + pipeline])
    for position, (command, reply) in enumerate(zip(commands, replies, strict=True)):
        if command[0] == "MULTI":
            queued = []
        elif reply == ("+", b"QUEUED"):
            queued.append(command)
        elif command[0] == "EXEC" and isinstance(reply[1], list):
            replies[position] = "*", list(map(normalize, queued, reply[1]))
        else:
            replies[position] = normalize(command, reply)
    return replies


def show(value):
    text = repr(value)
    return text if len(text) <= 300 else f"{text[:300]}…"


def compare_replies(commands, expected, found):
    for position, replies in enumerate(zip(expected, found, strict=True)):
        if replies[0] != replies[1]:
            earlier = [f"    {show(it)}" for it in commands[max(0, position - 6) : position + 1]]
            lines = [f"command {position}, the last of these:", *earlier]
            return "\n".join([*lines, f"  Redis {show(replies[0])}", f"  ours  {show(replies[1])}"])
    return None


def state(port):
    """The contents, the absolute deadlines of the fields of each hash, and the libraries."""
    found, client = servers.contents(port, with_activity=True), servers.Client(port)
    for (database, key), (kind, pairs, _) in list(found.items()):
        if kind == b"hash" and key != b"timed":
            fields = [field for (_, field), _ in pairs]
            read = ("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
            found[database, key] += (client.pipeline([("SELECT", database), read])[1],)
    found[-1, b"libraries"] = run(client, [["FUNCTION", "LIST", "WITHCODE"]])
    return found


def compare_states(redis_port, port):
    expected, found = state(redis_port), state(port)
    for key in sorted(expected.keys() | found.keys()):
        if expected.get(key) != found.get(key):
            return f"key {key}:\n  Redis {show(expected.get(key))}\n  ours  {show(found.get(key))}"
    return None


def check_seed(seed, templates, length, redis_port, port):
    commands = [["FLUSHALL"], *Commands(random.Random(seed), templates).sequence(length)]
    if templates is TEMPLATES:
        commands += function_commands.sequence(random.Random(seed), length // 10)
    else:
        commands += database_rights.sequence(random.Random(seed), length // 5)
    protocol = 2 + seed % 2
    expected = run(servers.Client(redis_port, protocol), commands)
    half = len(commands) // 2
    while commands[half - 1][0] != "EXEC" and half < len(commands):
        half += 1
    client = servers.Client(port, protocol)
    found = run(client, commands[:half])
    client.call("RAFT", "SNAPSHOT")
    found += run(client, commands[half:])
    return compare_replies(commands, expected, found) or compare_states(redis_port, port)


def holds_no_pops(http_port):
    with urllib.request.urlopen(f"http://127.0.0.1:{http_port}/metrics") as response:
        return b"\nraft_server_pops_held 0\n" in response.read()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=6, help="how many seeds")
    parser.add_argument("--commands", type=int, default=3000, help="commands per seed")
    parser.add_argument("--valkey", action="store_true", help="compare with Valkey")
    arguments = parser.parse_args()
    program = current.valkey_server() if arguments.valkey else current.server()
    templates = VALKEY_TEMPLATES if arguments.valkey else TEMPLATES
    failures = 0
    cluster = servers.Cluster(3, has_http=True)
    with servers.redis(program=program) as redis_port, cluster:
        for seed in range(arguments.seed, arguments.seed + arguments.seeds):
            port = cluster.ports[seed % 3]
            difference = check_seed(seed, templates, arguments.commands, redis_port, port)
            if difference:
                failures += 1
                print(f"FAILED  seed {seed}, {difference}", flush=True)
        # A kill repeats the pops that have not been confirmed yet.
        assert servers.wait_for(lambda: all(map(holds_no_pops, cluster.http_ports)), 5)
        cluster.kill_all()
        cluster.start_all()
        for port in cluster.ports:
            if not failures and (difference := compare_states(redis_port, port)):
                failures += 1
                print(f"FAILED  after a restart, {difference}")
    print(f"{arguments.seeds} seeds of {arguments.commands} commands, {failures} differences")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
