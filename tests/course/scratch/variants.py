"""Edits of solution.py: other correct designs, and classic mistakes.

An edit is a pair of the old text, which must occur exactly once, and the new text.
"""

from pathlib import Path

NO_NOOP = ("self.append(None)", "self.broadcast()")
LOG_READS = ('elif request["op"] == "get":', "elif False:")
WHOLE_STATE = ("index = changed_index or len(self.log)", "index = self.log.start + 1")
WHOLE_SUFFIX = ("BATCH_ENTRIES = 2", "BATCH_ENTRIES = 1000")
HOLD = "if self.durable < self.written:"
NO_SNAPSHOTS = ("server.compact()", "pass")
# Sections 9.6 and 4.2.3 of the dissertation. A follower with a leader ignores all candidates.
PRE_VOTE = [
    ("self.ticks_left = 0", "self.ticks_left, self.silence, self.polls = 0, 99, set()"),
    ("self.ticks_left -= 1", "self.ticks_left -= 1; self.silence += 1"),
    (
        '        self.role, self.term, self.voted_for = "candidate"',
        """\
        self.polls = set()
        self.reset_timer()
        for server in [*self.peers, self.me]:
            self.post(server, "PreVote", last=self.last())

    def campaign(self):
        self.polls = set()
        self.role, self.term, self.voted_for = "candidate\"""",
    ),
    (
        '        if message["term"] > self.term:',
        """\
        is_led = self.role == "leader" or self.silence < ELECTION_TICKS
        if message["type"] in ("PreVote", "RequestVote") and is_led:
            return
        if message["type"] == "PreVote":
            return self.post(sender, "PreVoteReply", granted=self.last() <= message["last"])
        if message["type"] == "PreVoteReply" and message["term"] <= self.term:
            self.polls |= {sender} if message["granted"] and not is_led else set()
            return len(self.polls) >= self.majority and self.campaign()
        if "round" in message and message["term"] >= self.term:
            self.silence, self.polls = 0, set()
        if message["term"] > self.term:""",
    ),
]
# A request promises nothing, so it may leave before the sender's write is durable.
SEND_WHILE_SYNCING = (
    '"term": self.term, **fields}',
    '"term": self.term, **fields}\n'
    '        if kind in ("RequestVote", "AppendEntries"):\n'
    "            return self.send(to, message)",
)
WAIT_FOR_OWN_VOTE = ("if len(self.votes)", "if self.me in self.votes and len(self.votes)")
MAP_ORDER = [
    ("import sys", "import random\nimport sys"),
    (
        "server.random, server.actions",
        "random.shuffle(server.peers); server.random, server.actions",
    ),
]

INSTALL = """\
        if not self.has(term, index):
            self.restore(message["snapshot"])
"""


def install(when, keeps_suffix):
    """Installs a snapshot even if the log has its last entry, as rule 6 of Figure 13 allows."""
    new = f"""\
        if {when}:
            suffix = self.log.since(index + 1) if {keeps_suffix} else []
            self.restore(message["snapshot"])
            self.log.entries += suffix
"""
    return INSTALL, new


IS_NEW, MATCHES = "index > self.commit_index", "self.has(term, index)"
# A correct follower never loses what it has acknowledged.
TRUST_ACKS = (
    'min(old_next, message["index"])',
    'max(self.match_index[sender] + 1, min(old_next, message["index"]))',
)

PIPELINE = [
    WHOLE_SUFFIX,
    (
        "index = self.next_index[peer]",
        "index = self.next_index[peer]; self.next_index[peer] = len(self.log)",
    ),
    ("= self.match_index[sender] + 1", "= max(old_next, self.match_index[sender] + 1)"),
]


def install_after_a_write(when):
    """Stores a snapshot first, and loads it when that write is durable."""
    new = f"""\
        if not self.has(term, index):
            self.persist()
            return self.post(self.me, "Stored", sender=sender, message=message)
        self.on_stored(sender, message, False)

    def on_stored(self, sender, message, is_stored):
        term, index = message["snapshot"]["last"]
        if is_stored and {when}:
            self.restore(message["snapshot"])
"""
    reply = 'self.post(sender, "AppendEntriesReply", success=True, index=index, round=message['
    case = '            case "RequestVote":'
    stored = 'self.on_stored(message["sender"], message["message"], True)'
    return [
        (INSTALL, new),
        (reply, f'message["term"] == self.term and {reply}'),
        (case, f'            case "Stored":\n                {stored}\n{case}'),
    ]


