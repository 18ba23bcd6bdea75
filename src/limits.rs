//! Every bound of the server, with its unit and the reason for its value.
//!
//! A bound that decides a result when an entry is applied is a constant here, or travels in the
//! entry: two servers with different settings must not reach different states.

/// Milliseconds of one tick: all timeouts of the core and the gateway are multiples of it.
pub const TICK_MS: u64 = 10;

/// Longest key, in bytes.
pub const KEY_BYTES_MAX: usize = 1024;

/// Longest value, in bytes. Checked where a request is parsed and, for APPEND and
/// SETRANGE, where it is applied.
pub const VALUE_BYTES_MAX: usize = 1024 * 1024;

/// Longest inline request line, in bytes, without its end.
pub const LINE_BYTES_MAX: usize = 64 * 1024;

/// Most arguments of one request, the command word included.
pub const ARGUMENTS_MAX: usize = 1024;

/// Largest request, in bytes.
pub const REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The most that `limits.key_bytes` may be set to, in bytes.
pub const KEY_BYTES_CEILING: usize = 64 * 1024;

/// The most that `limits.arguments` and `limits.transaction_commands` may be set to.
pub const ARGUMENTS_CEILING: usize = 64 * 1024;

/// The most that `limits.request_bytes` may be set to, in bytes: such a request, with all that is
/// written around its arguments, fits into a frame between servers.
pub const REQUEST_BYTES_CEILING: usize = 8 * 1024 * 1024;

/// Most arguments of an array that is refused and skipped; with more, the connection ends. As in
/// Redis.
pub const SKIPPED_ARGUMENTS_MAX: usize = 1024 * 1024;

/// Most bytes of all arguments of an array that is refused and skipped; an array that claims more
/// ends the connection. As much as Redis takes for one argument.
pub const SKIPPED_BYTES_MAX: usize = 512 * 1024 * 1024;

/// Commands that MULTI gathers, and keys that WATCH watches.
pub const TRANSACTION_COMMANDS_MAX: usize = 1024;

/// Bytes of the commands that MULTI gathers, and of the keys that WATCH watches. A transaction is
/// one entry of the log.
pub const TRANSACTION_BYTES_MAX: usize = 1024 * 1024;

/// Longest name that a client may give its connection, or the library it uses, in bytes.
pub const CONNECTION_NAME_BYTES_MAX: usize = 256;

/// Most keys that FLUSHALL deletes: it is one entry, and all servers are busy with it for some tens
/// of milliseconds.
pub const FLUSHED_KEYS_MAX: usize = 100_000;

/// Most entries that LOG shows at once.
pub const LOG_ENTRIES_SHOWN_MAX: usize = 100;

/// Longest time that WAITINDEX may be told to wait, in milliseconds. It ends at half of the
/// request's deadline in any case.
pub const WAIT_INDEX_MS_MAX: u64 = 60_000;

/// Longest pause, and delay of a disk, that a teacher may ask for, in milliseconds.
pub const FAULT_MS_MAX: u64 = 60_000;

/// Largest reply to one request, in bytes of keys and values: known before it is built. A
/// transaction's reply keeps to this, whatever `limits.reply_bytes` is set to, as it is decided
/// when the entry is applied.
pub const REPLY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The least that `limits.reply_bytes` may be set to: replies about the server itself fit.
pub const REPLY_BYTES_FLOOR: usize = 64 * 1024;

/// The most that `limits.reply_bytes` may be set to, in bytes: a thread that others may need is
/// busy while it is printed.
pub const REPLY_BYTES_CEILING: usize = 64 * 1024 * 1024;

/// Most pairs that RANGE and PREFIX return.
pub const RANGE_PAIRS_MAX: usize = 1000;

/// RANGE and PREFIX end early after this many bytes of keys and values.
pub const RANGE_BYTES_MAX: usize = 1024 * 1024;

/// Longest time until a request that has begun to arrive is complete, and longest time for which a
/// client may take none of the replies that wait for it.
pub const REQUEST_ARRIVAL_SECONDS_MAX: u64 = 30;

/// Commands of one connection that may be unanswered; then the server stops reading from it.
pub const PIPELINE_COMMANDS_MAX: usize = 1024;

/// Bytes of commands of one connection that may be unanswered; then the server stops reading from
/// it.
pub const PIPELINE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Bytes of everything a gateway has pending; beyond it a request is refused with TRYAGAIN before
/// any part of it is accepted.
pub const GATEWAY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bytes of log that may wait at the leader to be applied, or to reach its disk.
pub const UNCOMMITTED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Time until a request is answered at the latest, in milliseconds.
pub const REQUEST_DEADLINE_MS: u64 = 5000;

/// Client connections. An idle one costs its buffers only: one thread reads from all.
pub const CONNECTIONS_MAX: usize = 4096;

