"""A Raft server. EXERCISE.md describes the events and the answers."""

from __future__ import annotations

import json
import sys
from typing import Any

Json = dict[str, Any]


class Server:
    """Keep all state in this object. A crash replaces it with a new one."""

    def __init__(self, me: int, servers: list[int]) -> None:
        self.me = me
        self.peers = [server for server in servers if server != me]
        self.role = "follower"
        self.term = 0
        self.random = 0  # Each event brings a new random number.
        self.actions: Json = {}

    def on_start(self, disk: list[Any]) -> None:
        """TODO: start the election timer. For `persistence`, recover from the records."""

    def on_tick(self) -> None:
        """TODO: start an election, or send heartbeats, when it is time."""

    def on_message(self, sender: int, message: Json) -> None:
        """TODO: handle the messages that you have designed."""

    def on_request(self, request: Json) -> None:
        """TODO: serve a set for `replication`, and a get for `reads`."""
        self.refuse(request["id"], "not the leader")

    def on_durable(self, count: int) -> None:
        """TODO: for `persistence`, do what had to wait for the first `count` records."""

    def state(self) -> Json:
        """TODO: with this, the report can name your first mistake. `log` has each entry's term."""
        return {"log": [], "commit_index": 0, "voted_for": None}

    def send(self, to: int, message: Json) -> None:
        self.actions.setdefault("send", []).append({"to": to, "message": message})

    def write(self, record: Any) -> None:
        self.actions.setdefault("write", []).append(record)

    def report_applied(self, request_id: int) -> None:
        self.actions.setdefault("apply", []).append(request_id)

    def replace_disk(self, record: Any) -> None:
        """For `snapshots`. Only the records of this answer remain on the disk."""
        self.write(record)
        self.actions["replace"] = True

    def report_restored(self, count: int) -> None:
        """For `snapshots`. The keys are now the result of the first `count` sets and appends."""
        self.actions["restore"] = count

    def reply(self, request_id: int, value: str | None = None) -> None:
        self.actions.setdefault("reply", []).append({"id": request_id, "value": value})

    def refuse(self, request_id: int, error: str) -> None:
        self.actions.setdefault("reply", []).append({"id": request_id, "error": error})


def main() -> None:
    # From here on, print() writes to standard error, so you can debug with it.
    answers, sys.stdout = sys.stdout, sys.stderr
    for line in sys.stdin:
        event = json.loads(line)
        kind = event["event"]
        if kind == "start":
            server, has_picture = Server(event["id"], event["servers"]), event["picture"]
        server.random, server.actions = event["random"], {}
        if kind == "start":
            server.on_start(event["disk"])
        elif kind == "tick":
            server.on_tick()
        elif kind == "message":
            server.on_message(event["from"], event["message"])
        elif kind == "request":
            server.on_request(event["request"])
        elif kind == "durable":
            server.on_durable(event["count"])
        answer = {"seq": event["seq"], "role": server.role, "term": server.term, **server.actions}
        if has_picture:
            answer["state"] = server.state()
        answers.write(json.dumps(answer) + "\n")
        answers.flush()


if __name__ == "__main__":
    main()
