//! Which files there are, and which names each certificate needs.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use crate::cli::client;
use crate::config::naming::{PLACE_MAX, is_name, place};
use crate::config::{ClusterConfig, ServerSection, TlsMode};
use crate::transport::tls::{PeerName, TlsError, pem};
use rustls::pki_types::DnsName;

use super::certificate::Certificate;
use super::{CertsArguments, files};
use crate::cli::exit::{CONFIG, Failure};

/// The longest common name that X.509 allows.
const CLIENT_NAME_BYTES_MAX: usize = 64;

const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

pub struct Layout {
    pub cluster: String,
    pub ca_file: PathBuf,
    pub ca_key: PathBuf,
    /// Whether servers show their certificates to each other.
    pub is_for_peers: bool,
    pub holders: Vec<Holder>,
    /// The certificate and key files of the servers that `--id` leaves out.
    pub other_files: Vec<PathBuf>,
}

/// The owner of a certificate, and its files.
pub struct Holder {
    pub role: Role,
    pub cert_file: PathBuf,
    pub key_file: PathBuf,
}

pub enum Role {
    /// It runs on `host`, and its certificate needs all of `hosts`.
    Server {
        name: PeerName,
        host: String,
        hosts: Vec<String>,
    },
    Client(String),
}

impl Layout {
    pub fn new(file: &ClusterConfig, arguments: &CertsArguments) -> Result<Layout, Failure> {
        let ids: BTreeSet<u32> = arguments.id.iter().map(|id| place(*id)).collect();
        let mut holders = Vec::new();
        let mut other_files = Vec::new();
        let mut ca_files = BTreeSet::new();
        let listed = file.servers.iter().map(|server| (server.id, Some(server)));
        let unlisted = (1..=PLACE_MAX).filter(|id| file.servers.iter().all(|it| it.id != *id));
        for (id, server) in listed.chain(unlisted.map(|id| (id, None))) {
            let [ca_file, cert_file, key_file] = files_of(file, id, arguments)?;
            let role = match server {
                _ if !ids.is_empty() && !ids.contains(&id) => None,
                Some(server) => Some(Role::of_server(file, server, &arguments.host)?),
                None => Role::of_unlisted(file, id, &cert_file, arguments)?,
            };
            if let Some(role) = role {
                ca_files.insert(ca_file);
                holders.push(Holder { role, cert_file, key_file });
            } else if server.is_some() || files::exists(&cert_file) && !ids.is_empty() {
                other_files.extend([cert_file, key_file]);
            }
        }
        let ca_file = ca_files.pop_first().filter(|_| ca_files.is_empty()).ok_or_else(|| {
            Failure::new(CONFIG, "[tls] ca_file differs between the servers: use --out DIR")
        })?;
        let mut layout = Layout {
            cluster: file.cluster.id.clone(),
            ca_key: arguments.ca_key.clone().unwrap_or_else(|| ca_file.with_extension("key")),
            ca_file,
            is_for_peers: file.tls.as_ref().is_none_or(|tls| tls.peers != TlsMode::Off),
            holders,
            other_files,
        };
        for name in BTreeSet::from_iter(&arguments.client) {
            layout.holders.push(layout.client(name));
        }
        layout.check_ca_key_is_separate()?;
        layout.check_distinct().map(|()| layout)
    }

    /// The CA file is copied to every client, and a rotation rewrites it with certificates only.
    fn check_ca_key_is_separate(&self) -> Result<(), TlsError> {
        let has_key = pem::text(&self.ca_file).is_ok_and(|text| text.contains("PRIVATE KEY-----"));
        if has_key || files::resolve(&self.ca_key) == files::resolve(&self.ca_file) {
            let text = "the CA file is public, and must not hold a private key: keep the CA's key \
                        in a file of its own, and name that with --ca-key";
            return Err(TlsError::new(&self.ca_file, text));
        }
        Ok(())
    }

    /// Hosts often use one path for different files. Here they would overwrite each other.
    fn check_distinct(&self) -> Result<(), Failure> {
        let mut seen = BTreeSet::from([&self.ca_file, &self.ca_key].map(|it| files::resolve(it)));
        let mut paths = self.holders.iter().flat_map(|it| [&it.cert_file, &it.key_file]);
        let Some(path) = paths.find(|path| !seen.insert(files::resolve(path))) else {
            return Ok(());
        };
        Err(Failure::new(
            CONFIG,
            format!(
                "two files would be {}: give each its own path in [tls], with {{id}}, or use \
                 --out DIR",
                path.display()
            ),
        ))
    }

    /// The directory of the CA's files and of the clients' certificates.
    pub fn directory(&self) -> &Path {
        crate::cli::files::parent(&self.ca_file)
    }

    /// `ca-new.key`, for example, if the CA file is `ca.pem`.
    pub fn beside_ca(&self, suffix: &str) -> PathBuf {
        let mut name = self.ca_file.file_stem().unwrap_or_default().to_owned();
        name.push(suffix);
        self.ca_file.with_file_name(name)
    }

    fn client(&self, name: &str) -> Holder {
        let directory = self.ca_file.parent().unwrap_or(Path::new(""));
        let path = |extension| directory.join(format!("client-{name}.{extension}"));
        Holder {
            role: Role::Client(name.to_owned()),
            cert_file: path("pem"),
            key_file: path("key"),
        }
    }

