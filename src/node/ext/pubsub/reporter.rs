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
        if node.pubsub.closed.lock().is_empty() {
            wakeups.wait_timeout(INTERVAL);
        }
        for (host, update) in take_updates(node) {
            let is_done = may_propose(node)
                && node.write_as_server(&update.clone().into_proposal(host))
                    == Answer::Done(Reply::Ok);
            if !is_done && repeat_later(node, update) {
                thread::sleep(INTERVAL);
            }
        }
    }
}

/// As many closed connections as one entry reports, and the corrections of the table.
pub fn take_updates(node: &Node) -> Vec<(Host, SubscriptionUpdate)> {
    let closed = std::iter::from_fn(|| node.pubsub.closed.lock().pop_first());
    let closed: Vec<u64> = closed.take(CLOSED_SUBSCRIBERS_PER_ENTRY_MAX).collect();
    let own = node.pubsub.status.host;
    let close = (!closed.is_empty()).then_some((own, SubscriptionUpdate::Close(closed)));
    let hosts = node.pubsub.hosts.lock().clone().into_iter();
    let corrections = hosts.filter_map(|(host, is_absent)| correction(node, host, is_absent));
    close.into_iter().chain(corrections).collect()
}

/// The update may not have been applied. Returns whether it was one that the table cannot show.
pub fn repeat_later(node: &Node, update: SubscriptionUpdate) -> bool {
    let SubscriptionUpdate::Close(closed) = update else { return false };
    closed.into_iter().for_each(|client| node.pubsub.report_closed(ClientId(client)));
    true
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

pub fn may_propose(node: &Node) -> bool {
    node.has_leader() && node.health().is_ok()
}