/// Of these, how many are kept for connections from the server's own host.
pub const CONNECTIONS_FOR_OPERATORS: usize = 4;

/// Replies that a connection may leave unread, in bytes; then the server stops reading from it.
pub const UNREAD_REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Bytes of one write of the log writer. It bounds how long a vote can wait for the disk.
pub const WRITE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Bytes of entries in one AppendEntries.
pub const APPEND_BYTES_MAX: usize = 1024 * 1024;

/// Bytes of entries sent to one follower and not yet matched.
pub const WINDOW_BYTES_MAX: usize = 8 * 1024 * 1024;

/// From so many commits in a tick on, that is one in a millisecond, a leader does not send each new
/// entry to all followers at once. Where disks are slower, one more disk makes up for a slow sync
/// of another; where they are quicker, it mostly takes time from them, if they share a machine.
pub const QUICK_COMMITS: u32 = 10;

/// Bytes of forwarded writes in one message.
pub const FORWARD_BYTES_MAX: usize = 1024 * 1024;

/// Bytes of entries that the applier takes at once: some 2000 of the smallest. An entry of a few
/// bytes can take 0.5 ms, and entries count as applied when they have been taken.
pub const APPLY_BYTES_MAX: usize = 128 * 1024;

/// Outcomes that the applier gathers before it hands them to their connections. (Without this bound
/// all clients of a large batch wait for its end, and then the applier waits for the clients. With
/// it, 50 clients with 16 reads each in flight got 1.20 times as many, side by side.)
pub const OUTCOMES_MAX: usize = 128;

/// Clients whose reads the applier executes before the answers are sent, for the same reason:
/// clients that have their answers ask for more meanwhile. (Neither bound holds for the thread that
/// reads requests, when it answers GETs itself: nobody would read the next ones meanwhile.)
pub const READERS_MAX: usize = 64;

/// Bytes of outcomes that the applier gathers before it hands them to their connections.
pub const OUTCOME_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Bytes of one frame between servers. The largest single message is one entry, or one forwarded
/// command, of full size (one of any size is always admitted), and it must fit. More messages than
/// a frame can hold go into several.
pub const FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Memory that an idle link keeps for its next frame, in bytes: a full AppendEntries usually fits,
/// and a rare giant does not hold its memory for ever.
pub const LINK_IDLE_BYTES_MAX: usize = 2 * APPEND_BYTES_MAX;

/// Longest cluster id, in bytes: it is sent in every handshake.
pub const CLUSTER_ID_BYTES_MAX: usize = 64;

/// Longest name of a cluster in a handshake, in bytes: its id, and the index, term and hash of the
/// backup that it began with.
pub const CLUSTER_NAME_BYTES_MAX: usize = CLUSTER_ID_BYTES_MAX + 64;

/// Longest body of a greeting between servers, in bytes: a hello with a cluster's name of full
/// size, or the text of a refusal that names two of them.
pub const GREETING_BYTES_MAX: usize = 512;

/// Backups that may be read from one server at a time: each keeps a snapshot's file open, and so on
/// disk, even when newer ones have replaced it.
pub const BACKUPS_MAX: usize = 4;

/// Longest time that BACKUP BEGIN waits for a snapshot to be written, in milliseconds.
pub const BACKUP_WAIT_MS_MAX: u64 = 60_000;

/// Most bytes of a snapshot that BACKUP READ answers at once.
pub const BACKUP_READ_BYTES_MAX: usize = 1024 * 1024;

/// Time that a connection to a peer may take to be established, in milliseconds: below an election
/// timeout, as more than one address may have to be tried.
pub const CONNECT_MS_MAX: u64 = 300;

/// The same for one attempt in eight: a peer may be on the other side of the world.
pub const CONNECT_FAR_MS_MAX: u64 = 2000;

/// Time for a whole handshake, in milliseconds. The acceptor may have to write to its disk in it.
pub const HANDSHAKE_MS_MAX: u64 = 2000;

/// Pause after the first failure to reach a peer, in milliseconds: a server that restarts is back
/// within a few of these.
pub const DIAL_PAUSE_MS_MIN: u64 = 10;

/// Longest pause between two attempts to reach a peer, in milliseconds: about an election timeout,
/// so that a healed peer is heard before anybody stands for election.
pub const DIAL_PAUSE_MS_MAX: u64 = 500;

/// A connection between servers is dead when what was sent is not acknowledged for so long (S51),
/// in milliseconds: a half-open link must not keep a healed peer waiting for minutes.
pub const LINK_SILENCE_MS_MAX: u64 = 2000;

/// Time that one blocking send to a peer may take before its thread tries again, in milliseconds.
pub const LINK_SEND_MS_MAX: u64 = 500;

/// How long an accept loop rests when file descriptors are short and not even its reserve is left,
/// in milliseconds: long enough not to spin, short enough not to be noticed.
pub const SHORTAGE_PAUSE_MS: u64 = 50;

