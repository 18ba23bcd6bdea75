//! The authenticator: decides each AUTH, and closes the connections that do not authenticate.
//!
//! All attempts that have arrived share one linearizable read. Then each is checked against the
//! cache. If that cannot tell, it waits for a slow hash, which equal attempts share. The verdict is
//! held back for as long as the throttle says. An attempt that waits takes no thread.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, bounded, select};

use super::{Attempt, Fingerprint, LoginThrottle, Lookup, Requester, passwords};
use crate::config::limits::{
    AUTHENTICATION_READ_MS_MAX, CONNECTIONS_FOR_OPERATORS, HASH_QUEUE_MAX, THROTTLE_DELAY_MS,
};
use crate::kv::reply::Reply;
use crate::kv::users::PasswordHash;
use crate::node::client::socket::ClientHost;
use crate::node::client::{Connection, LoginVerdict};
use crate::node::context::Node;
use crate::server::gateway::ClientId;
use crate::server::gateway::answer::Answer;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A holder cannot renew its lease while its login waits for a slow hash. So lease time stands
/// still while hashes wait, but only for this long after a hash has found a right password. That
/// happens once for each password, because of the cache, so guesses cannot keep a lease alive.
const LEASE_PAUSE_MAX: Duration = Duration::from_secs(3);

/// A finished slow hash, and whether its password was right.
type Hashed = (Fingerprint, bool);

struct Authenticator {
    node: Arc<Node>,
    throttle: LoginThrottle,
    /// The attempts that wait for each slow hash that is queued or running.
    hashing: HashMap<Fingerprint, Vec<Pending>>,
    /// Where the hashers report. It has a place for each of `hashing`.
    hashed: (Sender<Hashed>, Receiver<Hashed>),
    lease_pause_ends_at: Option<Instant>,
    /// The verdicts, by the time at which they are due.
    verdicts: BTreeMap<(Instant, ClientId), LoginVerdict>,
    /// The connections that were let in without a linearizable read. The next one confirms them.
    unconfirmed: HashSet<ClientId>,
    /// The last such read was not done in time.
    has_read_failed: bool,
    /// The password file has been given to a hasher, for the sake of a suspended connection.
    is_comparing_password_file: bool,
}

struct Pending {
    attempt: Attempt,
    /// It has had its linearizable read.
    is_confirmed: bool,
}

/// What is known about an attempt before any slow hash is computed.
enum Check {
    Right(LoginVerdict),
    /// It fails, whatever the slow hash is.
    Wrong,
    /// It may match one of these hashes of the user with this id.
    Unknown(u64, Vec<PasswordHash>),
}

pub fn run(node: &Arc<Node>, attempts: &Receiver<Attempt>) {
    let authenticator = Authenticator {
        node: Arc::clone(node),
        throttle: LoginThrottle::default(),
        hashing: HashMap::new(),
        hashed: bounded(2 * HASH_QUEUE_MAX),
        lease_pause_ends_at: None,
        verdicts: BTreeMap::new(),
        unconfirmed: HashSet::new(),
        has_read_failed: false,
        is_comparing_password_file: false,
    };
    authenticator.run(attempts);
}

impl Authenticator {
    fn run(mut self, attempts: &Receiver<Attempt>) {
        let mut next_check = Instant::now();
        loop {
            let next_verdict = self.verdicts.keys().next().map_or(next_check, |(at, _)| *at);
            let timeout = next_check.min(next_verdict).saturating_duration_since(Instant::now());
            let mut arrived = Vec::new();
            let mut hashed = None;
            // Unlike `Select::ready`, this sleeps without first yielding the processor.
            select! {
                recv(attempts) -> attempt => arrived.extend(attempt),
                recv(self.hashed.1) -> result => hashed = result.ok(),
                default(timeout) => {}
            }

            arrived.extend(attempts.try_iter().take(attempts.len()));
            let is_confirmed = !arrived.is_empty() && self.catch_up();
            arrived.into_iter().for_each(|attempt| self.begin(Pending { attempt, is_confirmed }));
            while let Some((key, is_right)) =
                hashed.take().or_else(|| self.hashed.1.try_recv().ok())
            {
                self.finish_hash(&key);
                if is_right && !self.hashing.is_empty() {
                    self.pause_lease_time(Some(Instant::now() + LEASE_PAUSE_MAX));
                }
            }
            if self
                .lease_pause_ends_at
                .is_some_and(|at| self.hashing.is_empty() || at <= Instant::now())
            {
                self.pause_lease_time(None);
            }
            self.deliver_verdicts();
            if Instant::now() >= next_check {
                self.check_deadlines();
                next_check = Instant::now() + CHECK_INTERVAL;
            }
        }
    }

    fn pause_lease_time(&mut self, until: Option<Instant>) {
        self.lease_pause_ends_at = until;
        self.node.conditions.has_queued_logins.store(until.is_some(), Relaxed);
    }

