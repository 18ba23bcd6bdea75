//! What a client gets if it sends requests during a long start.
//!
//! As in a Redis that is loading its data, the requests that set up a connection are answered, and
//! the others get `LOADING`. Publish/subscribe, which libraries expect to work, waits for the end
//! of the start. So does a login that cannot be checked yet. All later input waits behind them.
//!
//! An [`EarlySession`] is connected to nothing, so no request of its client can have an effect. It
//! keeps the set-up, which the ordinary connection executes again, for the real users.
//!
//! After a refusal, nothing later in the same pipeline may be executed, and the start can end at
//! any time. So a pipeline is refused as a whole, once it has paused.

use subtle::ConstantTimeEq;

use crate::kv::access::AclCategory::PubSub;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::is;
use crate::kv::reply::Reply;
use crate::kv::users::DEFAULT_USER;
use crate::node::client::connection::EarlyTraffic;
use crate::node::services::auth::passwords::Digest;
use crate::protocol::acl::Rights;
use crate::protocol::session::{Incoming, Step};
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::protocol::{Introspection, Limits, Protocol, Session};

const SET_UP_COMMANDS: [&str; 7] =
    ["HELLO", "AUTH", "SELECT", "CLIENT", "READONLY", "INFO", "QUIT"];

/// The sections of INFO that have the field `loading`.
const LOADING_SECTIONS: [&str; 4] = ["persistence", "default", "all", "everything"];

/// A longer set-up waits for the end of the start.
pub const SET_UP_BYTES_MAX: usize = 4096;

/// The state of a client's input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    Arriving,
    Paused,
    /// Nothing waits any longer, because the client may have gone.
    Ended,
}

pub struct EarlySession {
    /// From `[auth] password_file`. All other passwords are in the state that is being loaded.
    password: Option<Digest>,
    is_sentinel_port: bool,
    pub traffic: EarlyTraffic,
    /// The connection must end after the replies so far.
    pub is_over: bool,
}

enum Verdict {
    /// The request changes the connection, or may do so.
    SetUp(Reply),
    Reply(Reply),
    Refuse,
    Wait,
    /// The connection ends without a reply.
    Close,
}

impl EarlySession {
    pub fn new(password: Option<Digest>, is_sentinel_port: bool) -> EarlySession {
        let traffic = EarlyTraffic::default();
        EarlySession { password, is_sentinel_port, traffic, is_over: false }
    }

    /// Answers either all unanswered input, with at most `bytes_max`, or none of it.
    pub fn answer(&mut self, input: Input, loading: &Reply, bytes_max: usize) {
        let mut session = self.session_after_set_up();
        session.push(&self.traffic.unanswered);
        let mut replies = Vec::new();
        let mut set_up = Vec::new();
        let mut words = Vec::new();
        let mut is_refused = false;
        let mut is_over = input == Input::Ended;
        while let Some(request) = session.next_request(|it| words = it.to_vec()) {
            let words = std::mem::take(&mut words);
            let mut protocol = request.protocol;
            let reply = match self.judge(&mut session, request, &words, is_refused) {
                Verdict::Wait if input != Input::Ended => return,
                Verdict::Wait | Verdict::Refuse => {
                    is_refused = true;
                    protocol = Protocol::FALLBACK;
                    loading.clone()
                }
                Verdict::Close => {
                    is_over = true;
                    break;
                }
                Verdict::Reply(reply) => reply,
                Verdict::SetUp(reply) => {
                    set_up.push(words);
                    reply
                }
            };
            // A login may have changed the protocol since the request was parsed.
            if !is_refused {
                protocol = session.last_protocol();
            }
            protocol.encode_into(&reply, &mut replies);
            is_over |= session.is_closed() || self.is_sentinel_port;
            if replies.len() > bytes_max {
                return self.is_over = is_over;
            }
        }
        let is_incomplete = session.has_partial_request() || session.is_in_transaction();
        if is_over || !is_incomplete && (input == Input::Paused || !is_refused) {
            self.commit(set_up, replies, is_over);
        }
    }

