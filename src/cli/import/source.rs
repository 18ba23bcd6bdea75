//! The Redis to import from: its URL, the connection to it, and what it holds besides keys.

use std::path::PathBuf;

use crate::config::read_password;
use crate::connector::Connector;
use crate::limits::DATABASES;
use crate::tls;
use clap::Args;

use super::link::Link;
use super::report::Report;
use crate::cli::connection::system_ca_file;
use crate::cli::exit::{DENIED, Failure};
use crate::cli::{output, values};
use crate::connector::resp::Received;

const DEFAULT_PORT: u16 = 6379;

#[derive(Args)]
pub struct SourceArguments {
    /// redis://[USER@]HOST[:PORT][/DATABASE], or rediss:// for TLS. Without a database, all are
    /// copied
    #[arg(value_name = "URL")]
    url: String,
    /// A file with the password of Redis; - is standard input
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    source_password_file: Option<PathBuf>,
    /// Trust only the CAs in this file for rediss:// [default: the system's]
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    source_cacert: Option<PathBuf>,
}

#[derive(Debug, PartialEq)]
pub struct Url {
    is_tls: bool,
    user: Vec<u8>,
    password: Option<Vec<u8>>,
    address: String,
    database: Option<u64>,
}

impl Url {
    fn parse(text: &str) -> Option<Url> {
        let (scheme, rest) = text.split_once("://")?;
        let is_tls = match scheme {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return None,
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').map_or((login, None), |it| (it.0, Some(it.1)));
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let address = match host.rsplit_once(':').filter(|_| !host.ends_with(']')) {
            Some((name, port)) => port.parse::<u16>().ok().map(|port| (name, port))?,
            None => (host, DEFAULT_PORT),
        };
        let is_host = |it: char| it.is_alphanumeric() || ".-_:[]%".contains(it);
        (!address.0.is_empty() && address.0.chars().all(is_host)).then_some(Url {
            is_tls,
            user: percent_decoded(user),
            password: password.map(percent_decoded),
            address: format!("{}:{}", address.0, address.1),
            database: if path.is_empty() { None } else { Some(path.parse().ok()?) },
        })
    }
}

fn percent_decoded(text: &str) -> Vec<u8> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|it| it.bytes().all(|it| it.is_ascii_hexdigit()));
        let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend(part.bytes().skip(if byte.is_some() { 2 } else { 0 }));
    }
    bytes
}

impl SourceArguments {
    /// The error does not quote the URL, which may contain a password.
    pub fn url(&self) -> Result<Url, Failure> {
        let text = "the source must be a URL: redis://[USER@]HOST[:PORT][/DATABASE], or rediss://";
        let url = Url::parse(&self.url).ok_or_else(|| Failure::usage(text))?;
        if self.source_cacert.is_some() && !url.is_tls {
            return Err(Failure::usage("--source-cacert needs a rediss:// URL"));
        }
        Ok(url)
    }

    pub fn connect(&self, url: &Url) -> Result<Link, Failure> {
        if url.password.is_some() {
            output::note(
                "warning: other users of this host can see a password in the URL; prefer \
                 --source-password-file",
            );
        }
        let in_file = self.source_password_file.as_deref().map(read_password).transpose()?;
        let password = in_file.as_ref().map(|it| it.as_bytes()).or(url.password.as_deref());
        let mut connector = Connector::default();
        if url.is_tls {
            let ca_file = self.source_cacert.clone().or_else(system_ca_file);
            let missing = || Failure::usage("this system has no CA file: use --source-cacert");
            connector.tls = Some(tls::client_config(&ca_file.ok_or_else(missing)?, None)?);
        }
        let mut link = Link::open(&url.address, &connector)?;
        let login = match (password, &url.user[..]) {
            (Some(password), b"" | b"default") => link.call(&[b"AUTH", password])?,
            (Some(password), user) => link.call(&[b"AUTH", user, password])?,
            (None, _) => link.call(&[b"PING"])?,
        };
        // The reply is not shown, because a server that does not know AUTH quotes its arguments.
        if login.error().is_some_and(|error| password.is_some() || error.starts_with("NOAUTH")) {
            let what = if password.is_some() { "refused the" } else { "needs a" };
            let text = format!("{} {what} password: see --source-password-file", url.address);
            return Err(Failure::new(DENIED, text));
        }
        let probe = link.call(&[b"PEXPIRETIME", b""])?;
        link.lacks_expire_time = probe.error().is_some_and(|error| error.starts_with("ERR"));
        Ok(link)
    }
}

