"""Writes with redis-py."""

import itertools
import os
import time

import redis
from connect import client

for number in itertools.count():
    try:
        client.rpush(os.environ["WRITER_KEY"], number)
        if isinstance(client, redis.RedisCluster):  # it has its own ways to route these
            client.set("{python}a", "x")
            assert client.mget("{python}a", "{python}b") == [b"x", None]
            assert client.pipeline().set("c", "y").get("c").execute() == [True, b"y"]
            assert client.memory_usage("c") > 0
        print("ok", number, flush=True)
    except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
        print("error:", repr(error), flush=True)
    time.sleep(int(os.environ["WRITER_INTERVAL_MS"]) / 1000)
