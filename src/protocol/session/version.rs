//! Keeps requests within what every server can execute: the [cluster version](ClusterVersion).
//!
//! A session knows the version that its server has applied. The entry that raised it is committed,
//! so every later leader can append what it allows. But the cluster may be further: the server may
//! have restarted or lag behind, and a new cluster reaches its version just after it has a leader.
//!
//! So a request whose meaning depends on a later version is held back, and the caller gets
//! [`ServerCommand::LearnVersion`] first. Only then is the request parsed, or refused.

use super::admit::{Envelope, Profile};
use super::login::ReadOnlyCache;
use super::sentinel::Mode;
use super::subscriptions::is_for_sentinel;
use super::transaction::Transaction;
use super::{Incoming, Session, Step};
use crate::config::limits::V1_ENTRY_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::commands::Flag;
use crate::kv::database::Database;
use crate::kv::request::{Action, Command, Cost, Statement};
use crate::protocol::commands::{
    self, CommandId, Context, Invocation, SessionCommand, SubscriptionKind,
};
use crate::protocol::types::{ClientRequest, InvalidRequest, Reply, ServerCommand};
use crate::protocol::wire::Protocol;

/// A request that waits for the cluster version.
#[derive(Clone, Debug)]
pub(super) struct HeldRequest {
    pub(super) envelope: Envelope,
    words: Vec<Bytes>,
    /// Why the version could not be learned.
    refusal: Option<Reply>,
}

impl Session {
    /// Sets the cluster version that this server has applied. A new session assumes version 1.
    pub fn set_cluster_version(&mut self, version: ClusterVersion) {
        self.is_ordinary &= version == self.cluster_version;
        self.cluster_version = version;
    }

    /// Records that the last [`ServerCommand::LearnVersion`] has failed. The request that waits
    /// for it gets this reply.
    pub(crate) fn refuse_held_request(&mut self, refusal: Reply) {
        if !self.holds_sentinel_patterns()
            && let Some(held) = &mut self.held
        {
            held.refusal = Some(refusal);
        }
    }

    /// Whether the request that waits for the version is a SELECT outside a transaction.
    pub(crate) fn holds_select(&self) -> bool {
        self.held.as_ref().is_some_and(|held| held.envelope.has(Flag::SelectsDatabase))
            && !self.transaction.is_open()
    }

    /// Whether the request that waits for the version is a PSUBSCRIBE such as Sentinel clients
    /// send. It works at every version, but receives published messages only from version 6.
    pub(crate) fn holds_sentinel_patterns(&self) -> bool {
        self.held.as_deref().is_some_and(|HeldRequest { envelope, words, .. }| {
            envelope.has(Flag::SubscribesToPatterns)
                && words[1..].iter().all(|name| is_for_sentinel(SubscriptionKind::Pattern, name))
        })
    }

    /// Holds a request back, and returns the command that must precede it.
    pub(super) fn hold(&mut self, envelope: Envelope, words: Vec<Bytes>) -> Incoming {
        self.held = Some(Box::new(HeldRequest { envelope, words, refusal: None }));
        let step = Step::Execute(ClientRequest::Server(ServerCommand::LearnVersion));
        let (protocol, profile) = (Protocol::Silence, Profile::default());
        Incoming { step, protocol, command: None, bytes: 0, filter: None, profile }
    }

    /// Admits or refuses the request that was held back.
    pub(super) fn resume_held_request(&mut self) -> Option<Incoming> {
        let HeldRequest { envelope, words, refusal } = *self.held.take()?;
        let Some(refusal) = refusal.filter(|_| !self.needs_authentication(envelope.command)) else {
            return Some(self.admit(envelope, &words));
        };
        self.select_failed |= envelope.has(Flag::SelectsDatabase);
        self.transaction.refuse();
        if envelope.has(Flag::ExecutesTransaction) {
            let _discarded = self.transaction.take();
        }
        Some(self.conclude(Step::Reply(refusal), envelope))
    }

    /// Whether the request would be parsed into something that this session's version lacks.
    pub(super) fn may_be_outdated_for(&self, words: &[Bytes]) -> bool {
        if self.cluster_version.is_latest()
            || self.has_feed
            || self.mode == Mode::Sentinel
            || self.rights().is_none()
        {
            return false;
        }
        let scripts = ReadOnlyCache(&*self.scripts);
        let context = Context { cluster_version: ClusterVersion::LATEST, ..self.context(&scripts) };
        let parsed = commands::parse(words, &context);
        parsed.is_ok_and(|(_, it)| match it {
            Invocation::Session(SessionCommand::Subscribe(SubscriptionKind::Pattern, _)) => {
                self.cluster_version < since::CHANNELS
            }
            it => self.version_needed(&it) > self.cluster_version,
        })
    }

    /// Refuses what a server of the cluster might be unable to execute.
    pub(super) fn check_version(
        &mut self,
        id: CommandId,
        invocation: &Invocation,
    ) -> Result<(), InvalidRequest> {
        let version = self.cluster_version;
        if version.is_latest() || self.mode == Mode::Sentinel {
            return Ok(());
        }
        let needed = self.version_needed(invocation);
        if version >= needed {
            return Ok(());
        }
        if self.is_too_large_for_version_1(invocation) {
            if is_exec(invocation) {
                self.transaction = Transaction::default();
            }
            return Err(InvalidRequest::TooBig(format!(
                "a write of more than {V1_ENTRY_BYTES_MAX} bytes needs cluster version 6, and the \
                 cluster is at version {version}: upgrade every server; STATUS shows which are left"
            )));
        }
        Err(InvalidRequest::Other(format!(
            "this {} needs cluster version {needed}, and the cluster is at version {version}: \
             upgrade every server; STATUS shows which are left",
            id.spec().name
        )))
    }

    /// Whether an older server could not receive the entry, or not put the value in a snapshot.
    fn is_too_large_for_version_1(&self, invocation: &Invocation) -> bool {
        let bytes = match invocation {
            Invocation::Request(ClientRequest::Write(proposal)) => match proposal.statements() {
                [
                    Statement {
                        action: Action::Command(Command::SetRange { offset, value, .. }),
                        ..
                    },
                ] if *offset < self.limits.value_bytes as u64 && !value.is_empty() => {
                    Cost::of(proposal).bytes.max(*offset as usize + value.len())
                }
                _ => Cost::of(proposal).bytes,
            },
            _ if is_exec(invocation) && self.transaction.is_open() => {
                self.transaction.entry_bytes()
            }
            _ => 0,
        };
        bytes > V1_ENTRY_BYTES_MAX
    }

    /// The lowest version that can execute it.
    fn version_needed(&self, invocation: &Invocation) -> ClusterVersion {
        let by_content = match invocation {
            Invocation::Session(SessionCommand::Select(Database::FIRST)) => None,
            Invocation::Session(SessionCommand::Select(_)) => Some(since::DATABASES),
            Invocation::Session(SessionCommand::Subscribe(kind, names)) => {
                names.iter().any(|name| !is_for_sentinel(*kind, name)).then_some(since::CHANNELS)
            }
            Invocation::Request(request) => {
                request.statements().iter().map(|it| it.action.since()).max()
            }
            Invocation::Session(_) | Invocation::Reply(_) => None,
        };
        let by_size = self.is_too_large_for_version_1(invocation).then_some(since::LARGE_ENTRIES);
        by_content.max(by_size).unwrap_or(ClusterVersion::V1)
    }
}

fn is_exec(invocation: &Invocation) -> bool {
    matches!(invocation, Invocation::Session(SessionCommand::Exec))
}