/// The databases to copy, each with its number of keys. Reports what else Redis holds.
pub fn databases(
    link: &mut Link,
    url: &Url,
    report: &mut Report,
) -> Result<Vec<(u64, u64)>, Failure> {
    // Best effort, because a user who may only read keys may not run these.
    let info = link.call(&[b"INFO"])?.into_strings().concat();
    let info = String::from_utf8_lossy(&info);
    if matches!(link.call(&[b"FUNCTION", b"LIST"])?, Received::Array(it) if !it.is_empty()) {
        report.omit(None, None, "Redis Functions are not supported");
    }
    if info.contains("cluster_enabled:1") {
        report.omit(None, None, "the other shards of this Redis Cluster: import each of them");
    }
    let mut numbers: Vec<u64> = (0..DATABASES as u64).collect();
    for (name, fields) in info.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':')) {
        let Ok(number) = name.parse() else { continue };
        numbers.extend(Some(number).filter(|number| *number >= DATABASES as u64));
        let is_field_expiry = |field: &str| {
            let (name, count) = field.split_once('=').unwrap_or_default();
            ["subexpiry", "keys_with_volatile_items"].contains(&name) && count != "0"
        };
        if fields.split(',').any(is_field_expiry) && url.database.is_none_or(|it| it == number) {
            report.omit(Some(number), None, "the deadlines of hash fields; the fields are copied");
        }
    }
    let mut databases = Vec::new();
    for number in url.database.map_or(numbers, |only| vec![only]) {
        let selected = link.call(&[b"SELECT", number.to_string().as_bytes()])?;
        match selected.error() {
            // A server without SELECT has only database 0.
            Some(error) if number == 0 && is_permanent(error) => {}
            Some(error) if url.database.is_some() || !error.starts_with("ERR") => {
                return Err(link.refusal("SELECT", error).into());
            }
            Some(error) => {
                if info.contains(&format!("\ndb{number}:")) {
                    report.omit(Some(number), None, &format!("SELECT is refused: {error}"));
                }
                continue;
            }
            None => {}
        }
        match link.require(&[b"DBSIZE"])? {
            Received::Integer(keys @ 1..) if number < DATABASES as u64 => {
                databases.push((number, keys.unsigned_abs()));
            }
            Received::Integer(keys @ 1..) => {
                let text = format!("{keys} keys: the cluster has only {DATABASES} databases");
                report.omit(Some(number), None, &text);
            }
            _ => {}
        }
    }
    Ok(databases)
}

/// Whether an error from SELECT shows that the connection has never left database 0. One such as
/// BUSY does not.
pub fn is_permanent(error: &str) -> bool {
    error.starts_with("ERR") || error.starts_with("NOPERM")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed() {
        let url = Url::parse("rediss://ana:p%40s:s/%@[::1]/3").expect("it is valid");
        let (user, password) = (b"ana".to_vec(), Some(b"p@s:s/%".to_vec()));
        let address = "[::1]:6379".to_owned();
        assert_eq!(url, Url { is_tls: true, user, password, address, database: Some(3) });
        let url = Url::parse("redis://cache:7/").expect("it is valid");
        assert_eq!((url.address.as_str(), url.database, url.password), ("cache:7", None, None));
        for text in
            ["cache:1", "http://cache", "redis://", "redis://a:x", "redis://a/b", "redis://a\n"]
        {
            assert_eq!(Url::parse(text), None, "{text:?}");
        }
    }
}
