//! Keeps requests within what every server can execute: the [cluster version](ClusterVersion).
//!
//! A session knows the version that its server has applied. The entry that raised it is committed,
//! so every later leader can append what it allows. But the cluster may be further: the server may
//! have restarted or lag behind, and a new cluster reaches its version just after it has a leader.
//!
//! So a request whose meaning depends on a later version is held back, and the caller gets
//! [`ClientRequest::LearnVersion`] first. Only then is the request parsed, or refused.

use super::login::ReadOnlyCache;
use super::{Incoming, Session, Step};
use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Action, Database};
use crate::protocol::commands::{self, CommandId, Context, Invocation, SessionCommand};
use crate::protocol::types::{ClientRequest, InvalidRequest, Reply};
use crate::protocol::wire::{Decoded, DecodedKind, Protocol};

/// A request that waits for the cluster version.
#[derive(Clone, Debug)]
pub(super) struct HeldRequest {
    pub(super) decoded: Decoded,
    /// Why the version could not be learned.
    pub(super) refusal: Option<Reply>,
}

impl Session {
    /// Sets the cluster version that this server has applied. A new session assumes version 1.
    pub fn set_cluster_version(&mut self, version: ClusterVersion) {
        self.cluster_version = version;
    }

    /// Records that the last [`ClientRequest::LearnVersion`] has failed. The request that waits
    /// for it gets this reply.
    pub(crate) fn refuse_held_request(&mut self, refusal: Reply) {
        if let Some(held) = &mut self.held {
            held.refusal = Some(refusal);
        }
    }

    /// Handles a request, unless it must be held back.
    pub(super) fn handle_or_hold(&mut self, decoded: Decoded) -> Incoming {
        if !self.may_be_outdated_for(&decoded) {
            return self.handle(decoded, None);
        }
        self.held = Some(Box::new(HeldRequest { decoded, refusal: None }));
        let step = Step::Execute(ClientRequest::LearnVersion);
        Incoming { step, protocol: Protocol::Silence, bytes: 0, filter: None, command: None }
    }

    /// Whether the request would be parsed into something that this session's version lacks.
    fn may_be_outdated_for(&self, decoded: &Decoded) -> bool {
        let DecodedKind::Arguments(arguments) = &decoded.what else { return false };
        if self.cluster_version >= ClusterVersion::V5
            || !self.is_for_node
            || self.has_feed
            || self.rights().is_none()
        {
            return false;
        }
        let context = Context {
            scripts: &ReadOnlyCache(&*self.scripts),
            cluster_version: ClusterVersion::V5,
            ..self.context()
        };
        commands::parse(arguments.clone(), context).is_ok_and(|(_, it)| self.needs_version_5(&it))
    }

    /// Refuses what a server of the cluster might be unable to execute.
    pub(super) fn check_version(
        &self,
        id: CommandId,
        invocation: &Invocation,
    ) -> Result<(), InvalidRequest> {
        let version = self.cluster_version;
        if version >= ClusterVersion::V5 || !self.needs_version_5(invocation) {
            return Ok(());
        }
        Err(InvalidRequest::Other(format!(
            "this {} needs cluster version 5, and the cluster is at version {version}: upgrade \
             every server; STATUS shows which are left",
            id.spec().name
        )))
    }

    fn needs_version_5(&self, invocation: &Invocation) -> bool {
        match invocation {
            Invocation::Session(SessionCommand::Select(database)) => *database != Database::FIRST,
            Invocation::Request(request) => {
                request.statements().iter().any(|it| matches!(it.action, Action::Call(_)))
            }
            Invocation::Session(_) | Invocation::Reply(_) => false,
        }
    }
}
