//! Requests a peer's report, on a temporary thread `report-N`.
//!
//! Only a viewer's request starts one, and at most one is pending for each peer. So the number of
//! viewers does not matter to the peers, and nothing is left running when they have gone.

use std::io::ErrorKind;
use std::mem::take;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::own::{LOCKED, ReportRequest};
use super::records::mirror::{Failure, Mirror, MirrorState};
use super::records::report::Report;
use super::records::store::{REPORT_SELECTIONS_MAX, Selection};
use crate::config::Member;
use crate::config::limits::REPORT_INTERVAL_MS_MIN;
use crate::config::naming::place;
use crate::node::context::Node;
use crate::transport::dial::DialError;
use crate::transport::handshake::HandshakeError;
use crate::transport::handshake::inquiry::{CRASHED, Party, Request, STARTING, Topic};
use crate::transport::secure::is_closed;

/// The text of one event or message in a peer's report. It holds a list of 255 voters.
const REPORT_TEXT_BYTES_MAX: usize = 4096;

/// How long viewers wait for a peer's report, from the moment it was requested.
const REPORT_WAIT_MS_MAX: u64 = 150;

/// The timeout for each step of requesting a peer's report.
const REPORT_TIMEOUT_MS: u64 = 2000;

/// The timeout for a peer that accepts connections and does not answer. Each attempt stays in its
/// listen backlog, and it answers the pending one as soon as it runs again.
const REPORT_FROZEN_TIMEOUT_MS: u64 = 10_000;

/// The pause after a peer has refused the connection's TLS or its request, which it logs.
const REPORT_REFUSED_PAUSE_MS: u64 = 1000;

/// Starts a request for the peer's report, unless one is pending or too recent.
pub fn refresh(
    node: &Node,
    peer: &Member,
    mirror: &Arc<Mirror>,
    wants_history: bool,
    selection: Option<&Selection>,
) {
    let mut state = mirror.state.lock();
    let lacks_history = wants_history && !state.wants_history && state.failure.is_none();
    state.wants_history |= wants_history;
    if let Some(selection) = selection {
        state.wanted.touch(selection);
    }
    let pause = pause(state.failure.as_ref());
    if state.is_pending
        || !lacks_history && state.requested_at.is_some_and(|at| at.elapsed() < pause)
    {
        return;
    }
    let request = request(node, peer, &state);
    let security = node.peers.security().clone();
    let timeout = Duration::from_millis(match state.failure {
        Some(Failure::NoAnswer) => REPORT_FROZEN_TIMEOUT_MS,
        _ => REPORT_TIMEOUT_MS,
    });
    let id = peer.id;
    let name = peer.peer.clone();
    let address = state.address;
    let mirror = mirror.clone();
    let mut inquirer = take(&mut state.inquirer);
    let started = thread::Builder::new().name(format!("report-{id}")).spawn(move || {
        let answer = inquirer.inquire(&name, address, &request, &security, timeout);
        let result = answer.map_err(classify).and_then(|(at, bytes)| Ok((at, decode(&bytes, id)?)));
        let mut state = mirror.state.lock();
        state.inquirer = inquirer;
        finish(&mut state, result);
        mirror.answered.notify_all();
    });
    state.requested_at = Some(Instant::now());
    state.is_pending = started.is_ok();
    if let Err(error) = started {
        state.failure = Some(Failure::Other(format!("cannot start a thread to ask it: {error}")));
    }
}

/// Waits for the pending request, but not for one that is already late.
pub fn wait(mirror: &Mirror) {
    let mut state = mirror.state.lock();
    if let Some(requested_at) = state.requested_at {
        let deadline = requested_at + Duration::from_millis(REPORT_WAIT_MS_MAX);
        mirror.answered.wait_while_until(&mut state, |it| it.is_pending, deadline);
    }
}

/// The time between two requests. It is long if the peer logs them as failed connections.
fn pause(failure: Option<&Failure>) -> Duration {
    Duration::from_millis(match failure {
        Some(Failure::Other(_)) => REPORT_REFUSED_PAUSE_MS,
        _ => REPORT_INTERVAL_MS_MIN,
    })
}

fn request(node: &Node, peer: &Member, state: &MirrorState) -> Request {
    let cluster = node.config.cluster.clone();
    let sender = node.config.id;
    let party = Party::new(&cluster, sender);
    let after = state.position();
    let users = node.auth.directory.current().users.fingerprint();
    let wants_history = state.wants_history;
    let selections = state.wanted.selections();
    let body = ReportRequest { cluster, sender, after, wants_history, users, selections };
    let body = serde_json::to_vec(&body).expect("a request serializes to JSON");
    Request { sender: party, receiver: place(peer.id), topic: Topic::Report, body }
}

