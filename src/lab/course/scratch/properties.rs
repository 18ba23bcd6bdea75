//! What a cluster promises to an observer who cannot read its messages, logs or disks.
//!
//! The order in which sets are first applied is the order in which they take effect. So checking a
//! read needs no search for a linearization.

use std::collections::BTreeMap;

use serde_json::json;

use super::protocol::{Reply, Request};
use crate::config::limits::SCRATCH_SHOWN_BYTES_MAX;
use crate::raft::types::ServerId;

const ELECTION_SAFETY: &str = "Election Safety";
const STATE_MACHINE_SAFETY: &str = "State Machine Safety";
const ACKNOWLEDGED: &str = "An acknowledged set must be applied";
const LINEARIZABILITY: &str = "Linearizability";
pub const LIVENESS: &str = "Liveness";
pub const DETERMINISM: &str = "The program must be deterministic";
pub const NO_CRASH: &str = "The program must not crash";
pub const NO_HANG: &str = "The program must not hang";
pub const VALID_ANSWER: &str = "The program must print valid answers";

#[derive(Clone, Debug)]
pub struct Violation {
    pub property: &'static str,
    pub detail: String,
}

pub type Check<T = ()> = Result<T, Violation>;

impl Violation {
    pub fn new(property: &'static str, detail: String) -> Violation {
        Violation { property, detail: shorten(&detail, SCRATCH_SHOWN_BYTES_MAX) }
    }

    /// Appends lines that the program has read or printed.
    pub fn quoting(mut self, label: &str, text: &str) -> Violation {
        for line in text.lines() {
            self.detail += &format!("\n{label}: {}", shorten(line, SCRATCH_SHOWN_BYTES_MAX));
        }
        self
    }
}

/// A program's text as one line that cannot control a terminal.
pub fn shorten(text: &str, bytes_max: usize) -> String {
    let start = text[..text.floor_char_boundary(bytes_max)].replace(char::is_control, " ");
    start + if text.len() > bytes_max { "…" } else { "" }
}

#[derive(Default)]
pub struct History {
    pub leaders: BTreeMap<u64, ServerId>,
    /// Each request, and how many sets had been applied when it was sent.
    pub requests: BTreeMap<u64, (Request, usize)>,
    /// The id of each applied set, and the server that applied it first.
    pub applied: Vec<(u64, ServerId)>,
    /// Whether each request that has a reply has succeeded.
    pub replies: BTreeMap<u64, bool>,
}

impl History {
    pub fn check_leader(&mut self, server: ServerId, term: u64) -> Check {
        let first = *self.leaders.entry(term).or_insert(server);
        if first != server {
            let detail = format!("{first} and {server} are both leaders of term {term}");
            return Err(Violation::new(ELECTION_SAFETY, detail));
        }
        Ok(())
    }

    /// `count` is how many sets the server has applied since it started.
    pub fn check_apply(&mut self, server: ServerId, count: &mut usize, id: u64) -> Check {
        if let (Request::Get { .. }, _) = self.request(server, id)? {
            return Ok(());
        }
        if self.applied[..*count].iter().any(|it| it.0 == id) {
            let detail = format!("{server} applies request {id} twice");
            return Err(Violation::new(STATE_MACHINE_SAFETY, detail));
        } else if *count == self.applied.len() {
            self.applied.push((id, server));
        }
        let (expected, first) = self.applied[*count];
        *count += 1;
        if id != expected {
            let detail = format!(
                "{server} applies request {id} as its set number {count}, but {first} has applied \
                 request {expected} at that position"
            );
            return Err(Violation::new(STATE_MACHINE_SAFETY, detail));
        }
        Ok(())
    }

    pub fn check_reply(&mut self, server: ServerId, reply: &Reply) -> Check {
        let id = reply.id;
        *self.replies.entry(id).or_default() |= reply.error.is_none();
        match self.request(server, id)? {
            _ if reply.error.is_some() => Ok(()),
            (Request::Set { .. }, _) if self.applied.iter().any(|it| it.0 == id) => Ok(()),
            (Request::Set { .. }, _) => {
                let detail =
                    format!("{server} acknowledges request {id}, which nobody has applied");
                Err(Violation::new(ACKNOWLEDGED, detail))
            }
            (Request::Get { key, .. }, start) => {
                let mut values = (*start..=self.applied.len()).map(|it| self.value_after(it, key));
                if values.any(|it| it == reply.value.as_ref()) {
                    return Ok(());
                }
                let (value, expected) = (json!(reply.value), json!(self.value_after(*start, key)));
                let detail = format!(
                    "{server} answers request {id} with {value}, but {key} was {expected} when the \
                     request was sent, and has not been {value} since"
                );
                Err(Violation::new(LINEARIZABILITY, detail))
            }
        }
    }

    fn request(&self, server: ServerId, id: u64) -> Check<&(Request, usize)> {
        let detail = || format!("{server} applies or answers request {id}, which nobody has sent");
        self.requests.get(&id).ok_or_else(|| Violation::new(VALID_ANSWER, detail()))
    }

    fn value_after(&self, count: usize, wanted: &str) -> Option<&String> {
        self.applied[..count].iter().rev().find_map(|(id, _)| match &self.requests[id].0 {
            Request::Set { key, value, .. } if key == wanted => Some(value),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVER: ServerId = ServerId(1);

    /// Four sets of `x` to their own ids. The first three are applied.
    fn history() -> History {
        let set = |id: u64| (id, (Request::Set { id, key: "x".into(), value: id.to_string() }, 0));
        let applied = (1..=3).map(|id| (id, SERVER)).collect();
        History { requests: (1..=4).map(set).collect(), applied, ..History::default() }
    }

    fn accepts(history: &mut History, id: u64, value: Option<&str>) -> bool {
        let reply = Reply { id, value: value.map(str::to_owned), error: None };
        history.check_reply(SERVER, &reply).is_ok()
    }

    #[test]
    fn a_read_returns_a_value_from_between_its_request_and_its_reply() {
        let mut history = history();
        history.requests.insert(5, (Request::Get { id: 5, key: "x".into() }, 2));
        let values = [None, Some("1"), Some("2"), Some("3"), Some("4")];
        assert_eq!(
            values.map(|it| accepts(&mut history, 5, it)),
            [false, false, true, true, false]
        );
    }

    #[test]
    fn only_an_applied_set_is_acknowledged() {
        assert_eq!([3, 4, 5].map(|id| accepts(&mut history(), id, None)), [true, false, false]);
    }

    #[test]
    fn sets_are_applied_once_and_in_one_order() {
        let applies = |(mut count, id)| history().check_apply(SERVER, &mut count, id).is_ok();
        assert_eq!([(1, 2), (3, 4)].map(applies), [true; 2]);
        assert_eq!([(1, 3), (1, 4), (3, 3), (3, 5)].map(applies), [false; 4]);
    }
}
