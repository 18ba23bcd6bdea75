//! Follows the cluster's members, so that a lock outlives the servers that it started with.

use std::collections::HashSet;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use crate::cli::client::blocking::Connection;
use crate::cli::client::{Connector, Rejection, servers};
use crate::cli::connection::Target;
use crate::protocol::introspect::MembersReport;

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

pub struct Members {
    /// They are never dropped, because a name can move to a new host.
    pub given: Vec<String>,
    connector: Connector,
    /// The id of the cluster that has answered first.
    cluster: OnceLock<String>,
    /// The other members' client addresses.
    learned: Mutex<Vec<String>>,
}

impl Members {
    /// Starts the thread that asks for the members.
    pub fn follow(target: Target) -> Arc<Members> {
        let Target { addresses: mut given, connector, .. } = target;
        let mut seen = HashSet::new();
        given.retain(|it| seen.insert(it.clone()));
        let cluster = Default::default();
        let learned = Default::default();
        let members = Arc::new(Members { given, connector, cluster, learned });
        let shared = Arc::clone(&members);
        thread::spawn(move || shared.run());
        members
    }

    /// The address to try after this one.
    pub fn after(&self, address: &str) -> String {
        let learned = self.learned.lock();
        let mut later = self.given.iter().chain(&*learned).skip_while(|it| *it != address);
        later.find(|it| *it != address).unwrap_or(&self.given[0]).clone()
    }

    /// A learned address may have passed to another cluster, which would report the lock as free.
    pub fn connect(&self, address: &str) -> io::Result<Connection> {
        let mut connection = Connection::open(address, &self.connector)?;
        if !self.given.iter().any(|it| it == address)
            && self.cluster.get() != Some(&servers::members(&mut connection, address)?.cluster)
        {
            return Err(io::Error::other("belongs to another cluster"));
        }
        Ok(connection)
    }

    fn run(&self) {
        let mut address = self.given[0].clone();
        loop {
            thread::sleep(REFRESH_INTERVAL);
            match self.follow_at(&address) {
                Err(error) if Rejection::is_denial(&error) && self.given.contains(&address) => {
                    return;
                }
                _ => address = self.after(&address),
            }
        }
    }

    /// Returns when this server can no longer be relied on for the current members.
    fn follow_at(&self, address: &str) -> io::Result<()> {
        let mut connection = Connection::open(address, &self.connector)?;
        loop {
            let report = servers::members(&mut connection, address)?;
            let is_member = report.members.iter().any(|it| it.id == report.server);
            let is_same = *self.cluster.get_or_init(|| report.cluster.clone()) == report.cluster;
            if !is_same || !is_member || report.leader.is_none() {
                return Ok(());
            }
            if is_direct(address, &report) {
                let all = report.members.into_iter().filter_map(|it| it.client);
                *self.learned.lock() = all.filter(|it| !self.given.contains(it)).collect();
            }
            thread::sleep(REFRESH_INTERVAL);
        }
    }
}

/// Whether the server was reached at its own address. Behind a proxy or a tunnel, the members'
/// addresses may be unreachable, or belong to other programs on this side.
fn is_direct(address: &str, report: &MembersReport) -> bool {
    let resolve =
        |name: &str| -> Vec<SocketAddr> { name.to_socket_addrs().into_iter().flatten().collect() };
    let own = report.members.iter().find(|it| it.id == report.server);
    own.and_then(|it| it.client.as_deref()).is_some_and(|own| {
        own == address || resolve(own).iter().any(|it| resolve(address).contains(it))
    })
}
