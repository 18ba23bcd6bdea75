"""Like slow_start.js, for redis-py. The first argument is the protocol instead of the package."""

import asyncio
import contextlib
import sys
import time

import redis
import redis.asyncio

protocol, port, *password = sys.argv[1:]
options = {
    "host": "127.0.0.1",
    "port": int(port),
    "password": "".join(password) or None,
    "protocol": int(protocol),
    "db": 1,
    "client_name": "early",
    "socket_timeout": 2,
    "retry": None,
}
client = redis.Redis(**options)
assert client.info()["loading"] == 1
for request in (client.ping, lambda: asyncio.run(redis.asyncio.Redis(**options).get("key"))):
    with contextlib.suppress(redis.BusyLoadingError):
        sys.exit(f"a starting server has replied {request()}")
print("waiting", flush=True)
while True:
    with contextlib.suppress(redis.BusyLoadingError):
        sys.exit(not client.set("key", "value"))
    time.sleep(0.1)
