from collections.abc import Iterator

from redis import Connection


def watch(host: str, port: int, prefix: str) -> Iterator[dict[bytes, bytes]]:
    feed = Connection(host=host, port=port, protocol=3, socket_timeout=10)
    feed.send_command("FEED", prefix, "INITIAL", "PROGRESS", 1000)
    feed.read_response()
    config: dict[bytes, bytes] = {}
    is_ready = False
    while True:
        kind, *fields = feed.read_response(push_request=True)
        if kind == b"feed":
            _, key, value = fields
            if value is None:
                config.pop(key, None)
            else:
                config[key] = value
        elif kind == b"ready":
            is_ready = True
        else:
            continue
        if is_ready:
            yield dict(config)
