#!/usr/bin/env python3
"""What a release delivered to many clients within its memory, the new build delivers too.

Each load of a seeded grid runs on a new server. If the new build loses a reply or a message, the
last release gets the same load. The new build must also report no problem for settings it accepts.
"""

import argparse
import contextlib
import itertools
import json
import random
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

import servers
from released import MIB, last_release

SETTINGS = "[limits]\nrequest_deadline_ms = 20000"

# A release counts only below this part of its memory. The rest is the margin that a server keeps.
USABLE = 0.8

# A socket of Linux holds at least this much by default.
SOCKET_BYTES = 2_000_000

RAISED_SETTINGS = [
    "[limits]\nclient_memory_bytes = '512MiB'",
    "[limits]\nreply_bytes = '128MiB'",
    "[limits]\nfeed_history_bytes = '192MiB'",
    "[storage]\nsnapshot_bytes = '512MiB'",
]


@dataclass
class Load:
    command: str
    memory_mib: int
    clients: int
    # The replies or messages for each client, and the size of each.
    depth: int
    size: int
    has_data: bool = False
    # The clients read "at once", after a "pause", or after a "stop" of the server.
    reading: str = "pause"


KNOWN_LOADS = [
    Load("LRANGE", 256, 30, 40, 50_000),
    Load("PUBLISH", 256, 50, 4000, 500, has_data=True),
    Load("LPOP", 256, 5, 1000, 2000, reading="stop"),
    Load("PUBLISH", 256, 20, 3000, 500, reading="stop"),
]


