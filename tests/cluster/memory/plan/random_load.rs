//! Three servers survive rounds of commands that are drawn from the command table.
//!
//! Meanwhile the store is nearly full and snapshots are written. One follower is away for the
//! middle third of the time, and returns by a snapshot. At the end all servers are killed and
//! restarted. A seed fixes the order of the commands, but the clock decides how many rounds there
//! are. The test prints each round before it runs, so a failure shows the last ones.
//!
//! The servers may refuse any request of the load, but must go on serving the [`Bystanders`].

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, thread};

use fastrand::Rng;
use raft_server::internals::protocol::introspect::PeerState;

use super::bystanders::{Bystanders, LONG_DEADLINE};
use super::client::{Background, Outcome};
use super::dataset::Dataset;
use super::listeners::Listener;
use super::round::{self, DRAWS_MAX, Round};
use super::servers::{Servers, client_threads};
use super::table::{self, Command};
use super::{MIB, arguments};
use crate::support::Driver;

/// For this many rounds, listeners and clients that do not read stay connected.
const LINGER_ROUNDS: usize = 4;

/// Without `end_stuck_pipelines`, only their own timeout ends the clients that do not read.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

/// A longer run also has longer rounds.
const ROUND_TIME_MIN: Duration = Duration::from_millis(800);

