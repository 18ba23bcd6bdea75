//! How to reach a Redis: its options, which are those of redis-cli with a prefix, and the login.
//!
//! No message shows a password, a user name (which may be a password), or a reply to AUTH (in which
//! a server that does not know the command quotes its arguments).

use std::env;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;
use std::sync::Arc;

use crate::cli::client::{Connector, Remote};
use crate::config::{Password, is_standard_stream, read_password};
use crate::transport::tls::foreign::{self, Checks};
use crate::transport::tls::pem;
use clap::Args;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};

use super::link::{Interruption, Link, code};
use super::url::{Address, Url, UserInfo};
use crate::cli::connection::{REDIS_VARIABLE, server_name, system_ca_file};
use crate::cli::exit::{DENIED, FAILED, Failure};
use crate::cli::{output, values};

pub type SourceArguments = RedisArguments<true>;
pub type TargetArguments = RedisArguments<false>;

#[derive(Args)]
#[command(next_help_heading = "Connection to Redis")]
pub struct RedisArguments<const IS_SOURCE: bool> {
    /// The user to authenticate as, instead of the one in the URL
    #[arg(long = if IS_SOURCE { "source-user" } else { "target-user" }, value_name = "NAME")]
    redis_user: Option<String>,
    #[arg(long = if IS_SOURCE { "source-password-file" } else { "target-password-file" })]
    #[arg(value_name = "FILE", value_parser = values::path())]
    #[arg(help = format!(
        "A file with the password of Redis; - is standard input. {} or REDISCLI_AUTH can hold the \
         password instead",
        Self::VARIABLE
    ))]
    redis_password_file: Option<PathBuf>,
    /// Trust only the CAs in this file for rediss:// [default: the system's]
    #[arg(long = if IS_SOURCE { "source-cacert" } else { "target-cacert" })]
    #[arg(value_name = "FILE", value_parser = values::path())]
    redis_cacert: Option<PathBuf>,
    /// Trust only the CAs in this directory's files
    #[arg(long = if IS_SOURCE { "source-cacertdir" } else { "target-cacertdir" })]
    #[arg(value_name = "DIRECTORY", value_parser = values::path())]
    redis_cacertdir: Option<PathBuf>,
    /// Present this client certificate
    #[arg(long = if IS_SOURCE { "source-cert" } else { "target-cert" })]
    #[arg(value_name = "FILE", value_parser = values::path())]
    redis_cert: Option<PathBuf>,
    /// The private key of that certificate [default: in the same file]
    #[arg(long = if IS_SOURCE { "source-key" } else { "target-key" }, requires = "redis_cert")]
    #[arg(value_name = "FILE", value_parser = values::path())]
    redis_key: Option<PathBuf>,
    /// Send this name, and expect it in the certificate of Redis [default: the URL's host]
    #[arg(long = if IS_SOURCE { "source-sni" } else { "target-sni" })]
    #[arg(value_name = "HOST", value_parser = server_name)]
    redis_sni: Option<ServerName<'static>>,
    /// Accept any certificate from a trusted CA, whatever host it names, as redis-cli does
    #[arg(long = if IS_SOURCE { "source-any-hostname" } else { "target-any-hostname" })]
    redis_any_hostname: bool,
    /// Accept any certificate at all: the connection is encrypted, but not authenticated
    #[arg(long = if IS_SOURCE { "source-insecure" } else { "target-insecure" })]
    redis_insecure: bool,
}

/// A Redis, and all that is needed to connect to it.
pub struct Endpoint {
    address: Address,
    connector: Connector,
    login: Option<Login>,
    /// The variable that can hold the password.
    variable: &'static str,
}

struct Login {
    /// Empty for the default user.
    user: Vec<u8>,
    password: Password,
    /// Where the password came from.
    origin: String,
    /// It may not be meant for this server, so it is sent only if the server needs a password.
    is_on_demand: bool,
}

