// The JSON of `/api/session` and `/api/cluster`. `node/dashboard/` produces it.

/** @typedef {import('../shared/types.js').Condition} Condition */
/** @typedef {import('../shared/types.js').MessageSummary} MessageSummary */
/** @typedef {import('../shared/types.js').Narration} Narration */
/** @typedef {import('../shared/types.js').ServerState} ServerState */
/** @typedef {import('../panels/charts-sample.js').Sample} Sample */

/**
 * `GET /api/session`.
 * @typedef {object} Session
 * @property {string} cluster The cluster's name.
 * @property {number} server The id of the server that answers.
 * @property {boolean} needs_login
 * @property {string | null} user
 * @property {string | null} error Why the credentials were refused.
 * @property {{id: number, http: string | null}[]} [servers] Where the servers have their pages.
 */

/**
 * `GET /api/cluster?after=CURSOR[&history=1][&local=1][&prefix=HEX]`.
 * @typedef {object} ClusterReport
 * @property {string} cluster The cluster's name.
 * @property {number} server The id of the server that answers.
 * @property {string} cursor The `after` of the next request, to any server. It is safe in a URL.
 * @property {ServerEntry[]} servers In the order of their places in `cluster.toml`.
 */

/**
 * @typedef {object} ServerEntry
 * @property {number} id
 * @property {string | null} http Its HTTP address, as `host:port`.
 * @property {string} client Its client address.
 * @property {Condition} condition
 * @property {string | null} problem Why it is not `up`, such as `the connection was refused`.
 * @property {Report | null} report Null if it is `crashed`, `starting` or `unreachable`.
 */

/**
 * @typedef {object} Problem
 * @property {string} kind
 * @property {'notice' | 'warning' | 'error'} severity
 * @property {string} what
 * @property {string} advice
 */

/**
 * What one server says about itself. All times are Unix times by that server's clock. The lists
 * are in order, and hold only what is new since the cursor.
 * @typedef {object} Report
 * @property {number} time_ms Its clock at the moment of the answer.
 * @property {number} incarnation It rises at each start, and sequence numbers then begin again.
 * @property {{run: number}} position `run` is a random number that identifies the process.
 * @property {number} age_ms How old `state` is.
 * @property {number} tick_ms The length of a tick, which slow motion stretches.
 * @property {ServerState} state
 * @property {import('../shared/types.js').StoreView | null} [store]
 * @property {boolean} is_teaching It accepts FAULT.
 * @property {FaultState} faults
 * @property {string[]} why The lines of WHY.
 * @property {Problem[]} problems
 * @property {Pool[]} pools Its memory.
 * @property {ReportedEvent[]} events
 * @property {ReportedMessage[]} messages Those that it has received.
 * @property {number} messages_skipped How many more it has received since the cursor.
 * @property {Sample[]} [samples] Only with `history=1`. Other requests leave the cursor's position
 *   in the samples as it is.
 */

/**
 * One part of a server's memory: see `config/memory.rs`.
 * @typedef {object} Pool
 * @property {string} name
 * @property {number} used_bytes
 * @property {number} limit_bytes
 * @property {string} when_full
 */

/**
 * @typedef {object} FaultState
 * @property {number[]} cut_off The servers that it does not hear.
 * @property {number} drop_percent
 * @property {number} delay_ms
 * @property {number} disk_ms
 * @property {number} slow_factor
 * @property {boolean} is_paused
 */

/** @typedef {Narration & {sequence: number, time_ms: number}} ReportedEvent */

/**
 * A message came off the socket at `time_ms`. It reaches the core `arrives_in_ms` later, unless an
 * injected fault discards it.
 * @typedef {MessageSummary & {sequence: number, time_ms: number, from: number,
 *   arrives_in_ms: number, is_lost: boolean}} ReportedMessage
 */

export {};
