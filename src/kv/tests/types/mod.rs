//! Tests of the commands of each type, as scripts of command lines and expected outcomes.
//!
//! A line of a script reads `ZADD z 1 a => :1`. Without `=>`, the command must only succeed. A word
//! may contain `\xNN`, and `""` is the empty word. Outcomes are written as follows:
//!
//! | outcome | text |
//! |---|---|
//! | `Ok`, `Nothing`, the null list | `OK`, `_`, `_list` |
//! | an integer, a value, a constant string | `:1`, `word`, `+hash` |
//! | a list, a reply of another `Shape` | `[a :1]`, `Scored[a 1]` |
//! | an error | `-ERR syntax error`, or `-NotInteger` for a variant; `-WRONGTYPE` stands alone |

mod bits;
mod blocking;
mod capped;
mod channels;
mod databases;
mod defragment;
mod dump;
mod entries;
mod entry_budget;
mod events;
mod field_deadlines;
mod full_store;
mod functions;
mod geo;
mod hash;
mod hostile;
mod hyperloglog;
mod leases;
mod list;
mod notifications;
mod once;
mod patched;
mod redelivery;
mod script_budget;
mod script_replicas;
mod scripts;
mod set;
mod snapshot;
mod sorted_set;
mod state_limits;
mod stream;
mod string;
mod syntax;
mod transactions;

use super::Server;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::{Budget, Random};
use crate::kv::tests::prelude::*;

/// A state machine at the latest cluster version that takes command lines.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) server: Server,
    pub(super) database: Database,
    pub(super) value_bytes_max: u64,
    /// What the entries have reported for FEED.
    pub(super) events: Vec<Event>,
}

impl Client {
    pub(super) fn new() -> Client {
        let server = Server::raised_to(ClusterVersion::LATEST);
        Client { server, database: Database::FIRST, value_bytes_max: 1 << 20, events: Vec::new() }
    }

    /// Runs a script, and reports every line whose outcome differs.
    #[track_caller]
    pub(super) fn check(&mut self, script: &str) {
        let mut differences = String::new();
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (command, expected) = line.split_once(" => ").unzip();
            let actual = self.run(command.unwrap_or(line));
            if expected.map_or(actual.starts_with('-'), |expected| expected.trim() != actual) {
                differences += &format!("\n{line}\n    got {actual}");
            }
        }
        assert!(differences.is_empty(), "{differences}");
        let machine = &self.server.machine;
        assert_eq!(machine.state_hash(), machine.recomputed_hash());
    }

    /// Runs one command line, and renders its outcome.
    pub(super) fn run(&mut self, line: &str) -> String {
        render(&self.execute(line.split_whitespace().map(unescape).collect()))
    }

    /// Runs a call with a budget of work, of reply bytes and of created bytes.
    pub(super) fn run_within(&mut self, [work, reply, created]: [usize; 3], line: &str) -> String {
        self.run_with(&Budget::new(work, reply, created), line)
    }

    fn run_with(&mut self, budget: &Budget, line: &str) -> String {
        let words: Vec<_> = line.split_whitespace().map(unescape).collect();
        let Action::Call(call) = self.action(&words) else { panic!("not a call: {line}") };
        let random = Random::new(0);
        let Server { machine, now_ms, .. } = &mut self.server;
        let mut entry =
            machine.advance_to(machine.applied_index() + 1, *now_ms, 0, &mut self.events);
        let executed =
            call.execute(&mut machine.databases, self.database, &mut entry, budget, &random);
        render(&executed.unwrap_or_else(Into::into))
    }

    /// Whether a command line counts as a write to any key, for WATCH and FEED.
    pub(super) fn writes(&mut self, line: &str) -> bool {
        self.events.clear();
        self.run(line);
        !self.events.is_empty()
    }

    /// Executes a call, SELECT, or one of the few plain commands that `action` knows.
    pub(super) fn execute(&mut self, words: Vec<Bytes>) -> Reply {
        if *words[0] == *b"SELECT" {
            self.database = parse_integer(&words[1]).and_then(Database::new).expect("a database");
            return Reply::Ok;
        }
        let statement = Statement { database: self.database, action: self.action(&words) };
        match &statement.action {
            Action::Command(_) => self.propose(Proposal::Single(statement)),
            Action::Call(call) if call.writes() => self.propose(Proposal::Single(statement)),
            _ => self.server.query(statement),
        }
    }

    /// Applies an entry, 1 ms after the last.
    pub(super) fn propose(&mut self, proposal: Proposal) -> Reply {
        let Server { machine, now_ms, .. } = &mut self.server;
        *now_ms += 1;
        let index = machine.applied_index() + 1;
        let mut bytes = encoding::encode(&proposal, 0);
        encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: index }, 1);
        let applied = machine.apply_encoded(index, *now_ms, &bytes, &mut self.events);
        applied.reply.expect("each request is new")
    }

    fn action(&self, words: &[Bytes]) -> Action {
        let name = &words[0][..];
        let arguments = &words[1..];
        let key = || arguments[0].clone();
        let set = |expiry| Command::Set {
            key: key(),
            value: arguments[1].clone(),
            condition: Condition::Always,
            expiry,
            answer: SetReply::Done,
        };
        let deadline = |ms: &Bytes| Deadline::In(parse_integer(ms).expect("milliseconds"));
        match (name, arguments) {
            (b"SET", [_, _]) => Action::Command(set(Expiry::Never)),
            (b"SET", [_, _, px, ms]) if **px == *b"PX" => {
                Action::Command(set(Expiry::Set(deadline(ms))))
            }
            (b"DEL", _) => Action::Command(Command::Delete { keys: arguments.to_vec() }),
            (b"PEXPIRE", [_, ms]) => Action::Command(Command::Expire {
                key: key(),
                deadline: deadline(ms),
                condition: ExpireCondition::Always,
            }),
            (b"GET", [_]) => Action::Query(Query::Get { key: key() }),
            (b"TYPE", [_]) => Action::Query(Query::Type { key: key() }),
            (b"EXISTS", _) => Action::Query(Query::Exists { keys: arguments.to_vec() }),
            (b"PTTL", [_]) => {
                let format = DeadlineFormat::Milliseconds;
                Action::Query(Query::TimeToLive { key: key(), format })
            }
            _ => match Call::new(name, arguments.to_vec(), self.value_bytes_max) {
                Some(call) => Action::Call(call),
                None => panic!("no call has this name and arity: {words:?}"),
            },
        }
    }
}

