//! The settings that are part of the replicated state.

use super::support::{Arguments, CommandRow, Executed, Failure, Writer, commands};
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Call, Proposal, Statement};
use crate::kv::store::Notifications;

/// A server proposes this for its client's CONFIG SET, after it has checked the user's rights.
pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in Log;
    "CONFIG" "SET NOTIFY-KEYSPACE-EVENTS KEA|Ex", exactly(3), Shrink(set),
        [Admin Slow Dangerous] [],
        "chooses the keyspace notifications of later entries";
};

impl Notifications {
    /// The proposal that puts this setting into effect.
    pub(crate) fn proposal(self) -> Proposal {
        let words = vec!["SET".into(), Notifications::NAME.into(), self.to_string().into()];
        let call = Call::new(b"CONFIG", words, 0).expect("the table has this form");
        Proposal::Single(Statement { database: Database::FIRST, action: Action::Call(call) })
    }
}

fn set(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    if !arguments.keyword("SET") || !arguments.keyword(Notifications::NAME) {
        return Err(Failure::syntax());
    }
    let notifications = Notifications::parse(arguments.word()?);
    writer.databases.notifications = notifications.ok_or_else(Failure::syntax)?;
    Ok(Reply::Ok)
}