    /// The clients that have a `client-NAME.pem` in the directory.
    pub fn existing_clients(&self) -> Vec<Holder> {
        let entries = fs::read_dir(self.directory()).into_iter().flatten().flatten();
        let files: BTreeSet<String> = entries.flat_map(|it| it.file_name().into_string()).collect();
        let names = files.iter().filter_map(|it| it.strip_prefix("client-")?.strip_suffix(".pem"));
        names.filter(|name| parse_client_name(name).is_ok()).map(|name| self.client(name)).collect()
    }
}

/// A server's CA file, certificate and key.
fn files_of(
    file: &ClusterConfig,
    id: u32,
    arguments: &CertsArguments,
) -> Result<[PathBuf; 3], Failure> {
    if let Some(out) = &arguments.out {
        let names = ["ca.pem".to_owned(), format!("server-{id}.pem"), format!("server-{id}.key")];
        return Ok(names.map(|name| out.join(name)));
    }
    let tls = file.tls_of(id)?;
    Ok([tls.ca_file, tls.cert_file, tls.key_file])
}

impl Holder {
    pub fn is_missing(&self) -> bool {
        !files::exists(&self.cert_file) && !files::exists(&self.key_file)
    }
}

impl Role {
    fn of_server(
        file: &ClusterConfig,
        server: &ServerSection,
        further: &[String],
    ) -> Result<Role, Failure> {
        let mut hosts = Vec::new();
        let addresses = [&server.client, &server.peer].into_iter().chain(&server.client_listen);
        let addresses = addresses.chain(&server.sentinel);
        for address in addresses.map(String::as_str).chain(file.http_of(server.id)) {
            let host = parse_host(client::host(address)).map_err(|why| {
                Failure::new(CONFIG, format!("server {}: {address}: {why}", server.id))
            })?;
            let ip = host.parse::<IpAddr>().ok();
            let is_any = ip.is_some_and(|ip| ip.is_unspecified());
            let is_local = is_any || host == "localhost" || ip.is_some_and(|ip| ip.is_loopback());
            hosts.extend((!is_any).then_some(host));
            hosts.extend(LOOPBACK.iter().filter(|_| is_local).map(|host| host.to_string()));
        }
        let name = PeerName::new(&file.cluster.id, server.id);
        let host = client::host(&server.peer).into();
        Ok(Role::Server { name, host, hosts: merge(&hosts, further) })
    }

    /// A server that has no block in the file. Once it has a certificate it is treated like the
    /// others, or a rotation of the CA would lock it out.
    fn of_unlisted(
        file: &ClusterConfig,
        id: u32,
        cert_file: &Path,
        arguments: &CertsArguments,
    ) -> Result<Option<Role>, Failure> {
        let name = PeerName::new(&file.cluster.id, id);
        let existing = Certificate::read_all(cert_file).into_iter().flatten().next();
        let hosts = match existing.filter(|it| it.info.peer.as_ref() == Some(&name)) {
            Some(certificate) => merge(&certificate.hosts, &arguments.host),
            None if arguments.id.is_empty() => return Ok(None),
            None if arguments.host.is_empty() => {
                let text = format!(
                    "{}: no [[server]] has id {id}; for a server that is added with `member add`, \
                     give its host names with --host",
                    file.path.display()
                );
                return Err(Failure::new(CONFIG, text));
            }
            None => with_loopback(&arguments.host),
        };
        let host = hosts.first().cloned().unwrap_or_else(|| "its host".to_owned());
        Ok(Some(Role::Server { name, host, hosts }))
    }

    /// The option that selects it.
    pub fn option(&self) -> String {
        match self {
            Role::Server { name, .. } => format!("--id {}", name.server),
            Role::Client(name) => format!("--client {name}"),
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Role::Server { name, .. } => write!(out, "server {}", name.server),
            Role::Client(name) => write!(out, "client {name}"),
        }
    }
}

/// Adds the other names of the loopback interface if one of them is among `hosts`.
fn with_loopback(hosts: &[String]) -> Vec<String> {
    let is_local = hosts.iter().any(|host| LOOPBACK.contains(&host.as_str()));
    merge(hosts, &LOOPBACK.map(str::to_owned)[..if is_local { LOOPBACK.len() } else { 0 }])
}

/// The hosts of both lists, in order and each once.
pub fn merge(first: &[String], second: &[String]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    first.iter().chain(second).filter(|host| seen.insert(*host)).cloned().collect()
}

/// Returns the form that a certificate has: an IP address, or a name in lower case.
pub fn parse_host(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    if let Ok(ip) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(ip.to_string());
    }
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    match DnsName::try_from(name.strip_prefix("*.").unwrap_or(&name)) {
        Ok(_) => Ok(name),
        Err(_) => Err("expected an IP address or a host name in ASCII, without a port"),
    }
}

/// The name becomes part of a file name.
pub fn parse_client_name(text: &str) -> Result<String, String> {
    match is_name(text, "._-@") && text.len() <= CLIENT_NAME_BYTES_MAX {
        true => Ok(text.to_owned()),
        false => Err(format!("expected 1 to {CLIENT_NAME_BYTES_MAX} of a-z A-Z 0-9 . _ - @")),
    }
}
