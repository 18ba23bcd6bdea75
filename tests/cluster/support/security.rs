//! Gives a cluster TLS and a password, and its tests the clients that go with them.

use std::fs;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use rustix::process::Signal;

use super::access::Access;
use super::certificates::{Authority, Identity, Subject, write_private};
use super::{Cluster, Connection, HASH_TIMEOUT, LEADER_TIMEOUT, secure, wait_for};

/// The password of `default` in a cluster that has one.
pub const PASSWORD: &str = "correct-horse-battery-staple";

/// A cluster's CA, and the login of its clients.
#[derive(Default)]
pub struct Security {
    authority: OnceLock<Authority>,
    login: Mutex<Option<(String, String)>>,
}

impl Cluster {
    /// Like `prepare`, but without TLS and a password even if `RAFT_TEST_SECURE=true`.
    pub fn prepare_open(count: usize) -> Cluster {
        let cluster = Cluster::prepare(count);
        cluster.replace_section("tls", None);
        cluster.disable_password();
        cluster
    }

    /// Sets the `[tls]` section, for the servers that start afterwards. The first call also writes
    /// the CA's file and every server's certificate, at their default paths.
    pub fn enable_tls(&self, settings: &str) {
        if !self.ca_file().exists() {
            self.trust(&[self.authority()]);
            for id in 1..=self.len() {
                self.install(id, &self.authority().issue(&self.subject(id)));
            }
        }
        self.replace_section("tls", Some(settings));
    }

    /// Sets the `[auth]` section, with a password file that holds [`PASSWORD`].
    pub fn enable_password(&self, settings: &str) {
        write_private(&self.password_file(), &format!("{PASSWORD}\n"));
        self.replace_section("auth", Some(&format!("password_file = \"password\"\n{settings}")));
        *self.security.login.lock().expect("an unpoisoned lock") =
            Access::default().as_user("default", PASSWORD).login;
    }

    /// How long servers may take to start and elect a leader. With a password, each first computes
    /// hashes that are slow by design, and that take longer the more servers share a core.
    pub fn start_timeout(&self) -> Duration {
        let has_password = self.security.login.lock().expect("an unpoisoned lock").is_some();
        LEADER_TIMEOUT + if has_password { HASH_TIMEOUT } else { Duration::ZERO }
    }

    /// Waits until a new cluster has stored its password, if it has one. A test would otherwise
    /// find that write among its own.
    pub fn wait_for_first_password(&self) {
        let is_open = self.security.login.lock().expect("an unpoisoned lock").is_none();
        let has_stored = |id| self.log_text(id).contains("has its first password");
        wait_for("the first password is stored", self.start_timeout(), || {
            (is_open || (1..=self.len()).any(has_stored)).then_some(())
        });
    }

    /// Removes the `[auth]` section, which `RAFT_TEST_SECURE` gives every cluster.
    pub fn disable_password(&self) {
        self.replace_section("auth", None);
        *self.security.login.lock().expect("an unpoisoned lock") = None;
    }

    /// Makes new connections to all servers authenticate as this user.
    pub fn log_in_as(&self, user: &str, password: &str) {
        *self.security.login.lock().expect("an unpoisoned lock") =
            Access::default().as_user(user, password).login;
        for address in self.addresses() {
            Access::of(&address).as_user(user, password).record(&address);
        }
    }

    /// Replaces a section of cluster.toml, or removes it.
    pub fn replace_section(&self, section: &str, settings: Option<&str>) {
        let text = fs::read_to_string(self.config()).expect("read cluster.toml");
        let header = format!("[{section}]");
        let mut is_inside = false;
        let others = text.split_inclusive('\n').filter(|line| {
            if line.starts_with('[') {
                is_inside = line.trim_end() == header;
            }
            !is_inside
        });
        fs::write(self.config(), others.collect::<String>()).expect("a writable directory");
        if let Some(settings) = settings {
            self.set(section, settings);
        }
    }

    /// The CA that `enable_tls` uses.
    pub fn authority(&self) -> &Authority {
        self.security.authority.get_or_init(Authority::new)
    }

    /// The contents of a valid certificate for this server.
    pub fn subject(&self, id: usize) -> Subject {
        let mut subject = Subject::server(&self.configured_id(), id);
        for address in [self.address(id), self.peer_address(id)] {
            let (host, _port) = address.rsplit_once(':').expect("host:port");
            let host = host.trim_matches(['[', ']']).to_owned();
            if !subject.hosts.contains(&host) {
                subject.hosts.push(host);
            }
        }
        subject
    }

    /// Replaces a server's certificate and key. It reads them when it starts or reloads.
    pub fn install(&self, id: usize, identity: &Identity) {
        identity.write(&self.certificate_file(id), &self.key_file(id));
    }

    /// Replaces the CA file, which the servers and the test's clients share.
    pub fn trust(&self, authorities: &[&Authority]) {
        let pem: String = authorities.iter().map(|it| it.certificate.as_str()).collect();
        write_private(&self.ca_file(), &pem);
    }

    /// Sends SIGHUP, and does not wait for its effect.
    pub fn reload(&self, id: usize) {
        self.signal(id, Signal::HUP);
    }

    pub fn ca_file(&self) -> PathBuf {
        self.path().join("tls/ca.pem")
    }

    pub fn certificate_file(&self, id: usize) -> PathBuf {
        self.path().join(format!("tls/server-{id}.pem"))
    }

    pub fn key_file(&self, id: usize) -> PathBuf {
        self.path().join(format!("tls/server-{id}.key"))
    }

    pub fn password_file(&self) -> PathBuf {
        self.path().join("password")
    }

    /// What `Connection::open` and `Client::new` use for this server.
    pub fn access(&self, id: usize) -> Access {
        Access::of(&self.address(id))
    }

    /// A connection that has sent nothing, not even AUTH.
    pub fn connect_unauthenticated(&self, id: usize) -> Connection {
        Connection::open_with(&self.address(id), &self.access(id).unauthenticated())
    }

    pub fn connect_as(&self, id: usize, user: &str, password: &str) -> Connection {
        Connection::open_with(&self.address(id), &self.access(id).as_user(user, password))
    }

    /// Records how to reach a server that starts with the current cluster.toml.
    pub(super) fn record_access(&self, id: usize) {
        let login = self.security.login.lock().expect("an unpoisoned lock").clone();
        let mut access = Access { login, ..Access::default() };
        if let Some(tls) = self.settings().get("tls") {
            if tls.get("clients").and_then(toml::Value::as_str) != Some("off") {
                access.ca_file = Some(self.ca_file());
            }
            if tls.get("client_certificates").and_then(toml::Value::as_bool) == Some(true) {
                access.identity = Some(self.authority().issue(&Subject::client("test")));
            }
            // A test that knows nothing of TLS may have changed the cluster's id.
            if secure() && self.configured_id() != self.id {
                self.install(id, &self.authority().issue(&self.subject(id)));
            }
        }
        access.record(&self.address(id));
    }

    fn configured_id(&self) -> String {
        let settings = self.settings();
        let id = settings.get("cluster").and_then(|section| section.get("id")?.as_str());
        id.unwrap_or(&self.id).to_owned()
    }

    /// Empty if the test has made cluster.toml invalid.
    fn settings(&self) -> toml::Table {
        fs::read_to_string(self.config()).unwrap_or_default().parse().unwrap_or_default()
    }
}
