from threading import Event

from redis import Redis
from retrying import call


def register(r: Redis, key: str, address: str, stop: Event) -> None:
    lease = call(r, "LEASE GRANT", 10000)
    call(r, "SET", key, address, "LEASE", lease)
    while not stop.wait(3):
        call(r, "LEASE RENEW", lease)
    call(r, "LEASE REVOKE", lease)


def discover(r: Redis, prefix: str) -> list[bytes]:
    return list(call(r, "PREFIX", prefix)[1::2])
