//! The subscription reporter: removes from the replicated table what no connection can remove.
//!
//! | it sees | it proposes |
//! |---|---|
//! | subscribers of this server have closed | to remove their subscriptions, many in one entry |
//! | the table has an earlier incarnation of this server, or has it absent | that it is present |
//! | as the leader: a server in the table is silent | that it is absent |
//! | as the leader: a server in the table is no member | to forget it |
//!
//! It repeats an update until the applied table shows it, and proposes nothing while the table is
//! right.

use std::thread;
use std::time::Duration;

use crate::config::limits::CLOSED_SUBSCRIBERS_PER_ENTRY_MAX;
use crate::kv::commands::SubscriptionUpdate;
use crate::kv::reply::Reply;
use crate::kv::store::Host;
use crate::node::context::Node;
use crate::node::notifier::Wakeups;
use crate::raft::types::ServerId;
use crate::server::Contact;
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answer;

/// How often the table is compared with the cluster, and a failed update is repeated.
const INTERVAL: Duration = Duration::from_millis(200);

pub fn run(node: &Node, wakeups: &Wakeups) {
    loop {
        let closed = take_closed(node, wakeups);
        let (own, update) = (node.pubsub.status.host, SubscriptionUpdate::Close(closed.clone()));
        if !closed.is_empty() && !propose(node, own, update) {
            closed.into_iter().for_each(|client| node.pubsub.report_closed(ClientId(client)));
            thread::sleep(INTERVAL);
        }
        let hosts = node.pubsub.hosts.lock().clone();
        for (host, is_absent) in hosts {
            if let Some((host, update)) = correction(node, host, is_absent) {
                propose(node, host, update);
            }
        }
    }
}

/// Takes as many closed connections as one entry reports, after waiting a while for some.
fn take_closed(node: &Node, wakeups: &Wakeups) -> Vec<u64> {
    if node.pubsub.closed.lock().is_empty() {
        wakeups.wait_timeout(INTERVAL);
    }
    let mut closed = node.pubsub.closed.lock();
    std::iter::from_fn(|| closed.pop_first()).take(CLOSED_SUBSCRIBERS_PER_ENTRY_MAX).collect()
}

/// What is wrong about a server in the table, as far as this server can tell.
fn correction(node: &Node, host: Host, is_absent: bool) -> Option<(Host, SubscriptionUpdate)> {
    let own = node.pubsub.status.host;
    if host.server == own.server {
        let is_wrong = host.incarnation < own.incarnation || host == own && is_absent;
        return is_wrong.then_some((own, SubscriptionUpdate::Present));
    }
    let id = ServerId(host.server);
    match node.server.read(|server| server.raft().is_leader().then(|| server.contact(id)))? {
        None => Some((host, SubscriptionUpdate::Forget)),
        Some(Contact::Silent) if !is_absent => Some((host, SubscriptionUpdate::Absent)),
        Some(_) => None,
    }
}

/// Returns whether the update has been applied.
fn propose(node: &Node, host: Host, update: SubscriptionUpdate) -> bool {
    if !node.has_leader() || node.health().is_err() {
        return false;
    }
    let answer = node.write_as_server(&update.into_proposal(host));
    matches!(answer, Answer::Done(Reply::Ok))
}
