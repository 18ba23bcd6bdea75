"""The harness, and the contents of a Redis or a cluster in a form that can be compared."""

import re
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))

from harness import (  # noqa: F401
    REDIS,
    ROOT,
    TARGET,
    Client,
    Cluster,
    free_ports,
    redis,
    running,
    wait_for,
    wait_until_writable,
)

# Times, the size of Redis' radix tree, and the fields for features of Redis 8.
IGNORED_STREAM_FIELDS = (b"seen-time", b"idle", b"radix-tree", b"idmp", b"pids", b"iids", b"nacked")


def comparable_stream(fields, with_activity=True):
    """The fields of a reply of XINFO, without times. Only whether there was activity remains."""
    found = {}
    for (_, name), (_, value) in zip(fields[::2], fields[1::2], strict=True):
        if name == b"pending" and isinstance(value, list):
            value = [item[:-2] + item[-1:] for _, item in value]
        elif name in (b"groups", b"consumers") and isinstance(value, list):
            value = [comparable_stream(item, with_activity) for _, item in value]
        elif name in (b"inactive", b"active-time"):
            if not with_activity:
                continue
            value = value >= 0
        if not name.startswith(IGNORED_STREAM_FIELDS):
            found[name] = value
    return found


def comparable_string(string):
    """A HyperLogLog loses its cached count, and its runs of one rank are split into registers."""
    if not string.startswith(b"HYLL"):
        return string
    if string[4] == 0:
        return string[:8] + string[16:]
    runs = re.findall(rb"[\x40-\x7f]?.", string[16:], re.DOTALL)
    split = (it if it[0] < 0x80 else bytes([it[0] & ~3]) * (it[0] % 4 + 1) for it in runs)
    return string[:8] + b"".join(split)


def contents(port, with_activity=False):
    """Every key of every database, with its type, value and whether it expires.

    `with_activity` includes whether each consumer has been active, which needs Redis 7.2.
    """
    readers = {
        b"string": lambda key: ("GET", key),
        b"list": lambda key: ("LRANGE", key, 0, -1),
        b"set": lambda key: ("SMEMBERS", key),
        b"hash": lambda key: ("HGETALL", key),
        b"zset": lambda key: ("ZRANGE", key, 0, -1, "WITHSCORES"),
        b"stream": lambda key: ("XINFO", "STREAM", key, "FULL", "COUNT", 0),
    }
    client, found = Client(port), {}
    for database in range(16):
        keys = [key for _, key in client.pipeline([("SELECT", database), ("KEYS", "*")])[1][1]]
        types = [name for _, name in client.pipeline([("TYPE", key) for key in keys])]
        values = client.pipeline([readers[it](key) for key, it in zip(keys, types, strict=True)])
        deadlines = client.pipeline([("PEXPIRETIME", key) for key in keys])
        for key, name, (_, value), (_, deadline) in zip(
            keys, types, values, deadlines, strict=True
        ):
            if name == b"set":
                value = sorted(value)
            elif name == b"hash":
                value = sorted(zip(value[::2], value[1::2], strict=True))
            elif name == b"zset":
                scores = [float(score) for _, score in value[1::2]]
                value = list(zip(value[::2], scores, strict=True))
            elif name == b"stream":
                value = comparable_stream(value, with_activity)
            elif name == b"string":
                value = comparable_string(value)
            found[database, key] = name, value, deadline
    return found


def expiring_fields(port):
    """Every hash of database 0, with the value and the deadline of each field."""
    client, found = Client(port), {}
    for _, key in client.call("KEYS", "*")[1]:
        if client.call("TYPE", key)[1] != b"hash":
            continue
        words = [word for _, word in client.call("HGETALL", key)[1]]
        times = client.pipeline([("HPEXPIRETIME", key, "FIELDS", 1, it) for it in words[::2]])
        for name, value, (_, [(_, at)]) in zip(words[::2], words[1::2], times, strict=True):
            found.setdefault(key, {})[name] = value, at
    return found
