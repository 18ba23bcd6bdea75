//! Checks which writes can be undone, and that no transaction is split.
//!
//! The reference model follows every return of a held pop. So the replay shows that a history is
//! linearizable apart from those returns, and this check limits them to what the manual promises:
//!
//! - By default, only a blocking pop outside a transaction is held.
//! - With `redeliver_pops = true`, so is any other pop, and a transaction that only pops.
//! - The log has a transaction as its client has sent it, even if that client has gone.

use super::HistoryChecker;
use crate::kv::request::encoding::{self, EntryBody};
use crate::kv::request::{Action, Proposal, Statement};
use crate::node::simulated::RedeliverPops;
use crate::raft::types::Payload;
use crate::sim::base::{CheckResult, ensure};

const BLOCKING_POPS: [&str; 6] = ["BLPOP", "BRPOP", "BLMPOP", "BZPOPMIN", "BZPOPMAX", "BZMPOP"];
const OTHER_POPS: [&str; 7] = ["LPOP", "RPOP", "LMPOP", "SPOP", "ZPOPMIN", "ZPOPMAX", "ZMPOP"];

const IS_WHOLE: &str = "A transaction is never split";

impl HistoryChecker<'_> {
    /// `setting` is that of all servers.
    pub(crate) fn check_finality(&self, setting: RedeliverPops) -> CheckResult {
        for entry in self.log.committed() {
            let Payload::Command(command) = &entry.payload else { continue };
            let (header, write, is_held) = match encoding::decode(&command.0) {
                Ok(EntryBody::Proposal(header, write)) => (header, write, false),
                Ok(EntryBody::Annotated(header, it)) => {
                    (header, it.proposal, it.annotations.hold.is_some())
                }
                _ => continue,
            };
            if is_held {
                check_held(&write, setting)?;
            }
            let has_client = self.origins.contains_key(&header.request);
            if has_client && matches!(write, Proposal::Transaction { .. }) {
                ensure(!self.op_ids_of(command).is_empty(), IS_WHOLE, || {
                    format!("entry {} is not the transaction that was sent: {write}", entry.id)
                })?;
            }
        }
        Ok(())
    }
}

fn check_held(write: &Proposal, setting: RedeliverPops) -> CheckResult {
    let is_blocking = matches!(write, Proposal::Single(it) if is_one_of(it, &BLOCKING_POPS));
    let is_allowed = is_blocking || setting == RedeliverPops::InDoubt;
    ensure(is_allowed, "Only a blocking pop is undone", || format!("{write} is held"))?;

    let is_undone = |statement: &Statement| {
        is_one_of(statement, &BLOCKING_POPS) || is_one_of(statement, &OTHER_POPS)
    };
    let stays = write.statements().iter().find(|it| is_write(it) && !is_undone(it));
    ensure(stays.is_none(), IS_WHOLE, || format!("{write} is held, and a return leaves {stays:?}"))
}

fn is_one_of(statement: &Statement, names: &[&str]) -> bool {
    matches!(&statement.action, Action::Call(call) if names.contains(&call.name()))
}

fn is_write(statement: &Statement) -> bool {
    match &statement.action {
        Action::Query(_) => false,
        Action::Call(call) => call.writes(),
        Action::Command(_) | Action::Script(_) => true,
    }
}
