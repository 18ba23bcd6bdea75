from collections.abc import Iterator

from redis import Connection


def watch(host: str, port: int, prefix: str) -> Iterator[dict[bytes, bytes]]:
    feed = Connection(host=host, port=port, protocol=3, socket_timeout=10)
    feed.send_command("FEED", prefix, "INITIAL", "PROGRESS", 1000)
    feed.read_response()
    config: dict[bytes, bytes] = {}
    is_ready = False
    while True:
        match feed.read_response(push_request=True):
            case [b"feed", _, key, None]:
                config.pop(key, None)
            case [b"feed", _, key, value]:
                config[key] = value
            case [b"ready", _]:
                is_ready = True
            case _:
                continue
        if is_ready:
            yield dict(config)
