//! Keyspace notifications: messages about changes to keys, published as Redis does.
//!
//! Each command names its own event, right after the write. The store adds `new` and `expired`. An
//! event is an ordinary message of its entry, so every server delivers it, and it is dropped if
//! the write is rolled back. The setting is replicated state, so all servers publish the same.

use std::fmt::{self, Write};

use super::EntryContext;
use crate::kv::bytes::Bytes;

/// The letter of each flag, from the lowest bit up. This order is part of the snapshot format.
const LETTERS: &[u8] = b"g$lshzxetdnKEm";

/// The flags that `A` stands for: from `g` to `d`.
const ALL: u16 = (1 << 10) - 1;

/// `K`: publish the event on the channel of its key.
const KEYSPACE: u16 = 1 << 11;

/// `E`: publish the key on the channel of its event.
const KEYEVENT: u16 = 1 << 12;

/// A kind of event, by its position in [`LETTERS`]. No event has the classes `e`, `d` or `m`.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) enum Class {
    Generic = 0,
    String = 1,
    List = 2,
    Set = 3,
    Hash = 4,
    SortedSet = 5,
    Expired = 6,
    Stream = 8,
    New = 10,
}

impl Class {
    /// The class of the commands of a type, which is named as by TYPE.
    pub(in crate::kv) fn of_type(name: &str) -> Class {
        match name {
            "list" => Class::List,
            "set" => Class::Set,
            "hash" => Class::Hash,
            "zset" => Class::SortedSet,
            "stream" => Class::Stream,
            _ => Class::String,
        }
    }
}

/// Which events are published. By default none is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Notifications(pub(super) u16);

impl Notifications {
    /// The name of the setting.
    pub(crate) const NAME: &str = "notify-keyspace-events";

    /// `None` if a letter is unknown.
    pub(crate) fn parse(letters: &[u8]) -> Option<Notifications> {
        let flags = |letter: &u8| match letter {
            b'A' => Some(ALL),
            _ => LETTERS.iter().position(|it| it == letter).map(|bit| 1 << bit),
        };
        letters.iter().try_fold(0, |bits, letter| Some(bits | flags(letter)?)).map(Notifications)
    }

    /// `None` if a bit is unknown.
    pub(crate) fn from_bits(bits: u16) -> Option<Notifications> {
        (bits >> LETTERS.len() == 0).then_some(Notifications(bits))
    }

    pub(crate) fn bits(self) -> u16 {
        self.0
    }

    pub(crate) fn is_off(self) -> bool {
        self.0 == 0
    }
}

/// As CONFIG GET shows it.
impl fmt::Display for Notifications {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bits = self.0;
        if bits & ALL == ALL {
            out.write_char('A')?;
            bits &= !ALL;
        }
        let mut letters = LETTERS.iter().enumerate().filter(|(bit, _)| bits >> bit & 1 == 1);
        letters.try_for_each(|(_, letter)| out.write_char(char::from(*letter)))
    }
}

impl EntryContext<'_> {
    #[inline(never)]
    pub(super) fn publish_event(&mut self, event: &str, key: &[u8]) {
        let database = self.database.number();
        let event = &event.as_bytes().to_ascii_lowercase()[..];
        for (flag, kind, subject, message) in
            [(KEYSPACE, "keyspace", key, event), (KEYEVENT, "keyevent", event, key)]
        {
            if self.notifications.0 & flag != 0 {
                let channel = [format!("__{kind}@{database}__:").as_bytes(), subject].concat();
                self.publish(channel.into(), Bytes::from(message));
            }
        }
    }
}
