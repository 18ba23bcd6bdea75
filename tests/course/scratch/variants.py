"""Edits of solution.py: other correct designs, and classic mistakes.

An edit is a pair of the old text, which must occur exactly once, and the new text.
"""

from pathlib import Path

NO_NOOP = ("self.append(None)", "self.broadcast()")
LOG_READS = ('elif request["op"] == "get":', "elif False:")
WHOLE_STATE = ("index = changed_index or len(self.log)", "index = 1")
WHOLE_SUFFIX = ("BATCH_ENTRIES = 2", "BATCH_ENTRIES = 1000")
HOLD = "if self.durable < self.written:"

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
    # As slow as the specification allows: one entry, or one step back, per heartbeat.
    "slow": [
        ("ELECTION_TICKS = 10", "ELECTION_TICKS = 25"),
        ("HEARTBEAT_TICKS = 3", "HEARTBEAT_TICKS = 8"),
        ("BATCH_ENTRIES = 2", "BATCH_ENTRIES = 1"),
        ("index = min(index, len(self.log))", "pass"),
        ("self.replicate(sender)", "pass"),
    ],
}

UP_TO_DATE = 'message["last"] >= self.last()'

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
    "figure-8": ("replication", ('if self.log[index]["term"] == self.term:', "if True:")),
    "no-consistency-check": ("replication", (' and self.log[index]["term"] == prev_term', "")),
    "always-truncate": (
        "replication",
        ("self.commit(min(", "del self.log[index + 1 :]; self.commit(min("),
    ),
    "obey-old-leader": ("replication", ('Entries" if is_current', 'Entries" if True')),
    "match-whole-log": (
        "replication",
        ('max(self.match_index[sender], message["index"])', "len(self.log) - 1"),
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
}


# A no-op hides this mistake, because it puts the voter's log ahead of the other candidate's.
CLEAR_VOTE = ("prev_term, index =", "self.voted_for = None; prev_term, index =")

STYLE_MISTAKES = {
    "solution": SOLUTION_MISTAKES,
    "figure-2": {"heartbeat-clears-vote": ("election", CLEAR_VOTE)},
}


def source(edits):
    text = Path(__file__).with_name("solution.py").read_text()
    for old, new in edits:
        assert text.count(old) == 1, f"solution.py must have exactly one {old!r}"
        text = text.replace(old, new)
    return text