STYLES = {
    "solution": [],
    "figure-2": [
        NO_NOOP,
        LOG_READS,
        ("self.replicate(sender)\n        self.serve_reads()", "self.replicate(sender)"),
        WHOLE_STATE,
        WHOLE_SUFFIX,
        ("ELECTION_TICKS = 10", "ELECTION_TICKS = 15"),
        (
            "self.broadcast()\n        self.persist(index)",
            "self.persist(index)\n        self.broadcast()",
        ),
    ],
    "pre-vote": [*PRE_VOTE, SEND_WHILE_SYNCING, WAIT_FOR_OWN_VOTE, *MAP_ORDER],
    "figure-13": [
        install(IS_NEW, MATCHES),
        TRUST_ACKS,
        (
            "self.disk_bytes > COMPACT_BYTES and index > self.log.start",
            "index > self.log.start + 3 * (self.disk_bytes < 9000)",
        ),
    ],
    "pipelined": PIPELINE,
    "slow-install": install_after_a_write(f"not {MATCHES}"),
    # As slow as the specification allows: one entry, or one step back, per heartbeat.
    "slow": [
        ("ELECTION_TICKS = 10", "ELECTION_TICKS = 25"),
        ("HEARTBEAT_TICKS = 3", "HEARTBEAT_TICKS = 8"),
        ("BATCH_ENTRIES = 2", "BATCH_ENTRIES = 1"),
        ("index = min(index, len(self.log))", "pass"),
        ("self.replicate(sender)", "pass"),
    ],
}

REPLY = 'self.post(\n            sender, "AppendEntriesReply", success=success'
# Section 5.3: a follower rejects all of its uncommitted entries of the conflicting term at once.
BACK_UP_BY_TERM = (
    REPLY,
    "while not success and self.commit_index + 1 < index < len(self.log) and (\n"
    '            self.log[index - 1]["term"] == self.log[index]["term"]):\n'
    "            index -= 1\n"
    "        " + REPLY,
)
BATCHES = [1, 8, 16, 64, 1000]


def constants(batch, backs_up_by_term):
    """The edits for the size of a batch, and for the way in which a leader backs up."""
    size = ("BATCH_ENTRIES = 2", f"BATCH_ENTRIES = {batch}")
    return [size, BACK_UP_BY_TERM] if backs_up_by_term else [size]


UP_TO_DATE = 'message["last"] >= self.last()'
CLEAR_VOTE = ("prev_term, index =", "self.voted_for = None; prev_term, index =")

# The stage that must fail, and the edits.
MISTAKES = {
    "vote-twice": ("election", ("self.voted_for in (None, sender)", "True")),
    "count-duplicate-votes": ("election", ("votes.add(sender)", "votes.add(len(self.votes))")),
    "count-old-votes": ("election", ('VoteReply" if is_current and', 'VoteReply" if')),
    "keep-votes": ("election", ("self.votes = set()", "pass")),
    "half-is-a-majority": ("election", ("len(servers) // 2 + 1", "(len(servers) + 1) // 2")),
    "wait-for-all": ("election", ("len(servers) // 2 + 1", "len(servers)")),
    "fixed-timeout": ("election", (" + self.random % ELECTION_TICKS", "")),
    "heartbeat-keeps-timer": ("election", ("self.reset_timer()\n        prev_term", "prev_term")),
    "no-election-restriction": ("replication", (UP_TO_DATE, "True")),
    "longest-log-wins": ("replication", (UP_TO_DATE, 'message["last"][1] >= self.last()[1]')),
    "figure-8": ("replication", (' and self.log[index]["term"] == self.term', "")),
    "no-consistency-check": (
        "replication",
        ("self.has(prev_term, index)", "index < len(self.log)"),
    ),
    "always-truncate": (
        "replication",
        ("self.commit(min(", "self.log.replace(index + 1, []); self.commit(min("),
    ),
    "obey-old-leader": ("replication", ('Entries" if is_current', 'Entries" if True')),
    "match-whole-log": (
        "replication",
        ('max(self.match_index[sender], message["index"])', "len(self.log) - 1"),
    ),
    "count-old-acks": (
        "replication",
        (
            'EntriesReply" if is_current and',
            'EntriesReply" if message["index"] < len(self.log) and',
        ),
    ),
    "keep-match-index": (
        "replication",
        (
            "match_index = dict.fromkeys(servers, 0)",
            "match_index = dict.fromkeys(servers, 0) | self.match_index",
        ),
        ("index > self.commit_index", "len(self.log) > index > self.commit_index"),
        ("self.match_index[sender] + 1", 'message["index"] + 1'),
    ),
    "heartbeat-clears-vote": ("election", CLEAR_VOTE),
    "vote-not-written": ("persistence", ("= sender\n            self.persist()", "= sender")),
    "idle-without-a-log": (
        "persistence",
        ('record["entries"] = self.log.since(index)', 'record["entries"] = []'),
        ('if self.role != "leader":', 'if self.role != "leader" or self.round < 40:'),
    ),
    "reply-by-index": ("replication", ('if client == request["id"]:', "if client:")),
    "vote-before-fsync": ("persistence", (HOLD, HOLD[:-1] + ' and kind != "RequestVoteReply":')),
    "ack-before-fsync": (
        "persistence",
        (HOLD, HOLD[:-1] + ' and (kind != "AppendEntriesReply" or to == self.me):'),
    ),
    "forget-vote": ("persistence", ('self.voted_for = record["vote"]', "pass")),
    "forget-term": ("persistence", ('self.term = record["term"]', "pass")),
    "follower-reads": (
        "reads",
        (
            'if self.role != "leader":',
            'if self.role == "follower" and request["op"] == "get":\n'
            '            self.reply(request["id"], self.keys.get(request["key"]))\n'
            '        elif self.role != "leader":',
        ),
    ),
}

