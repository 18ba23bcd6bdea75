//! Limits on the connections between servers.

use super::replication::APPEND_BYTES_MAX;

/// Maximum size of a frame. A larger batch is split across frames, and a large command is sent in
/// fragments.
pub const FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A longer command is sent in fragments. It is the only command in its message.
pub(crate) const UNFRAGMENTED_BYTES_MAX: usize = 2 * APPEND_BYTES_MAX;

/// Size of a fragment, which is all that a heartbeat waits for: 10 ms at 100 Mbit/s.
pub(crate) const FRAGMENT_BYTES: usize = 128 * 1024;

/// Maximum size of an encoded command: a transaction whose commands and watched keys are both at
/// the ceiling. The lengths that encoding adds to a single request take far less.
pub(crate) const COMMAND_BYTES_MAX: usize = 2 * super::REQUEST_BYTES_CEILING + 1024 * 1024;

/// Buffer capacity that an idle link retains. A full AppendEntries usually fits, and the memory of
/// an occasional huge frame is released.
pub const LINK_IDLE_BYTES_MAX: usize = 2 * APPEND_BYTES_MAX;

/// Maximum length of a cluster id, which is sent in every handshake.
pub const CLUSTER_ID_BYTES_MAX: usize = 64;

/// Maximum length of the cluster name in a handshake: the cluster id, a restore's suffix of up to
/// 32 bytes, and the index, term and hash of the backup that the cluster was restored from.
pub const CLUSTER_NAME_BYTES_MAX: usize = CLUSTER_ID_BYTES_MAX + 32 + 64;

/// Maximum body size of a refusal, and of any handshake message before protocol version 8.
pub const HANDSHAKE_BYTES_MAX: usize = 512;

/// Timeout for a whole handshake, during which the acceptor may have to write to its disk.
pub const HANDSHAKE_MS_MAX: u64 = 2000;

/// How long a connection that was refused during TLS stays open, so that the reason arrives.
pub const REFUSAL_LINGER_MS_MAX: u64 = 500;

/// Timeout for connecting to a peer. It is below an election timeout because several addresses may
/// have to be tried.
pub const CONNECT_MS_MAX: u64 = 300;

/// Connect timeout of every eighth attempt, long enough to reach a peer on another continent.
pub const CONNECT_FAR_MS_MAX: u64 = 2000;

/// Initial backoff after failing to reach a peer. A restarting server is back within a few of them.
pub const DIAL_BACKOFF_MS_MIN: u64 = 10;

/// Maximum backoff between attempts to reach a peer. It is about one election timeout, so that a
/// peer that becomes reachable again is reconnected before a server campaigns.
pub const DIAL_BACKOFF_MS_MAX: u64 = 500;

/// A peer connection is dead once sent data stays unacknowledged for this long (S51). Otherwise a
/// half-open connection would keep a recovered peer waiting for minutes.
pub const LINK_UNACKED_MS_MAX: u64 = 2000;

/// Timeout of one blocking send to a peer, after which the sender retries.
pub const LINK_SEND_MS_MAX: u64 = 500;

/// How long an accept loop sleeps when it is out of file descriptors, its spare one included. Long
/// enough to avoid spinning, short enough to go unnoticed.
pub const ACCEPT_BACKOFF_MS: u64 = 50;

/// How long a new server delays its first election while it has not reached all initial members,
/// and how long empty servers listen for a member with data before they found a cluster.
pub const FOUNDING_DELAY_MS: u64 = 2000;

/// How long an empty server must keep finding the majority lost before it stops. It covers several
/// rounds of inquiries, so that the other empty servers see this one and stop too.
pub(crate) const MAJORITY_LOST_DELAY_MS: u64 = 2000;

/// The interval at which a peer is notified that it is not a member.
pub const REMOVAL_NOTICE_EVERY_MS: u64 = 200;

// Inquiries, the single requests to a peer port, and the empty servers that send them.

/// Maximum size of a request. It holds a cluster id and one server's addresses.
pub const INQUIRY_BYTES_MAX: usize = 8 * 1024;

/// Maximum size of an answer. It holds the addresses of up to 255 servers.
pub const INQUIRY_ANSWER_BYTES_MAX: usize = 1024 * 1024;

/// How long an empty server waits for the answers of one round. That is enough for TCP, TLS and the
/// request between continents.
pub const INQUIRY_ROUND_MS_MAX: u64 = 2000;

/// The pause between an empty server's rounds while their results change. It grows otherwise.
pub const INQUIRY_PAUSE_MS_MIN: u64 = 20;

/// The longest such pause. It bounds the delay after the last server has started.
pub const INQUIRY_PAUSE_MS_MAX: u64 = 500;

/// How often an empty server repeats in its log what it is waiting for.
pub const WAIT_REMINDER_MS: u64 = 10_000;
