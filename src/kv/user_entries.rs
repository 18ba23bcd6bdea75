//! Applies the entries that change users: for the state machine, and ahead of it after a restart.

use super::cluster::{ClusterVersion, Control};
use super::dedup::Sessions;
use super::reply::Reply;
use super::request::encoding::{self, EntryBody};
use super::users::{UserChange, Users, UsersError};

/// Executes a change that is not a duplicate. `revision` is that of the user who asked for it.
pub(super) fn apply_user_change(
    users: &mut Users,
    version: ClusterVersion,
    (index, timestamp_ms): (u64, u64),
    revision: u64,
    change: UserChange,
) -> Reply {
    if version < change.since() {
        return UsersError::NeedsVersion.into();
    }
    if change.is_from_client() && !users.has_revision(revision) {
        return UsersError::Revoked.into();
    }
    let is_deletion = matches!(change, UserChange::Delete { .. });
    match users.apply_at(index, timestamp_ms, change) {
        Ok(count) if is_deletion => Reply::Integer(count as i64),
        Ok(0) => Reply::Nothing,
        Ok(_) => Reply::Ok,
        Err(error) => error.into(),
    }
}

/// The users after these commands, each given with its index and timestamp, starting from the parts
/// of a state that they depend on. Of a write only the header is read, because it can make a later
/// change a duplicate. A command that cannot be decoded is skipped.
pub(super) fn replay<'a>(
    (mut users, mut sessions, mut version): (Users, Sessions, ClusterVersion),
    commands: impl Iterator<Item = (u64, u64, &'a [u8])>,
) -> Users {
    for (index, timestamp_ms, command) in commands {
        if let Some(Control::RaiseVersion(raised)) = encoding::decode_control(command) {
            version = version.max(raised);
        } else if let Ok(request) = encoding::request_id(command)
            && sessions.admit(request, encoding::low_water_mark(command))
            && encoding::is_user_change(command)
            && let Ok(EntryBody::UserChange(_, change)) = encoding::decode(&command.into())
        {
            apply_user_change(
                &mut users,
                version,
                (index, timestamp_ms),
                encoding::revision(command),
                change,
            );
        }
    }
    users
}
