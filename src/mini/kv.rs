//! A key-value store, as a state machine. Keys and values are arbitrary bytes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::line::{Reply, Word};
use crate::machine::{Request, StateMachine, exactly, unknown_command};

#[derive(Default)]
pub struct KeyValue {
    values: BTreeMap<Word, Word>,
}

/// `Cas` and `Incr` read a value before they write it. Both steps happen when the entry is applied,
/// so no other command can come between them.
#[derive(Serialize, Deserialize)]
pub enum Write {
    Set { key: Word, value: Word },
    Del { keys: Vec<Word> },
    Cas { key: Word, old: Word, new: Word },
    Incr { key: Word },
}

pub struct Get {
    key: Word,
}

impl StateMachine for KeyValue {
    const NAME: &str = "kv";
    const HELP: &[&str] = &[
        "GET key             the value, or _ if there is none",
        "SET key value       stores a value",
        "DEL key [key ...]   deletes keys, and returns how many existed",
        "CAS key old new     stores new if the value is old: 1 if it was, 0 if not, _ if missing",
        "INCR key            adds 1 to a number, and returns the result",
    ];
    type Write = Write;
    type Read = Get;

    fn parse(name: &str, arguments: &[Word]) -> Result<Request<Self>, Reply> {
        let write = match name {
            "GET" => return exactly(name, arguments).map(|[key]| Request::Read(Get { key })),
            "SET" => exactly(name, arguments).map(|[key, value]| Write::Set { key, value }),
            "CAS" => exactly(name, arguments).map(|[key, old, new]| Write::Cas { key, old, new }),
            "INCR" => exactly(name, arguments).map(|[key]| Write::Incr { key }),
            "DEL" if !arguments.is_empty() => Ok(Write::Del { keys: arguments.to_vec() }),
            "DEL" => Err(Reply::error("ERR", "DEL takes at least 1 argument, got 0")),
            _ => Err(unknown_command(name)),
        };
        write.map(Request::Write)
    }

    fn apply(&mut self, write: Write) -> Reply {
        match write {
            Write::Set { key, value } => {
                self.values.insert(key, value);
                Reply::Text("OK".into())
            }
            Write::Del { keys } => {
                let deleted = keys.iter().filter_map(|key| self.values.remove(key));
                Reply::Integer(deleted.count() as i64)
            }
            Write::Cas { key, old, new } => match self.values.get_mut(&key) {
                Some(value) if *value == old => {
                    *value = new;
                    Reply::Integer(1)
                }
                Some(_) => Reply::Integer(0),
                None => Reply::Nil,
            },
            Write::Incr { key } => self.increment(key),
        }
    }

    fn query(&self, Get { key }: Get) -> Reply {
        self.values.get(&key).cloned().map_or(Reply::Nil, Reply::Text)
    }
}

impl KeyValue {
    /// An error here is a result like any other: the entry is committed, and changes nothing.
    fn increment(&mut self, key: Word) -> Reply {
        let Some(number) = self.values.get(&key).map_or(Some(0), |value| integer(value)) else {
            return Reply::error("NOTINT", "value is not an integer or out of range");
        };
        let Some(number) = number.checked_add(1) else {
            let text = "the result would be out of range for a 64-bit integer; unchanged";
            return Reply::error("NOTINT", text);
        };
        self.values.insert(key, number.to_string().into());
        Reply::Integer(number)
    }
}

/// Accepts only the usual way to write a number, so `+1` and `007` are text.
fn integer(value: &[u8]) -> Option<i64> {
    let number: i64 = str::from_utf8(value).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == value).then_some(number)
}
