"""The failures. Each is a context in which the programs must resume, and is repaired at its end."""

import signal
import subprocess
import time
from contextlib import contextmanager
from functools import partial

OUTAGE_S = 20


@contextmanager
def killed(cluster, place):
    cluster.stop(place)
    yield
    cluster.start(place)


@contextmanager
def frozen(cluster, place):
    """The kernel still accepts connections, and answers keepalive probes."""
    cluster.send_signal(place, signal.SIGSTOP)
    yield
    cluster.send_signal(place, signal.SIGCONT)


@contextmanager
def cut_off(cluster, place):
    cluster.call(place, "FAULT", "ISOLATE", place)
    yield
    cluster.call(place, "FAULT", "HEAL")


@contextmanager
def silent(cluster, place):
    """Like a loss of power: no reply and no reset, until the host has started again."""
    ports = set(cluster.ports(place).values())
    rules = f"type filter hook input priority 0; tcp dport {ports} drop; tcp sport {ports} drop;"
    subprocess.run(["nft", f"table ip silent {{ chain input {{ {rules} }}; }}"], check=True)
    # A killed server would close the connections that it has opened to its peers.
    cluster.send_signal(place, signal.SIGSTOP)
    yield
    cluster.stop(place)
    subprocess.run(["nft", "delete table ip silent"], check=True)
    cluster.start(place)


@contextmanager
def hung_disk(cluster, place):
    cluster.call(place, "FAULT", "DISK", 60000)
    yield
    cluster.call(place % 3 + 1, "FAULT", "HEAL")


@contextmanager
def removed(cluster, place):
    """The removed server keeps running."""
    cluster.tool("member", "remove", place)
    yield
    cluster.stop(place)
    cluster.start_with_empty_disk(place)
    cluster.tool("member", "add", place, "--wait")


@contextmanager
def majority_down(cluster):
    """The leader remains, so its clients get errors and not only closed connections.

    Yields the length of the outage, which includes the time that the servers take to start.
    """
    leader = cluster.leader()
    followers = set(cluster.places) - {leader}
    since = time.monotonic()
    for place in followers:
        cluster.stop(place)
    time.sleep(OUTAGE_S)
    for place in followers:
        cluster.start(place)
    cluster.wait_until_writable(leader)
    yield time.monotonic() - since


@contextmanager
def rolling_restart(cluster):
    for place in cluster.places:
        cluster.stop(place, signal.SIGTERM)
        cluster.start(place)
        cluster.wait_until_ready()
    yield


@contextmanager
def all_replaced(cluster, is_planned=False):
    """The new members have new ids and empty disks, at the addresses that the clients know."""
    for place in cluster.places:
        cluster.stop(place, signal.SIGTERM if is_planned else signal.SIGKILL)
        cluster.start_with_empty_disk(place)
        cluster.tool("member", "replace", place, "--wait")
        cluster.wait_until_ready()
    yield


def at_leader(failure, cluster):
    return failure(cluster, cluster.leader())


def at_follower(failure, cluster):
    """Picks a follower that has clients: many stay with a former leader."""
    place = cluster.leader()
    cluster.tool("leader", "transfer")
    return failure(cluster, place)


FAILURES = {
    f"{role}-{failure.__name__.replace('_', '-')}": partial(at, failure)
    for role, at in [("leader", at_leader), ("follower", at_follower)]
    for failure in [silent, frozen, killed, cut_off, hung_disk, removed]
} | {it.__name__.replace("_", "-"): it for it in [majority_down, rolling_restart, all_replaced]}
