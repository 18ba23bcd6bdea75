"""A solution of the exercise `scratch`: Figure 2, with sections 7 and 8."""

import json
import sys
from typing import Any

Json = dict[str, Any]

ELECTION_TICKS = 10
HEARTBEAT_TICKS = 3
BATCH_ENTRIES = 2
COMPACT_BYTES = 5000


class Log:
    """Like a list of all entries. The entry at `start` is the last that the snapshot covers."""

    def __init__(self, start: int, entries: list[Json]) -> None:
        self.start, self.entries = start, entries

    def __len__(self) -> int:
        return self.start + len(self.entries)

    def __getitem__(self, index: int) -> Json:
        return self.entries[index - self.start]

    def since(self, index: int) -> list[Json]:
        return self.entries[index - self.start :]

    def replace(self, index: int, entries: list[Json]) -> None:
        self.entries[index - self.start :] = entries


class Server:
    def __init__(self, me: int, servers: list[int]) -> None:
        self.me = me
        self.peers = [server for server in servers if server != me]
        self.majority = len(servers) // 2 + 1
        self.role = "follower"
        self.term = 0
        self.voted_for: int | None = None
        self.log = Log(0, [{"term": 0}])
        self.snapshot: Json = {}
        self.commit_index = 0
        self.last_applied = 0
        self.keys: dict[str, str] = {}
        self.sessions: Json = {}  # Each client's latest serial number, and the reply to it.
        self.changes = 0  # The sets and appends that have taken effect.
        self.disk_bytes = 0
        self.votes: set[int] = set()
        self.next_index: dict[int, int] = {}
        self.match_index: dict[int, int] = {}
        self.clients: dict[int, int] = {}  # The request that waits for each index.
        self.round = 0  # Numbers the broadcasts, so that a read can wait for a later one.
        self.acked_round: dict[int, int] = {}
        self.reads: list[tuple[int, Json]] = []
        self.written = 0
        self.durable = 0
        self.held: list[tuple[int, int, Json]] = []
        self.ticks_left = 0
        self.random = 0
        self.actions: Json = {}

    def on_start(self, disk: list[Any]) -> None:
        for record in disk:
            self.term = record["term"]
            self.voted_for = record["vote"]
            if "snapshot" in record:
                self.restore(record["snapshot"])
            self.log.replace(record["index"], record["entries"])
        self.disk_bytes = len(json.dumps(disk))
        self.written = self.durable = len(disk)
        self.reset_timer()

    def persist(self, changed_index: int | None = None, **more: Any) -> None:
        index = changed_index or len(self.log)
        record = {"term": self.term, "vote": self.voted_for, "index": index, **more}
        record["entries"] = self.log.since(index)
        self.write(record)
        self.written += 1
        self.disk_bytes += len(json.dumps(record))

    def persist_snapshot(self) -> None:
        # The new record makes those of the same answer unnecessary too.
        self.written -= len(self.actions.pop("write", []))
        self.held = [(min(count, self.written + 1), *rest) for count, *rest in self.held]
        self.actions["replace"], self.disk_bytes = True, 0
        self.persist(self.log.start + 1, snapshot=self.snapshot)

    def compact(self) -> None:
        index = self.last_applied
        if self.disk_bytes > COMPACT_BYTES and index > self.log.start:
            self.snapshot = {
                "last": [self.log[index]["term"], index],
                "keys": dict(self.keys),
                "sessions": dict(self.sessions),
                "changes": self.changes,
            }
            self.log = Log(index, self.log.since(index))
            self.persist_snapshot()

    def restore(self, snapshot: Json) -> None:
        term, index = snapshot["last"]
        self.snapshot, self.log = snapshot, Log(index, [{"term": term}])
        self.keys, self.sessions = dict(snapshot["keys"]), dict(snapshot["sessions"])
        self.commit_index = self.last_applied = index
        self.changes = self.actions["restore"] = snapshot["changes"]

    def post(self, to: int, kind: str, **fields: Any) -> None:
        """Sends a message, possibly to this server, once all earlier writes are durable."""
        message = {"type": kind, "term": self.term, **fields}
        if self.durable < self.written:
            self.held.append((self.written, to, message))
        else:
            self.deliver(to, message)

    def deliver(self, to: int, message: Json) -> None:
        if to == self.me:
            self.on_message(to, message)
        else:
            self.send(to, message)

    def on_durable(self, count: int) -> None:
        self.durable = count
        while self.held and self.held[0][0] <= count:
            _, to, message = self.held.pop(0)
            self.deliver(to, message)

    def reset_timer(self) -> None:
        self.ticks_left = ELECTION_TICKS + self.random % ELECTION_TICKS

    def last(self) -> list[int]:
        return [self.log.entries[-1]["term"], len(self.log) - 1]

    def on_tick(self) -> None:
        self.ticks_left -= 1
        if self.ticks_left > 0:
            return
        if self.role == "leader":
            self.broadcast()
            return
        self.role, self.term, self.voted_for = "candidate", self.term + 1, self.me
        self.votes = set()
        self.persist()
        self.reset_timer()
        for peer in self.peers:
            self.post(peer, "RequestVote", last=self.last())
        self.post(self.me, "RequestVoteReply", granted=True)

    def on_message(self, sender: int, message: Json) -> None:
        if message["term"] > self.term:
            if self.role == "leader":
                self.reset_timer()
            self.role, self.term, self.voted_for = "follower", message["term"], None
            self.persist()
        is_current = message["term"] == self.term
        match message["type"]:
            case "RequestVote":
                self.on_request_vote(sender, message, is_current)
            case "RequestVoteReply" if is_current and self.role == "candidate":
                if message["granted"]:
                    self.votes.add(sender)
                if len(self.votes) >= self.majority:
                    self.become_leader()
            case "AppendEntries" if is_current:
                self.on_append_entries(sender, message)
            case "InstallSnapshot" if is_current:
                self.on_install_snapshot(sender, message)
            case "AppendEntries" | "InstallSnapshot":
                self.post(sender, "StaleTerm")
            case "AppendEntriesReply" if is_current and self.role == "leader":
                self.on_append_reply(sender, message)

    def on_request_vote(self, sender: int, message: Json, is_current: bool) -> None:
        is_free = self.voted_for in (None, sender)
        granted = is_current and is_free and message["last"] >= self.last()
        if granted:
            self.voted_for = sender
            self.persist()
            self.reset_timer()
        self.post(sender, "RequestVoteReply", granted=granted)

    def become_leader(self) -> None:
        self.role, self.reads = "leader", []
        servers = [self.me, *self.peers]
        self.next_index = dict.fromkeys(servers, len(self.log))
        self.match_index = dict.fromkeys(servers, 0)
        self.acked_round = dict.fromkeys(servers, 0)
        self.append(None)

    def append(self, request: Json | None) -> None:
        index = len(self.log)
        self.log.entries.append({"term": self.term, "request": request})
        self.broadcast()
        self.persist(index)
        self.post(self.me, "AppendEntriesReply", success=True, index=index, round=0)

    def broadcast(self) -> None:
        self.ticks_left = HEARTBEAT_TICKS
        self.round += 1
        self.acked_round[self.me] = self.round
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer: int) -> None:
        index = self.next_index[peer]
        if index <= self.log.start:
            self.post(peer, "InstallSnapshot", snapshot=self.snapshot, round=self.round)
            return
        self.post(
            peer,
            "AppendEntries",
            prev=[self.log[index - 1]["term"], index - 1],
            entries=self.log.since(index)[:BATCH_ENTRIES],
            commit=self.commit_index,
            round=self.round,
        )

    def has(self, term: int, index: int) -> bool:
        """What the snapshot covers is committed, so it matches every leader."""
        return index <= self.log.start or index < len(self.log) and self.log[index]["term"] == term

    def on_install_snapshot(self, sender: int, message: Json) -> None:
        self.role = "follower"
        self.reset_timer()
        term, index = message["snapshot"]["last"]
        if not self.has(term, index):
            self.restore(message["snapshot"])
            self.persist_snapshot()
        self.post(sender, "AppendEntriesReply", success=True, index=index, round=message["round"])

    def on_append_entries(self, sender: int, message: Json) -> None:
        self.role = "follower"
        self.reset_timer()
        prev_term, index = message["prev"]
        success = self.has(prev_term, index)
        if success:
            for entry in message["entries"]:
                index += 1
                if not self.has(entry["term"], index):
                    self.log.replace(index, [entry])
                    self.persist(index)
            self.commit(min(message["commit"], index))
        else:
            index = min(index, len(self.log))
        self.post(
            sender, "AppendEntriesReply", success=success, index=index, round=message["round"]
        )

    def on_append_reply(self, sender: int, message: Json) -> None:
        self.acked_round[sender] = max(self.acked_round[sender], message["round"])
        old_next = self.next_index[sender]
        if message["success"]:
            self.match_index[sender] = max(self.match_index[sender], message["index"])
            self.next_index[sender] = self.match_index[sender] + 1
        else:
            self.next_index[sender] = min(old_next, message["index"])
        index = sorted(self.match_index.values())[-self.majority]
        if index > self.commit_index and self.log[index]["term"] == self.term:
            self.commit(index)
        if sender != self.me and old_next != self.next_index[sender] < len(self.log):
            self.replicate(sender)
        self.serve_reads()

    def commit(self, index: int) -> None:
        self.commit_index = max(self.commit_index, index)
        while self.last_applied < self.commit_index:
            self.last_applied += 1
            request = self.log[self.last_applied]["request"]
            client = self.clients.pop(self.last_applied, None)
            if request:
                value = self.execute(request)
                if client == request["id"]:
                    self.reply(client, value)

    def execute(self, request: Json) -> str | None:
        key, value = request["key"], request.get("value")
        if request["op"] == "get":
            return self.keys.get(key)
        if request["op"] == "append":
            client = str(request["client"])
            serial, first_reply = self.sessions.get(client, (0, None))
            if request["serial"] <= serial:
                return first_reply
            value = self.keys.get(key, "") + value
            self.sessions[client] = (request["serial"], value)
        self.keys[key] = value
        self.changes += 1
        self.report_applied(request["id"])
        return value

    def on_request(self, request: Json) -> None:
        if self.role != "leader":
            self.refuse(request["id"], "not the leader")
        elif request["op"] == "get":
            self.broadcast()
            self.reads.append((self.round, request))
            self.serve_reads()
        else:
            self.clients[len(self.log)] = request["id"]
            self.append(request)

    def serve_reads(self) -> None:
        if self.log[self.commit_index]["term"] != self.term:
            return
        confirmed = sorted(self.acked_round.values())[-self.majority]
        while self.reads and self.reads[0][0] <= confirmed:
            _, request = self.reads.pop(0)
            self.reply(request["id"], self.keys.get(request["key"]))

    def state(self) -> Json:
        return {
            "snapshot_index": self.log.start,
            "log": [entry["term"] for entry in self.log.entries[1:]],
            "commit_index": self.commit_index,
            "voted_for": self.voted_for,
        }

    def send(self, to: int, message: Json) -> None:
        self.actions.setdefault("send", []).append({"to": to, "message": message})

    def write(self, record: Any) -> None:
        self.actions.setdefault("write", []).append(record)

    def report_applied(self, request_id: int) -> None:
        self.actions.setdefault("apply", []).append(request_id)

    def reply(self, request_id: int, value: str | None = None) -> None:
        self.actions.setdefault("reply", []).append({"id": request_id, "value": value})

    def refuse(self, request_id: int, error: str) -> None:
        self.actions.setdefault("reply", []).append({"id": request_id, "error": error})


def main() -> None:
    # From here on, print() writes to standard error, so you can debug with it.
    answers, sys.stdout = sys.stdout, sys.stderr
    for line in sys.stdin:
        event = json.loads(line)
        if event["event"] == "start":
            server, has_picture = Server(event["id"], event["servers"]), event["picture"]
        server.random, server.actions = event["random"], {}
        match event["event"]:
            case "start":
                server.on_start(event["disk"])
            case "tick":
                server.on_tick()
            case "message":
                server.on_message(event["from"], event["message"])
            case "request":
                server.on_request(event["request"])
            case "durable":
                server.on_durable(event["count"])
        server.compact()
        answer = {"seq": event["seq"], "role": server.role, "term": server.term, **server.actions}
        if has_picture:
            answer["state"] = server.state()
        answers.write(json.dumps(answer) + "\n")
        answers.flush()


if __name__ == "__main__":
    main()
