//! BACKUP, with which `raft-server backup` reads a snapshot.

use super::server::admin;
use super::{Context, Invocation, Parsed, Server};
use crate::config::limits::BACKUP_READ_BYTES_MAX;
use crate::kv::commands::{Arguments, CommandRow, commands};
use crate::protocol::types::{AdminCommand, InvalidRequest};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Server;
    "BACKUP" "BEGIN index|READ index offset count", between(2, 4), Server(backup),
        [Admin Slow Dangerous] [All(Read)] + ReachesAllDatabases + ForOperators,
        "reads a snapshot that covers at least this index",
        "BEGIN" exactly(1) [Admin Slow Dangerous],
        "READ" exactly(3) [Admin Slow Dangerous],
        help: &[
            "Used by `raft-server backup`. Send LASTINDEX, then BACKUP BEGIN with the result. It",
            "waits for a snapshot that contains every write acknowledged so far, and returns its",
            "index, term and size in bytes. After 60 s it returns nothing: send it again. BACKUP",
            "READ returns at most 1048576 bytes. The connection keeps the snapshot open until the",
            "next BEGIN or until it is closed.",
        ];
};

/// BACKUP BEGIN index | BACKUP READ index offset count
fn backup(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    if arguments.subcommand()? == "BEGIN" {
        return admin(AdminCommand::BackupBegin { index: arguments.position(0)? });
    }
    let index = arguments.position(1)?;
    let offset_bytes = arguments.position(0)?;
    let max = BACKUP_READ_BYTES_MAX;
    let count = usize::try_from(arguments.position(0)?).ok();
    let count_bytes = count.filter(|count| (1..=max).contains(count)).ok_or_else(|| {
        InvalidRequest::Other(format!("BACKUP READ returns from 1 to {max} bytes at once"))
    })?;
    admin(AdminCommand::BackupRead { index, offset_bytes, count_bytes })
}
