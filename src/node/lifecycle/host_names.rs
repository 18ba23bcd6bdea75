//! Waits for the names of the listen addresses. A new host's name may not resolve yet, or may still
//! stand for the address of the host that it replaces.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use crate::config::ServerConfig;
use crate::config::limits::{INQUIRY_PAUSE_MS_MAX, WAIT_REMINDER_MS};
use crate::config::naming::place;
use crate::transport::bind;

pub fn listen_addresses(config: &ServerConfig) -> Vec<&String> {
    ports(config).map(|(_, address)| address).collect()
}

/// The listen addresses, each after the name of its port in the file.
pub fn ports(config: &ServerConfig) -> impl Iterator<Item = (&'static str, &String)> {
    let ports = [
        ("client", Some(&config.client_listen)),
        ("peer", Some(&config.peer_listen)),
        ("http", config.http_listen.as_ref()),
        ("sentinel", config.sentinel_listen.as_ref()),
    ];
    ports.into_iter().filter_map(|(kind, address)| Some((kind, address?)))
}

/// Whether the file has a block for this server, and all its listen addresses are this host's.
pub fn are_configured(config: &ServerConfig) -> bool {
    config.blocks().contains_key(&place(config.id))
        && listen_addresses(config).into_iter().all(|address| check_local(address).is_ok())
}

/// Returns once every name among the listen addresses stands for this host. A wrong IP address does
/// not get better, and is left for binding to report.
pub fn wait_until_local(config: &ServerConfig) {
    let mut reminder_due = Instant::now();
    for name in listen_addresses(config).into_iter().filter(|it| it.parse::<SocketAddr>().is_err())
    {
        while let Err(problem) = check_local(name) {
            if Instant::now() >= reminder_due {
                log::info!("waiting for {name} to resolve to an address of this host: {problem}");
                reminder_due = Instant::now() + Duration::from_millis(WAIT_REMINDER_MS);
            }
            thread::sleep(Duration::from_millis(INQUIRY_PAUSE_MS_MAX));
        }
    }
}

fn check_local(address: &str) -> Result<(), String> {
    let mut problem = "it has no address".to_owned();
    for mut candidate in bind::resolve(address).map_err(|error| error.to_string())? {
        candidate.set_port(0);
        match bind::bind_to(candidate) {
            Ok(_) => return Ok(()),
            Err(error) => problem = format!("{}: {error}", candidate.ip()),
        }
    }
    Err(problem)
}
