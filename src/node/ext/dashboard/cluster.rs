//! The answer to `GET /api/cluster`: every server's condition and report.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;

use super::cursor::{self, Cursor};
use super::records::mirror::{Condition, Failure, Mirror};
use super::records::report::Report;
use super::records::store::{Selection, decode_prefix};
use super::{own, peer_report};
use crate::config::Member;
use crate::config::naming::place;
use crate::node::context::Node;
use crate::node::services::stats::measurements::Timing;
use crate::protocol::acl::Rights;
use crate::raft::types::ServerId;

/// A state that is older than this is marked as stale. A page may poll only once a second.
const REPORT_AGE_MS_MAX: u64 = 1500;

#[derive(Default)]
struct Query {
    after: Cursor,
    wants_history: bool,
    is_local: bool,
    /// The start of the keys to show, in hexadecimal.
    prefix: String,
}

#[derive(Serialize)]
struct ClusterReport<'a> {
    cluster: &'a str,
    server: u32,
    cursor: String,
    servers: Vec<ServerEntry>,
}

#[derive(Serialize)]
struct ServerEntry {
    id: u32,
    http: Option<String>,
    client: String,
    condition: Condition,
    problem: Option<String>,
    report: Option<Report>,
}

/// The body of the response, or why the query is invalid. It never waits long.
///
/// `reader` has the viewer's rights, if the viewer could also connect to the client port.
pub fn cluster_json(node: &Node, query: &str, reader: Option<&Rights>) -> Result<String, String> {
    let query = Query::parse(query)?;
    let mut servers = gather(node, &query, reader);
    for report in servers.iter_mut().filter_map(|it| it.report.as_mut()) {
        if !reader.is_some_and(Rights::may_read_log) {
            own::hide_contents(report);
        }
    }
    let mut after = query.after;
    if !query.is_local {
        after.retain(|id, _| servers.iter().any(|it| it.id == *id));
    }
    after.extend(servers.iter().filter_map(|it| Some((it.id, it.report.as_ref()?.position))));
    let cluster = &node.config.cluster;
    let server = node.config.id;
    let report = ClusterReport { cluster, server, cursor: cursor::format(&after), servers };
    Ok(serde_json::to_string(&report).expect("a report serializes to JSON"))
}

/// What each server that reports has last measured.
pub fn latest_times(node: &Node) -> BTreeMap<u32, Vec<Timing>> {
    let servers = gather(node, &Query::default(), None).into_iter();
    servers.filter_map(|it| Some((it.id, it.report?.timings))).collect()
}

impl Query {
    fn parse(text: &str) -> Result<Query, String> {
        let mut query = Query::default();
        for parameter in text.split('&').filter(|it| !it.is_empty()) {
            match parameter.split_once('=') {
                Some(("after", text)) => {
                    let invalid = "`after` must be the cursor of an earlier answer";
                    query.after = cursor::parse(text).ok_or(invalid)?;
                }
                Some(("history", value @ ("0" | "1"))) => query.wants_history = value == "1",
                Some(("local", value @ ("0" | "1"))) => query.is_local = value == "1",
                Some(("prefix", hex)) if decode_prefix(hex).is_some() => query.prefix = hex.into(),
                _ => {
                    return Err(
                        "the parameters are after=CURSOR, history=1, local=1 and prefix=HEX".into(),
                    );
                }
            }
        }
        Ok(query)
    }
}

/// Asks all peers at once, and makes this server's own report meanwhile.
fn gather(node: &Node, query: &Query, reader: Option<&Rights>) -> Vec<ServerEntry> {
    let selection = reader.map(|rights| Selection::new(&query.prefix, rights));
    let after = |id| query.after.get(&id).copied().unwrap_or_default();
    let peers = if query.is_local { Vec::new() } else { mirrors(node) };
    for (peer, mirror) in &peers {
        peer_report::refresh(node, peer, mirror, query.wants_history, selection.as_ref());
    }
    let mut own = own::report(node, after(node.config.id), query.wants_history);
    if let (Some(own), Some(selection), Some(rights)) = (&mut own, &selection, reader) {
        own.store = own::store(node, selection, rights);
    }
    let mut servers = Vec::new();
    for (peer, mirror) in peers {
        peer_report::wait(&mirror);
        let state = mirror.state.lock();
        let mut report = match &state.failure {
            Some(failure) => Err(failure.clone()),
            None => Ok(state.view(after(peer.id), query.wants_history, selection.as_ref())),
        };
        if let (Ok(Some(report)), Some(own)) = (&mut report, &own) {
            share_contents(&own.state, &mut report.state);
        }
        servers.push(entry(node, peer, report));
    }
    let own = match node.faults.is_crash_scheduled() {
        true => Err(Failure::Crashed),
        false => own.map(Some).ok_or(Failure::Locked),
    };
    servers.push(entry(node, node.config.member().clone(), own));
    servers.sort_by_key(|it| (place(it.id), it.id));
    servers
}

