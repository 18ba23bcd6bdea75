//! The released client protocol: its paths, its requests and replies, and former names.
#![allow(deprecated)]

pub use self::compat::*;
pub use crate::protocol::Protocol as Dialect;
use crate::protocol::wire::Parser;
use crate::protocol::{CloseReason, Fault, Protocol};
pub use error::{Error, InvalidRequest, Refused, TransactionError, Unknown};
pub use reply::Reply;
pub use session::{ClientRequest, Incoming, Step};

pub(crate) mod commands;
mod compat;
pub mod error;
mod functions;
pub mod reply;
mod session;

pub(crate) mod acl {
    pub use super::functions::{generated_password, get_user, list, user_names};
}

pub(crate) mod wire {
    pub use super::functions::{Decoded, DecodedKind, resp};

    pub(crate) mod line {
        pub use crate::compat::protocol::functions::encode_line as encode;
    }
}

pub mod explain {
    use crate::protocol::Route;
    use crate::protocol::introspect::{self, StatusReport};

    #[deprecated(note = "use `protocol::Route`")]
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Way {
        Log,
        Read,
        StaleRead,
        Progress,
        Here,
        Operator,
    }

    #[deprecated(note = "use `introspect::explain`")]
    pub fn explain(command: &str, way: Way, report: &StatusReport) -> Vec<String> {
        let route = match way {
            Way::Log => Route::Write,
            Way::Read => Route::Read,
            Way::StaleRead => Route::StaleRead,
            Way::Progress => Route::AppliedLog,
            Way::Here => Route::Local,
            Way::Operator => Route::Admin,
        };
        introspect::explain(command, route, report)
    }
}

pub mod line {
    pub use crate::protocol::wire::line::{
        LineEnd, encode as print, encode_error_text as print_sentence,
    };
}

pub mod parser {
    pub use crate::protocol::wire::{
        Decoded as Found, DecodedKind as Piece, Framing as Form, Parser,
    };
}

pub mod quoting {
    pub use crate::protocol::wire::quoting::{QuotingError, split};
}

pub mod resp {
    pub use crate::protocol::wire::resp::{Version, encode as print};
}

pub mod status {
    pub use crate::protocol::introspect::{
        PeerReport, PeerState, RoleName, StatusError, StatusReport,
    };
}

pub mod why {
    pub use crate::protocol::introspect::{voters_and_quorum as servers_and_majority, why};
}

impl Protocol {
    #[doc(hidden)]
    #[deprecated(note = "use `encode`")]
    pub fn print(self, reply: &Reply, out: &mut Vec<u8>) {
        self.encode(reply, out);
    }
}

impl CloseReason {
    #[doc(hidden)]
    #[deprecated(note = "use `encode_message`")]
    pub fn farewell(self, dialect: Protocol, out: &mut Vec<u8>) {
        self.encode_message(dialect, out);
    }
}

impl Error {
    deprecated!(fn for_programs(&self) -> String => resp_message);
}

impl Fault {
    deprecated!(fn concerns_all(&self) -> bool => is_cluster_wide);
}

impl Parser {
    deprecated!(fn lend(&mut self, received: &mut Vec<u8>) => lend_buffer);
    deprecated!(fn give_back(&mut self, lent: &mut Vec<u8>) => reclaim_buffer);
    deprecated!(fn is_within_request(&self) -> bool => has_partial_request);
}
