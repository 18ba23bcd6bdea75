//! Commands that a server answers by itself. Only ACL and CONFIG make requests to the gateway.

mod introspect;
mod replicas;
pub mod saving;
pub mod settings;
pub mod status;
pub mod version;
pub mod why;

pub use self::status::{status, status_lines};
use super::client::Client;
use super::context::Node;
use super::ext::{auth, membership, tracking};
use crate::config::limits::{FEED_AHEAD_ENTRIES_MAX, TICK_MS};
use crate::kv::database::Database;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::protocol::types::request::ServerCommand;
use crate::protocol::{AdminCommand, Introspection};
use crate::server::Unhealthy;

/// Executes a command for `client`.
pub fn execute(node: &Node, client: &Client, command: &ServerCommand) -> Reply {
    let permission = check_administrator(client, command);
    if let ServerCommand::Admin(AdminCommand::Configure(changes)) = command
        && (changes.lacks_right || permission.is_err())
    {
        return settings::set_without_right(node, client, changes, permission);
    }
    if let Err(refusal) = permission {
        return refusal;
    }
    match command {
        // Their size is bounded by the limit on connections, and all of those must be listable.
        ServerCommand::Introspect(
            query @ (Introspection::ClientList | Introspection::SelectedClients(_)),
        ) => introspect::answer(node, client, query),
        ServerCommand::Introspect(query) => {
            let (reply, bytes_max) =
                (introspect::answer(node, client, query), node.config.limits.reply_bytes);
            if reply.heap_bytes() > bytes_max { Reply::reply_too_big(bytes_max) } else { reply }
        }
        ServerCommand::Admin(command) => membership::commands::execute(node, client, command),
        ServerCommand::LearnVersion => version::learn(node),
        ServerCommand::Track(None) => tracking::turn_off(node, client),
        ServerCommand::Track(Some(options)) => match node.changes.health() {
            Ok(()) => tracking::turn_on(node, client, options),
            Err(unhealthy) => refuse_listener(unhealthy),
        },
        ServerCommand::Acl(command) => auth::commands::execute(node, client, command),
        ServerCommand::Feed { database, prefix, from, progress_ms } => {
            subscribe(node, client, (*database, prefix), *from, *progress_ms)
        }
    }
}

/// The session has checked the user's right. Without authentication that proves nothing, so the
/// client must then be on the server's own host.
fn check_administrator(client: &Client, command: &ServerCommand) -> Result<(), Reply> {
    if !command.is_admin() {
        return Ok(());
    }
    client.with_connection(|connection| {
        connection.authorized_revision()?; // authentication may have come on since the check
        let is_permitted = connection.is_identified() || client.is_local;
        if is_permitted { Ok(()) } else { Err(InvalidRequest::NotPermitted.into()) }
    })
}

/// FEED: replies with the first index that the feed covers.
fn subscribe(
    node: &Node,
    client: &Client,
    keys: (Database, &[u8]),
    from: Option<u64>,
    progress_ms: Option<u64>,
) -> Reply {
    if let Err(unhealthy) = node.changes.health() {
        return refuse_listener(unhealthy);
    }
    if let Some(refusal) = from.and_then(|from| refuse_foreign_index(node, from)) {
        return refusal;
    }
    let Some(from) = from.or_else(|| next_uncommitted_index(node)) else {
        return Reply::busy("this server does not know yet what is committed; try again");
    };
    let progress_ticks = progress_ms.map(|ms| ms.div_ceil(TICK_MS));
    match node.changes.subscribe(client.id, keys, from, progress_ticks) {
        Ok(()) => Reply::Integer(i64::try_from(from).unwrap_or(i64::MAX)),
        Err(gone) => Reply::err(gone.to_string()),
    }
}

fn refuse_listener(unhealthy: Unhealthy) -> Reply {
    match unhealthy {
        Unhealthy::Stopping => Reply::shutdown(),
        Unhealthy::Excluded(exclusion) => Reply::no_leader(exclusion.explanation()),
        Unhealthy::CutOff => Reply::busy(
            "this server is cut off from the majority, and does not know yet what is committed; \
             use another server",
        ),
        Unhealthy::Behind => {
            Reply::busy("this server has fallen behind the leader; use another server")
        }
    }
}

/// `None` until this server knows the leader's commit index. A restarted server would otherwise
/// report every change since its snapshot as new.
fn next_uncommitted_index(node: &Node) -> Option<u64> {
    node.server.read(|server| {
        let raft = server.raft();
        let is_known = raft.leader().is_some() && raft.status().committed_in_term;
        let offset = server.known_index_offset().filter(|_| is_known)?;
        Some(raft.leader_commit().0 + offset + 1)
    })
}

/// An index far beyond the log comes from another restore of the same backup. A feed that waited
/// for it would stay silent forever.
fn refuse_foreign_index(node: &Node, from: u64) -> Option<Reply> {
    let committed =
        node.server.read(|it| it.raft().leader_commit().0 + it.cluster().index_offset());
    if from.saturating_sub(committed) <= FEED_AHEAD_ENTRIES_MAX {
        return None;
    }
    Some(match next_uncommitted_index(node) {
        Some(next) if from.saturating_sub(next) > FEED_AHEAD_ENTRIES_MAX => Reply::err(format!(
            "index {from} is not from this cluster, whose log has reached {next}; read the keys, \
             then FEED again"
        )),
        _ => Reply::busy("this server does not know yet what is committed; try again"),
    })
}
