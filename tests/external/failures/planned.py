"""The mode `planned`: counts what each client notices of the operations that an operator plans.

The clients write often, with their default options. No write may be lost or executed twice, and
only a restart may cause an error. ioredis also runs with `failoverDetector`, with which it leaves
by itself, and aborts a transaction that was held back.
"""

import time
from collections import Counter

import workload
from cluster import wait_for
from failures import all_replaced, rolling_restart

FAILOVERS = 8
ROLLING_RESTARTS = 2
# Longer than a client takes to find the new master.
SETTLING_S = 1.5
START_S_MAX = 120
FIGURES = ["writes", "errors", "aborted", "lost", "doubled"]
ABORTED = " error: AbortError: Command aborted due to connection close"


def sentinel_failovers(cluster):
    for _ in range(FAILOVERS):
        cluster.call(cluster.leader() % 3 + 1, "SENTINEL", "FAILOVER", "mymaster")
        time.sleep(SETTLING_S)


def leader_transfers(cluster):
    for _ in range(FAILOVERS):
        cluster.tool("leader", "transfer")
        time.sleep(SETTLING_S)


def rolling_restarts(cluster):
    for _ in range(ROLLING_RESTARTS):
        with rolling_restart(cluster):
            time.sleep(SETTLING_S)


def replacements(cluster):
    with all_replaced(cluster, is_planned=True):
        time.sleep(SETTLING_S)


# With whether a client may see errors, because its server closes the connection.
OPERATIONS = [
    (sentinel_failovers, False),
    (leader_transfers, False),
    (rolling_restarts, True),
    (replacements, True),
]


def count(cluster, writer):
    """The acknowledged writes, the errors, and the lost and the doubled writes so far."""
    acknowledged = set(writer.numbers["ok"])
    stored = Counter(map(int, cluster.call(1, "LRANGE", writer.key, 0, -1)))
    log = writer.log.read_text()
    aborted = log.count(ABORTED) if writer.name == "ioredis-detector" else 0
    return Counter(
        writes=len(acknowledged),
        errors=log.count(" error: ") - aborted,
        aborted=aborted,
        lost=len(acknowledged - set(stored)),
        doubled=sum(times > 1 for times in stored.values()),
    )


def check(cluster):
    """Returns whether a promise is broken."""
    writers = workload.start(cluster, "planned", is_whole=True)

    def stuck(since):
        wait_for(lambda: all(it.has_progressed(since) for it in writers), START_S_MAX)
        return [it for it in writers if not it.has_progressed(since)]

    assert not stuck(0), [it.name for it in stuck(0)]
    has_failed = False
    for operation, may_cause_errors in OPERATIONS:
        before = {it: count(cluster, it) for it in writers}
        operation(cluster)
        stuck_writers = stuck(time.monotonic())
        for writer in writers:
            new = count(cluster, writer) - before[writer]
            is_wrong = new["lost"] or new["doubled"] or new["errors"] and not may_cause_errors
            is_wrong = bool(is_wrong) or writer in stuck_writers
            figures = ", ".join(f"{new[it]} {it}" for it in FIGURES)
            verdict = "FAILED" if is_wrong else "ok    "
            print(f"{verdict}  [planned] {operation.__name__}, {writer.name}: {figures}")
            has_failed |= is_wrong
    return has_failed
