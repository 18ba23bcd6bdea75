"""Writes with redis-py."""

import time

import redis
from connect import client

while True:
    try:
        client.set("{python}a", "x")
        if isinstance(client, redis.RedisCluster):  # it has its own ways to route these
            assert client.mget("{python}a", "{python}b") == [b"x", None]
            assert client.pipeline().set("c", "y").get("c").execute() == [True, b"y"]
            assert client.memory_usage("c") > 0
        print("ok", flush=True)
    except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
        print(repr(error), flush=True)
    time.sleep(0.5)