# These need a part of the solution that the style figure-2 does not have.
SOLUTION_MISTAKES = {
    "lead-before-own-vote": (
        "persistence",
        SEND_WHILE_SYNCING,
        ("self.votes = set()", "self.votes = {self.me}"),
    ),
    "lead-without-own-vote": ("persistence", SEND_WHILE_SYNCING),
    "commit-beyond-match": (
        "replication",
        ('"commit"], index)', '"commit"], len(self.log) - 1)'),
        ("index = min(index, len(self.log))", "index = 1"),  # Harmless on its own.
    ),
    "leader-counts-memory": ("persistence", (HOLD, HOLD[:-1] + " and to != self.me:")),
    "read-without-round": ("reads", (" and self.reads[0][0] <= confirmed", "")),
    "read-with-old-round": ("reads", ("append((self.round,", "append((self.round - 1,")),
    "read-before-noop": ("reads", ('self.log[self.commit_index]["term"] != self.term', "False")),
    "read-waits-forever": ("reads", NO_NOOP),
    "detect-retries-on-arrival": (
        "retries",
        ('request["serial"] <= serial', "False"),
        (
            'elif request["op"] == "get":',
            'elif (last := self.sessions.get(str(request.get("client"))))'
            ' and request["serial"] <= last[0]:\n'
            '            self.reply(request["id"], last[1])\n'
            '        elif request["op"] == "get":',
        ),
    ),
    "detect-only-the-last-serial": ("retries", ("<= serial", "== serial")),
    "one-session-for-all": ("retries", ('str(request["client"])', '"all"')),
    "retry-gets-current-value": ("retries", ("return first_reply", "return self.keys[key]")),
    "write-term-only-with-vote": (
        "persistence",
        ('= record["term"]', '= record["term"] if record["vote"] else self.term'),
    ),
}

