//! Explains each of the simulator's properties: what it means, or why it matters if its name
//! already gives the meaning.

/// The simulator's name for a panic.
pub(super) const ASSERTION: &str = "Server assertion";

const MEANINGS: &[(&str, &str)] = &[
    ("Election Safety", "at most one server becomes the leader of a term (Figure 3)."),
    ("Leader Append-Only", "a leader never removes or replaces its own entries (Figure 3)."),
    ("Log Matching", "logs that share an entry are identical up to it (Figure 3)."),
    ("Leader Completeness", "every later leader has each committed entry (Figure 3)."),
    ("State Machine Safety", "no two servers apply different entries at one index (Figure 3)."),
    ("Linearizability", "each request seems to take effect at one moment before its reply."),
    ("Liveness", "once the faults stop, the cluster elects a leader and serves every client."),
    (ASSERTION, "the core has panicked, or found one of its own invariants broken."),
    ("A leader has a majority of votes", "with fewer, another server can win the same term."),
    ("A server adopts a higher term", "that is how a deposed leader learns of its successor."),
    ("A new term resets what was valid only in the old term", "the next leader has another log."),
    ("A server without a leader campaigns", "otherwise a failed leader is never replaced."),
    ("An election waits for its timeout", "an early one deposes a leader that works."),
    ("Heartbeats are acknowledged immediately", "the leader counts the acks to stay in office."),
    ("A vote is durable before it is sent", "after a crash, the server could vote again."),
    ("An entry is durable before it is acknowledged", "the leader counts it towards a majority."),
    ("A committed entry is durable on a majority", "otherwise a leader without it can be elected."),
    ("A read index covers all earlier commits", "otherwise the read can miss a completed write."),
    ("A received snapshot is intact", "the follower's file equals the leader's, byte by byte."),
    ("Compaction keeps what a follower needs", "each entry is in the log or in a snapshot."),
    ("Queues are bounded", "no message or disk write exceeds its limit in bytes."),
    ("A vote goes to the first candidate that is up-to-date", "each server has one vote per term."),
    ("A follower accepts entries exactly where the logs match", "Log Matching rests on that."),
    ("A follower is sent the log from its next index on", "otherwise it cannot catch up."),
    ("A leader tracks what its followers report", "it commits and retries by that."),
];

pub(super) fn meaning(property: &str) -> Option<&'static str> {
    MEANINGS.iter().find(|(name, _)| *name == property).map(|(_, meaning)| *meaning)
}

/// The property behind a violation. The core's assertions name theirs in the message.
pub(super) fn violated<'a>(property: &'a str, detail: &str) -> &'a str {
    let detail = detail.to_lowercase();
    let named = MEANINGS.iter().find(|(name, _)| detail.contains(&name.to_lowercase()));
    named.filter(|_| property == ASSERTION).map_or(property, |(name, _)| name)
}
