"""Runs the recipes of the page "Coordination" on a healthy cluster.

tests/external/failures runs them under failures.
"""

import sqlite3
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

from configuration import watch
from discovery import discover, register
from election import lead
from fenced_lock import run_locked, save
from redis import Redis, exceptions
from report import Report, addresses, same

TIMEOUT_S = 30
POOL = ThreadPoolExecutor()


def connect(server: int) -> Redis:
    host, port = addresses()[server % len(addresses())]
    return Redis(host, port, socket_timeout=None)


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.02)


def wait_for_renewal(r: Redis) -> None:
    lease = r.execute_command("LEASE LIST")[-1]
    wait_until("the lease has aged", lambda: r.execute_command("LEASE TTL", lease) < 8500)
    wait_until("the lease is renewed", lambda: r.execute_command("LEASE TTL", lease) > 9000)


def a_former_holder_is_fenced_off() -> None:
    r, db = connect(0), sqlite3.connect(":memory:")
    db.execute("CREATE TABLE report AS SELECT '' AS text, 0 AS token")

    def outlive_the_lock(token: int) -> None:
        same(save(db, token, "first"), True)
        wait_for_renewal(r)
        r.delete("recipe/lock")
        run_locked(connect(1), "recipe/lock", "b", lambda later: save(db, later, "second"))
        same(save(db, token, "stale"), False)

    run_locked(r, "recipe/lock", "a", outlive_the_lock)
    same(db.execute("SELECT text FROM report").fetchall(), [("second",)])
    same(r.get("recipe/lock"), None)


def the_next_candidate_leads_when_the_leader_leaves() -> None:
    r = connect(1)
    first = lead(connect(0), "recipe/leader", "a")
    token = next(first)
    successor = POOL.submit(lambda: next(lead(r, "recipe/leader", "b")))
    wait_until("it waits", lambda: r.execute_command("INFO", "clients")["blocked_clients"])
    same((next(first), r.get("recipe/leader"), successor.done()), (token, b"a", False))
    del first
    assert successor.result(TIMEOUT_S) > token
    same(r.get("recipe/leader"), None)


def a_leader_gets_no_turn_from_a_late_reply() -> None:
    class Delayed(Redis):
        def execute_command(self, *command, **options):
            reply = super().execute_command(*command, **options)
            if command[0] == "LOCK":
                time.sleep(5)
                super().execute_command("LEASE REVOKE", command[command.index("LEASE") + 1])
            return reply

    try:
        next(lead(Delayed(*addresses()[0]), "recipe/leader", "a"))
    except exceptions.ResponseError as error:
        same(str(error).split()[0], "NOLEASE")
    else:
        raise AssertionError("it leads without a lease")


def the_page_shows_the_helper() -> None:
    docs = Path(__file__).parents[2] / "src/docs"
    assert (docs / "recipes/retrying.py").read_text() in (docs / "use/coordination.md").read_text()


def a_service_is_listed_until_it_stops() -> None:
    r, stop = connect(1), Event()
    service = POOL.submit(register, connect(0), "recipe/api/1", "10.0.0.7", stop)
    try:
        wait_until("it is listed", lambda: discover(r, "recipe/api/") == [b"10.0.0.7"])
        wait_for_renewal(r)
    finally:
        stop.set()
    service.result(TIMEOUT_S)
    same(discover(r, "recipe/api/"), [])


def a_watcher_gets_the_configuration_and_each_change() -> None:
    r, a, b = connect(0), b"recipe/config/a", b"recipe/config/b"
    r.mset({a: "1", b: "two words"})
    host, port = addresses()[-1]
    configs = watch(host, port, "recipe/config/")
    same(next(configs), {a: b"1", b: b"two words"})
    r.delete(b)
    r.set(a, "2")
    r.delete(a)
    same([next(configs) for _ in range(3)], [{a: b"1"}, {a: b"2"}, {}])


if __name__ == "__main__":
    report = Report("recipes")
    for check in (
        a_former_holder_is_fenced_off,
        the_next_candidate_leads_when_the_leader_leaves,
        a_service_is_listed_until_it_stops,
        a_watcher_gets_the_configuration_and_each_change,
        a_leader_gets_no_turn_from_a_late_reply,
        the_page_shows_the_helper,
    ):
        report.check(check.__name__.replace("_", " "), check, ours_only=True)
    report.end()