    fn commit(&mut self, set_up: Vec<Vec<Bytes>>, replies: Vec<u8>, is_over: bool) {
        let mut encoded = Vec::new();
        let traffic = &mut self.traffic;
        for words in &set_up {
            let request = Reply::List(words.iter().cloned().map(Reply::Value).collect());
            Protocol::Resp2.encode_into(&request, &mut encoded);
        }
        if is_over || traffic.set_up.len() + encoded.len() <= SET_UP_BYTES_MAX {
            traffic.set_up.extend(encoded);
            traffic.set_up_requests += set_up.len();
            traffic.unanswered = Vec::new();
            traffic.unsent = replies;
            self.is_over = is_over;
        }
    }

    fn session_after_set_up(&self) -> Session {
        let mut session = Session::new(0, String::new(), Limits::default());
        session.set_cluster_version(ClusterVersion::LATEST);
        session.set_default_rights(None); // otherwise it would accept any password
        session.push(&self.traffic.set_up);
        while let Some(request) = session.next_request(|_| ()) {
            self.set_up(&mut session, request.step);
        }
        session
    }

    fn judge(
        &self,
        session: &mut Session,
        request: Incoming,
        words: &[Bytes],
        is_refused: bool,
    ) -> Verdict {
        let is_any_of = |names: &[&str]| words.first().is_some_and(|it| is_one_of(it, names));
        let is_pubsub = request.command.is_some_and(|it| it.categories().contains(&PubSub));
        // A client that ignored the refusal of a SELECT would write to the wrong database.
        let must_not_fail = is_pubsub || is_refused && is_any_of(&["SELECT"]);
        // After an error, Predis and redis-rb would not ask the next sentinel.
        if session.is_redis_client() && (self.is_sentinel_port || is_any_of(&["SENTINEL"])) {
            Verdict::Close
        } else if self.is_sentinel_port {
            Verdict::Refuse
        } else if must_not_fail || request.protocol == Protocol::Silence {
            Verdict::Wait
        } else if is_refused && !is_any_of(&["INFO"]) || !is_any_of(&SET_UP_COMMANDS) {
            Verdict::Refuse
        } else {
            self.set_up(session, request.step)
        }
    }

    fn set_up(&self, session: &mut Session, step: Step) -> Verdict {
        use ClientRequest::{Authenticate, Quit, Select, Server};
        match step {
            Step::Execute(Authenticate { user, password }) => {
                match *user == *DEFAULT_USER && self.is_configured(password.as_bytes()) {
                    true => Verdict::SetUp(session.complete_login(Some(Rights::initial())).0),
                    false => Verdict::Wait,
                }
            }
            Step::Reply(Reply::Integer(_)) => Verdict::Refuse, // the connection has no id
            Step::Reply(error @ Reply::Error(_)) => Verdict::Reply(error),
            Step::Reply(reply) => Verdict::SetUp(reply),
            Step::Execute(Quit | Select(_) | Server(ServerCommand::Track(_))) => {
                Verdict::SetUp(Reply::Ok)
            }
            Step::Execute(Server(ServerCommand::Introspect(Introspection::Info { sections })))
                if sections.iter().all(|it| is_one_of(it, &LOADING_SECTIONS)) =>
            {
                // The cluster version is not known yet.
                let version = ClusterVersion::LATEST.redis_version().text;
                let version = format!("redis_version:{version}");
                let lines = ["# Server", &version, "", "# Persistence", "loading:1"];
                Verdict::Reply(Reply::Info(lines.map(String::from).into()))
            }
            _ => Verdict::Refuse,
        }
    }

    fn is_configured(&self, password: &[u8]) -> bool {
        self.password.is_some_and(|configured| configured.0.ct_eq(&Digest::of(password).0).into())
    }
}

fn is_one_of(word: &Bytes, names: &[&str]) -> bool {
    names.iter().any(|name| is(word, name))
}

#[cfg(test)]
mod tests {
    use super::Input::{Arriving, Ended, Paused};
    use super::*;

