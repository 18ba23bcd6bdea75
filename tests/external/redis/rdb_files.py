#!/usr/bin/env python3
"""Makes the files of tests/data/formats/rdb with a real server, or checks that a server loads ours.

    rdb_files.py make NAME [SERVER OPTION]...   writes NAME.rdb and NAME.txt
    rdb_files.py load NAME FILE                 checks that FILE holds what NAME.txt describes

REDIS_SERVER names the server. Each line of NAME.txt describes a key as the server's commands show
it. After a tab follows the result of DUMP, in hexadecimal.
"""

import os
import re
import shutil
import struct
import sys
import tempfile
import time
import zlib
from pathlib import Path

import servers

DIRECTORY = servers.ROOT / "tests/data/formats/rdb"

# Low thresholds give every encoding with few elements. The old names work in every version.
SETTINGS = ["--hash-max-ziplist-entries", "40", "--zset-max-ziplist-entries", "40"]
SETTINGS += ["--list-max-ziplist-size", "8", "--list-compress-depth", "1"]
SETTINGS += ["--stream-node-max-entries", "3"]

# The bounds of each width of integer, and strings that only look like integers.
INTEGERS = [0, 12, 13, -1]
INTEGERS += [it for bits in (7, 12, 15, 23, 31, 63) for it in (2**bits - 1, -(2**bits))]
MIXED = [*INTEGERS, "", "007", "-0", "1.5", 2**63, b"\xff\x00\r\n", "x" * 63, "y" * 64]
LONG = ["a" * 126, "b" * 300, "c" * 4095, "d" * 4096, "e" * 16379, "f" * 16400]
# Redis 7.0 and 8.8 pack a string of this length differently, and cannot load each other's form.
DISPUTED = "g" * 16378
SCORES = ["-inf", -1.5, 0, 0.1, 3, 2**53, "1e300", "inf"]


def pairs(firsts, seconds):
    return [word for pair in zip(firsts, seconds, strict=False) for word in pair]


COMMANDS = [
    *(["SET", f"string:{at}", value] for at, value in enumerate([*MIXED, LONG[5]])),
    ["SET", b"\xff\x00 key", "binary"],
    ["SET", 12345, "an integer as a key"],
    ["PEXPIREAT", 12345, 4102444800123],
    ["RPUSH", "list:short", "a", "b"],
    ["RPUSH", "list:mixed", *MIXED],
    ["RPUSH", "list:long", *LONG, DISPUTED, "last"],
    ["SADD", "set:16", -1, 7],
    ["SADD", "set:32", -1, 2**20],
    ["SADD", "set:64", *INTEGERS],
    ["SADD", "set:packed", *MIXED],
    ["SADD", "set:table", LONG[1], 1, "a"],
    ["HSET", "hash:packed", *pairs(MIXED, reversed(MIXED))],
    ["HSET", "hash:table", "long", LONG[1], 1, 2],
    ["ZADD", "zset:packed", *pairs(SCORES, MIXED)],
    ["ZADD", "zset:tree", *pairs(SCORES, [LONG[1], *MIXED])],
    *(["XADD", "stream", f"{at}-{9 - at}", "n", at, "text", MIXED[-at]] for at in range(1, 9)),
    ["XADD", "stream", "9-0", "other", "fields", "other", "twice"],
    ["XGROUP", "CREATE", "stream", "workers", 0],
    ["XGROUP", "CREATE", "stream", "late", "$"],
    ["XREADGROUP", "GROUP", "workers", "ana", "COUNT", 3, "STREAMS", "stream", ">"],
    ["XREADGROUP", "GROUP", "workers", "bob", "COUNT", 2, "STREAMS", "stream", ">"],
    ["XGROUP", "CREATECONSUMER", "stream", "workers", "idle"],
    ["XCLAIM", "stream", "workers", "bob", 0, "1-8", "RETRYCOUNT", 300],
    ["XACK", "stream", "workers", "3-6"],
    ["XDEL", "stream", "2-7", "9-0"],
    ["XADD", "stream:long", "1-1", *pairs(range(6), LONG)],
    ["XADD", "disputed", "1-1", "f", DISPUTED],
    ["XADD", "stream:far", "1-5", "f", "v"],
    ["XADD", "stream:far", f"{2**64 - 1}-{2**64 - 1}", "g", "w"],
    ["XGROUP", "CREATE", "stream:empty", "g", "$", "MKSTREAM"],
]

