//! The state machine: what the cluster replicates.
//!
//! Raft only makes every server agree on a list of byte strings. This trait gives them a meaning.
//! Nothing else in the server knows about keys or values, so to replicate something else, implement
//! the trait and call [`serve`](crate::serve). `kv.rs` and `queue.rs` are two examples.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::line::{Reply, Word};

/// A deterministic state machine. `Default` is its state before the first entry.
pub trait StateMachine: Default {
    /// The argument of `--machine` that selects it.
    const NAME: &str;
    /// A line for each command.
    const HELP: &[&str];

    /// A command that changes the state. It is stored in the log and decoded again at every
    /// restart, so add new variants only at the end, and do not change the existing ones.
    type Write: Serialize + DeserializeOwned;
    /// A command that only looks at the state. It never leaves the server that received it.
    type Read: Send;

    /// Checks a request's syntax, before anything is proposed. `name` is in upper case.
    fn parse(name: &str, arguments: &[Word]) -> Result<Request<Self>, Reply>;

    /// Executes a committed write. Every server does this, and all must reach the same state, so
    /// the result may depend only on `self` and `write`: not on a clock, a random number or the
    /// order of a `HashMap`. It must not panic either, because it would do so on every server.
    fn apply(&mut self, write: Self::Write) -> Reply;

    /// Answers a read.
    fn query(&self, read: Self::Read) -> Reply;
}

/// A parsed request.
pub enum Request<M: StateMachine> {
    /// It goes through the log, and runs on every server.
    Write(M::Write),
    /// It runs only on the leader.
    Read(M::Read),
}

/// The arguments of a command that takes exactly `N`.
pub fn exactly<const N: usize>(name: &str, arguments: &[Word]) -> Result<[Word; N], Reply> {
    arguments.to_vec().try_into().map_err(|_| {
        let got = arguments.len();
        let plural = if N == 1 { "" } else { "s" };
        let hint = if got > N && N > 1 { "; put quotes around a value with spaces" } else { "" };
        Reply::error("ERR", format!("{name} takes {N} argument{plural}, got {got}{hint}"))
    })
}

/// The reply to a command that the state machine does not have.
pub fn unknown_command(name: &str) -> Reply {
    let name: String = name.escape_debug().take(64).collect();
    Reply::error("ERR", format!("unknown command {name}; type HELP to get started"))
}
