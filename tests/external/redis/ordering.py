#!/usr/bin/env python3
"""Runs programs of several connections that do not wait for their replies, on Redis and a cluster.

Each program returns what it has seen. That must be the same on both, with every kind of driver,
unless DIFFERENCES has the cluster's result.
"""

import contextlib
import socket
import struct
import sys

import current
import servers

JOBS, ROUNDS = 200, 60
PUSHES = [("RPUSH", "jobs", number) for number in range(JOBS)]
PUSH_SCRIPT = "return redis.call('RPUSH', KEYS[1], ARGV[1])"

# The settings, and how many idle connections it takes to select the driver.
DRIVERS = {
    "threads": ("", 0),
    "threads without fast paths": ("[tuning]\nfast_paths = false", 0),
    "one poller": ("[tuning]\nclient_threads = 1", 20),
    "four pollers": ("[tuning]\nclient_threads = 4", 20),
}

# src/docs/use/redis.md lists these.
DIFFERENCES = {
    "a_batch_that_takes_something": {"BLPOP": (JOBS, ["job"], 1)},
}


class Session:
    """The connections of one program."""

    def __init__(self, port):
        self.port, self.clients = port, []
        self.admin = self.connect()

    def connect(self):
        self.clients.append(servers.Client(self.port))
        self.clients[-1].call("PING")
        return self.clients[-1]

    def close(self, client):
        client.input.close()
        client.socket.close()

    def send_and_close(self, commands, resets=False):
        """Returns when the server is done with the connection."""
        client = self.connect()
        number = client.call("CLIENT", "ID")[1]
        if resets:
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.send(commands)
        self.close(client)
        assert servers.wait_for(lambda: not self.admin.call("CLIENT", "LIST", "ID", number)[1], 20)

    def block(self, *command):
        client = self.connect()
        client.send([command])
        assert servers.wait_for(
            lambda: b"blocked_clients:1" in self.admin.call("INFO", "clients")[1], 20
        )
        return client

    def values(self, *command):
        return [value.decode() for _, value in self.admin.call(*command)[1]]


def batches_that_are_sent_and_closed(session):
    batches = {
        "plain": PUSHES,
        "after SELECT": [("SELECT", 1), ("SELECT", 0), *PUSHES],
        "with reads": [it for push in PUSHES for it in (("LLEN", "jobs"), push)],
        "with INFO": [it for push in PUSHES for it in (("INFO", "cpu"), push)],
        "transactions": [it for push in PUSHES for it in (("MULTI",), push, ("EXEC",))],
        "scripts": [("EVAL", PUSH_SCRIPT, 1, *push[1:]) for push in PUSHES],
        "scripts with NX, as in BullMQ": [
            ("EVAL", f"redis.call('SET', 'id', 1, 'NX') {PUSH_SCRIPT}", 1, *push[1:])
            for push in PUSHES[:100]  # After a reset, Redis executes only what one read brings.
        ],
        "with QUIT": [*PUSHES, ("QUIT",), ("DEL", "jobs")],
        "before a blocking command": [*PUSHES, ("BLPOP", "none", 0), ("DEL", "jobs")],
    }
    seen = {}
    for name, commands in batches.items():
        for resets in (False, True):
            session.admin.call("DEL", "jobs")
            session.send_and_close(commands, resets)
            seen[name, resets] = session.values("LRANGE", "jobs", 0, -1)
    return seen


def a_batch_that_takes_something(session):
    seen = {}
    for commands in [
        [("LPOP", "other")],
        [("SPOP", "set")],
        [("BLPOP", "other", 0)],
        [("LMOVE", "other", "taken", "LEFT", "LEFT")],
        [("SET", "lock", "me", "NX", "PX", 60000)],
        [("EVAL", "return redis.call('lpop', KEYS[1])", 1, "other")],
        [("MULTI",), ("LPOP", "other"), ("EXEC",)],
    ]:
        setup = [("FLUSHALL",), ("RPUSH", "other", "job"), ("SADD", "set", "job")]
        session.admin.pipeline(setup)
        session.send_and_close([*PUSHES, *commands, ("SET", "later", 1)])
        left = session.values("LRANGE", "other", 0, -1) and session.values("SMEMBERS", "set")
        written = session.admin.call("EXISTS", "lock", "later")[1]
        seen[commands[-1][0]] = session.admin.call("LLEN", "jobs")[1], left, written
    return seen


