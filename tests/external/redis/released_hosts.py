#!/usr/bin/env python3
"""With a slow disk or many cores, a request is about as fast as with the last release.

A machine with few cores and a fast disk hides it if a request waits for another client's sync, or
wakes every thread. Preloaded libraries stand in for the other hosts.
"""

import collections
import contextlib
import itertools
import multiprocessing
import select
import subprocess
import sys
import tempfile
import time

import servers
from released import last_release

HOSTS = {"syncs of 5 ms": "redis/slow_disk.c", "16 cores": "laptop/cores.c"}
REQUESTS = [("GET", "page"), ("SET", "page", 1), ("PUBLISH", "news", 1)]

# What another client sends for each of its tasks. The last one follows the subscriptions, because
# their cost must end with them.
NEIGHBOURS = {
    "alone": lambda task: [],
    "beside writes": lambda task: [("SET", task, 1), ("DEL", task - 5)],
    "beside subscriptions": lambda task: [("SUBSCRIBE", task), ("UNSUBSCRIBE", task - 5)],
    "after subscriptions": lambda task: [],
}
TASKS_PER_SECOND = 200

# Enough connections for every polling thread.
CONNECTIONS = 40
ROUNDS, ROUND_SECONDS = 7, 0.1
SLOWDOWN_MAX = 2


def send_tasks(port, commands):
    client, start = servers.Client(port), time.monotonic()
    for task in itertools.count():
        client.send(commands(task))
        while select.select([client.socket], [], [], 0)[0] and client.socket.recv(1 << 16):
            pass
        time.sleep(max(0, start + task / TASKS_PER_SECOND - time.monotonic()))


@contextlib.contextmanager
def neighbour(port, commands):
    process = multiprocessing.get_context("fork").Process(target=send_tasks, args=[port, commands])
    process.start()
    try:
        yield
        assert process.is_alive()
    finally:
        process.kill()
        process.join()


def mean_seconds(pool, request):
    """Not the median: a client that waits for a sync sends few requests meanwhile."""
    start = time.monotonic()
    for count, client in enumerate(itertools.cycle(pool), 1):
        reply = client.call(*request)
        assert reply[0] != "-", reply
        if (seconds := time.monotonic() - start) >= ROUND_SECONDS:
            return seconds / count


@contextlib.contextmanager
def serving(program, library):
    """Yields the port, and a pool of connections."""
    cluster = servers.Cluster(1, program=program)
    cluster.launcher = ["env", f"LD_PRELOAD={library}"]
    with cluster:
        yield cluster.ports[0], [servers.Client(cluster.ports[0]) for _ in range(CONNECTIONS)]


def measure(library):
    """The best round of each step and build. The builds take turns, in case the machine is busy."""
    results = collections.defaultdict(dict)
    with contextlib.ExitStack() as stack:
        programs = [("now", None), last_release()]
        builds = {name: stack.enter_context(serving(it, library)) for name, it in programs}
        for case, _, name in itertools.product(NEIGHBOURS, range(ROUNDS), builds):
            port, pool = builds[name]
            with neighbour(port, NEIGHBOURS[case]):
                for request in REQUESTS:
                    best, seconds = results[f"{request[0]} {case}"], mean_seconds(pool, request)
                    best[name] = min(seconds, best.get(name, seconds))
    return results


def compare(host, library):
    failures = 0
    for step, seconds in measure(library).items():
        new, name = seconds.pop("now"), min(seconds, key=seconds.get)
        is_slow = new > SLOWDOWN_MAX * seconds[name]
        failures += is_slow
        result = f"{host}, {step}: {new * 1e6:.0f} us, and {seconds[name] * 1e6:.0f} us with {name}"
        print(f"FAILED  {result}" if is_slow else result, flush=True)
    return failures


def main():
    failures = 0
    for host, source in HOSTS.items():
        with tempfile.TemporaryDirectory() as directory:
            library, source = f"{directory}/host.so", servers.ROOT / "tests/external" / source
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
            failures += compare(host, library)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
