//! Two unrelated conditions of one server that the whole cluster must allow for.
//!
//! A server in either condition repeats a report to its peers, in an inquiry. A report expires, so
//! a server that fails holds up nothing. No result of an entry depends on it, so it
//! needs no cluster version.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::locks::Mutex;
use crate::node::clock;
use crate::node::context::{Node, Setup};
use crate::node::peers::inquiries::Relayed;
use crate::node::spawner::{LazyThread, in_parallel};
use crate::raft::types::ServerId;
use crate::transport::dial;
use crate::transport::handshake::inquiry::{Request, Topic};

const THREAD: &str = "conditions";
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(1);
const VALIDITY: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Report {
    /// The holders of leases cannot renew them, so lease time stands still.
    has_queued_logins: bool,
    /// Every server applies every write, so all of them refuse growth.
    is_fragmented: bool,
}

pub struct Conditions {
    /// The authenticator sets this.
    pub has_queued_logins: AtomicBool,
    /// The defragmenter sets this.
    pub is_fragmented: AtomicBool,
    reports: Mutex<BTreeMap<ServerId, (Report, Instant)>>,
    reporter: LazyThread,
}

pub fn start(setup: &Setup) -> Conditions {
    let reporter = setup.threads.lazy(THREAD, |node| run(node));
    let has_queued_logins = Default::default();
    let is_fragmented = Default::default();
    let reports = Default::default();
    Conditions { has_queued_logins, is_fragmented, reports, reporter }
}

impl Conditions {
    fn own(&self) -> Report {
        let has_queued_logins = self.has_queued_logins.load(Relaxed);
        Report { has_queued_logins, is_fragmented: self.is_fragmented.load(Relaxed) }
    }
}

pub fn tick(node: &Node) {
    let mut any = node.conditions.own();
    node.conditions.reporter.start_if(|| any != Report::default());
    let mut reports = node.conditions.reports.lock();
    reports.retain(|_, (_, received_at)| clock::since(*received_at) < VALIDITY);
    node.server.take(|server| {
        for (peer, (report, _)) in reports.iter() {
            // The cluster does not depend on a read replica.
            let is_voter = server.raft().membership().contains(*peer);
            any.is_fragmented |= report.is_fragmented && is_voter;
            any.has_queued_logins |= report.has_queued_logins;
        }
        server.pause_lease_time(any.has_queued_logins);
        server.cap_store(any.is_fragmented);
    });
}

pub fn answer(node: &Node, inquiry: &Request) -> Result<Vec<u8>, String> {
    let Relayed { sender, request, .. } =
        Relayed::of_peer(&node.config, &node.peers.ids(), inquiry)?;
    node.conditions.reports.lock().insert(ServerId(sender), (request, clock::now()));
    Ok(Vec::new())
}

fn run(node: &Node) {
    let mut reported = Report::default();
    loop {
        thread::sleep(REPORT_INTERVAL);
        let own = node.conditions.own();
        if own == Report::default() && own == reported {
            continue;
        }
        let mut peers = node.peers.members();
        node.server.read(|it| peers.retain(|peer| it.raft().is_connected(ServerId(peer.id))));
        in_parallel(THREAD, &peers, |peer| {
            let inquiry = Relayed::inquiry(&node.config, peer, Topic::Overload, own);
            let _repeated =
                dial::inquire(&peer.peer, None, &inquiry, node.peers.security(), TIMEOUT);
        });
        reported = own;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::frame::to_bytes;

    #[test]
    fn a_report_keeps_its_bytes() {
        assert_eq!(to_bytes(&Report { has_queued_logins: true, is_fragmented: false }), [1, 0]);
    }
}