fn mirrors(node: &Node) -> Vec<(Member, Arc<Mirror>)> {
    let peers = node.peers.members();
    let mut mirrors = node.dashboard.mirrors.lock();
    mirrors.retain(|id, _| peers.iter().any(|peer| peer.id == *id));
    let with_mirror = |peer: Member| {
        let mirror = Arc::clone(mirrors.entry(peer.id).or_default());
        (peer, mirror)
    };
    peers.into_iter().map(with_mirror).collect()
}

/// `report` is `Ok(None)` while the first request to a peer is pending.
fn entry(node: &Node, member: Member, report: Result<Option<Report>, Failure>) -> ServerEntry {
    let (condition, problem) = match &report {
        Err(failure) => failure.describe(),
        Ok(None) => (Condition::Stale, "it has not answered yet"),
        Ok(Some(it)) if it.faults.is_paused => (Condition::Paused, "FAULT PAUSE has stopped it"),
        Ok(Some(it)) if it.age_ms > REPORT_AGE_MS_MAX => (Condition::Stale, "it is slow to report"),
        Ok(Some(_)) => (Condition::Up, ""),
    };
    ServerEntry {
        id: member.id,
        http: node.peers.http_address(ServerId(member.id)),
        client: member.client,
        condition,
        problem: (condition != Condition::Up).then(|| problem.to_owned()),
        report: report.ok().flatten(),
    }
}

/// Gives a peer that has withheld the contents of its entries those of this server's. Two entries
/// with the same index and term are the same (Log Matching, §5.3).
fn share_contents(own: &Value, peer: &mut Value) {
    if items(&peer["entries"]).is_empty() {
        let shared = |entry: &Value| {
            let last = entry["index"].as_u64()?;
            let first = entry["first"].as_u64().unwrap_or(last);
            let term = &term_range_at(own, last)?["term"];
            let range = items(&peer["terms"]).iter().find(|it| it["term"] == *term)?;
            // The peer may have only a part of a run of time entries.
            let last = last.min(range["last"].as_u64()?);
            let mut entry = entry.clone();
            entry["index"] = last.into();
            (first.max(range["first"].as_u64()?) <= last).then_some(entry)
        };
        peer["entries"] = items(&own["entries"]).iter().filter_map(shared).collect();
    }
}

fn term_range_at(state: &Value, index: u64) -> Option<&Value> {
    let indexes = |range: &Value| range["first"].as_u64()..=range["last"].as_u64();
    items(&state["terms"]).iter().find(|range| indexes(range).contains(&Some(index)))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_peer_is_shown_with_this_servers_entry_only_if_index_and_term_match() {
        fn range(term: u64, first: u64, last: u64) -> Value {
            json!({"term": term, "first": first, "last": last})
        }
        let entries = [1, 2, 3].map(|index| json!({"index": index}));
        let own = json!({"terms": [range(1, 1, 1), range(3, 2, 3)], "entries": entries});
        let mut peer = json!({"terms": [range(1, 1, 2)], "entries": []});
        share_contents(&own, &mut peer);
        assert_eq!(peer["entries"], json!([{"index": 1}]));

        let own = json!({"terms": [range(1, 1, 9)], "entries": [{"first": 2, "index": 9}]});
        let mut peer = json!({"terms": [range(1, 1, 4), range(2, 5, 9)], "entries": []});
        share_contents(&own, &mut peer);
        assert_eq!(peer["entries"], json!([{"first": 2, "index": 4}]));
    }
}