def short_batches_after_an_unread_reply(session):
    count_a_hit = [("MULTI",), ("SET", "hits", 0, "NX", "EX", 100), ("INCR", "hits"), ("EXEC",)]
    for _ in range(30):
        client = session.connect()
        client.send([("PING",)])
        client.socket.recv(1, socket.MSG_PEEK)
        client.send(count_a_hit)
        session.close(client)
    servers.wait_for(lambda: session.admin.call("GET", "hits")[1] == b"30", 5)
    return session.admin.call("GET", "hits")


def messages_since_subscribe(subscriber, publisher, channel):
    assert subscriber.read()[1][0][1] == b"subscribe"
    publisher.call("PUBLISH", channel, "end")
    messages = list(iter(lambda: subscriber.read()[1][2][1], b"end"))
    subscriber.call("UNSUBSCRIBE", channel)
    return messages


def messages_right_after_subscribe(session):
    subscriber, publisher, missed = session.connect(), session.connect(), 0
    for _ in range(ROUNDS):
        subscriber.send([("SUBSCRIBE", "news")])
        receivers = publisher.call("PUBLISH", "news", "new")[1]
        messages = messages_since_subscribe(subscriber, publisher, "news")
        missed += (receivers, messages) != (1, [b"new"])
    return missed


def a_push_and_a_pop_beside_a_blocked_client(session):
    waiter = session.block("BLPOP", "jobs", 0)
    session.admin.call("RPUSH", "jobs", "job")
    return session.admin.call("LPOP", "jobs"), waiter.read()


def a_closed_batch_beside_a_blocked_client(session):
    waiter = session.block("BLPOP", "jobs", 0)
    session.send_and_close(PUSHES)
    return waiter.read(), session.admin.call("LLEN", "jobs")


def an_entry_that_is_deleted_at_once(session):
    waiter = session.block("XREAD", "BLOCK", 300, "STREAMS", "stream", "$")
    session.admin.pipeline([("XADD", "stream", "1-1", "a", "b"), ("DEL", "stream")])
    return waiter.read()[1]


def an_element_that_is_deleted_at_once(session):
    waiter = session.block("BLPOP", "jobs", 0.3)
    session.admin.pipeline([("RPUSH", "jobs", "job"), ("DEL", "jobs")])
    return waiter.read()[1]


PROGRAMS = [
    batches_that_are_sent_and_closed,
    a_batch_that_takes_something,
    short_batches_after_an_unread_reply,
    messages_right_after_subscribe,
    a_push_and_a_pop_beside_a_blocked_client,
    a_closed_batch_beside_a_blocked_client,
    an_entry_that_is_deleted_at_once,
    an_element_that_is_deleted_at_once,
]


def run(program, port):
    session = Session(port)
    session.admin.call("FLUSHALL")
    with contextlib.ExitStack() as stack:
        stack.callback(lambda: [session.close(it) for it in session.clients])
        return program(session)


def differing(expected, found):
    if isinstance(expected, dict):
        return {key: value for key, value in found.items() if value != expected[key]}
    return found


def main():
    with servers.redis(program=current.server()) as port:
        expected = {program.__name__: run(program, port) for program in PROGRAMS}
    failures = 0
    for name, cases in DIFFERENCES.items():
        failures += sum(expected[name][case] == result for case, result in cases.items())
        expected[name] |= cases
    for number, (driver, (settings, idle_count)) in enumerate(DRIVERS.items()):
        with servers.Cluster(3, settings) as cluster:
            port = cluster.ports[number % 3]
            idle = Session(port)
            for _ in range(idle_count):
                idle.connect()
            for program in PROGRAMS:
                name, found = program.__name__, run(program, port)
                if found != expected[name]:
                    failures += 1
                    print(f"FAILED  {name}, {driver}: {differing(expected[name], found)!s:.400}")
    print(f"{len(PROGRAMS)} programs with {len(DRIVERS)} drivers, {failures} differences")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