/// Log lines that may wait for stderr; beyond it they are dropped and counted (S69).
pub const LOG_LINES_MAX: usize = 8192;

/// Longest message in a log line, in bytes; a longer one is cut. With the line above it bounds the
/// memory that waits for stderr.
pub const LOG_MESSAGE_BYTES_MAX: usize = 4096;

/// How soon dropped log lines are reported although nothing more is logged, in milliseconds.
pub const LOG_DROPPED_REPORT_MS: u64 = 1000;

/// Shortest time between two entries that a leader appends only to tell the time, in milliseconds:
/// keys that expire when nothing else is written are late by no more than this and the time to
/// commit an entry.
pub const CLOCK_ENTRY_MS_MIN: u64 = 100;

/// When nothing is written for so long, a leader appends an entry to tell the time, in
/// milliseconds. When a server takes over that has not run all the time, log time falls behind by
/// no more than this.
pub const CLOCK_ENTRY_MS_MAX: u64 = 60_000;

/// Bytes of changes that a server keeps for feeds that fall behind or come back: enough for all
/// entries that its log still has in memory, unless small entries make large changes.
pub const FEED_HISTORY_BYTES_MAX: usize = 192 * 1024 * 1024;

/// The newest segment of the journal is filled with zeros ahead of the writing, so many bytes at a
/// time.
pub const RESERVED_STEP_BYTES: u64 = DISK_PIECE_BYTES;

/// The usual size of a file system's blocks, in bytes. Where blocks are larger, a write may have to
/// wait until one has been read; where they are smaller, it is a little longer than it must be.
pub const BLOCK_BYTES: u64 = 4096;

/// Reserved bytes that are kept for terms and votes: enough for some hundred elections on a full
/// disk.
pub const RESERVED_FOR_VOTES_BYTES: u64 = 64 * 1024;

/// Obsolete segments of the journal that are kept to be used again: somewhat more than the log has
/// between two snapshots. A new one must first be filled with zeros, which takes time from a busy
/// server (with 4 kept, pipelined writes were 5 % fewer).
pub const READY_SEGMENTS_MAX: usize = 10;

/// Segments are kept to be used again, and prepared before they are needed, while the disk has room
/// for so many (or so many of the largest entry) beside the next snapshot.
pub const PLENTY_OF_SEGMENTS: u64 = 8;

/// Room that a deletion needs, in bytes, unless it names a great many keys. A full disk with less
/// refuses deletions, too.
pub const DELETION_BYTES: u64 = 4 * 1024;

/// Bytes of log after which a snapshot is taken. It bounds the log that a start has to replay, in
/// time (about half a second) and in memory. A smaller log costs more snapshots: with half of this,
/// 64 to 256 writers do a tenth fewer writes, and wait a quarter longer at the 99th percentile.
pub const SNAPSHOT_LOG_BYTES: u64 = 128 * 1024 * 1024;

/// Entries of log after which a snapshot is taken, however small they are.
pub const SNAPSHOT_LOG_ENTRIES: u64 = 1_000_000;

/// Age of the last snapshot after which another is taken if there is anything new, in seconds.
pub const SNAPSHOT_AGE_SECONDS: u64 = 60 * 60;

/// Time until the next attempt after a snapshot that could not be written, in milliseconds.
pub const SNAPSHOT_RETRY_MS: u64 = 10_000;

/// Bytes of log that are kept in memory though all servers may have them, for followers that are a
/// little behind: a server that is restarted under load usually finds there what it missed.
pub const LOG_TAIL_BYTES: u64 = 32 * 1024 * 1024;

/// So much of it is kept in any case, with the changes that it made: some milliseconds of work.
pub const SETTLED_TAIL_BYTES_MIN: u64 = 4 * 1024 * 1024;

/// Entries that are dropped from memory at once, in a tenth of a millisecond or so, and as many
/// with each tick. (A 64th of all that may go, if that is more: it ends, however fast others are
/// added.)
pub const FORGOTTEN_ENTRIES_MAX: u64 = 4096;

/// Bytes of log that are kept in memory for a follower while it is sent a snapshot, so that it can
/// go on where that ends. A slower follower needs another snapshot.
pub const LOG_CATCH_UP_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Bytes of a snapshot in one message: it holds up a heartbeat behind it no longer than an ordinary
/// AppendEntries does.
pub const SNAPSHOT_CHUNK_BYTES: u64 = 256 * 1024;

/// Bytes of a snapshot under way to one follower and not yet stored there.
pub const SNAPSHOT_WINDOW_BYTES_MAX: u64 = 1024 * 1024;

