"""Writes with redis-py until it is killed, with the settings that the manual recommends.

`failover.py` starts it, and describes its argument and its output.
"""

import json
import sys
import time

import redis
from redis.backoff import NoBackoff
from redis.cluster import ClusterNode
from redis.retry import Retry

TASK = json.loads(sys.argv[1])
SERVERS = [(server["host"], server["port"]) for server in TASK["servers"]]


def security():
    if not TASK["secure"]:
        return {}
    files = TASK["secure"]
    return {
        "ssl": True,
        "ssl_ca_certs": files["ca"],
        "ssl_certfile": files["cert"],
        "ssl_keyfile": files["key"],
        "password": files["password"],
    }


def through_sentinel():
    sentinel = redis.Sentinel(
        SERVERS,
        sentinel_kwargs={"socket_timeout": 0.5, "retry": Retry(NoBackoff(), 0), **security()},
    )
    client = sentinel.master_for("mymaster", socket_timeout=TASK["timeout_ms"] / 1000, **security())

    def write():
        client.set("python", "x")
        return client.info("server")["tcp_port"]

    return write


def through_cluster():
    client = redis.RedisCluster(startup_nodes=[ClusterNode(*server) for server in SERVERS])

    def write():
        client.set("{python}a", "x")
        assert client.mget("{python}a", "{python}b") == [b"x", None]
        assert client.pipeline().set("c", "y").get("c").execute() == [True, b"y"]
        assert client.memory_usage("c") > 0
        return client.get_node_from_key("c").port

    return write


def main():
    write = through_cluster() if TASK["mode"] == "cluster" else through_sentinel()
    while True:
        try:
            print(write(), flush=True)
        except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
            print(repr(error), flush=True)
        time.sleep(0.02)


main()
