//! Checks how a follower reacts when a connection from its leader closes.
//!
//! If it was the newest connection, the follower must consider the leader lost. The late close of
//! a connection that has already been replaced must have no effect.

use std::collections::BTreeMap;

use crate::raft::types::ServerId;
use crate::raft::{Raft, Role};
use crate::sim::base::{CheckResult, ensure};

/// Tracks the newest inbound connection from each peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionChecker {
    newest: BTreeMap<ServerId, u32>,
}

/// A follower's contact with its leader before a connection closed.
#[must_use]
pub(crate) struct BeforeClose {
    from: ServerId,
    is_newest: bool,
    contact: Option<u32>,
}

impl ConnectionChecker {
    pub(crate) fn on_accept(&mut self, from: ServerId, connection: u32) {
        self.newest.insert(from, connection);
    }

    /// Call before the server learns that `connection` has closed, and check the result afterwards.
    pub(crate) fn before_close(&self, raft: &Raft, from: ServerId, connection: u32) -> BeforeClose {
        let is_newest = self.newest.get(&from) == Some(&connection);
        BeforeClose { from, is_newest, contact: ticks_since_contact(raft, from) }
    }
}

impl BeforeClose {
    pub(crate) fn check(self, raft: &Raft) -> CheckResult {
        let BeforeClose { from, is_newest, contact: before } = self;
        let after = ticks_since_contact(raft, from);
        let expected = if is_newest { None } else { before };
        ensure(after == expected, "Only closing the newest connection loses the leader", || {
            let id = raft.id();
            format!("{id}: newest={is_newest}; leader contact went from {before:?} to {after:?}")
        })
    }
}

/// Ticks since the last message from `leader`, if the server follows it and is in contact.
fn ticks_since_contact(raft: &Raft, leader: ServerId) -> Option<u32> {
    match raft.role() {
        Role::Follower(it) if it.leader == Some(leader) => it.heard_ago_ticks,
        _ => None,
    }
}