/// A server tells the others the hash of its state once in each period of so much log time, in
/// milliseconds: after the first entry of the period. Log time is the stamp of the last entry
/// applied, so all servers choose the same entries. A state that differs is found that soon once
/// something is written. (At every 256th entry, which is 700 times a second when clients pipeline,
/// the hash took a thirteenth of the processor time of a write.)
pub const STATE_HASH_EVERY_MS: u64 = 100;

/// Bytes of one journal segment, after which the next is begun. A start writes the newest segment
/// afresh, and segments that a snapshot covers are removed one at a time.
pub const SEGMENT_BYTES: u64 = 16 * 1024 * 1024;

/// Bytes up to which keys and values are put together in one item of a snapshot. A single larger
/// one is an item by itself.
pub const SNAPSHOT_ITEM_BYTES: usize = 32 * 1024;

/// Largest size that a segment may be configured to have, in bytes. A segment grows beyond its size
/// by one batch and a few dozen bytes for each start; recovery refuses to read files of 1 GiB.
pub const SEGMENT_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Longest item of a snapshot, in bytes: the most that one part of the state machine may take.
pub const SNAPSHOT_ITEM_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Items of a snapshot are gathered into blocks of about this length, in bytes, which are checked
/// and written as one.
pub const SNAPSHOT_BLOCK_BYTES: usize = 64 * 1024;

/// Bytes of a snapshot, or of a new file for the journal, that are written before they are synced.
/// More would keep the journal waiting, as a disk does one thing after the other: with a mebibyte,
/// the 99th percentile of 64 writers was a third longer.
pub const DISK_PIECE_BYTES: u64 = 256 * 1024;

/// The same when somebody waits for the snapshot, such as a leader that sends it.
pub const DISK_PIECE_BYTES_MAX: u64 = 1024 * 1024;

/// A long job on the disk that nobody waits for rests after each piece, for so many times as long
/// as the piece took: with 3 it takes a quarter of the disk's time.
pub const DISK_REST_PER_WORK: u32 = 3;

/// Longest such rest, in milliseconds: after a sync that hung, the job must not hang, too.
pub const DISK_REST_MS_MAX: u64 = 100;

/// A large file is removed by so many bytes at a time, each made durable before the next, so that
/// the journal's syncs come in between.
pub const FREED_STEP_BYTES: u64 = 8 * 1024 * 1024;

/// Keys that SCAN looks at for one page, however many it is asked for.
pub const SCAN_KEYS_MAX: usize = 1000;

/// Keys that a query looks at while the applier waits for it; one that needs more is answered by
/// a thread of its own.
pub const QUERY_WORK_MAX: usize = 4096;

/// Keys that all the queries of one transaction may look at: some milliseconds, as only the applier
/// can answer a transaction.
pub const TRANSACTION_WORK_MAX: usize = 10_000;

/// Expired keys that an entry removes before its command is executed: half a millisecond, or 6 when
/// a snapshot of a million keys has just begun, as what changes must then be copied.
pub const EXPIRED_PER_ENTRY_MAX: usize = 256;

/// Expired keys that an entry without a command removes; it delays no command. Some milliseconds,
/// or 75 ms when such a snapshot has just begun. When nothing is written, such entries come a few
/// per second.
pub const EXPIRED_PER_CLOCK_ENTRY_MAX: usize = 4096;

/// For so many entries it is remembered that a key was deleted: seconds of full load, hours of a
/// quiet day. A transaction that watches a missing key for longer is aborted.
pub const TOMBSTONE_SPAN_ENTRIES: u64 = 100_000;

/// Deleted keys that are remembered. With `KEY_BYTES_MAX` it bounds the memory for them.
pub const TOMBSTONES_MAX: usize = 65_536;

/// Deleted keys that one entry forgets because of their age: more than most entries delete.
pub const TOMBSTONES_FORGOTTEN_PER_ENTRY_MAX: usize = 256;

/// So many indexes are left out after those of a backup when another cluster begins with it. The
/// old cluster has not written as many entries since: at 100,000 a second that would take 115 days.
/// (All servers of a cluster must leave out the same number, or they refuse each other.)
pub const INDEXES_LEFT_OUT: u64 = 1_000_000_000_000;

/// Clients of ONCE that are remembered.
pub const ONCE_CLIENTS_MAX: usize = 10_000;

/// Bytes that are remembered for all clients of ONCE.
pub const ONCE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Answers that are remembered for one client of ONCE: a client that sends that many commands ahead
/// can repeat them all.
pub const ONCE_ANSWERS_MAX: usize = 16;

/// Bytes of answers that are remembered for one client of ONCE; the newest is always remembered.
pub const ONCE_ANSWERS_BYTES_MAX: usize = 64 * 1024;

/// Log time after which an idle client of ONCE is forgotten, in milliseconds: a day. If it tries
/// again later, it is told that it is not known.
pub const ONCE_IDLE_MS_MAX: u64 = 24 * 60 * 60 * 1000;
