//! What a cluster promises to an observer who cannot read its messages, logs or disks.
//!
//! The order in which writes are first applied is the order in which they take effect. So checking
//! a read needs no search for a linearization.

use std::collections::BTreeMap;

use serde_json::json;

use super::limits::SCRATCH_SHOWN_BYTES_MAX;
use super::protocol::{Event, Reply, Request};
use crate::raft::types::ServerId;

const ELECTION_SAFETY: &str = "Election Safety";
const STATE_MACHINE_SAFETY: &str = "State Machine Safety";
const ACKNOWLEDGED: &str = "An acknowledged set must be applied";
pub const LINEARIZABILITY: &str = "Linearizability";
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

/// What makes a value large.
pub fn padding() -> String {
    ".".repeat(990)
}

/// A program's text as one line that cannot control a terminal, and without padding.
pub fn shorten(text: &str, bytes_max: usize) -> String {
    let text = text.replace(&padding(), "…");
    let start = text[..text.floor_char_boundary(bytes_max)].replace(char::is_control, " ");
    start + if text.len() > bytes_max { "…" } else { "" }
}

#[derive(Default)]
pub struct History {
    pub leaders: BTreeMap<u64, ServerId>,
    /// Each request, and how many writes had been applied when it was sent.
    pub requests: BTreeMap<u64, (Request, usize)>,
    /// The id of each applied write, and the server that applied it first.
    pub applied: Vec<(u64, ServerId)>,
    /// Whether each request that has a reply has succeeded.
    pub replies: BTreeMap<u64, bool>,
    /// The ids of each client's appends, in the order of their serial numbers.
    pub appends: BTreeMap<usize, Vec<u64>>,
    /// The request that was sent last, if its client waits for the reply.
    pub awaited: Option<u64>,
}

impl History {
    pub fn send(&mut self, request: Request) -> Event {
        self.awaited = self.is_current(&request).then_some(request.id());
        self.replies.remove(&request.id());
        self.requests.insert(request.id(), (request.clone(), self.applied.len()));
        Event::Request { request }
    }

    /// A server needs to remember only the reply to a client's latest append (§8).
    fn is_current(&self, request: &Request) -> bool {
        let Request::Append { client, serial, .. } = request else { return true };
        *serial == self.appends[client].len()
    }

    /// A server that had `applied` writes loads a snapshot of `count` writes. Returns the count.
    pub fn check_restore(&self, server: ServerId, applied: usize, count: usize) -> Check<usize> {
        let problem = match self.applied.len() {
            all if count > all => format!("only {all} have been applied anywhere"),
            _ if count < applied => format!("it has already applied {applied}"),
            _ => return Ok(count),
        };
        let detail = format!("{server} restores a snapshot of {count} requests, but {problem}");
        Err(Violation::new(STATE_MACHINE_SAFETY, detail))
    }

    pub fn check_leader(&mut self, server: ServerId, term: u64) -> Check {
        let first = *self.leaders.entry(term).or_insert(server);
        if first != server {
            let detail = format!("{first} and {server} are both leaders of term {term}");
            return Err(Violation::new(ELECTION_SAFETY, detail));
        }
        Ok(())
    }

    /// `count` is how many writes the server has applied since it started.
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
                "{server} applies request {id} at position {count}, but {first} has applied \
                 request {expected} at that position"
            );
            return Err(Violation::new(STATE_MACHINE_SAFETY, detail));
        }
        Ok(())
    }

    pub fn check_reply(&mut self, server: ServerId, reply: &Reply) -> Check {
        let id = reply.id;
        *self.replies.entry(id).or_default() |= reply.error.is_none();
        let (request, start) = self.request(server, id)?;
        let position = self.applied.iter().position(|it| it.0 == id);
        // The reply must have the key's value after one of these numbers of writes.
        let (key, counts, moment) = match (request, position) {
            _ if reply.error.is_some() || !self.is_current(request) => return Ok(()),
            (Request::Get { key, .. }, _) => (key, *start..=self.applied.len(), "was sent"),
            (Request::Append { key, .. }, Some(at)) => (key, at + 1..=at + 1, "took effect"),
            (Request::Set { .. }, Some(_)) => return Ok(()),
            (_, None) => {
                let detail =
                    format!("{server} acknowledges request {id}, which nobody has applied");
                return Err(Violation::new(ACKNOWLEDGED, detail));
            }
        };
        let values = Vec::from_iter(counts.map(|it| self.value_after(it, key)));
        if values.contains(&reply.value) {
            return Ok(());
        }
        let [value, expected] = [&reply.value, &values[0]].map(|it| json!(it));
        let detail = format!(
            "{server} answers request {id} with {value}, but {key} was {expected} when the request \
             {moment}"
        );
        Err(Violation::new(LINEARIZABILITY, detail))
    }

    fn request(&self, server: ServerId, id: u64) -> Check<&(Request, usize)> {
        let detail = || format!("{server} applies or answers request {id}, which nobody has sent");
        self.requests.get(&id).ok_or_else(|| Violation::new(VALID_ANSWER, detail()))
    }

    fn value_after(&self, count: usize, wanted: &str) -> Option<String> {
        self.applied[..count].iter().fold(None, |old, (id, _)| match &self.requests[id].0 {
            Request::Set { key, value, .. } if key == wanted => Some(value.clone()),
            Request::Append { key, value, .. } if key == wanted => {
                Some(old.unwrap_or_default() + value)
            }
            _ => old,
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
