from collections.abc import Iterator

from redis import Redis


def lead(r: Redis, key: str, me: str) -> Iterator[int]:
    lease = r.execute_command("LEASE GRANT", 10000)
    try:
        while True:
            r.execute_command("LEASE RENEW", lease)
            if token := r.execute_command("LOCK", key, me, "LEASE", lease, "WAIT", 3000):
                yield token
    finally:
        r.execute_command("LEASE REVOKE", lease)
