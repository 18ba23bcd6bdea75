//! What a client gets if it sends requests during a long start.
//!
//! As in a Redis that is loading its data, the requests that set up a connection are answered, and
//! the others get `LOADING`. There are two exceptions, in which a request gets no reply and its
//! connection ends, so that the library tries again:
//!
//! - A login that cannot be checked yet. ioredis would take an error for a lasting one.
//! - Some libraries keep a program's commands while they reconnect, but pass `LOADING` on to it.
//!   Their programs rely on waiting for the start.
//!
//! An [`EarlySession`] is connected to nothing, so no request of its client can have an effect.

use std::sync::Arc;

use subtle::ConstantTimeEq;

use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::is;
use crate::kv::reply::Reply;
use crate::kv::users::DEFAULT_USER;
use crate::node::ext::scripts::cache::Scripts;
use crate::node::services::auth::passwords::Digest;
use crate::protocol::acl::Rights;
use crate::protocol::session::Step;
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::protocol::{Introspection, Limits, Protocol, REDIS_VERSION, Session};

const SET_UP_COMMANDS: [&str; 7] =
    ["HELLO", "AUTH", "SELECT", "CLIENT", "READONLY", "INFO", "QUIT"];

/// By the names that they give themselves, the libraries that send unanswered commands again.
const RESENDING_LIBRARIES: [&str; 2] = ["ioredis", "Lettuce"];

/// This library keeps the commands only until its set-up has succeeded.
const QUEUEING_LIBRARY: &str = "node-redis";

/// Before version 5.8, ioredis gives no name, but it spells its set-up in lower case.
const OLD_IOREDIS_SET_UP: [&[u8]; 3] = [b"auth", b"select", b"client"];

/// The sections of INFO that have the field `loading`.
const LOADING_SECTIONS: [&str; 4] = ["persistence", "default", "all", "everything"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// Every request has been answered.
    Answered,
    /// INFO has said that the server is loading.
    Informed,
    /// A request has got `LOADING`.
    Refused,
    /// Nothing more is answered. The connection should not end at once, because its library may
    /// give up after some attempts.
    Stalled,
    /// Nothing more is answered, and the connection must end.
    Ended,
}

pub struct EarlySession {
    session: Session,
    /// From `[auth] password_file`. All other passwords are in the state that is being loaded.
    password: Option<Digest>,
    is_sentinel_port: bool,
    has_set_up_like_old_ioredis: bool,
}

impl EarlySession {
    pub fn new(password: Option<Digest>, is_sentinel_port: bool) -> EarlySession {
        let scripts = Arc::new(Scripts::default());
        let mut session = Session::new(0, String::new(), Limits::default(), scripts);
        session.set_cluster_version(ClusterVersion::LATEST);
        session.set_default_rights(None); // otherwise it would accept any password
        EarlySession { session, password, is_sentinel_port, has_set_up_like_old_ioredis: false }
    }

    /// Appends the replies to all complete requests to `output`. `loading` is the error.
    pub fn answer(&mut self, input: &[u8], loading: &Reply, output: &mut Vec<u8>) -> Outcome {
        self.session.push(input);
        let (mut worst, mut words) = (Outcome::Answered, Vec::new());
        while worst < Outcome::Stalled
            && let Some(request) = self.session.next_request(|it| words = it.to_vec())
        {
            let words = std::mem::take(&mut words);
            let outcome = match self.reply(request.step, &words) {
                Ok(reply) => {
                    self.has_set_up_like_old_ioredis |=
                        words.first().is_some_and(|it| OLD_IOREDIS_SET_UP.contains(&&it[..]));
                    // A login may have changed the protocol since the request was parsed.
                    if request.protocol != Protocol::Silence {
                        self.session.last_protocol().encode_into(&reply, output);
                    }
                    if matches!(reply, Reply::Info(_)) {
                        Outcome::Informed
                    } else {
                        Outcome::Answered
                    }
                }
                Err(outcome) => outcome,
            };
            if outcome == Outcome::Refused {
                Protocol::FALLBACK.encode_into(loading, output);
            }
            let is_over = self.session.is_closed() || self.is_sentinel_port;
            worst = worst.max(if is_over { Outcome::Ended } else { outcome });
        }
        worst
    }

    fn reply(&mut self, step: Step, words: &[Bytes]) -> Result<Reply, Outcome> {
        let is_any_of = |names: &[&str]| words.first().is_some_and(|it| is_one_of(it, names));
        let uses = |library: &str| self.session.uses_library(library.as_bytes());
        let is_redis_client = self.session.is_redis_client();
        let refusal = if RESENDING_LIBRARIES.into_iter().any(uses) {
            Outcome::Stalled
        } else if self.may_be_old_ioredis() {
            Outcome::Ended // another library would time out if it were stalled
        } else {
            Outcome::Refused
        };
        match step {
            // After an error, Predis and redis-rb would not ask the next sentinel.
            _ if is_redis_client && (self.is_sentinel_port || is_any_of(&["SENTINEL"])) => {
                Err(Outcome::Ended)
            }
            _ if uses(QUEUEING_LIBRARY) => Err(Outcome::Stalled),
            _ if self.is_sentinel_port || !is_any_of(&SET_UP_COMMANDS) => Err(refusal),
            Step::Execute(ClientRequest::Authenticate { user, password }) => {
                if *user == *DEFAULT_USER && self.is_configured(password.as_bytes()) {
                    Ok(self.session.complete_login(Some(Rights::initial())).0)
                } else if is_redis_client && self.session.has_partial_request() {
                    Err(Outcome::Stalled)
                } else if is_redis_client && words.len() == 2 {
                    Err(Outcome::Ended)
                } else {
                    Err(refusal) // the tools name a user, and their exit code depends on the error
                }
            }
            step => self.set_up_reply(step).ok_or(refusal),
        }
    }

