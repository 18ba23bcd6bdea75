"""A feed through SUBSCRIBE: the initial keys, a change, and resumption on another server."""

import json
from contextlib import closing

from report import same


def expect(messages, kind, key=None, value=None):
    message = json.loads(next(messages))
    same((message["type"], message.get("key"), message.get("value")), (kind, key, value))
    return message["index"]


def check_feed(call, prefix, subscribe):
    """`subscribe(server, channel)` is a generator of the messages."""
    key = prefix + "a"
    call("SET", key, "old")
    with closing(subscribe(0, f"__feed__:INITIAL:{prefix}")) as messages:
        expect(messages, "start")
        expect(messages, "set", key, "old")
        expect(messages, "ready")
        call("SET", key, "new")
        index = expect(messages, "set", key, "new")
    call("DEL", key)
    with closing(subscribe(1, f"__feed__:FROM {index}:{prefix}")) as messages:
        expect(messages, "start")
        expect(messages, "set", key, "new")
        expect(messages, "del", key)
