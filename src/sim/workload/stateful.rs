//! Stateful requests: expiring keys, transactions, ONCE and stale reads.
//!
//! They use their own keys, `t0`, `t1` …, for the whole run. A register has no notion of time or of
//! several keys, so these are checked by replaying the log and not by the linearizability search.
//!
//! Some take several requests. A client sends the result of WATCH along with EXEC, and retries a
//! ONCE sequence number, possibly on another server, until it learns the outcome.

use super::history::is_not_executed;
use super::table::{TableProfile, is_for_table};
use super::words::with_selects;
use super::{ClientRequest, Outcome, TypedProfile};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{
    Action, Command, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, Proposal, Query,
    RangeLimit, SetReply, Statement, Watch,
};

use crate::sim::base::Random;

/// If set, a request's statements are drawn from this profile of commands on collections.
type Typed<'a> = Option<&'a TypedProfile>;

/// What a client remembers between requests.
#[derive(Debug)]
pub(super) struct ClientState {
    once: OnceClient,
    watch: WatchState,
    /// The last value, version, deadline and log index that it read. Reusing them gives conditional
    /// commands a chance to succeed.
    value: Bytes,
    version: u64,
    deadline_ms: i64,
    index: u64,
}

#[derive(Debug)]
struct OnceClient {
    client_id: Bytes,
    /// Commands by sequence number, starting at 1.
    commands: Vec<Statement>,
    /// The outcome of the last command is known.
    completed: bool,
    /// The operation id and sequence number of the request in flight.
    in_flight: Option<(usize, u64)>,
}

#[derive(Debug)]
enum WatchState {
    Idle,
    /// The WATCH with this operation id is in flight.
    Pending(usize),
    /// The result of WATCH, to be sent with the next EXEC.
    Active(Vec<(Database, Watch)>),
    /// The EXEC with this operation id is in flight. If the server refuses it, the client sends the
    /// same watches with its next EXEC.
    Guarding(usize),
}

impl ClientState {
    pub(super) fn new(client: usize) -> ClientState {
        let client_id = Bytes::from(format!("c{client}"));
        ClientState {
            once: OnceClient { client_id, commands: Vec::new(), completed: true, in_flight: None },
            watch: WatchState::Idle,
            value: Bytes::default(),
            version: 0,
            deadline_ms: 0,
            index: 0,
        }
    }

    /// Draws the client's next request.
    pub(super) fn draw(
        &mut self,
        random: &mut Random,
        op_id: usize,
        typed: Typed,
    ) -> ClientRequest {
        if matches!(self.watch, WatchState::Active(_)) && random.chance(3_000) {
            let seen = std::mem::replace(&mut self.watch, WatchState::Guarding(op_id));
            let WatchState::Active(watches) = seen else { unreachable!("matched above") };
            return ClientRequest::Write(self.transaction(random, op_id, watches, typed));
        }
        match random.below(20) {
            0..5 => ClientRequest::Read(self.read(random, typed)),
            5..7 => {
                let get = Query::Get { key: string_key(random) };
                ClientRequest::Stale(Statement::in_first(Action::Query(get)))
            }
            7 => ClientRequest::Wait {
                index: self.index + random.below(20),
                ticks: random.between(1, 20),
            },
            8..12 => ClientRequest::Write(Proposal::Single(match typed {
                Some(typed) => typed.write_with_id(random, op_id),
                None => Statement::in_first(Action::Command(self.command_with_id(random, op_id))),
            })),
            12..14 if matches!(self.watch, WatchState::Idle) => {
                ClientRequest::Write(self.transaction(random, op_id, Vec::new(), typed))
            }
            14..17 if matches!(self.watch, WatchState::Idle) => {
                self.watch = WatchState::Pending(op_id);
                ClientRequest::Read(match typed {
                    Some(typed) => typed.watch(random),
                    None => Statement::in_first(Action::Query(Query::Watch {
                        keys: (0..=random.position(2)).map(|_| string_key(random)).collect(),
                    })),
                })
            }
            17..20 if self.once.in_flight.is_none() => {
                ClientRequest::Write(self.once(random, op_id, typed))
            }
            _ => ClientRequest::Read(self.read(random, typed)),
        }
    }

    /// Draws a request from the command table. While the client has watches, the request is not a
    /// transaction, because EXEC would clear them.
    pub(super) fn draw_from_table(
        &self,
        random: &mut Random,
        table: &TableProfile,
    ) -> ClientRequest {
        table.draw(random, matches!(self.watch, WatchState::Idle))
    }

