//! A cluster of three that was deployed as the manual says, which the other runbooks start from.

use std::fs;
use std::ops::Deref;

use super::hosts::{Hosts, TIMEOUT};
use super::page::Runbook;
use super::{DEPLOY, RESTART};
use crate::support::wait_for;

pub const ALL: [usize; 3] = [1, 2, 3];

const REDIS_CLI: &str = "redis-cli --tls --cacert tls/ca.pem -p 7001";

pub struct Site {
    hosts: Hosts,
    /// The command that starts a server, on any host.
    pub serve: String,
}

impl Deref for Site {
    type Target = Hosts;

    fn deref(&self) -> &Hosts {
        &self.hosts
    }
}

impl Site {
    pub fn new(hosts: Hosts, serve: String) -> Site {
        Site { hosts, serve }
    }

    /// Creates the files on host 1. Hosts beyond the third stay empty.
    pub fn prepare(hosts: usize, network: u32) -> Site {
        let (hosts, mut runbook) = (Hosts::new(hosts, network), Runbook::open(DEPLOY));
        // Each host already has the binary.
        runbook.next("cargo install");
        hosts.run_all(1, runbook.until("serve --bootstrap"));
        Site::new(hosts, runbook.next("serve --bootstrap"))
    }

    pub fn deploy(hosts: usize, network: u32) -> Site {
        let site = Site::prepare(hosts, network);
        site.launch();
        site
    }

    /// Hands out the files, starts the servers, and writes a key.
    pub fn launch(&self) {
        (2..=3).for_each(|host| self.give_files(host));
        self.start_all();
        assert_eq!(self.ask(1, "SET first write"), "OK");
    }

    pub fn start_all(&self) {
        ALL.into_iter().for_each(|host| self.start(host, &self.serve));
        self.wait_ready(1);
    }

    pub fn stop_all(&self) {
        ALL.into_iter().for_each(|host| self.stop(host));
    }

    /// Copies what a host needs, and nothing else, from host 1.
    pub fn give_files(&self, host: usize) {
        let own = ["pem", "key"].map(|extension| format!("tls/server-{host}.{extension}"));
        for name in ["cluster.toml", "password", "tls/ca.pem", &own[0], &own[1]] {
            self.copy(name, 1, host);
        }
    }

    /// Puts the keys of a `toml` block into host 1's file, in place of those that it has.
    pub fn configure(&self, settings: &str) {
        let path = self.file(1, "cluster.toml");
        let table = |text: &str| text.parse::<toml::Table>().expect("valid TOML");
        let mut config = table(&fs::read_to_string(&path).expect("the generated file"));
        for (name, keys) in table(settings) {
            let section = config.entry(name).or_insert_with(|| toml::Table::new().into());
            let section = section.as_table_mut().expect("a section");
            section.extend(keys.as_table().expect("a section").clone());
        }
        fs::write(path, config.to_string()).expect("a writable directory");
    }

    /// Runs the command that must succeed before the next server is stopped.
    pub fn wait_ready(&self, host: usize) {
        self.run(host, &Runbook::open(RESTART).next("--wait-ready"));
    }

    /// The data directory that `generate config` chooses.
    pub fn data(host: usize) -> String {
        format!("/var/lib/raft-server/server-{host}")
    }

    /// Sends a command to a server from its own host, until the reply is no retryable error.
    pub fn ask(&self, host: usize, command: &str) -> String {
        let line = format!("REDISCLI_AUTH=$(cat password) {REDIS_CLI} -h host{host} {command}");
        wait_for(&format!("host{host} answers {command}"), TIMEOUT, || {
            let output = self.try_run(host, &line);
            let reply = [&output.stdout[..], &output.stderr].concat();
            let reply = String::from_utf8_lossy(&reply).trim().to_owned();
            let is_transient =
                ["LOADING", "NOLEADER", "TRYAGAIN"].iter().any(|it| reply.contains(it));
            (output.status.success() && !is_transient).then_some(reply)
        })
    }

    /// The cluster is ready, and each of these servers has the first write and takes another.
    pub fn assert_serves(&self, hosts: &[usize]) {
        self.wait_ready(hosts[0]);
        for &host in hosts {
            assert_eq!(self.ask(host, "GET first"), "write", "host{host}");
            assert_eq!(self.ask(host, "SET another write"), "OK", "host{host}");
        }
    }
}
