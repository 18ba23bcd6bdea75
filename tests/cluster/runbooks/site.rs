//! A cluster of three that was deployed as the manual says, which the other runbooks start from.

use std::cell::OnceCell;
use std::fs;
use std::ops::Deref;

use super::application::Application;
use super::client::{Credentials, Settings};
use super::hosts::{Hosts, TIMEOUT};
use super::page::Runbook;
use super::{DEPLOY, RESTART};
use crate::support::{Access, wait_for};

pub const ALL: [usize; 3] = [1, 2, 3];

pub const REDIS_CLI: &str = "redis-cli --tls --cacert tls/ca.pem -p 7001";

pub struct Site {
    /// Comes first, so that the clients stop before their network is removed.
    application: OnceCell<Application>,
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
        Site { application: OnceCell::new(), hosts, serve }
    }

    /// Creates the files on host 1. Hosts beyond the third stay empty.
    pub fn prepare(hosts: usize, network: u32) -> Site {
        let hosts = Hosts::new(hosts, network);
        let mut runbook = Runbook::open(DEPLOY);
        // Each host already has the binary.
        runbook.next("cargo install");
        // Some runbooks need a cluster without backups. The README's test keeps the option.
        let mut commands = runbook.until("serve --bootstrap");
        commands.iter_mut().for_each(|it| *it = it.replace(" --backups /mnt/backups", ""));
        hosts.run_all(1, commands);
        Site::new(hosts, runbook.next("serve --bootstrap"))
    }

    pub fn deploy(hosts: usize, network: u32) -> Site {
        let site = Site::prepare(hosts, network);
        site.launch();
        site
    }

    /// Hands out the files, and starts the servers and the application.
    pub fn launch(&self) {
        (2..=3).for_each(|host| self.give_files(host));
        self.start_all();
        self.start_application(Some(self.credentials()));
    }

    pub fn start_application(&self, credentials: Option<Credentials>) {
        let sentinels = ALL.map(|host| format!("{}{host}:7301", self.name));
        let subnet = self.subnet().to_owned();
        let credentials = credentials.into();
        let application = Application::start(Settings { subnet, sentinels, credentials });
        assert!(self.application.set(application).is_ok(), "the application starts once");
    }

    pub fn application(&self) -> &Application {
        self.application.get().expect("a started application")
    }

    /// The CA and the password that host 1 has now.
    pub fn credentials(&self) -> Credentials {
        let access = Access { ca_file: Some(self.file(1, "tls/ca.pem")), ..Access::default() };
        let password = fs::read_to_string(self.file(1, "password")).expect("a password");
        Credentials { tls: access.tls_config().expect("a CA"), password: password.trim().into() }
    }

    pub fn restart_one_at_a_time(&self) {
        for host in ALL {
            self.stop(host);
            self.application().wait_for_progress();
            self.start(host, &self.serve);
            self.wait_ready(host);
        }
    }

    pub fn start_all(&self) {
        ALL.into_iter().for_each(|host| self.start(host, &self.serve));
        self.wait_ready(1);
    }

    pub fn stop_all(&self) {
        self.fail(|| ALL.into_iter().for_each(|host| self.stop(host)));
    }

    pub fn kill_all(&self) {
        self.fail(|| ALL.into_iter().for_each(|host| self.processes.kill(host)));
    }

    pub fn lose_disk(&self, host: usize) {
        self.fail(|| self.hosts.lose_disk(host));
    }

    fn fail(&self, failure: impl FnOnce()) {
        match self.application.get() {
            Some(application) => application.allow_last_jobs_to_return(failure),
            None => failure(),
        }
    }

    /// Copies what a host needs, and nothing else, from host 1.
    pub fn give_files(&self, host: usize) {
        self.give_files_of(host, host);
    }

    pub fn give_files_of(&self, place: usize, host: usize) {
        let own = ["pem", "key"].map(|extension| format!("tls/server-{place}.{extension}"));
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
                ["LOADING", "CLUSTERDOWN", "TRYAGAIN"].iter().any(|it| reply.contains(it));
            (output.status.success() && !is_transient).then_some(reply)
        })
    }

    /// The cluster is ready, and has kept its promises to the application. Each of these servers is
    /// checked under the name that the cluster advertises for it.
    pub fn assert_serves(&self, hosts: &[usize]) {
        self.wait_ready(hosts[0]);
        let members = self.run(hosts[0], "raft-server member list");
        let address = |host| {
            let found = members.split_whitespace().find(|it| it.ends_with(&format!("{host}:7001")));
            found.unwrap_or_else(|| panic!("host{host} is not a member: {members}"))
        };
        self.application().check(&hosts.iter().map(address).collect::<Vec<_>>());
    }

    /// The holder has kept its lock through a restore, and gets a new token by repeating `LOCK`.
    pub fn assert_restored(&self) {
        self.assert_serves(&ALL);
        self.application().lock_with_higher_token();
    }
}