fn number(variable: &str, default: u64) -> u64 {
    env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn small_servers_survive_random_loads_and_a_restart() {
    let caps = env::var("RAFT_TEST_CAP_MIB").unwrap_or_else(|_| "128,256".to_owned());
    let duration = Duration::from_secs(number("RAFT_TEST_SECONDS", 6));
    let mut seeds = number("RAFT_TEST_SEED", 1)..;
    for cap_mib in caps.split(',').map(|text| text.parse().expect("a number of MiB")) {
        for seed in seeds.by_ref().take(number("RAFT_TEST_SEEDS", 1) as usize) {
            run(seed, cap_mib, duration);
        }
    }
}

fn run(seed: u64, cap_mib: usize, duration: Duration) {
    let mut random = Rng::with_seed(seed);
    let listeners: Vec<Listener> = Listener::ALL.into_iter().filter(|_| random.bool()).collect();
    let setting = if random.bool() { "true" } else { "'on_failure'" };
    let redelivery = format!("redeliver_pops = {setting}");
    let pauses = random.bool();
    println!("RAFT_TEST_SEED={seed} RAFT_TEST_CAP_MIB={cap_mib}: {redelivery}, {listeners:?}");
    let start = Instant::now();
    let step = |what: &str| println!("{:.1?}: {what}", start.elapsed());

    // This alternates half as fast as the polling threads, so that four seeds cover all pairs.
    let ends_stuck_pipelines = (seed / 2).is_multiple_of(2);
    let servers = start_servers(seed, cap_mib, &redelivery, ends_stuck_pipelines);
    if listeners.contains(&Listener::Subscriber) {
        servers.call(1, "CONFIG SET notify-keyspace-events KEA");
    }
    let commands = table::read(&servers);
    let _idle = Driver::Polling.select(&servers.cluster);
    let revokes_leases = AtomicBool::new(false);
    let (rounds, invalid) = thread::scope(|scope| {
        let start_bystanders = |id| Bystanders::start(scope, &servers, id, &revokes_leases);
        let mut bystanders = Vec::from_iter((1..=3).map(start_bystanders));
        bystanders.iter().for_each(|it| it.wait_for_progress(|| ()));
        let mut load = Load::new(&servers, &commands, listeners, &revokes_leases, random);
        load.do_clients_time_out = !ends_stuck_pipelines;
        step("the store is nearly full");
        load.run_for(duration / 3);

        let away = servers.leader() % 3 + 1;
        load.finish(bystanders.remove(away - 1));
        step(&format!("server {away} is {}", if pauses { "paused" } else { "killed" }));
        if pauses {
            servers.pause(away)
        } else {
            servers.kill(away)
        }
        load.run_for(duration / 3);
        load.compact_the_log_beyond(away);

        step(&format!("server {away} returns"));
        let installed_before = servers.installed_snapshots(away);
        servers.bring_back(away);
        bystanders.push(start_bystanders(away));
        load.run_for(duration / 3);
        let is_installed = || (servers.installed_snapshots(away) > installed_before).then_some(());
        servers.wait_for("a snapshot is installed", is_installed);
        bystanders.into_iter().for_each(|it| load.finish(it));

        step("all servers restart");
        servers.assert_survive_a_restart();
        (load.rounds, load.invalid_rounds)
    });
    assert!(2 * invalid <= rounds, "{invalid} of {rounds} rounds got mostly errors");
    step(&format!("seed {seed} has passed {rounds} rounds"));
}

/// Seeds alternate between one polling thread and four, unless the environment has chosen.
fn start_servers(seed: u64, cap_mib: usize, redelivery: &str, ends_stuck: bool) -> Servers {
    let threads = client_threads([4, 1][seed as usize % 2]);
    let limits = format!("{LONG_DEADLINE}\nend_stuck_pipelines = {ends_stuck}");
    println!("end_stuck_pipelines = {ends_stuck}");
    let mut sections = vec![("redis", redelivery), ("limits", &limits)];
    if let Some(threads) = &threads {
        println!("{threads}");
        sections.push(("tuning", threads));
    }
    Servers::start(3, cap_mib, &sections)
}

struct Load<'a> {
    servers: &'a Servers,
    dataset: Dataset<'a>,
    /// Rounds alternate between all commands and the heavy ones, and take each in turn.
    queues: [VecDeque<&'a Command>; 2],
    listeners: Vec<Listener>,
    lingering: VecDeque<Vec<Background>>,
    do_clients_time_out: bool,
    revokes_leases: &'a AtomicBool,
    random: Rng,
    rounds: usize,
    invalid_rounds: usize,
}

impl<'a> Load<'a> {
    fn new(
        servers: &'a Servers,
        commands: &'a [Command],
        listeners: Vec<Listener>,
        revokes_leases: &'a AtomicBool,
        mut random: Rng,
    ) -> Load<'a> {
        let heavy = commands.iter().filter(|command| command.is_heavy()).collect();
        let queues = [heavy, Vec::from_iter(commands)].map(|mut commands| {
            random.shuffle(&mut commands);
            VecDeque::from(commands)
        });
        let mut dataset = Dataset::create(servers, servers.cap_bytes);
        dataset.fill();
        let lingering = VecDeque::new();
        Load {
            servers,
            dataset,
            queues,
            listeners,
            lingering,
            do_clients_time_out: false,
            revokes_leases,
            random,
            rounds: 0,
            invalid_rounds: 0,
        }
    }

    /// Checks that the bystanders still work, because a full store can hide that a feed has ended.
    fn finish(&mut self, bystanders: Bystanders<'_>) {
        bystanders.wait_for_progress(|| self.dataset.make_space());
        bystanders.stop();
    }

    fn run_for(&mut self, duration: Duration) {
        let start = Instant::now();
        while start.elapsed() < duration {
            self.run_round(ROUND_TIME_MIN.max(duration / 8));
        }
    }

    fn run_round(&mut self, duration: Duration) {
        let servers = self.servers;
        let mut random = self.random.fork();
        let queue = &mut self.queues[self.rounds % 2];
        queue.rotate_left(1);
        let command = queue[0];
        self.rounds += 1;
        self.revokes_leases.fetch_or(command.name == "lease", Ordering::SeqCst);

        let ids = servers.running();
        let id = ids[random.u8(..6) as usize % ids.len()];
        let mut clients = Vec::new();
        if self.rounds % LINGER_ROUNDS == 1 {
            clients.extend(self.listeners.iter().flat_map(|it| it.connect(servers, id)));
        }
        if random.u8(..4) == 0 {
            servers.call(id, "RAFT SNAPSHOT");
        }
        let may_track = self.listeners.contains(&Listener::Tracking);
        let round = Round::draw(command, servers, &self.dataset, may_track, &mut random);
        let Some(round) = round else {
            println!("  no arguments fit {}", command.name);
            self.invalid_rounds += 1;
            return;
        };
        println!("  {round}");
        let (outcomes, stalled) = round.run(servers, duration);
        self.count(&outcomes);
        if self.do_clients_time_out {
            thread::spawn(move || {
                thread::sleep(CLIENT_TIMEOUT.min(duration * LINGER_ROUNDS as u32));
                drop(stalled);
            });
        } else {
            clients.extend(stalled);
        }
        self.lingering.push_front(clients);
        self.lingering.truncate(LINGER_ROUNDS);
        if let Some(changed) = round.changed() {
            self.dataset.repair(&changed);
            self.dataset.fill();
        }
        servers.assert_alive();
    }

    fn count(&mut self, outcomes: &[Outcome]) {
        let done = outcomes.iter().filter(|it| **it == Outcome::Done).count();
        let invalid = outcomes.iter().filter(|it| matches!(it, Outcome::Invalid(_))).count();
        let error = outcomes.iter().find(|it| **it != Outcome::Done);
        let error = error.map_or(String::new(), |it| format!("; {it:?}"));
        println!("    {done} of {} done{error:.120}", outcomes.len());
        self.invalid_rounds += usize::from(2 * invalid > outcomes.len());
    }

    /// Writes until the leader has compacted an entry that it has never sent to the server `away`.
    /// The socket of a paused server goes on accepting entries, until the leader's window is full.
    fn compact_the_log_beyond(&mut self, away: usize) {
        let servers = self.servers;
        let status = || servers.wait_for("a status", || servers.cluster.status(servers.leader()));
        let mut first_unsent = status().commit + 1;
        servers.wait_for("the log is compacted", || {
            self.dataset.overwrite_filler();
            let status = status();
            let peer = status.peers.iter().find(|peer| peer.id as usize == away)?;
            if peer.state == PeerState::Stream {
                first_unsent = first_unsent.max(peer.next_index?);
            }
            println!("  the log starts at {}, and {first_unsent} is unsent", status.first_index);
            (status.first_index > first_unsent).then_some(())
        });
    }
}

