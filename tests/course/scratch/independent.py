"""A replicated key-value store, after Figure 2 of the Raft paper.

Two rules keep it simple. A message waits until every record written before it is durable, and so do
the votes and acknowledgements that a server gives itself. A get goes through the log like a set,
which makes it linearizable.
"""

import json
import sys
from collections import deque
from typing import Any

Json = dict[str, Any]

ELECTION_TICKS = range(10, 21)
HEARTBEAT_TICKS = 3
MAX_ENTRIES_PER_MESSAGE = 64


class Server:
    """All the state of one server. A crash replaces it with a new one."""

    def __init__(self, me: int, servers: list[int]) -> None:
        self.me = me
        self.servers = servers
        self.peers = [server for server in servers if server != me]
        self.majority = len(servers) // 2 + 1
        self.random = 0  # Each event brings a new random number.
        self.actions: Json = {}

        # Persistent state. Entry 0 is a sentinel, and an entry without a request is a no-op.
        self.term = 0
        self.voted_for: int | None = None
        self.log: list[Json] = [{"term": 0}]

        # Volatile state.
        self.role = "follower"
        self.ticks_left = 0  # Until a leader's heartbeat, or anyone else's election.
        self.commit_index = 0
        self.values: dict[str, str] = {}
        self.written = 0
        self.durable = 0
        self.outbox: deque[tuple[int, int, Json]] = deque()  # (records needed, to, message)

        # Candidates and leaders only.
        self.votes: set[int] = set()
        self.next_index: dict[int, int] = {}
        self.match_index: dict[int, int] = {}
        self.unanswered: set[int] = set()

    @property
    def last_index(self) -> int:
        return len(self.log) - 1

    # Events

    def on_start(self, disk: list[Json]) -> None:
        for record in disk:
            self.load(record)
        self.written = self.durable = len(disk)
        self.reset_election_timer()

    def on_tick(self) -> None:
        self.ticks_left -= 1
        if self.ticks_left > 0:
            return
        if self.role == "leader":
            self.replicate_to_all()
        else:
            self.start_election()

    def on_message(self, sender: int, message: Json) -> None:
        if message["term"] > self.term:
            self.persist(term=message["term"], voted_for=None)
            self.become_follower()
        if message["term"] < self.term:
            if message["type"] in ("RequestVote", "AppendEntries"):
                self.post(sender, "NewerTerm")  # Only its term matters.
            return
        match message["type"]:
            case "RequestVote":
                self.on_request_vote(sender, message)
            case "Vote" if self.role == "candidate":
                self.on_vote(sender)
            case "AppendEntries":
                self.on_append_entries(sender, message)
            case "Appended" if self.role == "leader":
                self.on_appended(sender, message["index"])
            case "Mismatch" if self.role == "leader":
                self.on_mismatch(sender, message["retry_from"])

    def on_request(self, request: Json) -> None:
        if self.role != "leader":
            self.refuse(request["id"], "not the leader")
            return
        self.unanswered.add(request["id"])
        self.propose({"term": self.term, "request": request})

    def on_durable(self, count: int) -> None:
        self.durable = count

    # Elections (§5.2, §5.4.1)

    def reset_election_timer(self) -> None:
        self.ticks_left = ELECTION_TICKS[self.random % len(ELECTION_TICKS)]

    def become_follower(self) -> None:
        if self.role == "leader":
            self.reset_election_timer()
            for request_id in sorted(self.unanswered):
                self.refuse(request_id, "no longer the leader")
            self.unanswered.clear()
        self.role = "follower"

    def start_election(self) -> None:
        self.role = "candidate"
        self.votes = set()
        self.persist(term=self.term + 1, voted_for=self.me)
        self.reset_election_timer()
        self.post(self.me, "Vote")
        last_term = self.log[-1]["term"]
        for peer in self.peers:
            self.post(peer, "RequestVote", last_term=last_term, last_index=self.last_index)

    def on_request_vote(self, candidate: int, message: Json) -> None:
        theirs = (message["last_term"], message["last_index"])
        ours = (self.log[-1]["term"], self.last_index)
        if self.voted_for is None and theirs >= ours:
            self.persist(term=self.term, voted_for=candidate)
        if self.voted_for == candidate:
            self.reset_election_timer()
            self.post(candidate, "Vote")

    def on_vote(self, voter: int) -> None:
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.role = "leader"
            self.next_index = dict.fromkeys(self.peers, len(self.log))
            self.match_index = dict.fromkeys(self.servers, 0)
            self.propose({"term": self.term})  # The no-op commits earlier terms' entries.

    # Replication (§5.3, §5.4.2)

    def propose(self, entry: Json) -> None:
        self.persist(index=len(self.log), entries=[entry])
        self.post(self.me, "Appended", index=self.last_index)
        self.replicate_to_all()

    def replicate_to_all(self) -> None:
        self.ticks_left = HEARTBEAT_TICKS
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer: int) -> None:
        start = self.next_index[peer]
        self.post(
            peer,
            "AppendEntries",
            prev_index=start - 1,
            prev_term=self.log[start - 1]["term"],
            entries=self.log[start : start + MAX_ENTRIES_PER_MESSAGE],
            commit_index=self.commit_index,
        )

    def on_append_entries(self, leader: int, message: Json) -> None:
        self.become_follower()
        self.reset_election_timer()
        prev_index, entries = message["prev_index"], message["entries"]
        if not self.has_entry(prev_index, message["prev_term"]):
            self.post(leader, "Mismatch", retry_from=self.retry_point(prev_index))
            return
        # Truncate only at a conflict: a delayed message must not remove later entries.
        for offset, entry in enumerate(entries):
            index = prev_index + 1 + offset
            if not self.has_entry(index, entry["term"]):
                self.persist(index=index, entries=entries[offset:])
                break
        matched = prev_index + len(entries)
        self.commit(min(message["commit_index"], matched))
        self.post(leader, "Appended", index=matched)

    def has_entry(self, index: int, term: int) -> bool:
        return index <= self.last_index and self.log[index]["term"] == term

    def retry_point(self, index: int) -> int:
        """After a mismatch at `index`: the end of the log, or the start of the conflicting term."""
        if index > self.last_index:
            return len(self.log)
        while self.log[index - 1]["term"] == self.log[index]["term"]:
            index -= 1
        return index

    def on_appended(self, server: int, index: int) -> None:
        if index <= self.match_index[server]:
            return
        self.match_index[server] = index
        self.next_index[server] = index + 1
        on_majority = sorted(self.match_index.values())[-self.majority]
        if self.log[on_majority]["term"] == self.term:
            self.commit(on_majority)

    def on_mismatch(self, peer: int, retry_from: int) -> None:
        if self.match_index[peer] < retry_from < self.next_index[peer]:
            self.next_index[peer] = retry_from
            self.replicate(peer)

    def commit(self, index: int) -> None:
        while self.commit_index < index:
            self.commit_index += 1
            if request := self.log[self.commit_index].get("request"):
                self.apply(request)

    def apply(self, request: Json) -> None:
        result = None
        if request["op"] == "set":
            self.values[request["key"]] = request["value"]
            self.report_applied(request["id"])
        else:
            result = self.values.get(request["key"])
        if request["id"] in self.unanswered:
            self.unanswered.remove(request["id"])
            self.reply(request["id"], result)

    # Persistence

    def persist(self, **record: Any) -> None:
        """Change the persistent state in memory, and start writing the change."""
        self.load(record)
        self.write(record)
        self.written += 1

    def load(self, record: Json) -> None:
        if "entries" in record:
            self.log[record["index"] :] = record["entries"]
        else:
            self.term, self.voted_for = record["term"], record["voted_for"]

    def post(self, to: int, kind: str, **fields: Any) -> None:
        """Queue a message, to leave when everything written so far is durable."""
        self.outbox.append((self.written, to, {"type": kind, "term": self.term, **fields}))

    def flush_outbox(self) -> None:
        while self.outbox and self.outbox[0][0] <= self.durable:
            _, to, message = self.outbox.popleft()
            if to == self.me:
                self.on_message(self.me, message)
            else:
                self.send(to, message)

    # Answers

    def state(self) -> Json:
        terms = [entry["term"] for entry in self.log[1:]]
        return {"log": terms, "commit_index": self.commit_index, "voted_for": self.voted_for}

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
        server.flush_outbox()
        answer = {"seq": event["seq"], "role": server.role, "term": server.term, **server.actions}
        if has_picture:
            answer["state"] = server.state()
        answers.write(json.dumps(answer) + "\n")
        answers.flush()


if __name__ == "__main__":
    main()