/// Runs a script on an empty state machine.
#[track_caller]
fn check(script: &str) {
    Client::new().check(script);
}

fn unescape(word: &str) -> Bytes {
    let mut parts = word.split("\\x");
    let mut bytes = Vec::from(parts.next().filter(|first| *first != "\"\"").unwrap_or(""));
    for part in parts {
        bytes.push(u8::from_str_radix(&part[..2], 16).expect("two hexadecimal digits"));
        bytes.extend(part[2..].bytes());
    }
    bytes.into()
}

/// The text of an outcome. Only that of an error starts with a minus sign, so a value that does is
/// quoted.
pub(super) fn render(outcome: &Reply) -> String {
    match outcome {
        Reply::Value(value) if value.starts_with(b"-") => format!("\"{}\"", item(outcome)),
        _ => item(outcome),
    }
}

fn item(outcome: &Reply) -> String {
    use InvalidRequest::{CreatesTooMuch, NoSuchKey, NotInteger, Overflow};
    use InvalidRequest::{ReplyTooBig, ValueTooBig};
    let list = |items: &[Reply]| items.iter().map(item).collect::<Vec<_>>().join(" ");
    let escape = |byte: &u8| match byte.is_ascii_graphic() {
        true => char::from(*byte).to_string(),
        false => format!("\\x{byte:02x}"),
    };
    match (outcome, outcome.marked()) {
        _ if *outcome == Reply::wrong_type() => "-WRONGTYPE".into(),
        (Reply::Error(error), None) => match outcome.as_invalid() {
            Some(it @ (NoSuchKey | NotInteger | Overflow | ValueTooBig { .. })) => {
                format!("-{it:?}")
            }
            Some(it @ (ReplyTooBig { .. } | CreatesTooMuch { .. })) => {
                format!("-{it:?}")
            }
            _ => format!("-{}", error.resp_message()),
        },
        _ if let Some(text) = outcome.as_coded_error() => {
            format!("-{}", String::from_utf8_lossy(text))
        }
        (_, Some((shape, items))) => format!("{shape:?}[{}]", list(&items)),
        (Reply::List(items), _) => format!("[{}]", list(items)),
        (Reply::Ok, _) => "OK".into(),
        (Reply::Nothing, _) => "_".into(),
        (Reply::NullList, _) => "_list".into(),
        (Reply::Integer(integer), _) => format!(":{integer}"),
        (Reply::Value(value), _) if value.is_empty() => "\"\"".into(),
        (Reply::Value(value), _) => value.iter().map(escape).collect(),
        (Reply::Text(text), _) => format!("+{text}"),
        (other, _) => panic!("no command on data returns {other:?}"),
    }
}
