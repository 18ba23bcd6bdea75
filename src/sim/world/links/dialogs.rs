//! Scripted dialogs, for what the random clients never do, such as QUIT or invalid input.
//!
//! A run may end with one dialog from `dialogs.txt`, at a random server and split at random bytes.
//! The history has been checked by then, so the reference model need not know these commands.

use std::sync::Arc;
use std::time::Duration;

use super::socket::Socket;
use crate::kv::cluster::ClusterVersion;
use crate::kv::users::{Commands, KeyPattern, Rule, UserChange};
use crate::server::gateway::{ClientId, Request};
use crate::sim::base::{CheckResult, Feature, HostId, Random, TICK, ensure, id_of, stream};
use crate::sim::workload::password_hash;
use crate::sim::world::World;

const DIALOGS: &str = include_str!("dialogs.txt");

struct Dialog {
    host: HostId,
    random: Random,
    /// An hour has passed for the polling thread. The rest of the world must not run any more.
    is_stalled: bool,
    /// Each client's name at the server, its socket, and the bytes that it has yet to compare.
    clients: [(ClientId, Arc<Socket>, Vec<u8>); 2],
}

impl World {
    pub(in crate::sim) fn run_dialog(&mut self) -> CheckResult {
        if Feature::ScarceMemory.is_high(self.plan.seed) {
            return self.run_graceful_stop();
        }
        let mut random = Random::stream(self.plan.seed, stream::DIALOGS);
        let host = random.position(self.plan.servers) as HostId;
        let is_usual = !Feature::FullStore.is_high(self.plan.seed) && !self.redelivers_pops();
        if !is_usual
            || self.has_lost_majority()
            || self.hosts_at(ClusterVersion::LATEST) & 1 << host == 0
        {
            return Ok(());
        }
        let script = random.pick(&Vec::from_iter(DIALOGS.split("\n\n").skip(1)));
        let clients = [(); 2].map(|()| {
            let socket = Arc::new(Socket::default());
            socket.lock().capacity_bytes = random.pick(&[16, usize::MAX]);
            let id = self.with_node(host, |node| node.accept(socket.clone()));
            self.process(host).scripted.push(id);
            (id, socket, Vec::new())
        });
        let mut dialog = Dialog { host, random, is_stalled: false, clients };
        self.process(host).has_failed_request = false;
        for line in script.lines().filter(|it| !it.starts_with('#')) {
            self.trace(|| format!("DIALOG at {}: {line}", id_of(host)));
            self.play_line(&mut dialog, line)?;
        }
        self.rules.verdict()
    }

    fn play_line(&mut self, dialog: &mut Dialog, line: &str) -> CheckResult {
        let (verb, text) = line[2..].split_once(' ').unwrap_or((&line[2..], ""));
        let host = dialog.host;
        let client = usize::from(line.starts_with('b'));
        let socket = Arc::clone(&dialog.clients[client].1);
        match verb {
            "sends" => socket.lock().sent.extend(text.split('|').flat_map(encode)),
            "writes" => socket.lock().sent.extend(text.replace('|', "\r\n").bytes()),
            "gets" => {
                return text.split('|').try_for_each(|it| self.expect_line(dialog, client, it));
            }
            "waits" => return (0..10).try_for_each(|_| self.carry_dialog(dialog)),
            "stalls" => dialog.is_stalled = true,
            "may" => {
                let keys = Rule::Keys(KeyPattern::new("*".into(), true, true));
                let mut rules =
                    vec![Rule::Reset, Rule::On, Rule::AddPassword(password_hash(1)), keys];
                rules.extend(text.split(' ').map(|it| Rule::Allow(Commands::Named(it.to_owned()))));
                let change = UserChange::Set { name: "eve".into(), rules };
                let reply = self.call(host, Request::user_change(&change, 0))?;
                self.process(host).has_failed_request |= reply.is_none();
            }
            _ => unreachable!("{line} has no known verb"),
        }
        Ok(())
    }

    /// A slow cluster may refuse a request, and the rest of the dialog is then unpredictable.
    fn expect_line(&mut self, dialog: &mut Dialog, client: usize, expected: &str) -> CheckResult {
        let deadline = self.now + 4 * self.plan.clients.timeout();
        while !self.process(dialog.host).has_failed_request {
            let (_, socket, received) = &mut dialog.clients[client];
            let line = match memchr::memchr(b'\n', received) {
                Some(end) => received.drain(..=end).map(char::from).collect(),
                None if socket.lock().has_output_ended() => "EOF".to_owned(),
                None if self.now >= deadline => "nothing".to_owned(),
                None => {
                    self.carry_dialog(dialog)?;
                    continue;
                }
            };
            let matches = line.split_whitespace().next() == Some(expected);
            return ensure(matches, "A connection follows the protocol", || {
                format!("{} sends {line:?} instead of {expected:?}", id_of(dialog.host))
            });
        }
        Ok(())
    }

    fn carry_dialog(&mut self, dialog: &mut Dialog) -> CheckResult {
        for (id, socket, received) in &mut dialog.clients {
            if socket.lock().carry(dialog.random.pick(&[7, 30, usize::MAX]), received) {
                self.report_socket(dialog.host, *id);
            }
        }
        if !dialog.is_stalled {
            return self.run_until(self.now + TICK / 2);
        }
        self.now += TICK / 2;
        let ready = std::mem::take(&mut self.process(dialog.host).ready_sockets);
        let (node, mut loan) = self.lend(dialog.host);
        loan.elapsed += Duration::from_secs(3_600);
        node.with_loan(loan, |node| node.poll(&ready));
        Ok(())
    }
}

fn encode(command: &str) -> Vec<u8> {
    let words = Vec::from_iter(command.split(' ').map(|it| format!("${}\r\n{it}\r\n", it.len())));
    format!("*{}\r\n{}", words.len(), words.concat()).into_bytes()
}
