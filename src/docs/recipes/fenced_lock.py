from collections.abc import Callable
from sqlite3 import Connection
from threading import Event, Thread
from redis import Redis
from retrying import call


def run_locked(r: Redis, key: str, me: str, work: Callable[[int], object]) -> None:
    lease, done = call(r, "LEASE GRANT", 10000), Event()

    def renew() -> None:
        while not done.wait(3):
            call(r, "LEASE RENEW", lease)

    Thread(target=renew, daemon=True).start()
    try:
        work(call(r, "LOCK", key, me, "LEASE", lease, "WAIT", 0))
    finally:
        done.set()
        call(r, "LEASE REVOKE", lease)


def save(db: Connection, token: int, text: str) -> bool:
    sql = "UPDATE report SET text = ?, token = ? WHERE token <= ?"
    return db.execute(sql, (text, token, token)).rowcount == 1