# What only some servers have. Of the keys `only:…`, this server can store the hashes.
OPTIONAL = [
    [["SELECT", 9], ["SET", "elsewhere", "v"], ["SELECT", 0]],
    [["HSETEX", "only:hash", "PXAT", 4102444800000, "FIELDS", 1, "f", "v"]],
    [["HSETEX", "only:table", "PXAT", 4102444800000, "FIELDS", 1, "f", LONG[1]]],
    [
        ["HSETEX", "hash:kept", "EX", 99, "FIELDS", 1, "f", 1],
        ["HPERSIST", "hash:kept", "FIELDS", 1, "f"],
    ],
    [["VADD", "only:vectors", "VALUES", 2, 1, 0, "a"]],
    [["ARSET", "only:array", 5, "a", 7, 1.5, "a longer string"]],
    [["XADD", "only:producers", "IDMP", "producer", "id", "*", "f", "v"]],
    [
        ["XNACK", "only:released", "g", "FAIL", "IDS", 1, "1-1"],
        ["XADD", "only:released", "1-1", "f", "v"],
        ["XGROUP", "CREATE", "only:released", "g", 0],
        ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "only:released", ">"],
        ["XNACK", "only:released", "g", "FAIL", "IDS", 1, "1-1"],
    ],
    [["SADDEX", "only:members", "PXAT", 4102444800000, "MEMBERS", 2, "a", 1]],
    [["SADDEX", "only:long-members", "PXAT", 4102444800000, "MEMBERS", 1, LONG[1]]],
    [["PHSET", "only:paths", "a/b", "FIELDS", 2, "f", "v", 1, 2]],
    [["BLESS", "SET", "list:short", "NO-EVICT"]],
    [
        ["CONFIG", "SET", "bitmap-default-roaring", "yes"],
        *(["SETBIT", "bitmap", it, 1] for it in (0, 9, 70_000, 70_001)),
        ["SETBIT", "bitmap", 90_000, 0],
    ],
    [
        ["HIMPORT", "PREPARE", "user", "name", "age"],
        ["HIMPORT", "SET", "template:packed", "user", "ana", 31],
        ["HIMPORT", "SET", "template:long", "user", LONG[1], -7],
    ],
    [["FUNCTION", "LOAD", "#!lua name=mine\nredis.register_function('f', function() end)"]],
]


def plain(reply):
    kind, value = reply
    assert kind != "-", value
    return [plain(it) for it in value] if isinstance(value, list) else value


def show(word):
    if not isinstance(word, bytes):
        return str(word)
    if len(word) > 20 or not all(32 < byte < 127 for byte in word) or not word:
        return f"<{len(word)}:{zlib.crc32(word):08x}>"
    return word.decode()


def as_map(fields):
    return dict(zip(fields[::2], fields[1::2], strict=True))


def stream_words(info):
    """Those of its contents, and of its counters if the server has any."""
    words, counters = [info[b"last-generated-id"]], []
    for entry_id, fields in info[b"entries"]:
        words += ["entry", entry_id, *fields]
    if b"entries-added" in info:
        counters += [info[b"entries-added"], info[b"max-deleted-entry-id"]]
    for group in map(as_map, info[b"groups"]):
        words += ["group", group[b"name"], group[b"last-delivered-id"]]
        for consumer in map(as_map, group[b"consumers"]):
            words += ["consumer", consumer[b"name"], consumer[b"seen-time"]]
        for pending in group[b"pending"]:
            words += ["pending", *pending]
        counters += [group[b"entries-read"]] if counters else []
    return words, counters


def bitmap_bytes(call, key):
    """A bitmap of Redis 8.12 is no string, so GET and STRLEN do not read it."""
    found = bytearray()
    while True:
        at = len(found)
        [byte] = call("BITFIELD_RO", key, "GET", "u8", f"#{at}")
        if byte == 0 and call("BITPOS", key, 0, at, at) < 0:
            return bytes(found)
        found.append(byte)


