//! Which pops are held, and how much evidence their receipt needs.
//!
//! When a server dies during a pop, nobody knows whether the reply has arrived. Holding the pop
//! risks a repeat, and not holding it risks a loss. Job queues wait with blocking pops and are
//! built for repeats. Other programs rely on an acknowledged write being final.

use crate::config::RedeliverPops;
use crate::kv::access::AclCategory;
use crate::kv::request::{Action, Proposal, Statement};

/// See [`verdict`](super::verdict).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// A client that can have the reply has it.
    Usual,
    /// In doubt, the client does not have the reply.
    Strict,
}

impl Rule {
    /// The rule for an attempt of a blocking pop, or `None` if it is not held. If the client
    /// `may_be_gone`, only a held pop can find out whether it is still there.
    pub(super) fn of_blocking_pop(setting: RedeliverPops, may_be_gone: bool) -> Option<Rule> {
        if may_be_gone || setting == RedeliverPops::InDoubt {
            Some(Rule::Strict)
        } else if setting == RedeliverPops::OnFailure {
            Some(Rule::Usual)
        } else {
            None
        }
    }

    /// The rule for any other write that pops, or `None` if it is not held.
    pub(super) fn of_write(setting: RedeliverPops, proposal: &Proposal) -> Option<Rule> {
        let is_wanted = setting == RedeliverPops::InDoubt;
        // A return must undo all of a transaction, or it would split the transaction.
        let is_undone_whole = proposal.only_pops();
        if !is_wanted || !is_undone_whole {
            return None;
        }
        let mut pops = proposal.statements().iter().filter(|it| it.pops());
        Some(if pops.all(is_set_pop) { Rule::Usual } else { Rule::Strict })
    }
}

fn is_set_pop(pop: &Statement) -> bool {
    matches!(&pop.action, Action::Call(call) if call.spec().is_in(AclCategory::Set))
}

#[cfg(test)]
mod tests {
    use super::RedeliverPops::{InDoubt, Never, OnFailure};
    use super::*;
    use crate::kv::request::Call;

    fn transaction(lines: &[&str]) -> Proposal {
        let statement = |line: &&str| {
            let (name, arguments) = line.split_once(' ').expect("a name and arguments");
            let arguments = arguments.split(' ').map(Into::into).collect();
            let call = Call::new(name.as_bytes(), arguments, 9).expect("it is in the table");
            Statement::in_first(Action::Call(call))
        };
        Proposal::Transaction { watches: vec![], statements: lines.iter().map(statement).collect() }
    }

    #[test]
    fn a_transaction_is_held_only_on_request_and_only_if_a_return_undoes_all_of_it() {
        for (lines, rule_on_request) in [
            (&["LPOP q", "LLEN q", "SPOP s"][..], Some(Rule::Strict)),
            (&["BLPOP q 0"], Some(Rule::Strict)),
            (&["SPOP s"], Some(Rule::Usual)),
            (&["LPOP q", "RPUSH done a"], None),
            (&["BLPOP q 0", "PUBLISH channel a"], None),
        ] {
            let rule = |it| Rule::of_write(it, &transaction(lines));
            let rules = [Never, OnFailure, InDoubt].map(rule);
            assert_eq!(rules, [None, None, rule_on_request], "{lines:?}");
        }
    }
}