    pub(super) fn on_reply(&mut self, op_id: usize, request: &ClientRequest, answer: &Outcome) {
        let outcome = match answer {
            Outcome::Done(outcome) => Some(outcome),
            _ => None,
        };
        if let Some((_, sequence)) =
            self.once.in_flight.take_if(|(in_flight, _)| *in_flight == op_id)
        {
            let is_executed = outcome.is_some_and(|it| !is_not_executed(it));
            self.once.completed |= is_executed && sequence == self.once.last();
        }
        if matches!(self.watch, WatchState::Pending(it) | WatchState::Guarding(it) if it == op_id) {
            self.watch = match (request.proposal(), answer) {
                (Some(Proposal::Transaction { watches, .. }), Outcome::Refused) => {
                    WatchState::Active(watches.clone())
                }
                _ => WatchState::Idle,
            };
        }
        let ClientRequest::Read(read) = request else { return };
        if is_for_table(read.database) {
            return;
        }
        let Statement { database, action: Action::Query(query) } = read.clone() else {
            return;
        };
        match (query, answer) {
            (Query::Watch { keys }, Outcome::Done(Reply::Watched { seen_at, existed })) => {
                let both = keys.iter().zip(existed);
                let watch = |(key, existed): (&Bytes, &bool)| {
                    (database, Watch { key: key.clone(), seen_at: *seen_at, existed: *existed })
                };
                let mut watches: Vec<_> = both.map(watch).collect();
                watches.sort_by(|(_, one), (_, other)| one.key.cmp(&other.key));
                watches.dedup();
                self.watch = WatchState::Active(watches);
                self.index = *seen_at;
            }
            (Query::Get { .. }, Outcome::Done(Reply::Value(value))) => self.value = value.clone(),
            (Query::GetVersioned { .. }, Outcome::Done(Reply::List(both))) => {
                if let [_, Reply::Integer(version)] = both[..] {
                    self.version = version.unsigned_abs();
                }
            }
            (
                Query::TimeToLive { format: DeadlineFormat::UnixMilliseconds, .. },
                Outcome::Done(Reply::Integer(at_ms)),
            ) => self.deadline_ms = *at_ms,
            _ => {}
        }
    }

    pub(super) fn on_disconnect(&mut self) {
        self.once.in_flight = None;
        self.watch = WatchState::Idle; // WATCH is per connection
    }

    fn read(&self, random: &mut Random, typed: Typed) -> Statement {
        match typed {
            Some(typed) => typed.read(random),
            None => Statement::in_first(Action::Query(self.query(random))),
        }
    }

    fn write(&self, random: &mut Random, op_id: usize, typed: Typed) -> Statement {
        match typed {
            Some(typed) => typed.write(random, op_id),
            None => Statement::in_first(Action::Command(self.command(random, op_id))),
        }
    }

    fn query(&self, random: &mut Random) -> Query {
        let key = string_key(random);
        match random.below(10) {
            0..3 => Query::Get { key },
            3 | 4 => Query::GetVersioned { key },
            5 => Query::TimeToLive { key, format: DeadlineFormat::Milliseconds },
            6 => Query::TimeToLive { key, format: DeadlineFormat::UnixMilliseconds },
            7 => Query::Exists { keys: vec![key.clone(), key_number(0), key] },
            8 => Query::GetMany { keys: (0..KEYS).map(key_number).collect() },
            _ => Query::Range {
                from: Bytes::from("t"),
                to: Some(Bytes::from("u")),
                limit: RangeLimit::First(4),
            },
        }
    }

    /// A command that embeds `op_id` in its value, or in a key that never exists.
    fn command_with_id(&self, random: &mut Random, op_id: usize) -> Command {
        let key = string_key(random);
        let value = Bytes::from(format!("{op_id}."));
        match random.below(12) {
            0..7 => self.set(random, key, value),
            7 => Command::Append { key, value, value_bytes_max: 1_000 },
            8 => Command::Increment { key, delta: op_id as i64 },
            9 => Command::CompareAndSet { key, old: self.value.clone(), new: value },
            10 => Command::Delete { keys: vec![key, value] },
            _ => Command::SetMany {
                pairs: vec![(key, value.clone()), (key_number(0), value)],
                if_absent: random.chance(5_000),
            },
        }
    }

    /// Any command, for use inside a transaction or ONCE, where it needs no id of its own.
    fn command(&self, random: &mut Random, op_id: usize) -> Command {
        let key = string_key(random);
        match random.below(13) {
            0 => Command::GetAndDelete { key },
            1 | 2 => Command::DeleteIfEqual { key, old: self.value.clone() },
            3 => match self.expiry(random) {
                Expiry::Keep => Command::Persist { key },
                expiry => Command::GetAndExpire { key, expiry },
            },
            4 | 5 => {
                let condition = random.pick(&[
                    ExpireCondition::Always,
                    ExpireCondition::Always,
                    ExpireCondition::IfNone,
                    ExpireCondition::IfSome,
                    ExpireCondition::IfLater,
                    ExpireCondition::IfSooner,
                    ExpireCondition::IfSomeAndSooner,
                ]);
                Command::Expire { key, deadline: self.deadline(random), condition }
            }
            6 => Command::Persist { key },
            // A numeric value, so that INCR can succeed.
            7 => self.set(random, key, Bytes::from(op_id.to_string())),
            8 | 9 => Command::Increment { key, delta: 1 },
            _ => self.command_with_id(random, op_id),
        }
    }