def describe(call, key):
    """One line, and a second for the counters of a stream."""
    kind, counters = call("TYPE", key).decode(), []
    if key.startswith(b"only:") and kind != "hash":
        return ["unsupported"]
    if kind == "string":
        words = [call("GET", key)]
    elif kind == "bitmap":
        kind, words = "string", [bitmap_bytes(call, key)]
    elif kind == "list":
        words = call("LRANGE", key, 0, -1)
    elif kind == "set":
        words = sorted(call("SMEMBERS", key))
    elif kind == "hash":
        words = []
        for name, value in sorted(as_map(call("HGETALL", key)).items()):
            words += [name, value]
            if key.startswith(b"only:"):
                words += call("HPEXPIRETIME", key, "FIELDS", 1, name)
    elif kind == "zset":
        members = sorted(as_map(call("ZRANGE", key, 0, -1, "WITHSCORES")).items())
        words = [it for name, score in members for it in (name, bits(float(score)))]
    else:
        words, counters = stream_words(as_map(call("XINFO", "STREAM", key, "FULL", "COUNT", 0)))
    # Redis 6 has no PEXPIRETIME, so the time is rounded to a minute.
    left_ms = call("PTTL", key)
    expiry = -1 if left_ms < 0 else round((time.time() * 1000 + left_ms) / 60_000)
    lines = [[kind, expiry, *words], *([["counters", *counters]] if counters else [])]
    return [" ".join(map(show, line)) for line in lines]


def bits(score):
    return struct.pack(">d", score).hex()


def listing(client):
    """Each line of the description, with its key's payload."""

    def call(*command):
        return plain(client.call(*command))

    lines = {}
    for database in (0, 9):
        if client.call("SELECT", database)[0] == "-":
            continue
        for key in sorted(call("KEYS", "*")):
            # The fuzzer finds more in a payload that is not compressed.
            for compresses in ("no", "yes"):
                call("CONFIG", "SET", "rdbcompression", compresses)
                if len(payload := call("DUMP", key)) < 1000:
                    break
            call("CONFIG", "SET", "rdbcompression", "yes")
            for line, shown in zip(describe(call, key), [payload.hex(), ""], strict=False):
                lines[f"{database} {show(key)} {line}"] = shown
    return lines


def make(name, *options):
    with tempfile.TemporaryDirectory() as directory:
        [port] = servers.free_ports(1)
        program = os.environ.get("REDIS_SERVER", "redis-server")
        settings = ["--port", str(port), "--bind", "127.0.0.1", "--save", "", "--dir", directory]
        with servers.running([program, *settings, *SETTINGS, *options]):
            if "--cluster-enabled" in options:
                time.sleep(1)
                servers.Client(port).call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            servers.wait_until_writable(port)
            client = servers.Client(port)
            for reply in client.pipeline(COMMANDS):
                plain(reply)
            for first, *rest in OPTIONAL:
                kind, text = client.call(*first)
                if kind != "-" or text.startswith(b"NOGROUP"):
                    for reply in client.pipeline(rest):
                        plain(reply)
            text = "".join(f"{line}\t{payload}\n" for line, payload in listing(client).items())
            (DIRECTORY / f"{name}.txt").write_text(text.replace("\t\n", "\n"))
            plain(client.call("SAVE"))
        shutil.copy(Path(directory) / "dump.rdb", DIRECTORY / f"{name}.rdb")


def load(name, file):
    lines = (DIRECTORY / f"{name}.txt").read_text().splitlines()
    expected = {
        line.split("\t")[0] for line in lines if not re.search(" unsupported| disputed ", line)
    }
    with servers.redis("--dir", Path(file).parent, "--dbfilename", Path(file).name) as port:
        found = set(listing(servers.Client(port)))
    if not any(" counters " in line for line in expected):
        found = {line for line in found if " counters " not in line}
    if found != expected:
        sys.exit(f"missing: {sorted(expected - found)}\nunexpected: {sorted(found - expected)}")


if __name__ == "__main__":
    actions = {"make": make, "load": load}
    if len(sys.argv) < 3 or sys.argv[1] not in actions:
        sys.exit(__doc__)
    actions[sys.argv[1]](*sys.argv[2:])
