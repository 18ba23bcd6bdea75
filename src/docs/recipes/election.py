from collections.abc import Iterator
from time import monotonic

from redis import Redis
from retrying import call


def lead(r: Redis, key: str, me: str) -> Iterator[int]:
    lease = call(r, "LEASE GRANT", 10000)
    try:
        while True:
            renewed_at = monotonic()
            call(r, "LEASE RENEW", lease)
            token = call(r, "LOCK", key, me, "LEASE", lease, "WAIT", 1000)
            if token and monotonic() - renewed_at < 4:  # the lease must outlast the turn
                yield token
    finally:
        call(r, "LEASE REVOKE", lease)