SAVE = "snapshot=self.snapshot)"
LAST_TERM = 'self.log.entries[-1]["term"]'
PERSIST_WITHOUT_VOTE = 'self.persist_snapshot(); self.actions["write"][0]["vote"] = None'
SNAPSHOT_MISTAKES = {
    "never-compact": [NO_SNAPSHOTS],
    "never-send-a-snapshot": [('peer, "InstallSnapshot"', 'peer, "Nothing"')],
    "snapshot-without-sessions": [("dict(self.sessions)", "{}")],
    "snapshot-without-x": [("dict(self.keys)", '{"y": self.keys.get("y")}')],
    "snapshot-without-y": [("dict(self.keys)", '{**self.keys, "y": None}')],
    "snapshot-shares-keys": [("dict(self.keys)", "self.keys")],
    "snapshot-without-vote": [(SAVE, "vote=None, " + SAVE)],
    "compaction-forgets-vote": [("self.snapshot = {", "self.voted_for = None; self.snapshot = {")],
    # This leader sends all entries at once, so a follower that has heard from it refuses the other
    # candidates of its term anyway. Only a snapshot right after the vote shows the mistake.
    "own-snapshot-without-vote": [
        ("[:BATCH_ENTRIES]", ""),
        ("))\n            self.persist_snapshot()", "))\n            " + PERSIST_WITHOUT_VOTE),
    ],
    "snapshot-without-term": [(SAVE, 'term=self.snapshot["last"][0], ' + SAVE)],
    "snapshot-has-current-term": [('[self.log[index]["term"], index]', "[self.term, index]")],
    "compact-drops-later-entries": [("persist(self.log.start + 1,", "persist(None,")],
    "empty-log-has-no-term": [(LAST_TERM, LAST_TERM + " * (len(self.log.entries) > 1)")],
    "last-index-is-a-position": [("len(self.log) - 1]", "len(self.log.entries) - 1]")],
    "append-below-the-snapshot": [
        ("index <= self.log.start or index <", "self.log.start <= index <"),
        (
            "index = min(index, len(self.log))",
            "index = min(index, len(self.log)); "
            "self.log.replace(max(index, self.commit_index + 1), [])",
        ),
    ],
    "install-an-old-snapshot": [install("True", "False")],
    "install-over-applied": [install("index > self.log.start", MATCHES)],
    "install-drops-suffix": [install(IS_NEW, "False")],
    "install-twice": [install(f"index == self.commit_index or not {MATCHES}", "False")],
    "install-ignores-conflicts": [install("index >= len(self.log)", "False")],
    "install-keeps-old-keys": [('dict(snapshot["keys"])', 'snapshot["keys"] | self.keys')],
    "install-keeps-old-sessions": [
        ('dict(snapshot["sessions"])', 'snapshot["sessions"] | self.sessions')
    ],
    "install-from-old-leader": [
        ('Snapshot" if is_current:', 'Snapshot":\n                self.term = message["term"]'),
    ],
    "install-acks-whole-log": [
        # The first two edits are harmless on their own.
        ("index = min(index, len(self.log))", "index = self.commit_index + 1"),
        ('[sender], message["index"])', '[sender], min(message["index"], len(self.log) - 1))'),
        ('True, index=index, round=message["', 'True, index=self.last()[1], round=message["'),
    ],
    "slow-install-drops-later-entries": install_after_a_write(IS_NEW),
    "append-the-first-entries-after-a-snapshot": [
        (
            "if success:",
            'self.log.entries += message["entries"] * (index == 0 < self.log.start)\n'
            "        if success:",
        ),
    ],
    # The follower skips the entries that its snapshot covers, unless they begin the log.
    "first-entries-follow-the-snapshot": [
        (
            "if success:",
            'first = message["entries"] if index == 0 < self.log.start else []\n'
            "        for at, entry in enumerate(first, self.log.start + 1):\n"
            '            if not self.has(entry["term"], at):\n'
            "                self.log.replace(at, [entry])\n"
            "                self.persist(at)\n"
            "        if success:",
        ),
    ],
    "install-only-in-memory": [('"])\n            self.persist_snapshot()', '"])')],
    "install-acked-before-fsync": [
        TRUST_ACKS,
        (
            INSTALL,
            INSTALL
            + '            self.post(sender, "AppendEntriesReply", '
            + "success=True, index=index, round=0)\n",
        ),
    ],
}
MISTAKES |= {name: ("snapshots", *edits) for name, edits in SNAPSHOT_MISTAKES.items()}

# After its first snapshot to a follower, a leader only keeps that follower from campaigning.
SOLUTION_MISTAKES["send-a-snapshot-only-once"] = (
    "snapshots",
    ("self.ticks_left = 0", "self.ticks_left, self.sent = 0, set()"),
    (
        'self.post(peer, "InstallSnapshot",',
        'kind = "Idle" if (self.term, peer) in self.sent else "InstallSnapshot"\n'
        "            self.sent.add((self.term, peer))\n"
        "            self.post(peer, kind,",
    ),
    (
        'match message["type"]:',
        'match message["type"]:\n            case "Idle": self.reset_timer()',
    ),
)

SOLUTION_MISTAKES["repeated-snapshot-acked-before-fsync"] = (
    "snapshots",
    TRUST_ACKS,
    (
        INSTALL,
        """\
        if self.has(term, index):
            reply = {"type": "AppendEntriesReply", "term": self.term, "success": True}
            return self.send(sender, {**reply, "index": index, "round": 0})
"""
        + INSTALL,
    ),
)

SOLUTION_MISTAKES["append-the-last-entry-of-the-snapshot"] = (
    "snapshots",
    # The first edit is harmless on its own.
    (
        "self.log.since(index))",
        '[{**self.log[index], "request": None}, *self.log.since(index + 1)])',
    ),
    ("if index <= self.log.start:", "if index < self.log.start:"),
)

STYLE_MISTAKES = {"solution": SOLUTION_MISTAKES, "figure-2": {}, "pre-vote": {}}