    /// Returns whether the users in force are up to date. A server without a leader must still let
    /// its operator in, so the wait is short, and is skipped while no read can succeed. That
    /// includes FAULT PAUSE and FAULT SLOW, which an operator must be able to end.
    fn catch_up(&mut self) -> bool {
        Arc::clone(&self.node).unless_slowed(|| self.read_users()) == Some(true)
    }

    fn read_users(&mut self) -> bool {
        if self.has_read_failed && !self.node.has_leader() {
            return false;
        }
        let answer = self.node.catch_up(Duration::from_millis(AUTHENTICATION_READ_MS_MAX));
        self.has_read_failed = !matches!(answer, Answer::Done(_));
        if !self.has_read_failed {
            let clients = &self.node.clients;
            self.unconfirmed.retain(|id| {
                clients.get(*id).is_some_and(|it| !it.with_connection(Connection::confirm_login))
            });
        }
        !self.has_read_failed
    }

    fn check(&self, Pending { attempt, is_confirmed }: &Pending) -> Check {
        let accounts = self.node.auth.directory.current();
        let user = accounts.users.get(&attempt.user).filter(|user| user.is_enabled());
        let Some((user, rights)) = user.zip(accounts.rights(&attempt.user)) else {
            return Check::Wrong;
        };
        let password = match self.node.auth.cache.look_up(&attempt.password, user.passwords()) {
            _ if user.accepts_any_password() => None,
            Lookup::Right(hash) => Some(hash),
            Lookup::Wrong => return Check::Wrong,
            Lookup::Unknown => return Check::Unknown(user.id(), user.passwords().to_vec()),
        };
        let rights = Arc::clone(rights);
        let is_confirmed = *is_confirmed;
        Check::Right(LoginVerdict::Accepted { rights, password, is_confirmed })
    }

    fn begin(&mut self, pending: Pending) {
        match self.check(&pending) {
            Check::Right(verdict) => self.accept(&pending.attempt, verdict),
            Check::Unknown(user_id, stored) => self.hash(pending, Some(user_id), stored),
            Check::Wrong if self.node.auth.directory.current().has_no_secrets() => {
                let Attempt { received, client, .. } = pending.attempt;
                self.verdicts
                    .insert((received, client), LoginVerdict::Wrong { is_known_user: false });
            }
            // The time of the reply must not show whether the user exists, so this costs a slow
            // hash too. In a flood a delay stands in for it, and leaves the hashers free.
            Check::Wrong if self.is_calm(&pending.attempt) => {
                self.hash(pending, None, vec![passwords::unmatchable()]);
            }
            Check::Wrong => {
                self.reject(&pending.attempt, Duration::from_millis(*THROTTLE_DELAY_MS.start()));
            }
        }
    }

    fn is_calm(&self, attempt: &Attempt) -> bool {
        self.hashing.is_empty()
            && self.throttle.success_delay(host(attempt), Instant::now()).is_zero()
    }

    /// Lets the attempt wait for the slow hashes that compare it with `stored`.
    fn hash(&mut self, pending: Pending, user_id: Option<u64>, stored: Vec<PasswordHash>) {
        let auth = Arc::clone(&self.node.auth);
        let attempt = &pending.attempt;
        let key = self.job_key(attempt, &stored);
        if !self.hashing.contains_key(&key) {
            let password = attempt.password;
            let is_retry = attempt.is_retry;
            let hashed = self.hashed.0.clone();
            let job = Box::new(move || {
                let is_right = auth.cache.verify(&password, &stored);
                hashed
                    .send((key, is_right))
                    .expect("the authenticator runs until the process ends");
            });
            let requester = Requester::Attempts { host: host(attempt), user_id, is_retry };
            if !self.node.auth.hashers().is_some_and(|it| it.push(requester, job)) {
                return self.refuse(attempt);
            }
        }
        self.hashing.entry(key).or_default().push(pending);
    }

    /// Equal for the attempts that can share a slow hash.
    fn job_key(&self, attempt: &Attempt, stored: &[PasswordHash]) -> Fingerprint {
        let hashes: Vec<u8> = stored.iter().flat_map(|stored| stored.hash).collect();
        self.node.auth.cache.fingerprint(&attempt.password, &hashes)
    }

    /// A right password is in the cache by now.
    fn finish_hash(&mut self, key: &Fingerprint) {
        for pending in self.hashing.remove(key).unwrap_or_default() {
            match self.check(&pending) {
                Check::Right(verdict) => self.accept(&pending.attempt, verdict),
                // The user's passwords have changed in the meantime.
                Check::Unknown(user_id, stored)
                    if self.job_key(&pending.attempt, &stored) != *key =>
                {
                    self.hash(pending, Some(user_id), stored);
                }
                Check::Unknown(..) | Check::Wrong => self.reject(&pending.attempt, Duration::ZERO),
            }
        }
    }

