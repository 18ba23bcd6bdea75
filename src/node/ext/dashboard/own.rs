//! This server's report, and who may see the contents of its entries and its keys.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::records::capture::{Capture, Described};
use super::records::report::{Position, Report, newer, unix_time_ms};
use super::records::store::{REPORT_SELECTIONS_MAX, Selection, StoreView};
use crate::config::limits::{REPORT_INTERVAL_MS_MIN, REPORT_LOCK_MS_MAX};
use crate::config::naming::place;
use crate::node::commands::why::Facts;
use crate::node::context::Node;
use crate::protocol::acl::Rights;
use crate::raft::types::ServerId;
use crate::transport::handshake::inquiry::{CRASHED, Origin, Request};

/// The refusal of a server that has no state to report.
pub const LOCKED: &str = "its state is locked";

/// The body of a peer's request, as JSON.
#[derive(Serialize, Deserialize)]
pub struct ReportRequest {
    /// The inquiry names only the place and the configured cluster, which a replaced server, or one
    /// from before a restore, has too.
    pub cluster: String,
    pub sender: u32,
    pub after: Position,
    pub wants_history: bool,
    /// The fingerprint of the users that the sender checks its viewers against.
    pub users: u64,
    /// The keys that its viewers want.
    #[serde(default)]
    pub selections: Vec<Selection>,
}

/// The report for a reader at `after`. `None` if the mutex is stuck and no state has been captured.
pub fn report(node: &Node, after: Position, wants_history: bool) -> Option<Report> {
    let dashboard = &node.dashboard;
    dashboard.timeline.note_viewer();
    let captured = capture(node)?;
    let start = after.within(dashboard.run);
    let (events, messages, received) = dashboard.timeline.read(start);
    let samples = || newer(&dashboard.samples.lock(), start.sample, |it| it.sequence);
    let faults = node.faults.state();
    let mut report = Report {
        time_ms: unix_time_ms(),
        incarnation: node.peers.identity().incarnation,
        age_ms: captured.at.elapsed().as_millis() as u64,
        tick_ms: node.faults.tick_length().as_millis() as u64,
        state: captured.state.clone(),
        store: None,
        stores: Vec::new(),
        is_teaching: node.config.teaching.faults,
        why: match faults.is_paused {
            true => vec![format!("server {} is paused on purpose (FAULT)", node.config.id)],
            false => captured.why.clone(),
        },
        problems: node.problems.current(),
        faults,
        events,
        messages,
        messages_skipped: 0,
        samples: wants_history.then(samples),
        timings: node.server.measurements.latest.read(),
        pools: dashboard.pools.lock().clone(),
        position: Position { message: received, ..start },
    };
    report.advance(after);
    Some(report)
}

/// The selected keys, if their user could also learn them with SCAN and GET.
pub fn store(node: &Node, selection: &Selection, rights: &Rights) -> Option<StoreView> {
    let capture = || StoreView::capture(&node.state_machine, &selection.prefix, rights);
    rights.may_browse_keys().then(|| node.dashboard.store.get(selection, capture))?
}

/// A recent state, or else the latest one.
fn capture(node: &Node) -> Option<Arc<Described>> {
    let captures = &node.dashboard.captures;
    let interval = Duration::from_millis(REPORT_INTERVAL_MS_MIN / 2);
    let is_recent = captures.latest().is_some_and(|it| it.at.elapsed() < interval);
    if !is_recent && !node.faults.state().is_paused {
        let timeout = Duration::from_millis(REPORT_LOCK_MS_MAX);
        let read = node.server.try_read(timeout, |it| (Capture::of(it), Facts::of(it)));
        if let Some((capture, facts)) = read {
            captures.store(capture, facts.explain(node));
        }
    }
    captures.latest()
}

/// Answers a peer's request, or says why not.
pub fn answer_peer(node: &Node, inquiry: &Request, origin: Origin) -> Result<Vec<u8>, String> {
    if !node.config.dashboard.enabled {
        return Err("its dashboard is off".to_owned());
    }
    let ReportRequest { cluster, sender, after, wants_history, users, selections } =
        serde_json::from_slice(&inquiry.body).map_err(|_| "the request cannot be decoded")?;
    if cluster != node.config.cluster || place(sender) != inquiry.sender.place {
        return Err(format!("n{sender} is not a member of this cluster"));
    }
    let report = report(node, after, wants_history);
    if node.faults.is_crash_scheduled() {
        return Err(CRASHED.to_owned());
    }
    let mut report = report.ok_or(LOCKED)?;
    let accounts = node.auth.directory.current();
    let needs_certificate = node.config.tls.as_ref().is_some_and(|tls| tls.client_certificates);
    let is_peer = node.peers.member(ServerId(sender)).is_some();
    // A peer that is cut off has missed revocations, and would show a deleted user the new entries.
    let has_same_users = users == accounts.users.fingerprint();
    let may_see = |has_right: fn(&Rights) -> bool| {
        let is_open = accounts.anonymous_rights().is_some_and(|rights| has_right(rights));
        is_peer && has_same_users && may_see_contents(origin, needs_certificate || !is_open)
    };
    if !may_see(Rights::may_read_log) {
        hide_contents(&mut report);
    }
    if may_see(|rights| rights.may_browse_keys() && rights.may_read_all_keys()) {
        let view =
            |it| store(node, it, accounts.rights_at(it.user)?).map(|view| (it.clone(), view));
        report.stores = selections.iter().take(REPORT_SELECTIONS_MAX).filter_map(view).collect();
    }
    serde_json::to_vec(&report).map_err(|error| error.to_string())
}

/// Without a certificate, a request could come from any program. One on this host is trusted only
/// while it could as well read the same on the client port.
fn may_see_contents(origin: Origin, is_protected: bool) -> bool {
    match origin {
        Origin::Certified => true,
        Origin::ThisHost => !is_protected,
        Origin::Unknown => false,
    }
}

pub fn hide_contents(report: &mut Report) {
    if let Some(entries) = report.state.get_mut("entries") {
        *entries = json!([]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contents_go_only_to_a_certified_peer_or_to_this_host_without_passwords() {
        let verdicts = |is_protected| {
            [Origin::Certified, Origin::ThisHost, Origin::Unknown]
                .map(|origin| may_see_contents(origin, is_protected))
        };
        assert_eq!([verdicts(false), verdicts(true)], [[true, true, false], [true, false, false]]);
    }
}
