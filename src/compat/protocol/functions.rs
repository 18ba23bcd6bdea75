//! The released functions that take or return a released reply or error.

use std::sync::Arc;

use super::error::InvalidRequest;
use super::reply::Reply;
use crate::compat::kv::command::{DeferredQuery, Outcome};
use crate::kv::bytes::Bytes;
use crate::kv::users::Users;
use crate::protocol::acl::{DenialLog, KeyFilter, Rights, Secret, render};
use crate::protocol::wire::{CloseReason, Framing, LineEnd, Parser, parser};
use crate::protocol::{Protocol, Session, commands};

impl Protocol {
    /// For an error sent before any request was read: the line protocol with CR LF.
    pub const UNKNOWN: Protocol = Protocol::FALLBACK;

    /// Appends the encoded reply to `out`.
    #[doc(hidden)]
    pub fn encode(self, reply: &Reply, out: &mut Vec<u8>) {
        let Reply::Map(pairs) = reply else { return self.encode_into(&reply.into(), out) };
        // Conversion copies, so a map as large as that of COMMAND DOCS is converted pair by pair.
        self.encode_map_header(pairs.len(), out);
        for (name, value) in pairs {
            self.encode(name, out);
            self.encode(value, out);
        }
    }

    /// Appends a list that is not the one reply to a request, such as a message on a channel.
    #[doc(hidden)]
    pub fn encode_push(self, list: &Reply, out: &mut Vec<u8>) {
        self.encode_push_into(&list.into(), out);
    }
}

/// Appends the reply's lines to `out`.
pub fn encode_line(reply: &Reply, end: LineEnd, out: &mut Vec<u8>) {
    Protocol::Line(end).encode(reply, out);
}

pub mod resp {
    use super::{Protocol, Reply};

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Version {
        Two,
        Three,
    }

    /// Appends the reply to `out`.
    pub fn encode(reply: &Reply, version: Version, out: &mut Vec<u8>) {
        match version {
            Version::Two => Protocol::Resp2.encode(reply, out),
            Version::Three => Protocol::Resp3.encode(reply, out),
        }
    }
}

/// One result of the parser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    pub what: DecodedKind,
    pub form: Framing,
    pub bytes: usize,
}

/// A request, an invalid request, or the end of the input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecodedKind {
    Arguments(Vec<Bytes>),
    Wrong { wrong: InvalidRequest, word: Bytes },
    Close(CloseReason),
}

impl From<parser::Decoded> for Decoded {
    fn from(parser::Decoded { what, form, bytes }: parser::Decoded) -> Decoded {
        let what = match what {
            parser::DecodedKind::Arguments(words) => DecodedKind::Arguments(words),
            parser::DecodedKind::Wrong { wrong, word } => {
                DecodedKind::Wrong { wrong: wrong.into(), word }
            }
            parser::DecodedKind::Close(reason) => DecodedKind::Close(reason),
        };
        Decoded { what, form, bytes }
    }
}

#[doc(hidden)]
impl Parser {
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Option<Decoded> {
        self.decode_next().map(Decoded::from)
    }

    pub fn finish(&mut self) -> Option<Decoded> {
        self.end_input().map(Decoded::from)
    }
}

#[doc(hidden)]
impl Session {
    pub fn complete_authentication(&mut self, rights: Option<Arc<Rights>>) -> (Reply, Protocol) {
        let (reply, protocol) = self.complete_login(rights);
        (reply.into(), protocol)
    }

    pub fn dry_run(&self, users: &Users, user: &[u8], arguments: Vec<Secret>) -> Reply {
        self.acl_dry_run(users, user, arguments).into()
    }

    pub fn pushes_for(&self, channel: &[u8], message: &[u8]) -> Option<(Vec<Reply>, Protocol)> {
        let (pushes, protocol) = self.sentinel_pushes(channel, message)?;
        Some((pushes.into_iter().map(Reply::from).collect(), protocol))
    }
}

impl KeyFilter {
    #[doc(hidden)]
    pub fn run(&self, deferred: &DeferredQuery) -> Outcome {
        self.list(deferred.slow().expect("KEYS is always deferred"), None).into()
    }
}

impl DenialLog {
    #[doc(hidden)]
    pub fn reply(&self, count: usize, unix_ms: u64) -> Reply {
        self.render(count, unix_ms).into()
    }
}

impl Rights {
    #[doc(hidden)]
    pub fn check_feed(&self, prefix: &[u8]) -> Result<(), Reply> {
        self.check_feed_prefix(prefix).map_err(Reply::from)
    }
}

pub fn user_names(users: &Users) -> Reply {
    render::user_names(users).into()
}

pub fn list(users: &Users) -> Reply {
    render::list(users).into()
}

pub fn get_user(users: &Users, name: &[u8]) -> Reply {
    render::get_user(users, name).into()
}

pub fn generated_password(bits: usize, random: &[u8; 512]) -> Reply {
    render::generated_password(bits, random).into()
}

pub fn help(command: Option<&Bytes>) -> Reply {
    commands::help::page(command).into()
}
