//! MONITOR, and the temporary thread `client-monitor-N` that serves it.

use std::sync::Arc;
use std::time::Duration;

use super::MonitorQueue;
use crate::config::limits::MONITORS_MAX;
use crate::kv::reply::Reply;
use crate::node::client::Client;
use crate::node::context::Node;
use crate::node::notifier::{Wakeups, notifier};

/// How often the thread of an idle server checks whether its client is still a monitor.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The client sees every request that is sent after it has received the reply.
pub fn begin(node: &Node, client: &Client) -> Reply {
    let client = node.clients.get(client.id);
    let Some(client) = client.filter(|it| !it.with_connection(|it| it.is_monitor())) else {
        return Reply::Ok;
    };
    let (settings, (notifier, wakeups)) = (Arc::clone(&node.clients.settings), notifier());
    let Some(queue) = settings.monitors.add(notifier) else {
        return Reply::too_big_because(format!(
            "this server already has {MONITORS_MAX} monitors; CLIENT LIST shows them with flags=O"
        ));
    };
    settings.generation.advance();
    client.with_connection(|connection| connection.begin_monitoring(&queue));
    let end = move |queue: &Arc<MonitorQueue>| {
        settings.monitors.remove(queue);
        settings.generation.advance();
    };
    let (own_queue, own_end) = (Arc::clone(&queue), end.clone());
    let is_started = client.spawn("monitor", move |client| {
        deliver(client, &own_queue, &wakeups);
        own_end(&own_queue);
    });
    if !is_started {
        end(&queue);
        return Reply::busy("the system allows no more threads");
    }
    Reply::Ok
}

fn deliver(client: &Client, queue: &Arc<MonitorQueue>, wakeups: &Wakeups) {
    loop {
        wakeups.wait_timeout(CHECK_INTERVAL);
        match client.with_connection(|connection| connection.take_monitor_lines(queue)) {
            Ok(true) => client.wake(),
            Ok(false) => return client.wake(),
            Err(reason) => {
                log::warn!("disconnecting monitor {}: {reason}", client.address);
                return client.abort();
            }
        }
    }
}
