"""Holds a key with the recipe that the argument names. For a lock, a rival waits all the time."""

import copy
import logging
import os
import sys
import threading
import time

from connect import r
from discovery import discover, register
from election import lead
from fenced_lock import run_locked

RECIPE = sys.argv[1]
KEY = f"held/{RECIPE}"
TURN_S_MAX = 5
NEVER = threading.Event()


def fail(reason):
    print(reason, flush=True)
    os._exit(1)


def report_renewals(*command):
    reply = r.execute_command(*command)
    if command[0] == "LEASE RENEW" and is_held.is_set():
        print("ok", flush=True)
    return reply


def hold(client, me, work):
    if RECIPE == "run_locked":
        run_locked(client, KEY, me, lambda _: (work(), NEVER.wait()))
    elif RECIPE == "lead":
        for _ in lead(client, KEY, me):
            work()
            time.sleep(TURN_S_MAX)
    else:
        register(client, KEY, me, NEVER)


logging.basicConfig(level=logging.INFO)
threading.excepthook = lambda it: fail(f"{it.exc_type.__name__}: {it.exc_value}")
is_held, observed = threading.Event(), copy.copy(r)
observed.execute_command = report_renewals
threading.Thread(target=hold, args=[observed, "holder", lambda: None], daemon=True).start()
while discover(r, KEY) != [b"holder"]:
    time.sleep(0.1)
is_held.set()
if RECIPE != "register":
    hold(r, "rival", lambda: fail("the rival has got the lock"))
NEVER.wait()
