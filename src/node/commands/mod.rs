//! Commands that a server answers by itself. A feature's commands are in its folder of `ext`, and
//! each has one line in `admin.rs` or `introspect.rs`.

mod admin;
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
use super::ext::{feed, tracking};
use super::services::auth;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::protocol::types::request::ServerCommand;
use crate::protocol::{AdminCommand, Introspection};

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
            let reply = introspect::answer(node, client, query);
            let bytes_max = node.config.limits.reply_bytes;
            if reply.heap_bytes() > bytes_max { Reply::reply_too_big(bytes_max) } else { reply }
        }
        ServerCommand::Admin(command) => admin::execute(node, client, command),
        ServerCommand::LearnVersion(needed) => version::learn(node, *needed),
        ServerCommand::Track(options) => tracking::set(node, client, options.as_ref()),
        ServerCommand::Acl(command) => auth::commands::execute(node, client, command),
        ServerCommand::Feed(feed) => feed::commands::subscribe(node, client, feed),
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