def grid(seed):
    draw = random.Random(seed)
    commands, readings = ["LRANGE", "GET", "LPOP", "PUBLISH"], ["at once", "pause", "stop"]
    for command, has_data, reading in itertools.product(commands, [False, True], readings):
        memory_mib, clients = draw.choice([128, 256]), draw.choice([6, 30, 60, 200])
        part = draw.uniform(0.2, 0.6)
        if command == "LPOP":
            part = 0.03 if has_data else 0.2  # the jobs must fit in the store
        total = min(int(part * memory_mib * MIB / clients), SOCKET_BYTES)
        size = min(draw.choice([400, 2000, 50_000, 700_000]), total)
        yield Load(command, memory_mib, clients, total // size, size, has_data, reading)


def used_mib(process, port):
    """The process and what the kernel holds for its clients."""
    resident = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
    rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
    queues = [it for row in rows if row[1].endswith(f":{port:04X}") for it in row[4].split(":")]
    return int(resident[1] if resident else 0) / 1024 + sum(int(it, 16) for it in queues) / MIB


def call_all(client, commands, size):
    step = max(1, 100_000 // size)
    for at in range(0, len(commands), step):
        replies = client.pipeline(commands[at : at + step])
        assert all(kind != "-" for kind, _ in replies), replies


def prepare(load, admin):
    """Stores the data. Returns the clients' request, and the bytes of each reply or message."""
    if load.has_data:
        keys = range(load.memory_mib * MIB // 4 // 22_000)
        call_all(admin, [("SET", key, bytes(20_000)) for key in keys], 20_000)
    value = b"x" * (200 if load.command == "LRANGE" else load.size)
    bulk, count = b"$%d\r\n%s\r\n" % (len(value), value), load.size // len(value)
    match load.command:
        case "LRANGE":
            admin.call("RPUSH", "k", *[value] * count)
            return ("LRANGE", "k", 0, -1), b"*%d\r\n" % count + bulk * count
        case "GET":
            admin.call("SET", "k", value)
        case "LPOP":
            call_all(admin, [("RPUSH", "k", value)] * load.clients * load.depth, load.size)
        case "PUBLISH":
            return ("PUBLISH", "k", value), b"*3\r\n$7\r\nmessage\r\n$1\r\nk\r\n" + bulk
    return (load.command, "k"), bulk


def deliver(load, cluster):
    """Returns how many replies or messages are missing."""
    admin, received = servers.Client(cluster.ports[0]), []
    request, reply = prepare(load, admin)
    clients = [servers.Client(cluster.ports[0]) for _ in range(load.clients)]
    may_read, expected = threading.Event(), load.clients * load.depth

    def read(client):
        may_read.wait()
        with contextlib.suppress(OSError):
            for _ in range(load.depth):
                if client.input.peek(1)[:1] == b"-" or client.input.read(len(reply)) != reply:
                    return
                received.append(client)

    def executed():
        info = admin.call("INFO", "commandstats")[1].decode()
        return sum(map(int, re.findall(rf"cmdstat_{load.command.lower()}:calls=(\d+)", info)))

    for client in clients:
        # Otherwise the result would depend on how far this host lets the buffer grow.
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
        client.call("SUBSCRIBE" if load.command == "PUBLISH" else "PING", "k")
    readers = [threading.Thread(target=read, args=[it], daemon=True) for it in clients]
    for reader in readers:
        reader.start()
    if load.reading == "at once":
        may_read.set()
    if load.command == "PUBLISH":
        call_all(admin, [request] * load.depth, load.size)
    else:
        for client in clients:
            client.send([request] * load.depth)
    before = None
    while load.reading != "at once" and before != (before := executed()):
        time.sleep(1.5)
    if load.reading == "stop":
        expected = expected if load.command == "PUBLISH" else executed()
        cluster.stop(1, signal.SIGTERM)
    may_read.set()
    for reader in readers:
        reader.join()
    return max(0, expected - len(received))


def run(load, program):
    """Returns the missing replies or messages, and the peak memory in MiB."""
    with servers.Cluster(1, SETTINGS, program, load.memory_mib) as cluster:
        process, is_done = cluster.processes[1], threading.Event()
        samples = [used_mib(process, cluster.ports[0])]

        def sample():
            with contextlib.suppress(OSError):  # the process has ended
                while not is_done.is_set():
                    samples.append(used_mib(process, cluster.ports[0]))
                    is_done.wait(0.1)

        sampler = threading.Thread(target=sample, daemon=True)
        sampler.start()
        missing = deliver(load, cluster)
        # On a host with many sockets, one sample can take longer than a short load.
        is_done.set()
        sampler.join()
        return missing, round(max(samples))


def compare_load(load):
    missing, peak_mib = run(load, None)
    print(f"{load}: {missing} missing, {peak_mib} MiB", flush=True)
    if peak_mib > load.memory_mib:
        yield "the process and its sockets exceed the memory"
    if missing and load in KNOWN_LOADS:
        yield "release 0.1.4 is known to deliver everything"
        return
    if missing:
        name, program = last_release()
        old_missing, old_mib = run(load, program)
        print(f"  {name}: {old_missing} missing, {old_mib} MiB", flush=True)
        if old_missing == 0 and old_mib <= USABLE * load.memory_mib:
            yield f"{name} has delivered everything"


def manual_settings():
    pages = sorted((servers.ROOT / "src/docs").rglob("*.md"))
    pattern = re.compile(r"```toml\n(\[(?:limits|storage)\].*?)```", re.DOTALL)
    found = [it for page in pages for it in pattern.findall(page.read_text())]
    assert len(found) >= 2, found
    return found


def problems(program, settings, memory_mib):
    cluster = servers.Cluster(1, settings, program)
    # The server sees a host of this size, without a cgroup, whatever this machine has.
    meminfo = cluster.config.with_name("meminfo")
    meminfo.write_text(f"MemTotal: {memory_mib << 10} kB\n")
    script = 'mount --bind "$0" /proc/meminfo && mount -t tmpfs none /sys/fs/cgroup && exec "$@"'
    cluster.launcher = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, meminfo]
    with cluster:
        info = servers.Client(cluster.ports[0]).call("INFO", "memory")[1].decode()
        assert f"\nmemory_limit:{memory_mib * MIB}\r" in info, info
        command = [cluster.binary, "status", "--json", "--config", cluster.config]
        report = json.dumps(json.loads(subprocess.run(command, capture_output=True).stdout))
        return set(re.findall(r'"kind": "((?:memory|open)-[a-z]+)"', report))


def compare_settings(settings):
    for memory_mib in [128, 512, 2048, 4096, 6144, 16 << 10, 64 << 10]:
        new = problems(None, settings, memory_mib)
        if new:
            name, program = last_release()
            if added := new - problems(program, settings, memory_mib):
                yield f"{name} does not report {added} for {settings!r} with {memory_mib} MiB"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--known", action="store_true", help="only the loads of past faults")
    options, failures = parser.parse_args(), 0
    checks = [compare_load(it) for it in KNOWN_LOADS]
    if not options.known:
        print(f"seed {options.seed}")
        checks += map(compare_load, grid(options.seed))
        checks += map(compare_settings, ["", *manual_settings(), *RAISED_SETTINGS])
    for failure in itertools.chain(*checks):
        failures += 1
        print(f"FAILED  {failure}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
