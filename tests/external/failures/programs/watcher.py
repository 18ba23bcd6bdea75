"""Watches two keys that always change together. The argument has the ports and the options."""

import itertools
import json
import sys
import threading
import time

import redis
from configuration import watch
from connect import r
from retrying import call


def write(number):
    call(r, "MSET", "config/host", number, "config/password", number)


def keep_writing():
    for number in itertools.count(1):
        write(number)
        time.sleep(0.5)


ports, options = json.loads(sys.argv[1])
write(0)
threading.Thread(target=keep_writing, daemon=True).start()
previous = None
for port in itertools.cycle(ports):
    try:
        for config in watch("127.0.0.1", port, "config/", **options):
            assert config[b"config/host"] == config[b"config/password"], config
            if config != previous:
                print("ok", flush=True)
            previous = config
    except redis.RedisError as error:
        print(repr(error), flush=True)
    time.sleep(0.2)
