//! MONITOR, and the temporary thread `client-monitor-N` that serves it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{MonitorQueue, Monitors};
use crate::config::limits::MONITORS_MAX;
use crate::kv::reply::Reply;
use crate::node::client::Client;
use crate::node::client::connection::Connection;
use crate::node::client::settings::RuntimeSettings;
use crate::node::context::Node;
use crate::node::notifier::{Wakeups, notifier};

/// How often the thread of an idle server checks whether its client is still a monitor.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The client sees every request that is sent after it has received the reply.
pub fn begin(node: &Node, client: &Client) -> Reply {
    let is_monitor = |it: &mut Connection| it.with_monitoring(|part, _| part.is_monitor());
    let Some(client) = node.clients.get(client.id).filter(|it| !it.with_connection(is_monitor))
    else {
        return Reply::Ok; // it is a monitor already, or has gone
    };
    let (notifier, wakeups) = notifier();
    let Some(queue) = node.monitor.add(notifier) else {
        return Reply::too_big_because(format!(
            "this server already has {MONITORS_MAX} monitors; CLIENT LIST shows them with flags=O"
        ));
    };
    node.settings.advance_generation(); // every connection then calls `follow_server`
    client.with_connection(|connection| connection.with_monitoring(|it, _| it.begin(&queue)));
    let monitor = Registration {
        queue,
        monitors: Arc::clone(&node.monitor),
        settings: Arc::clone(&node.settings),
    };
    match client.spawn("monitor", move |client| deliver(client, &monitor, &wakeups)) {
        true => Reply::Ok,
        false => Reply::busy("the system allows no more threads"),
    }
}

/// Gets lines until it is dropped.
struct Registration {
    queue: Arc<MonitorQueue>,
    monitors: Arc<Monitors>,
    settings: Arc<RuntimeSettings>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.monitors.queues.write().retain(|other| !Arc::ptr_eq(other, &self.queue));
        self.settings.advance_generation();
    }
}

fn deliver(client: &Client, monitor: &Registration, wakeups: &Wakeups) {
    loop {
        wakeups.wait_timeout(CHECK_INTERVAL);
        let is_still_monitor = client.with_connection(|connection| {
            // Taken first, so that no line is newer than the rights that are checked.
            let lines = monitor.queue.take();
            connection.follow_users(Instant::now());
            connection.with_monitoring(|it, view| it.push_lines(&monitor.queue, lines, view))
        });
        match is_still_monitor {
            Ok(true) => client.wake(),
            Ok(false) => return client.wake(),
            Err(reason) => {
                log::warn!("disconnecting monitor {}: {reason}", client.address);
                return client.abort();
            }
        }
    }
}
