//! The servers' reports for the live dashboard.

/// The last entries of a log whose contents a report shows.
pub const REPORT_ENTRIES_MAX: u64 = 48;

/// The characters of one entry's contents.
pub const REPORT_ENTRY_CHARS_MAX: usize = 160;

/// A larger entry is shown only by its size. It is above the default size of a value.
pub const REPORT_ENTRY_BYTES_MAX: usize = 2 * 1024 * 1024;

/// A report stops decoding new entries after this many bytes. The next report continues.
pub const REPORT_DECODED_BYTES_MAX: usize = 256 * 1024;

/// The events that are kept of each rule, so that a flood of one does not push out the others.
pub const REPORT_EVENTS_PER_RULE_MAX: usize = 32;

/// The events that are kept in all.
pub const REPORT_EVENTS_MAX: usize = 512;

/// The messages that are kept.
pub const REPORT_MESSAGES_MAX: usize = 1024;

/// How long a message is kept.
pub const REPORT_MESSAGE_MS_MAX: f64 = 3000.0;

/// Messages of one class from one peer are recorded at this interval, after a burst. It is below
/// the default heartbeat interval, so an idle cluster is shown completely.
pub const REPORT_MESSAGE_INTERVAL_MS: u64 = 25;

/// The same for commits.
pub const REPORT_COMMIT_INTERVAL_MS: u64 = 1000;

/// The length of such a burst.
pub const REPORT_BURST: u32 = 12;

/// The text of one event or message in a peer's report. It holds a list of 255 voters.
pub const REPORT_TEXT_BYTES_MAX: usize = 4096;

/// The samples that are kept: ten minutes, at one a second.
pub const REPORT_SAMPLES_MAX: usize = 600;

/// How long a report waits for the server mutex.
pub const REPORT_LOCK_MS_MAX: u64 = 50;

/// Viewers share a report that is younger than this.
pub const REPORT_INTERVAL_MS_MIN: u64 = 100;

/// How long viewers wait for a peer's report, from the moment it was requested.
pub const REPORT_WAIT_MS_MAX: u64 = 150;

/// A state that is older than this is marked as stale. A page may poll only once a second.
pub const REPORT_AGE_MS_MAX: u64 = 1500;

/// The timeout for each step of requesting a peer's report.
pub const REPORT_TIMEOUT_MS: u64 = 2000;

/// The same for a peer that accepts connections and does not answer. Each attempt stays in its
/// listen backlog, and it answers the pending one as soon as it runs again.
pub const REPORT_FROZEN_TIMEOUT_MS: u64 = 10_000;

/// The pause after a peer has refused the connection's TLS or its request, which it logs.
pub const REPORT_REFUSED_PAUSE_MS: u64 = 1000;

/// The pause after a peer has turned out to be too old for reports.
pub const REPORT_TOO_OLD_PAUSE_MS: u64 = 10_000;

/// A viewer is taken to be gone this long after its last request.
pub const VIEWER_IDLE_MS_MAX: u64 = 3000;
