//! The last phase of some runs: situations that test time, and that random faults rarely produce.
//!
//! They need an idle cluster, or a client that only reads, so they start from the recovered one.

use super::World;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{
    Action, Command, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, Proposal, Query,
    SetReply, Statement,
};
use crate::server::gateway::answer::Answer;
use crate::server::gateway::request::Request;
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{CheckResult, HostId, Micros, Random, Violation, ensure, id_of, stream};
use crate::sim::nemesis::CrashKind;
use crate::sim::workload::{Emphasis, parse_call};

/// The connection of the trials' own client, whose requests are not part of the history.
pub(super) const TRIAL_CLIENT: ClientId = ClientId(u64::MAX);

const LOCK_MS: u64 = 300;

/// What rounding to milliseconds can add to a TTL.
const ROUNDING_MS: u64 = 3;

const HOUR_MS: i64 = 3_600_000;

impl World {
    pub(in crate::sim) fn run_time_trial(&mut self) -> CheckResult {
        let mut random = Random::stream(self.plan.seed, stream::TIME_TRIAL);
        let host = random.position(self.plan.servers) as HostId;
        match random.below(6) {
            0 => self.restart_all_with_one_clock_ahead(host, random.between(0, 500_000)),
            // On an unordered network, the leader's time may arrive after its read index.
            1 | 2 if self.plan.network.ordered => self.watch_lock_from(host, random.chance(5_000)),
            _ => Ok(()),
        }
    }

    /// The true-time checker then requires log time to advance by the downtime, whatever the skew.
    fn restart_all_with_one_clock_ahead(&mut self, ahead: HostId, downtime: Micros) -> CheckResult {
        self.trace(|| format!("TRIAL: all servers restart, {} an hour ahead", id_of(ahead)));
        self.host_ids().for_each(|host| self.crash(host, CrashKind::PowerLost));
        self.host_mut(ahead).wall_clock.step(HOUR_MS);
        self.narrate_phase("All servers lose power, and one wall clock jumps an hour ahead.");
        self.run_until(self.now + downtime)?;
        self.heal_hosts()?;
        self.run_until_converged()
    }

    /// `reader` learns of a lock late. Then all disks hang until the lock is overdue.
    fn watch_lock_from(&mut self, reader: HostId, prefers_field: bool) -> CheckResult {
        let Some((leader, _)) = self.view().leader_with_quorum() else { return Ok(()) };
        if self.server(leader).cluster().version() < ClusterVersion::OLDEST_SERVED {
            return Ok(());
        }
        self.trace(|| format!("TRIAL: {} reads a lock", id_of(reader)));
        let has_version = self.hosts_at(ClusterVersion::OLDEST_SERVED) & (1 << reader) != 0;
        let has_types = has_version && self.clients.typed.emphasis != Emphasis::Strings;
        let lock = if has_types && prefers_field { Lock::field() } else { Lock::key(has_types) };
        let term = self.view().highest_term();
        let pause = if reader == leader { 0 } else { 60_000 };
        let resumes_at = self.host(reader).frozen_until.max(self.now + pause);
        self.host_mut(reader).frozen_until = resumes_at;
        let take = Request::write(&lock.take, 0);
        if self.call(leader, take)?.is_none() {
            return Ok(());
        }
        let ends_by = self.now + LOCK_MS * 1000;
        self.run_until(resumes_at)?;

        let left_ms_max = ends_by.saturating_sub(self.now) / 1000 + ROUNDING_MS;
        let left = match self.call(reader, Request::read(lock.time_left))? {
            Some(Reply::List(of_fields)) => of_fields.first().cloned(),
            of_key => of_key,
        };
        let overstates = matches!(left, Some(Reply::Integer(ms)) if ms > left_ms_max as i64);
        // An election may lose the time that the last entry took to arrive.
        ensure(!overstates || self.view().highest_term() != term, "PTTL never overstates", || {
            format!("{} returns {left:?}, but at most {left_ms_max} ms were left", id_of(reader))
        })?;

        let overdue_at = ends_by + ROUNDING_MS * 1000;
        self.hosts.iter_mut().for_each(|host| host.disk.hangs_until = overdue_at + 100_000);
        self.run_until(overdue_at)?;
        let is_read =
            matches!(self.call(reader, Request::read(lock.holder))?, Some(Reply::Value(_)));
        ensure(
            !is_read || self.view().highest_term() != term,
            "No read returns an overdue key",
            || format!("{} returns the lock after its end", id_of(reader)),
        )
    }

    /// Sends a request and runs until it is answered. `None` if it has no outcome.
    pub(super) fn call(
        &mut self,
        host: HostId,
        request: Request,
    ) -> Result<Option<Reply>, Violation> {
        let slot = Slot(self.stats.steps);
        let gives_up_at = self.now + self.plan.clients.timeout();
        self.advance_clock(host);
        self.server(host).end_pipeline(TRIAL_CLIENT);
        self.rules(host).on_submit(TRIAL_CLIENT, slot, &request);
        self.server(host).submit_requests([(TRIAL_CLIENT, slot, request)]);
        self.finish_step(host)?;
        while self.now < gives_up_at {
            match self.trial_reply.take_if(|reply| reply.slot == slot).map(|reply| reply.answer) {
                Some(Answer::Done(outcome)) => return Ok(Some(outcome)),
                Some(_) => break,
                None => self.step()?,
            }
        }
        Ok(None)
    }
}

/// The requests for a lock.
struct Lock {
    take: Proposal,
    time_left: Statement,
    holder: Statement,
}

impl Lock {
    /// A string, or a hash in another database.
    fn key(has_types: bool) -> Lock {
        let database = Database::new(i64::from(has_types)).expect("it is below the limit");
        let statement = |action| Statement { database, action };
        let key = Bytes::from("lock");
        let deadline = Deadline::In(LOCK_MS.cast_signed());
        let ttl = Query::TimeToLive { key: key.clone(), format: DeadlineFormat::Milliseconds };
        let (take, holder) = if has_types {
            let call = |line| Action::Call(parse_call(line));
            let expire = Command::Expire { key, deadline, condition: ExpireCondition::Always };
            let statements =
                [call("HSET lock by me"), Action::Command(expire)].map(statement).into();
            (Proposal::Transaction { watches: Vec::new(), statements }, call("HGET lock by"))
        } else {
            let get = Action::Query(Query::Get { key: key.clone() });
            let value = "held".into();
            let condition = Condition::Always;
            let answer = SetReply::Done;
            let set = Command::Set { key, value, condition, expiry: Expiry::Set(deadline), answer };
            (Proposal::Single(statement(Action::Command(set))), get)
        };
        let [time_left, holder] = [Action::Query(ttl), holder].map(statement);
        Lock { take, time_left, holder }
    }

    /// A field that counts how often its holder has taken the lock.
    fn field() -> Lock {
        let database = Database::new(1).expect("it is below the limit");
        let call = |line: &str| Statement { database, action: Action::Call(parse_call(line)) };
        let set = format!("HSETEX lock PX {LOCK_MS} FIELDS 1 me 1");
        let statements = [call(&set), call("HINCRBY lock me 1")].into();
        Lock {
            take: Proposal::Transaction { watches: Vec::new(), statements },
            time_left: call("HPTTL lock FIELDS 1 me"),
            holder: call("HGET lock me"),
        }
    }
}