/// A command for which no draw is valid would be left out of the random loads without notice.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn most_draws_are_valid_and_every_command_has_one() {
    let servers = Servers::start(1, 256, &[]);
    let mut dataset = Dataset::create(&servers, 4 * MIB);
    let commands = table::read(&servers);
    let mut random = Rng::with_seed(1);
    let mut valid_at_once = 0;
    let mut never_valid = Vec::new();
    for command in &commands {
        let mut error = String::new();
        let valid = (0..DRAWS_MAX).find_map(|failures| {
            let words = arguments::draw(command, &dataset, &mut random);
            match servers.pipeline(1, vec![words.iter().map(|word| word.render(0)).collect()]) {
                Outcome::Done => return Some((failures, words)),
                Outcome::Refused(text) | Outcome::Invalid(text) => error = text,
            }
            None
        });
        let Some((failures, words)) = valid else {
            never_valid.push(format!("{}: {error}", command.name));
            continue;
        };
        valid_at_once += usize::from(failures == 0);
        if command.writes || command.is_in("@scripting") || command.name == "function" {
            dataset.repair(&round::keys(&words));
        }
    }
    assert!(never_valid.is_empty(), "no draw is valid for {never_valid:#?}");
    println!("{valid_at_once} of {} first draws are valid", commands.len());
    assert!(commands.len() > 150 && 2 * valid_at_once > commands.len());
}