/// Some failures are told apart only by what has preceded them.
fn finish(state: &mut MirrorState, result: Result<(SocketAddr, Report), Failure>) {
    use Failure::{Crashed, NoAnswer, NotListening, Starting};
    state.is_pending = false;
    state.failure = match (result, state.failure.take()) {
        (Ok((address, report)), _) => {
            state.address = Some(address);
            return state.merge(report);
        }
        // A server binds its peer port before recovery, and accepts only afterwards.
        (Err(NoAnswer), Some(NotListening | Crashed | Starting)) => Some(Starting),
        (Err(failure), _) => Some(failure),
    };
}

fn classify(error: DialError) -> Failure {
    match &error {
        DialError::Connect { source, .. } => match source.kind() {
            ErrorKind::ConnectionRefused => Failure::NotListening,
            ErrorKind::TimedOut => Failure::NoConnection,
            _ => Failure::Other(error.to_string()),
        },
        DialError::Hello { source: HandshakeError::TimedOut, .. } => Failure::NoAnswer,
        DialError::Hello { source, .. } if is_closed(source) => Failure::Closed,
        DialError::Hello { source: HandshakeError::RefusedByPeer(reason), .. } => {
            match reason.as_str() {
                CRASHED => Failure::Crashed,
                STARTING => Failure::Starting,
                LOCKED => Failure::Locked,
                _ => Failure::Other(format!("it refuses to report: {reason}")),
            }
        }
        _ => Failure::Other(error.to_string()),
    }
}

/// Accepts only a report of server `id` that the page can draw, and whose texts are bounded.
fn decode(bytes: &[u8], id: u32) -> Result<Report, Failure> {
    let invalid = || Failure::Other("its report is invalid".to_owned());
    let report: Report = serde_json::from_slice(bytes).map_err(|_| invalid())?;
    let events = report
        .events
        .iter()
        .flat_map(|it| [&it.topic, &it.text].into_iter().chain(&it.tag).chain(&it.section));
    let texts = events.chain(report.messages.iter().flat_map(|it| [&it.kind, &it.text]));
    let is_bounded = texts.map(String::len).max() <= Some(REPORT_TEXT_BYTES_MAX)
        && report.stores.len() <= REPORT_SELECTIONS_MAX
        && report.stores.iter().all(|(_, view)| view.is_bounded());
    if !is_bounded || !is_state(&report.state) {
        return Err(invalid());
    }
    match &report.state["id"] {
        found if *found == id => Ok(report),
        found => Err(Failure::Other(format!("n{found} answers at its address"))),
    }
}

fn is_state(state: &Value) -> bool {
    let has_numbers = |it: &Value, names: &[&str]| names.iter().all(|name| it[*name].is_u64());
    let is_list = |name: &str, numbers| {
        state[name].as_array().is_some_and(|list| list.iter().all(|it| has_numbers(it, numbers)))
    };
    has_numbers(state, &["id", "term", "first_index", "last_index"])
        && has_numbers(state, &["durable_index", "commit_index", "applied_index"])
        && state["role"].is_string()
        && is_list("voters", &[])
        && is_list("terms", &["term", "first", "last"])
        && is_list("entries", &["index"])
        && is_list("followers", &["id", "next_index", "match_index"])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::dashboard::ServerState;
    use crate::node::ext::faults::Faults;
    use crate::node::testing::leader_of_one;

    #[test]
    fn a_report_is_refused_if_it_is_malformed_oversized_or_of_another_server() {
        let valid = json!({
            "time_ms": 1, "incarnation": 1, "age_ms": 0, "tick_ms": 10, "is_teaching": false,
            "state": ServerState::of(leader_of_one().raft()), "faults": Faults::default().state(),
            "events": [{"sequence": 1, "time_ms": 1, "topic": "fault", "text": ""}],
            "why": [], "problems": [], "timings": [], "pools": [],
            "messages": [], "messages_skipped": 0,
            "position": {"run": 1, "event": 1, "message": 0, "sample": 0},
        });
        let is_accepted = |path: &str, value: Value| {
            let mut report = valid.clone();
            *report.pointer_mut(path).expect("the report has this field") = value;
            decode(report.to_string().as_bytes(), 1).is_ok()
        };
        assert!(is_accepted("/state/term", json!(7)));
        assert!(!is_accepted("/state/id", json!(1001)));
        assert!(!is_accepted("/state", json!("text")));
        assert!(!is_accepted("/state/terms", json!([null])));
        assert!(!is_accepted("/events/0/text", json!("x".repeat(REPORT_TEXT_BYTES_MAX + 1))));
    }

    #[test]
    fn a_failure_is_judged_together_with_the_one_before() {
        use Failure::{Closed, NoAnswer, NotListening, Starting};
        let after = |failures: &[Failure]| {
            let mut state = MirrorState::default();
            failures.iter().for_each(|it| finish(&mut state, Err(it.clone())));
            state.failure.expect("it has failed")
        };
        assert_eq!(after(&[Closed, NoAnswer, NoAnswer]), NoAnswer);
        assert_eq!(after(&[NotListening, NoAnswer, NoAnswer]), Starting);
    }
}
