//! The URL of a Redis. No error quotes it, because it may contain a password.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use crate::cli::exit::Failure;

const DEFAULT_PORT: u16 = 6379;

#[derive(Debug, PartialEq)]
pub enum Address {
    /// `host:port`.
    Tcp(String),
    Tls(String),
    Unix(PathBuf),
}

/// What precedes the `@`.
#[derive(Debug, PartialEq)]
pub enum UserInfo {
    Absent,
    /// A word without a colon: a user if a password is given elsewhere, and otherwise a password,
    /// as for redis-cli.
    Word(Vec<u8>),
    Login {
        user: Vec<u8>,
        password: Vec<u8>,
    },
}

#[derive(Debug, PartialEq)]
pub struct Url {
    pub address: Address,
    pub user_info: UserInfo,
    pub database: Option<u64>,
}

impl Url {
    /// The URL that an argument holds, or `None` if it is a file name.
    pub fn in_argument(argument: &OsString) -> Result<Option<Url>, Failure> {
        let text = argument.to_string_lossy();
        if !text.contains("://") {
            return Ok(None);
        }
        Url::parse(&text).map(Some).ok_or_else(|| {
            Failure::usage(
                "a URL must be redis://[USER@]HOST[:PORT][/DATABASE], rediss:// for TLS, or \
                 unix:///PATH[?db=DATABASE]; an IPv6 address goes in brackets",
            )
        })
    }

    fn parse(text: &str) -> Option<Url> {
        let (scheme, rest) = text.split_once("://")?;
        // The path of a socket may contain an `@`, and so may a password.
        let login = rest.rsplit_once('@').filter(|_| !rest.starts_with('/'));
        let (login, rest) = login.unwrap_or(("", rest));
        let (rest, mut database) = match rest.split_once('?') {
            Some((rest, query)) => (rest, Some(query.strip_prefix("db=")?.parse().ok()?)),
            None => (rest, None),
        };
        let mut host_and_port = || {
            let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
            if !path.is_empty() && database.replace(path.parse().ok()?).is_some() {
                return None;
            }
            with_port(host)
        };
        let address = match scheme.to_ascii_lowercase().as_str() {
            "redis" | "valkey" => Address::Tcp(host_and_port()?),
            "rediss" | "valkeys" => Address::Tls(host_and_port()?),
            "unix" | "redis+unix" if rest.starts_with(['/', '.']) => {
                Address::Unix(OsString::from_vec(percent_decoded(rest)).into())
            }
            _ => return None,
        };
        let user_info = match login.split_once(':') {
            Some((user, password)) => {
                UserInfo::Login { user: percent_decoded(user), password: percent_decoded(password) }
            }
            None if login.is_empty() => UserInfo::Absent,
            None => UserInfo::Word(percent_decoded(login)),
        };
        Some(Url { address, user_info, database })
    }
}

fn with_port(host: &str) -> Option<String> {
    let (name, port) = match host.rsplit_once(':').filter(|_| !host.ends_with(']')) {
        Some((name, port)) => (name, port.parse().ok()?),
        None => (host, DEFAULT_PORT),
    };
    let is_host = |it: char| it.is_alphanumeric() || ".-_:[]%".contains(it);
    // In a URL, the `%` before the zone of an IPv6 address is itself encoded.
    let address = format!("{}:{port}", name.replacen("%25", "%", 1));
    (!name.is_empty() && name.chars().all(is_host)).then_some(address)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(text: &str) -> (Address, UserInfo, Option<u64>) {
        let Url { address, user_info, database } = Url::parse(text).expect("it is valid");
        (address, user_info, database)
    }

    #[test]
    fn urls_are_parsed() {
        let login = || UserInfo::Login { user: b"ana".to_vec(), password: b"p@s:s/%?".to_vec() };
        let tls = Address::Tls("[::1]:6379".to_owned());
        assert_eq!(parts("rediss://ana:p%40s:s/%?@[::1]/3"), (tls, login(), Some(3)));
        let tcp = |text: &str| Address::Tcp(text.to_owned());
        assert_eq!(parts("redis://cache:7/"), (tcp("cache:7"), UserInfo::Absent, None));
        let zoned = tcp("[fe80::1%lo]:7");
        let word = UserInfo::Word(b"w".to_vec());
        assert_eq!(parts("REDIS://w@[fe80::1%25lo]:7?db=2"), (zoned, word, Some(2)));
        let unix = |path: &str| Address::Unix(path.into());
        assert_eq!(parts("unix:///run/a@b%20c"), (unix("/run/a@b c"), UserInfo::Absent, None));
        assert_eq!(parts("unix://ana:p@s:s/%25?@/r?db=1"), (unix("/r"), login(), Some(1)));
    }

    #[test]
    fn malformed_urls_are_refused() {
        let addresses = ["cache:1", "http://cache", "redis://", "redis://a:x", "redis://a\n"];
        let others = ["redis://a/b", "redis://a/1?db=2", "redis://a?x=1", "unix://user:secret"];
        for text in addresses.into_iter().chain(others) {
            assert_eq!(Url::parse(text), None, "{text:?}");
        }
    }
}