    fn may_be_old_ioredis(&self) -> bool {
        self.has_set_up_like_old_ioredis
            && self.session.is_redis_client()
            && self.session.report().library_name.is_empty()
    }

    fn is_configured(&self, password: &[u8]) -> bool {
        self.password.is_some_and(|configured| configured.0.ct_eq(&Digest::of(password).0).into())
    }

    /// `None` if the true reply is not known yet.
    fn set_up_reply(&self, step: Step) -> Option<Reply> {
        use ClientRequest::{Quit, Select, Server};
        match step {
            // MULTI has got an error, so nothing is really queued.
            _ if self.session.is_in_transaction() => None,
            Step::Reply(Reply::Integer(_)) => None, // the connection has no id
            Step::Reply(reply) => Some(reply),
            Step::Execute(Quit | Select(_) | Server(ServerCommand::Track(_))) => Some(Reply::Ok),
            Step::Execute(Server(ServerCommand::Introspect(Introspection::Info { sections }))) => {
                let version = format!("redis_version:{REDIS_VERSION}");
                let lines = ["# Server", &version, "", "# Persistence", "loading:1"];
                let is_known = sections.iter().all(|it| is_one_of(it, &LOADING_SECTIONS));
                is_known.then(|| Reply::Info(lines.map(String::from).into()))
            }
            _ => None,
        }
    }
}

fn is_one_of(word: &Bytes, names: &[&str]) -> bool {
    names.iter().any(|name| is(word, name))
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Answered, Ended, Refused, Stalled};
    use super::*;

    fn resp(requests: &str) -> String {
        let word = |word: &str| format!("${}\r\n{word}\r\n", word.len());
        let request = |request: &str| {
            let words = Vec::from_iter(request.split(' ').map(word));
            format!("*{}\r\n{}", words.len(), words.concat())
        };
        requests.split("; ").map(request).collect()
    }

    fn answer(session: &mut EarlySession, input: &str) -> (String, Outcome) {
        let mut output = Vec::new();
        let outcome = session.answer(input.as_bytes(), &Reply::error("LOADING"), &mut output);
        (String::from_utf8(output).expect("text").replace("\r\n", " "), outcome)
    }

    fn with_password() -> EarlySession {
        EarlySession::new(Some(Digest::of(b"secret")), false)
    }

    #[test]
    fn the_set_up_is_answered_and_other_requests_get_loading() {
        let table = [
            (resp("GET a; PING"), "-LOADING -LOADING ", Refused),
            (resp("auth secret; select 1; client setinfo lib-name x"), "+OK +OK +OK ", Answered),
            (resp("AUTH default secret; SET a 1; SELECT 2"), "+OK -LOADING +OK ", Refused),
            (resp("auth secret; select 1; set a 1"), "+OK +OK ", Ended),
            (resp("select 1; subscribe news"), "+OK ", Ended),
            (resp("client setinfo lib-name go-redis; get a"), "+OK -LOADING ", Refused),
            (resp("CLIENT TRACKING ON; CLIENT ID"), "+OK -LOADING ", Refused),
            (resp("INFO replication; INFO persistence server"), "-LOADING -LOADING ", Refused),
            (resp("MULTI; SELECT 1; EXEC"), "-LOADING -LOADING -LOADING ", Refused),
            (resp("CLIENT SETNAME a; SUBSCRIBE news"), "+OK -LOADING ", Refused),
            (resp("CLIENT SETINFO LIB-NAME ioredis; SELECT 1; GET a; QUIT"), "+OK +OK ", Stalled),
            (resp("SELECT 1; CLIENT SETINFO LIB-NAME node-redis"), "+OK ", Stalled),
            (resp("sentinel get-master-addr-by-name mymaster"), "", Ended),
            (resp("QUIT; GET a"), "+OK ", Ended),
            ("SUBSCRIBE news\n".to_owned(), "-LOADING ", Refused),
            ("*x\r\n".to_owned(), "-LOADING ", Ended),
        ];
        for (input, output, outcome) in table {
            assert_eq!(answer(&mut with_password(), &input), (output.into(), outcome), "{input:?}");
        }
        let (output, _) = answer(&mut with_password(), &resp("HELLO 3 AUTH default secret; INFO"));
        assert!(output.starts_with("%7 ") && output.contains("loading:1"), "{output}");
    }

    #[test]
    fn a_password_that_cannot_be_checked_is_neither_accepted_nor_called_wrong() {
        let table = [
            (resp("AUTH other"), "", Ended),
            (resp("HELLO 3 AUTH default other"), "-LOADING ", Refused),
            (resp("AUTH default other"), "-LOADING ", Refused),
            (resp("AUTH ana secret"), "-LOADING ", Refused),
            (resp("AUTH ana secret; INFO"), "", Stalled),
            ("AUTH other\n".to_owned(), "-LOADING ", Refused),
        ];
        for (input, output, outcome) in table {
            for mut session in [with_password(), EarlySession::new(None, false)] {
                assert_eq!(answer(&mut session, &input), (output.into(), outcome), "{input:?}");
            }
        }
    }

    #[test]
    fn the_sentinel_port_answers_no_redis_client() {
        let answer = |input: &str| answer(&mut EarlySession::new(None, true), input);
        assert_eq!(answer(&resp("HELLO 3")), (String::new(), Ended));
        assert_eq!(answer("HELLO 3\n"), ("-LOADING ".into(), Ended));
    }
}