    fn accept(&mut self, attempt: &Attempt, verdict: LoginVerdict) {
        let delay = self.throttle.success_delay(host(attempt), Instant::now());
        self.verdicts.insert((attempt.received + delay, attempt.client), verdict);
    }

    /// An unknown name may be a mistyped password, so it is never shown.
    fn reject(&mut self, attempt: &Attempt, delay_min: Duration) {
        let now = Instant::now();
        let delay = self.throttle.count_failure(host(attempt), now).max(delay_min);
        let is_known_user = self.node.auth.directory.current().users.get(&attempt.user).is_some();
        if let Some(times) = self.node.client_warnings.count("authentication failed", now) {
            let user = match is_known_user {
                true => format!("user=\"{}\"", attempt.user.escape_ascii()),
                false => "an unknown user".to_owned(),
            };
            log::warn!("authentication failed for {user} client={} times={times}", attempt.address);
        }
        let verdict = LoginVerdict::Wrong { is_known_user };
        self.verdicts.insert((attempt.received + delay, attempt.client), verdict);
    }

    fn refuse(&mut self, attempt: &Attempt) {
        let due = attempt.received + Duration::from_millis(*THROTTLE_DELAY_MS.end());
        let reply = Reply::busy("too many passwords are waiting to be checked; try again");
        self.verdicts.insert((due, attempt.client), LoginVerdict::Refused(reply));
    }

    fn deliver_verdicts(&mut self) {
        let now = Instant::now();
        while let Some(entry) = self.verdicts.first_entry().filter(|entry| entry.key().0 <= now) {
            let ((_, id), mut verdict) = entry.remove_entry();
            let Some(client) = self.node.clients.get(id) else {
                self.node.auth.own_logins.resolve(id, verdict);
                continue;
            };
            if let LoginVerdict::Accepted { rights, is_confirmed, .. } = &verdict {
                if !*is_confirmed {
                    self.unconfirmed.insert(id);
                }
                if !rights.may_administer()
                    && self.has_only_reserved_places()
                    && client.with_connection(|connection| connection.is_unauthenticated())
                {
                    verdict = LoginVerdict::Closed(Reply::err("max number of clients reached"));
                }
            }
            client.with_connection(|connection| connection.complete_authentication(verdict, now));
            client.wake_or_abort();
        }
    }

    /// With authentication, the last few connections are for administrators, on any host.
    fn has_only_reserved_places(&self) -> bool {
        let clients = &self.node.clients;
        let auth = &self.node.auth;
        let is_full = |users| users + CONNECTIONS_FOR_OPERATORS >= clients.connections_max;
        // The estimate is cheap, but includes evicted connections that their drivers have yet to
        // remove.
        let estimate = clients.count().saturating_sub(auth.unauthenticated.count());
        if !is_full(estimate) {
            return false;
        }
        let mut users = clients.all();
        users.retain(|user| user.with_connection(|it| !it.is_unauthenticated() && !it.is_closed()));
        is_full(users.len())
    }

    fn check_deadlines(&mut self) {
        let node = Arc::clone(&self.node);
        let now = Instant::now();
        for client in node.auth.unauthenticated.overdue(now) {
            let Some(client) = node.clients.get(client) else { continue };
            match client.with_connection(|connection| connection.time_out_authentication(now)) {
                true => client.abort(),
                false => client.wake(),
            }
        }
        // The hash stays queued, so a retry waits less.
        let deadline = Duration::from_millis(node.config.limits.request_deadline_ms);
        let is_late = |pending: &mut Pending| now >= pending.attempt.received + deadline;
        let waiting = self.hashing.values_mut();
        let late: Vec<Pending> = waiting.flat_map(|it| it.extract_if(.., is_late)).collect();
        late.iter().for_each(|pending| self.refuse(&pending.attempt));

        self.throttle.expire(now);
        self.unconfirmed.retain(|id| node.clients.get(*id).is_some());
        if !self.unconfirmed.is_empty() {
            self.resume_suspended();
            self.catch_up();
        }
    }

    /// Has the password file compared with the stored passwords, and lets the connections that wait
    /// for that look at the result.
    fn resume_suspended(&mut self) {
        for client in self.unconfirmed.iter().filter_map(|id| self.node.clients.get(*id)) {
            if !client.with_connection(|connection| connection.is_suspended()) {
                continue;
            }
            if !self.is_comparing_password_file {
                let auth = Arc::clone(&self.node.auth);
                let job = Box::new(move || _ = auth.compare_password_file());
                self.is_comparing_password_file =
                    self.node.auth.hashers().is_some_and(|it| it.push(Requester::Operator, job));
            }
            client.with_connection(|connection| connection.recheck_user(Instant::now()));
            client.wake_or_abort();
        }
    }
}

fn host(attempt: &Attempt) -> ClientHost {
    ClientHost::of(attempt.address.ip())
}
