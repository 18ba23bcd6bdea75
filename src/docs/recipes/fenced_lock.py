from collections.abc import Callable
from sqlite3 import Connection
from threading import Event, Thread

from redis import Redis


def run_locked(r: Redis, key: str, me: str, work: Callable[[int], object]) -> None:
    lease, done = r.execute_command("LEASE GRANT", 10000), Event()

    def renew() -> None:
        while not done.wait(3):
            r.execute_command("LEASE RENEW", lease)

    Thread(target=renew, daemon=True).start()
    try:
        work(r.execute_command("LOCK", key, me, "LEASE", lease, "WAIT", 0))
    finally:
        done.set()
        r.execute_command("LEASE REVOKE", lease)


def save(db: Connection, token: int, text: str) -> bool:
    sql = "UPDATE report SET text = ?, token = ? WHERE token <= ?"
    return db.execute(sql, (text, token, token)).rowcount == 1
