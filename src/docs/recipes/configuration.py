from collections.abc import Iterator
from typing import Any

from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry


def watch(host: str, port: int, prefix: str, **options: Any) -> Iterator[dict[bytes, bytes]]:
    r = Redis(host, port, protocol=3, socket_timeout=3, retry=Retry(NoBackoff(), 0), **options)
    feed = r.connection_pool.make_connection()
    feed.send_command("FEED", prefix, "INITIAL", "MARKS", "PROGRESS", 1000)
    feed.read_response()
    config: dict[bytes, bytes] = {}
    while True:
        kind, _, *fields = feed.read_response(push_request=True)
        if kind == b"feed" and fields[1] is not None:
            config[fields[0]] = fields[1]
        elif kind in (b"feed", b"modified"):  # the key is deleted, or is not a string
            config.pop(fields[0], None)
        elif kind in (b"ready", b"end"):
            yield dict(config)
