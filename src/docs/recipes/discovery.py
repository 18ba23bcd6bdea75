from threading import Event

from redis import Redis


def register(r: Redis, key: str, address: str, stop: Event) -> None:
    lease = r.execute_command("LEASE GRANT", 10000)
    r.execute_command("SET", key, address, "LEASE", lease)
    while not stop.wait(3):
        r.execute_command("LEASE RENEW", lease)
    r.execute_command("LEASE REVOKE", lease)


def discover(r: Redis, prefix: str) -> list[bytes]:
    return list(r.execute_command("PREFIX", prefix)[1::2])