# With PreVote, a follower that times out too early does not disturb its leader.
HARMLESS = {("pre-vote", "heartbeat-keeps-timer")}
# That style writes its whole log in any case.
HARMLESS |= {("figure-2", "compact-drops-later-entries")}

# A message with all missing entries has the leader's no-op, and reaches every conflict.
HARMLESS_BATCHES = {("figure-8", 1000), ("commit-beyond-match", 1000)}
# A follower with only one unacknowledged entry has none behind the snapshot that it is sent.
HARMLESS_BATCHES |= {("install-drops-suffix", 1), ("slow-install-drops-later-entries", 1)}
# A leader that backs up entry by entry stops exactly at the conflict.
BY_TERM_MISTAKES = {
    "commit-beyond-the-batch": (
        "replication",
        ('"commit"], index)', '"commit"], len(self.log) - 1)'),
    )
}

# What the step that the report marks has changed, and the rule that it has broken.
CAUSES = {
    "vote-twice": ("votes for", "withdraws its vote"),
    "no-election-restriction": ("votes for", "less up-to-date"),
    "vote-before-fsync": ("becomes leader", "durable votes"),
    "forget-vote": ("restarts", "without its vote"),
    "idle-without-a-log": ("drops entr", "restarts without its entry"),
    "always-truncate": ("drops entr", "does not conflict"),
    "no-consistency-check": ("appends entr", "does not match"),
    "commit-beyond-match": ("commits entr", "no leader has committed"),
    "count-old-acks": ("commits entr", "durable on 2 of 5"),
    "ack-before-fsync": ("commits entr", r"n\d replied before writing it"),
    "figure-8": ("commits entr", "of an earlier term"),
    "read-without-round": ("answers request", "when the request was sent"),
    "retry-gets-current-value": ("answers request", "when the request took effect"),
    "read-waits-forever": ("get", "never serves this request"),
    "snapshot-without-y": ("restores a snapshot", "a key or a saved reply is wrong"),
    "snapshot-without-sessions": ("restores a snapshot", "repeats or skips a request"),
    "snapshot-without-vote": ("restarts", "without its vote"),
    "empty-log-has-no-term": ("votes for", "less up-to-date"),
    "install-over-applied": ("restores a snapshot", "goes back from entry"),
    "install-drops-suffix": ("drops entr", "Figure 13"),
}


# Edits of the Go skeleton that solve the stage `election`.
GO_ELECTION = [
    ("type Server struct {", "type Server struct {\nticksLeft, votedFor int\nvotes map[int]bool"),
    (
        "onStart(disk []Record) {}",
        """onStart(disk []Record) { s.resetTimer() }

        func (s *Server) resetTimer() { s.ticksLeft = 10 + s.random%10 }

        func (s *Server) broadcast(kind string) {
            for _, id := range s.servers {
                if id != s.me {
                    s.send(id, Message{kind, s.term})
                }
            }
        }

        func (s *Server) countVote(from int) {
            if s.votes[from] = true; len(s.votes) > len(s.servers)/2 {
                s.role, s.ticksLeft = "leader", 0
            }
        }""",
    ),
    (
        "onTick() {}",
        """onTick() {
            if s.ticksLeft--; s.ticksLeft > 0 {
                return
            }
            if s.role == "leader" {
                s.ticksLeft = 3
                s.broadcast("Heartbeat")
                return
            }
            s.role, s.term, s.votedFor, s.votes = "candidate", s.term+1, s.me, map[int]bool{}
            s.resetTimer()
            s.broadcast("RequestVote")
            s.countVote(s.me)
        }""",
    ),
    (
        "onMessage(from int, message Message) {}",
        """onMessage(from int, message Message) {
            if message.Term > s.term {
                s.role, s.term, s.votedFor = "follower", message.Term, 0
                s.resetTimer()
            }
            switch {
            case message.Term < s.term:
                s.send(from, Message{"StaleTerm", s.term})
            case message.Type == "Heartbeat":
                s.role = "follower"
                s.resetTimer()
            case message.Type == "RequestVote" && (s.votedFor == 0 || s.votedFor == from):
                s.votedFor = from
                s.resetTimer()
                s.send(from, Message{"Vote", s.term})
            case message.Type == "Vote" && s.role == "candidate":
                s.countVote(from)
            }
        }""",
    ),
]


def edited(text, edits):
    for old, new in edits:
        assert text.count(old) == 1, f"the program must have exactly one {old!r}"
        text = text.replace(old, new)
    return text


def source(edits):
    return edited(Path(__file__).with_name("solution.py").read_text(), edits)
