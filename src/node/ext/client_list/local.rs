//! Describes and closes the connections to this server.
//!
//! A killed connection is gone from the list at once, although its driver closes it a moment later.

use std::os::fd::AsRawFd;
use std::sync::Arc;

use super::connection::ConnectionReport;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::node::client::Client;
use crate::node::client::connection::Close;
use crate::node::context::Node;
use crate::protocol::commands::CommandId;
use crate::protocol::types::TrackingMode;
use crate::protocol::{ClientFilter, ClientKind};

/// The open connections, ordered by id.
pub fn reports(node: &Node) -> impl Iterator<Item = (Arc<Client>, ConnectionReport)> {
    node.clients.all().into_iter().filter_map(|client| {
        let report = client.with_connection(ConnectionReport::of)?;
        Some((client, report))
    })
}

/// The id and the line in CLIENT LIST of each selected connection whose id is above `after`.
pub fn lines(
    node: &Node,
    filter: &ClientFilter,
    after: u64,
) -> impl Iterator<Item = (u64, String)> {
    let selected = reports(node)
        .filter(move |(client, report)| client.id.0 > after && matches(filter, client, report));
    selected.map(|(client, report)| (client.id.0, line(&client, &report)))
}

/// CLIENT INFO
pub fn info(client: &Client) -> Reply {
    let report = client.with_connection(ConnectionReport::of);
    Reply::Lines(report.iter().map(|report| line(client, report)).collect())
}

/// Closes the selected connections, and returns their number. Requests that they have in flight
/// may still be executed. `caller` is `None` for a client of another server.
pub fn kill(node: &Node, caller: Option<&Client>, filter: &ClientFilter) -> u32 {
    let mut killed = 0;
    for (client, report) in reports(node) {
        let is_caller = caller.is_some_and(|caller| caller.id == client.id);
        if !matches(filter, &client, &report) || is_caller && filter.skips_caller {
            continue;
        }
        killed += 1;
        if is_caller {
            client.with_connection(|connection| connection.close(Close::AfterReply));
            continue;
        }
        if client.with_connection(|connection| connection.is_idle()) {
            client.socket.end_tls(); // no reply is lost, so this is an orderly end
        }
        node.clients.evict(&client);
    }
    killed
}

fn matches(filter: &ClientFilter, client: &Client, report: &ConnectionReport) -> bool {
    let is = |wanted: &Bytes, actual: String| **wanted == *actual.as_bytes();
    filter.ids.as_ref().is_none_or(|ids| ids.contains(&client.id.0))
        && filter.kind.is_none_or(|kind| kind == report.kind)
        && filter.user.as_ref().is_none_or(|user| Some(user) == report.session.user.as_ref())
        && filter.address.as_ref().is_none_or(|it| is(it, client.address.to_string()))
        && filter.local_address.as_ref().is_none_or(|it| is(it, local_address(client)))
        && client.opened.elapsed().as_secs() >= filter.age_s_min
}

fn local_address(client: &Client) -> String {
    let address = client.socket.tcp().local_addr().map(crate::transport::bind::canonical);
    address.map_or(String::new(), |address| address.to_string())
}

/// The fields have the names and the order of Redis.
fn line(client: &Client, report: &ConnectionReport) -> String {
    let ConnectionReport { session, output, .. } = report;
    let (command, active) = report.last_request.unwrap_or((None, client.opened));
    let events = letters(&[(report.is_reading, 'r'), (output.unsent_bytes > 0, 'w')]);
    let fields: [(&str, &dyn ToString); 29] = [
        ("id", &client.id.0),
        ("addr", &client.address),
        ("laddr", &local_address(client)),
        ("fd", &client.socket.tcp().as_raw_fd()),
        ("name", &text(&session.name)),
        ("age", &client.opened.elapsed().as_secs()),
        ("idle", &active.elapsed().as_secs()),
        ("flags", &flags(report)),
        ("db", &session.database.number()),
        ("sub", &report.channels),
        ("psub", &report.patterns),
        ("ssub", &report.shard_channels),
        ("multi", &session.queued_commands.map_or(-1, |count| count as i64)),
        ("watch", &session.watched_keys),
        ("qbuf", &session.input.unparsed_bytes),
        ("qbuf-free", &session.input.free_bytes),
        ("argv-mem", &session.input.arguments_bytes),
        ("multi-mem", &session.transaction_bytes),
        ("obl", &output.copied_bytes),
        ("oll", &output.values),
        ("omem", &output.unsent_bytes),
        ("tot-mem", &(size_of::<Client>() + report.held_bytes)),
        ("events", &events),
        ("cmd", &command.map_or("NULL".to_owned(), CommandId::name)),
        ("user", &session.user.as_deref().unwrap_or_default().escape_ascii()),
        ("redir", &session.redirect_id),
        ("resp", &session.protocol),
        ("lib-name", &text(&session.library_name)),
        ("lib-ver", &text(&session.library_version)),
    ];
    fields.map(|(name, value)| format!("{name}={}", value.to_string())).join(" ")
}

/// The session accepts no name with a space or a control character.
fn text(name: &[u8]) -> String {
    String::from_utf8_lossy(name).into_owned()
}

fn flags(report: &ConnectionReport) -> String {
    let flags = letters(&[
        (report.is_monitor, 'O'),
        (report.kind == ClientKind::Subscriber, 'P'),
        (report.session.queued_commands.is_some(), 'x'),
        (report.is_blocked, 'b'),
        (report.session.tracking.is_some(), 't'),
        (report.session.is_redirect_broken, 'R'),
        (report.session.tracking == Some(TrackingMode::Broadcast), 'B'),
        (report.is_closing, 'c'),
        (report.session.is_no_evict, 'e'),
        (report.session.is_no_touch, 'T'),
    ]);
    if flags.is_empty() { "N".to_owned() } else { flags }
}

fn letters(candidates: &[(bool, char)]) -> String {
    candidates.iter().filter(|(applies, _)| *applies).map(|(_, letter)| letter).collect()
}

pub(super) fn awaits_announcement(node: &Node) -> bool {
    !node.clients.ids_where(|connection| connection.session().hears_of_new_master()).is_empty()
}