    fn set(&self, random: &mut Random, key: Bytes, value: Bytes) -> Command {
        let condition = match random.below(8) {
            0 => Condition::IfAbsent,
            1 => Condition::IfPresent,
            2 => Condition::IfEqual(self.value.clone()),
            3 => Condition::IfVersion(random.pick(&[0, self.version])),
            _ => Condition::Always,
        };
        let answer = random.pick(&[SetReply::Done, SetReply::Old]);
        Command::Set { key, value, condition, expiry: self.expiry(random), answer }
    }

    fn expiry(&self, random: &mut Random) -> Expiry {
        match random.below(5) {
            0 => Expiry::Never,
            1 => Expiry::Keep,
            // Only EXPIRE accepts a time that is not positive.
            _ => Expiry::Set(match self.deadline(random) {
                Deadline::At(at_ms) => Deadline::At(at_ms.max(1)),
                Deadline::In(ms) => Deadline::In(ms.max(1)),
            }),
        }
    }

    /// Mostly a near deadline, so that keys expire while clients are reading them.
    fn deadline(&self, random: &mut Random) -> Deadline {
        match random.below(5) {
            0 => Deadline::At(self.deadline_ms + random.below(400) as i64 - 200),
            1 => Deadline::In(random.pick(&[-1, 0, 1])),
            _ => Deadline::In(random.pick(&[10, 50, 200, 500, 1_000])),
        }
    }

    /// MULTI … EXEC. Its first statement names a key that contains `op_id` and never exists, so
    /// that the checker can recognize the transaction in the log.
    fn transaction(
        &self,
        random: &mut Random,
        op_id: usize,
        watches: Vec<(Database, Watch)>,
        typed: Typed,
    ) -> Proposal {
        let marker = Query::Exists { keys: vec![Bytes::from(format!("{op_id}."))] };
        let mut statements = vec![Statement::in_first(Action::Query(marker))];
        for _ in 0..=random.below(4) {
            statements.push(match random.below(8) {
                0 => Statement::in_first(Action::Query(Query::Count)),
                1 | 2 => self.read(random, typed),
                _ => self.write(random, op_id, typed),
            });
        }
        Proposal::Transaction { watches, statements: with_selects(statements) }
    }

    /// ONCE, with a new sequence number or as a retry.
    fn once(&mut self, random: &mut Random, op_id: usize, typed: Typed) -> Proposal {
        if random.chance(300) {
            // A client unknown to the server starts at sequence number 2.
            let client = format!("nobody{op_id}");
            let statement = self.write(random, op_id, typed);
            return Proposal::Once { client: client.into(), sequence: 2, statement };
        }
        if self.once.completed && (self.once.commands.is_empty() || random.chance(7_000)) {
            let statement = self.write(random, op_id, typed);
            self.once.commands.push(statement);
            self.once.completed = false;
        } else if self.once.completed && random.chance(2_000) {
            return self.resend(random.between(1, self.once.last() + 2), op_id);
        }
        self.resend(self.once.last(), op_id)
    }

    /// ONCE with the command first sent under `sequence`, or a dummy if there was none.
    fn resend(&mut self, sequence: u64, op_id: usize) -> Proposal {
        let at = usize::try_from(sequence - 1).expect("it indexes a Vec");
        let dummy =
            || Statement::in_first(Action::Command(Command::Delete { keys: vec![key_number(0)] }));
        let statement = self.once.commands.get(at).cloned().unwrap_or_else(dummy);
        // The server would execute the next unused number, but `commands` would have no record of
        // it. Skip that number, so that the server refuses the request.
        let sequence = if at == self.once.commands.len() { sequence + 1 } else { sequence };
        self.once.in_flight = Some((op_id, sequence));
        Proposal::Once { client: self.once.client_id.clone(), sequence, statement }
    }
}

impl OnceClient {
    fn last(&self) -> u64 {
        self.commands.len() as u64
    }
}

const KEYS: u64 = 5;

/// Whether `key` belongs to the stateful requests.
pub(crate) fn is_stateful_key(key: &Bytes) -> bool {
    key.starts_with(b"t")
}

fn key_number(number: u64) -> Bytes {
    Bytes::from(format!("t{number}"))
}

pub(super) fn string_key(random: &mut Random) -> Bytes {
    key_number(random.below(KEYS))
}