    fn resp(requests: &str) -> String {
        let word = |word: &str| format!("${}\r\n{word}\r\n", word.len());
        let request = |request: &str| {
            let words = Vec::from_iter(request.split(' ').map(word));
            format!("*{}\r\n{}", words.len(), words.concat())
        };
        requests.split("; ").map(request).collect()
    }

    fn answer(session: &mut EarlySession, requests: &str, input: Input) -> String {
        session.traffic.unanswered.extend(requests.as_bytes());
        session.answer(input, &Reply::error("LOADING"), 1000);
        let output = String::from_utf8(std::mem::take(&mut session.traffic.unsent));
        output.expect("text").replace("\r\n", " ") + if session.is_over { "end" } else { "" }
    }

    fn with_password() -> EarlySession {
        EarlySession::new(Some(Digest::of(b"secret")), false)
    }

    #[test]
    fn the_set_up_is_answered_and_other_requests_get_loading() {
        let table = [
            (resp("GET a; PING"), "-LOADING -LOADING "),
            (resp("auth secret; select 1; set a 1"), "+OK +OK -LOADING "),
            (resp("AUTH default secret; SET a 1; READONLY"), "+OK -LOADING -LOADING "),
            (resp("CLIENT SETINFO LIB-NAME ioredis; GET a"), "+OK -LOADING "),
            (resp("CLIENT TRACKING ON; CLIENT ID"), "+OK -LOADING "),
            (resp("INFO replication"), "-LOADING "),
            (resp("MULTI; INCR a; EXEC"), "-LOADING -LOADING -LOADING "),
            (resp("RESET; AUTH ana other"), "-LOADING -LOADING "),
            (resp("SELECT 1; sentinel get-master-addr-by-name mymaster"), "+OK end"),
            (resp("QUIT; GET a"), "+OK end"),
            ("*x\r\n".to_owned(), "-LOADING end"),
        ];
        for (requests, output) in table {
            assert_eq!(answer(&mut with_password(), &requests, Paused), output, "{requests:?}");
        }
    }

    #[test]
    fn only_the_set_up_that_was_accepted_is_kept() {
        let mut session = with_password();
        let hello = resp("HELLO 3 AUTH default secret");
        let output = answer(&mut session, &(hello.clone() + &resp("INFO; SELECT x")), Arriving);
        assert!(output.starts_with("%7 ") && output.contains("loading:1"), "{output}");
        assert_eq!(answer(&mut session, &resp("GET a; HELLO 2"), Arriving), "");
        assert_eq!(answer(&mut session, "", Paused), "-LOADING -LOADING ");
        assert_eq!(answer(&mut session, &resp("CLIENT GETNAME"), Arriving), "_ ");
        assert_eq!(session.traffic.set_up, (hello + &resp("CLIENT GETNAME")).as_bytes());
        assert_eq!(session.traffic.set_up_requests, 2);
        assert!(answer(&mut session, &resp("GET a; INFO"), Paused).contains("loading:1"));
    }

    #[test]
    fn what_cannot_be_answered_yet_waits_unless_the_input_ends() {
        let waiting = [
            resp("AUTH other"),
            resp("HELLO 3 AUTH default other"),
            resp("AUTH ana secret; INFO"),
            resp("select 1; subscribe news"),
            resp("GET a; PSUBSCRIBE *"),
            resp("PUBLISH news hello; INFO"),
            resp("SET a 1; SELECT 2"),
            resp("MULTI; INCR a"),
            resp("CLIENT REPLY OFF; INCR a"),
            resp("INCR a") + "*2\r\n",
        ];
        for requests in waiting {
            let mut session = with_password();
            assert_eq!(answer(&mut session, &requests, Paused), "", "{requests:?}");
            assert_eq!(session.traffic.unanswered, requests.as_bytes());
            let output = answer(&mut session, "", Ended);
            assert!(output.contains("-LOADING") && output.ends_with("end"), "{requests:?}");
        }
    }

    #[test]
    fn the_sentinel_port_answers_no_redis_client() {
        let answer = |input: &str| answer(&mut EarlySession::new(None, true), input, Arriving);
        assert_eq!(answer(&resp("HELLO 3")), "end");
        assert_eq!(answer("HELLO 3\n"), "-LOADING end");
    }
}
