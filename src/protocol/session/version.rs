//! Keeps requests within what every server can execute: the [cluster version](ClusterVersion).
//!
//! A session knows the version that its server has applied. The entry that raised it is committed,
//! so every later leader can append what it allows. But the cluster may be further: the server may
//! have restarted or lag behind, and a new cluster reaches its version just after it has a leader.
//!
//! So a request that needs a later version is held back, and the caller gets
//! [`ServerCommand::LearnVersion`] first. Only then is the request parsed, or refused.

use super::admit::{Envelope, Profile};
use super::sentinel::Mode;
use super::{Incoming, Session, Step};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::commands::Flag;
use crate::kv::users::Rule;
use crate::protocol::acl::{AclCommand, ParsedRule};
use crate::protocol::commands::{self, CommandId, Context, Invocation, SessionCommand};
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
    /// Sets the cluster version that this server has applied. A new session assumes
    /// [`ClusterVersion::OLDEST_SERVED`].
    pub fn set_cluster_version(&mut self, version: ClusterVersion) {
        self.is_ordinary &= version == self.cluster_version;
        self.cluster_version = version;
    }

    /// The version whose syntax and replies apply. An older one is about to be raised.
    pub(super) fn parsing_version(&self) -> ClusterVersion {
        self.cluster_version.max(ClusterVersion::OLDEST_SERVED)
    }

    /// Records that the last [`ServerCommand::LearnVersion`] has failed. The request that waits
    /// for it gets this reply.
    pub(crate) fn refuse_held_request(&mut self, refusal: Reply) {
        if let Some(held) = &mut self.held {
            held.refusal = Some(refusal);
        }
    }

    /// Holds a request back, and returns the command that must precede it.
    pub(super) fn hold(
        &mut self,
        envelope: Envelope,
        words: Vec<Bytes>,
        needed: ClusterVersion,
    ) -> Incoming {
        self.held = Some(Box::new(HeldRequest { envelope, words, refusal: None }));
        Incoming {
            step: Step::Execute(ClientRequest::Server(ServerCommand::LearnVersion(needed))),
            protocol: Protocol::Silence,
            command: None,
            bytes: 0,
            filter: None,
            profile: Profile::default(),
        }
    }

    /// Admits or refuses the request that was held back.
    pub(super) fn resume_held_request(&mut self) -> Option<Incoming> {
        let HeldRequest { envelope, words, refusal } = *self.held.take()?;
        let Some(refusal) = refusal.filter(|_| !self.needs_authentication(envelope.command)) else {
            return Some(self.admit(envelope, &words));
        };
        self.transaction.refuse();
        if envelope.has(Flag::ExecutesTransaction) {
            let _discarded = self.transaction.take();
        }
        Some(self.conclude(Step::Reply(refusal), envelope))
    }

    /// The version that the request needs, if this session's version is lower.
    pub(super) fn version_to_learn(&self, words: &[Bytes]) -> Option<ClusterVersion> {
        if self.cluster_version.is_latest()
            || self.has_feed
            || self.mode == Mode::Sentinel
            || self.rights().is_none()
        {
            return None;
        }
        let context = Context { cluster_version: ClusterVersion::LATEST, ..self.context() };
        let (_, invocation) = commands::parse(words, &context).ok()?;
        self.missing_version(&invocation)
    }

    /// Refuses what a server of the cluster might be unable to execute.
    pub(super) fn check_version(
        &mut self,
        id: CommandId,
        invocation: &Invocation,
    ) -> Result<(), InvalidRequest> {
        let Some(needed) = self.missing_version(invocation) else { return Ok(()) };
        if id.has(Flag::ExecutesTransaction) {
            let _discarded = self.transaction.take();
        }
        Err(InvalidRequest::Other(format!(
            "this {} needs cluster version {needed}, and the cluster is at version {}",
            id.spec().name,
            self.cluster_version
        )))
    }

    fn missing_version(&self, invocation: &Invocation) -> Option<ClusterVersion> {
        let is_queued = self.transaction.is_open();
        let needed = match invocation {
            Invocation::Request(ClientRequest::Server(ServerCommand::Acl(
                AclCommand::SetUser { rules, .. },
            ))) => {
                let confines = |rule: &_| matches!(rule, ParsedRule::Plain(Rule::Databases(_)));
                rules.iter().any(confines).then_some(since::DATABASE_RIGHTS)?
            }
            Invocation::Request(request) => {
                let is_appended = matches!(request, ClientRequest::Write(_)) && !is_queued;
                let versions = request.statements().iter().map(|it| it.action.since());
                versions.chain(is_appended.then_some(ClusterVersion::OLDEST_SERVED)).max()?
            }
            Invocation::Session(SessionCommand::Exec) if is_queued => ClusterVersion::OLDEST_SERVED,
            Invocation::Session(_) | Invocation::Reply(_) => return None,
        };
        (needed > self.cluster_version).then_some(needed)
    }
}