impl<const IS_SOURCE: bool> RedisArguments<IS_SOURCE> {
    const REMOTE: Remote = if IS_SOURCE { Remote::Source } else { Remote::Target };
    const VARIABLE: &str = if IS_SOURCE { "RAFT_SOURCE_PASSWORD" } else { "RAFT_TARGET_PASSWORD" };

    pub fn reads_stdin(&self) -> bool {
        self.redis_password_file.as_deref().is_some_and(is_standard_stream)
    }

    /// Reads the files that the options name.
    pub fn endpoint(&self, url: Url) -> Result<Endpoint, Failure> {
        let tls = match (&url.address, self.tls_option()) {
            (Address::Tls(_), _) => Some(self.tls_config()?),
            (_, Some(option)) => {
                return Err(Failure::usage(format!("{option} needs a rediss:// URL")));
            }
            (_, None) => None,
        };
        let server_name = self.redis_sni.clone();
        let remote = Self::REMOTE;
        let connector = Connector { tls, server_name, remote, ..Connector::default() };
        let login = self.login(url.user_info)?;
        Ok(Endpoint { address: url.address, connector, login, variable: Self::VARIABLE })
    }

    /// Refuses these options where a file takes the place of Redis.
    pub fn check_unused(&self) -> Result<(), Failure> {
        let logins = [
            ("user", self.redis_user.is_some()),
            ("password-file", self.redis_password_file.is_some()),
        ];
        match Self::first_given(&logins).or_else(|| self.tls_option()) {
            Some(option) => Err(Failure::usage(format!("{option} is for a URL, not for a file"))),
            None => Ok(()),
        }
    }

    fn tls_option(&self) -> Option<String> {
        Self::first_given(&[
            ("cacert", self.redis_cacert.is_some()),
            ("cacertdir", self.redis_cacertdir.is_some()),
            ("cert", self.redis_cert.is_some()),
            ("sni", self.redis_sni.is_some()),
            ("any-hostname", self.redis_any_hostname),
            ("insecure", self.redis_insecure),
        ])
    }

    fn first_given(options: &[(&str, bool)]) -> Option<String> {
        options.iter().find(|(_, is_given)| *is_given).map(|(name, _)| Self::REMOTE.option(name))
    }

    fn tls_config(&self) -> Result<Arc<ClientConfig>, Failure> {
        let (checks, trusted) = match (self.redis_insecure, self.redis_any_hostname) {
            (true, _) => (Checks::Nothing, Vec::new()),
            (false, true) => (Checks::Issuer, self.trusted()?),
            (false, false) => (Checks::IssuerAndHostname, self.trusted()?),
        };
        let cert = self.redis_cert.as_deref();
        let identity = cert.map(|cert| (cert, self.redis_key.as_deref().unwrap_or(cert)));
        Ok(foreign::client_config(trusted, checks, identity)?)
    }

    fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, Failure> {
        let (file, directory) = match (&self.redis_cacert, &self.redis_cacertdir) {
            (None, None) => {
                let directory = env::var_os("SSL_CERT_DIR").map(PathBuf::from);
                (system_ca_file(), directory.filter(|it| it.is_dir()))
            }
            (file, directory) => (file.clone(), directory.clone()),
        };
        if file.is_none() && directory.is_none() {
            let option = Self::REMOTE.option("cacert");
            return Err(Failure::usage(format!("this system has no CA file: use {option}")));
        }
        let in_file = file.as_deref().map(pem::certificates).transpose()?;
        let in_directory = directory.as_deref().map(foreign::certificates_in).transpose()?;
        Ok(in_file.into_iter().chain(in_directory).flatten().collect())
    }

