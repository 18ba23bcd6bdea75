"""The recipes of the page "Coordination" keep their keys while a majority is down."""

import time
from threading import Event, Thread

import redis
import servers
from discovery import register
from election import lead
from fenced_lock import run_locked
from recipes import wait_until
from redis.backoff import NoBackoff
from redis.retry import Retry
from report import Report, same
from retrying import call

OUTAGE_S = 20
# The recipes' TTL, and the time that a holder gets to reconnect.
UNRENEWED_MS = 10000 + 3000


def through_sentinel(ports):
    options = {"socket_timeout": 0.5, "retry": Retry(NoBackoff(), 0)}
    sentinel = redis.Sentinel([("127.0.0.1", port) for port in ports], sentinel_kwargs=options)
    return sentinel.master_for("mymaster", socket_timeout=6)


def live_holders_keep_their_keys():
    never = Event()
    holders = {
        "service": lambda r, key: register(r, key, "address", never),
        "lock": lambda r, key: run_locked(r, key, "me", lambda _: never.wait()),
        "leader": lambda r, key: [time.sleep(1) for _ in lead(r, key, "me")],
    }
    with servers.Cluster(3) as cluster:
        _, port = through_sentinel(cluster.ports).connection_pool.get_master_address()
        clients = {
            "sentinel": lambda: through_sentinel(cluster.ports),
            "direct": lambda: redis.Redis("127.0.0.1", port, socket_timeout=6),
        }
        keys = []
        for name, hold in holders.items():
            for way, connect in clients.items():
                keys.append(f"{name}/{way}")
                Thread(target=hold, args=(connect(), keys[-1]), daemon=True).start()
        r = clients["direct"]()
        wait_until("all hold their keys", lambda: r.dbsize() == len(keys))
        before = {key: call(r, "GETV", key) for key in keys}

        followers = [at for at in range(3) if cluster.ports[at] != port]
        for at in followers:
            cluster.processes[at].kill()
            cluster.processes[at].wait()
        time.sleep(OUTAGE_S)
        for at in followers:
            cluster.processes[at] = cluster.serve(at + 1)
        servers.wait_until_writable(port)

        lease = call(r, "LEASE GRANT", UNRENEWED_MS)
        wait_until("a lease has run out", lambda: call(r, "LEASE TTL", lease) < 0)
        same({key: call(r, "GETV", key) for key in keys}, before)


if __name__ == "__main__":
    report = Report("recipes-outage")
    report.check("live holders keep their keys", live_holders_keep_their_keys)
    report.end()
