//! Whether a change takes a right away from a user, and must therefore raise its revision.
//!
//! The state machine does not know which commands a category holds, and does not compare patterns
//! by the keys that they match. When in doubt it raises the revision. That is safe, and costs only
//! a retry of the user's requests in flight. Defining a user again in the same way never raises it.

use super::{CommandRule, KeyPattern, User};

/// Whether `new` certainly has every right to commands, keys and databases that `old` has.
pub(super) fn keeps_rights(old: &User, new: &User) -> bool {
    if !new.databases().includes(old.databases()) {
        return false;
    }
    keeps_commands(old, new) && old.key_patterns().iter().all(|keys| keeps_keys(keys, new))
}

/// The `+` rules at the end of the new list allow their commands, whatever precedes them. For all
/// other commands, the rest of the list must be as before.
fn keeps_commands(old: &User, new: &User) -> bool {
    let rules = new.command_rules();
    let last_denial = rules.iter().rposition(|rule| !rule.is_allowed);
    if new.starts_with_all_commands() && last_denial.is_none() {
        return true;
    }
    let (rest, grants) = rules.split_at(last_denial.map_or(0, |position| position + 1));
    let matters =
        |rule: &&CommandRule| !grants.iter().any(|grant| grant.commands.includes(&rule.commands));
    (new.starts_with_all_commands() || !old.starts_with_all_commands())
        && old.command_rules().iter().filter(matters).eq(rest.iter().filter(matters))
}

/// One pattern must give all the access that a command needs to a key, so two do not add up.
fn keeps_keys(old: &KeyPattern, new: &User) -> bool {
    new.key_patterns().iter().any(|new| {
        (new.pattern == old.pattern || *new.pattern == *b"*")
            && (new.read || !old.read)
            && (new.write || !old.write)
    })
}