    /// The password is from the file, the URL or the environment, in that order.
    fn login(&self, user_info: UserInfo) -> Result<Option<Login>, Failure> {
        let (word, url_user, in_url) = match user_info {
            UserInfo::Absent => (None, None, None),
            UserInfo::Word(word) => (Some(word.clone()), Some(word), None),
            UserInfo::Login { user, password } => (None, Some(user), Some(password)),
        };
        let user = self.redis_user.clone().map(String::into_bytes).or(url_user).unwrap_or_default();
        let login = |user: &[u8], password, origin: &str, is_on_demand| {
            Ok(Some(Login { user: user.to_vec(), password, origin: origin.into(), is_on_demand }))
        };
        let in_url = in_url.filter(|it| !it.is_empty() || !user.is_empty());
        if in_url.is_some() {
            output::note(&format!(
                "warning: other users of this host can see a password in the URL; prefer {}",
                Self::REMOTE.option("password-file")
            ));
        }
        if let Some(file) = &self.redis_password_file {
            return login(&user, read_password(file)?, &file.display().to_string(), false);
        }
        if let Some(password) = in_url {
            return login(&user, Password::new(password), "the URL", false);
        }
        for name in [Self::VARIABLE, REDIS_VARIABLE] {
            if let Some(value) = env::var_os(name).filter(|value| !value.is_empty()) {
                let is_on_demand = name == REDIS_VARIABLE && user.is_empty();
                return login(&user, Password::new(value.into_vec()), name, is_on_demand);
            }
        }
        match (&self.redis_user, word) {
            (Some(_), Some(word)) => login(&user, Password::new(word), "the URL", false),
            // Redis accepts any password for a user who has none.
            (Some(_), None) => login(&user, Password::new(""), "nowhere", false),
            (None, Some(word)) => login(b"", Password::new(word), "the URL", true),
            (None, None) => Ok(None),
        }
    }
}

impl Endpoint {
    pub fn connect(&self) -> Result<Link, Failure> {
        let mut link = match &self.address {
            Address::Tcp(address) | Address::Tls(address) => Link::open(address, &self.connector)?,
            Address::Unix(path) => Link::open_unix(path)?,
        };
        // This also keeps the password from a port that expects TLS.
        let greeting = link.call(&[b"PING"]).map_err(|error| self.explain(error))?;
        let needs_password = greeting.error().is_some_and(|error| code(error) == "NOAUTH");
        if let Some(error) = greeting.error().filter(|error| code(error) == "DENIED") {
            return Err(Failure::new(DENIED, format!("{} replied {error:?}", link.address)));
        }
        let problem = match &self.login {
            Some(login) if needs_password || !login.is_on_demand => login.send(&mut link)?,
            _ => needs_password.then(|| "needs a password".to_owned()),
        };
        if let Some(problem) = problem {
            let option = self.connector.remote.option("password-file");
            let variable = self.variable;
            let text = format!("{} {problem}: see {option} or {variable}", link.address);
            return Err(Failure::new(DENIED, text));
        }
        link.detect_features()?;
        Ok(link)
    }

    /// Redis gives no reason when it closes a connection that does not speak its kind of TLS.
    fn explain(&self, interruption: Interruption) -> Failure {
        let Interruption::Closed(text) = &interruption else { return interruption.into() };
        let remote = self.connector.remote;
        let advice = match self.address {
            Address::Tcp(_) => "if that port uses TLS, use rediss://".to_owned(),
            Address::Tls(_) => {
                format!("if it requires a certificate, {}", remote.client_certificate_advice())
            }
            Address::Unix(_) => return interruption.into(),
        };
        Failure::new(FAILED, format!("{text}; {advice}"))
    }
}

impl Login {
    /// Returns what went wrong, in words that follow the server's address.
    fn send(&self, link: &mut Link) -> Result<Option<String>, Interruption> {
        let password = self.password.as_bytes();
        // Redis 5 knows only the form without a user.
        let reply = match &self.user[..] {
            b"" | b"default" => link.call(&[b"AUTH", password])?,
            user => link.call(&[b"AUTH", user, password])?,
        };
        let Login { origin, .. } = self;
        Ok(reply.error().map(|error| match error {
            _ if password.is_empty() => "needs a password for this user".to_owned(),
            _ if error.contains("without any password") || error.contains("no password is set") => {
                format!("has no password, but one was given in {origin}")
            }
            _ => format!("refused the password from {origin}"),
        }))
    }
}
