// What the picture draws. The live page and the replays both turn their data into a `Frame`.

/**
 * A server's Raft state: `ServerState` in `state.rs`.
 * @typedef {object} ServerState
 * @property {number} id
 * @property {'follower' | 'pre-candidate' | 'candidate' | 'leader'} role
 * @property {number} term
 * @property {number | null} voted_for
 * @property {number | null} leader
 * @property {number[]} voters
 * @property {number | null} learner Known only on the leader.
 * @property {{elapsed_ticks: number, timeout_ticks: number} | null} timer The election timer.
 * @property {{index: number, term: number} | null} snapshot The last entry that it covers.
 * @property {Transfer | null} receiving A snapshot that is arriving.
 * @property {number} first_index The first index that is not compacted.
 * @property {number} last_index
 * @property {number} durable_index
 * @property {number} commit_index
 * @property {number} applied_index
 * @property {{term: number, first: number, last: number}[]} terms The log, oldest term first.
 * @property {EntrySummary[]} entries The contents of some entries, or of none.
 * @property {Follower[]} followers Empty except on a leader.
 */

/** @typedef {{stored_bytes: number, total_bytes: number}} Transfer */

/**
 * @typedef {object} EntrySummary
 * @property {number} index
 * @property {number} [first] It stands for a run of internal entries, from here to `index`.
 * @property {'no-op' | 'time' | 'set-up' | 'membership' | 'command'} kind
 * @property {string} text
 * @property {boolean} [is_offending] A violation is about it, so it is marked and kept in view.
 */

/**
 * @typedef {object} Follower
 * @property {number} id
 * @property {number} next_index
 * @property {number} match_index
 * @property {number} heard_ago_ticks
 * @property {Transfer | null} sending A snapshot that it is being sent.
 */

/**
 * `MessageSummary` in `message.rs`.
 * @typedef {object} MessageSummary
 * @property {string} kind Such as `RequestVote`, `Heartbeat`, `AppendEntriesReply` or `Forward`.
 * @property {number | null} term
 * @property {number} entries
 * @property {boolean} is_refusal
 * @property {string} text
 */

/**
 * `Narration` in `narration.rs`.
 * @typedef {object} Narration
 * @property {number | null} server
 * @property {string} topic
 * @property {string} text
 * @property {string | null} tag Such as `AE3`.
 * @property {string | null} section Such as `§5.3`.
 */

/**
 * A line of the timeline. `key` identifies it, and `time` is already formatted.
 * @typedef {Narration & {key: string, time: string}} TimelineEvent
 */

/**
 * - `up`: the state is current.
 * - `paused`: the process is frozen, and the state is what it will resume with.
 * - `crashed`: the process is known not to run.
 * - `starting`: it is recovering, or its disk is empty.
 * - `stale`: it answers, but the state is old.
 * - `unreachable`: nothing is known about it any more.
 * @typedef {'up' | 'paused' | 'crashed' | 'starting' | 'stale' | 'unreachable'} Condition
 */

/**
 * @typedef {object} ServerView
 * @property {number} id
 * @property {Condition} condition
 * @property {ServerState | null} state Unless it is `up`, the last one known.
 * @property {number} age_ms How old that state is.
 * @property {string[]} notes Short labels, such as `disk +100 ms`.
 * @property {StoreView | null} [store] Null if it is withheld. A replay may have none at all.
 */

/**
 * A server's first keys: `StoreView` in `node/ext/dashboard/records/store.rs`.
 * @typedef {object} StoreView
 * @property {number} applied_index The last entry that the keys reflect.
 * @property {number} key_count
 * @property {string} [prefix] All `keys` start with these bytes, which are in hexadecimal.
 * @property {boolean} is_complete No such key lies beyond the limit of `keys`.
 * @property {boolean} is_filtered The keys that the viewer may not read are left out.
 * @property {KeyView[]} keys In the order of their bytes.
 */

/**
 * `kind` is what TYPE returns. A `version` stands for a value that is not shown in full.
 * @typedef {{key: string, kind: string, value: string, version?: number | null}} KeyView
 */

/**
 * One direction of a link that has a fault. Other links are not listed.
 * @typedef {object} LinkView
 * @property {number} from
 * @property {number} to
 * @property {boolean} is_cut
 * @property {string} note A short label, such as `+200 ms`. It may be empty.
 */

/**
 * A message on its way. `progress` runs from 0 to 1. A lost one gets no further than halfway.
 * @typedef {MessageSummary &
 *   {key: string, from: number, to: number, progress: number, is_lost: boolean}} MessageView
 */

/**
 * The cluster at one instant.
 * @typedef {object} Frame
 * @property {ServerView[]} servers In a fixed order.
 * @property {LinkView[]} links
 * @property {MessageView[]} messages
 */

export {};
