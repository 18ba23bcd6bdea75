//! Prepares `data/N`: its `cluster.toml`, the password, the certificates and the data directories.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use crate::config::{ConfigOverrides, ServerConfig};
use crate::storage::directory::{lock_holder, random_id};
use crate::storage::disk::replace::ignore_not_found;

use super::console::Console;
use super::{Cluster, DevArguments};
use crate::cli::exit::{self, Failure, cannot, failed, failure};
use crate::cli::temp_file::{self, TempFile};

/// `--clean` recognizes the directories of earlier runs by this line, so it must not change.
const MARK: &str = "# Written by run_cluster.sh at each start; settings are taken from the \
                    top-level cluster.toml.";

/// Settings that are not copied, because the local cluster has its own files and modes.
const OWN_KEYS: [&str; 6] =
    ["ca_file", "cert_file", "key_file", "clients", "peers", "password_file"];

/// Changes nothing before the settings and the old directory have been checked.
pub fn prepare(
    cluster: &mut Cluster,
    arguments: &DevArguments,
    console: &Console,
) -> Result<(), Failure> {
    check_unused(cluster)?;
    let settings = read_settings(arguments.config.clone())?;
    let mut old_text = fs::read_to_string(cluster.file()).unwrap_or_default();
    let is_ours = old_text.lines().next() == Some(MARK);
    if !is_ours && (cluster.file().exists() || arguments.clean && cluster.directory.exists()) {
        let directory = cluster.directory.display();
        let text =
            format!("{directory} is not from an earlier run; check it and remove it by hand");
        return Err(Failure::new(exit::DIRECTORY, text));
    }
    if arguments.clean && is_ours {
        remove_old_data(cluster, has_tls(&old_text), console)?;
        old_text.clear();
    }
    choose_security(cluster, settings.as_ref(), has_tls(&old_text), console);
    let text = cluster_file(cluster, &cluster_id(&old_text)?, settings.as_ref());
    fs::create_dir_all(&cluster.directory).map_err(cannot("create", &cluster.directory))?;
    // Atomic, because a lost cluster id would orphan the data.
    temp_file::publish([TempFile::public(&cluster.file(), &text)?])?;
    if cluster.is_secure {
        create_password(cluster)?;
        create_certificates(cluster, console)?;
    }
    init_servers(cluster)
}

/// An earlier run on other ports may still use the data.
fn check_unused(cluster: &Cluster) -> Result<(), Failure> {
    for id in cluster.ids() {
        if let Some(process) = lock_holder(&data(cluster, id)).map_err(failure)? {
            let text = format!(
                "server {id} of an earlier run still uses {}; stop it first: kill {process}",
                cluster.directory.display()
            );
            return Err(Failure::new(exit::DIRECTORY, text));
        }
    }
    Ok(())
}

fn read_settings(file: Option<PathBuf>) -> Result<Option<ServerConfig>, Failure> {
    let file = file.or_else(|| Some(PathBuf::from("cluster.toml")).filter(|it| it.exists()));
    let load = |file| {
        let flags = ConfigOverrides { config: Some(file), ..ConfigOverrides::default() };
        ServerConfig::load(&flags, &ConfigOverrides::default(), true, &|_, _| None)
    };
    Ok(file.map(load).transpose()?)
}

fn has_tls(text: &str) -> bool {
    text.lines().any(|line| line == "[tls]")
}

fn choose_security(
    cluster: &mut Cluster,
    settings: Option<&ServerConfig>,
    was_secure: bool,
    console: &Console,
) {
    let is_asked = settings.is_some_and(|it| it.tls.is_some() || it.auth.password_file.is_some());
    if !cluster.is_secure && was_secure {
        console.say(format!(
            "note: {} was started with --secure and stays secure; --clean starts an open cluster",
            cluster.directory.display()
        ));
    } else if !cluster.is_secure && is_asked {
        console.say("note: cluster.toml asks for TLS or a password, so this runs with --secure");
    }
    cluster.is_secure |= was_secure || is_asked;
    let tls = settings.and_then(|it| it.tls.as_ref());
    cluster.needs_client_certificate = tls.is_some_and(|tls| tls.client_certificates);
}

/// Removes only what an earlier run has created.
fn remove_old_data(cluster: &Cluster, was_secure: bool, console: &Console) -> Result<(), Failure> {
    let directory = &cluster.directory;
    let mut paths: Vec<PathBuf> =
        cluster.ids().flat_map(|id| [data(cluster, id), log(cluster, id)]).collect();
    if was_secure {
        let is_issued = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let stem = name.strip_suffix(".pem").or(name.strip_suffix(".key")).unwrap_or_default();
            let stem = stem.trim_end_matches(|last: char| last.is_ascii_digit());
            ["ca", "ca-new", "ca-old", "ca-old-", "server-", "client-default"].contains(&stem)
        };
        let entries = fs::read_dir(directory.join("tls")).into_iter().flatten().flatten();
        paths.extend(entries.map(|entry| entry.path()).filter(is_issued));
        paths.push(password(cluster));
    }
    paths.push(cluster.file());
    for path in paths {
        let result = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        ignore_not_found(result).map_err(cannot("remove", &path))?;
    }
    let _absent_or_not_empty = fs::remove_dir(directory.join("tls"));
    if fs::remove_dir(directory).is_err() {
        console.say(format!("kept files in {} that no earlier run created", directory.display()));
    }
    Ok(())
}

/// The id of the earlier run, or a new one.
fn cluster_id(old_text: &str) -> Result<String, Failure> {
    let old = old_text.lines().find_map(|line| line.strip_prefix("id = \"")?.strip_suffix('"'));
    match old {
        Some(id) => Ok(id.to_owned()),
        None => Ok(format!("local-{:016x}", random_id().map_err(failure)?)),
    }
}

fn cluster_file(cluster: &Cluster, id: &str, settings: Option<&ServerConfig>) -> String {
    let mut settings = settings.map(ServerConfig::settings).unwrap_or_default();
    settings.retain(|(_, key, _)| !OWN_KEYS.contains(&key.as_str()));
    let own = [
        (cluster.is_teaching, "teaching", "faults", "true"),
        (cluster.is_teaching, "tuning", "fast_paths", "false"),
        (cluster.is_secure, "tls", "clients", "\"required\""),
        (cluster.is_secure, "auth", "password_file", "\"password\""),
    ];
    for (_, section, key, value) in own.into_iter().filter(|(is_on, ..)| *is_on) {
        settings.retain(|(_, known, _)| known != key);
        let position = settings.iter().position(|(known, ..)| known == section);
        let setting = (section.to_owned(), key.to_owned(), value.to_owned());
        settings.insert(position.unwrap_or(settings.len()), setting);
    }
    let mut text = format!("{MARK}\n[cluster]\nid = \"{id}\"\n");
    for section in settings.chunk_by(|one, other| one.0 == other.0) {
        text += &format!("\n[{}]\n", section[0].0);
        text.extend(section.iter().map(|(_, key, value)| format!("{key} = {value}\n")));
    }
    for id in cluster.ids() {
        let http = cluster.http_port(id).filter(|_| cluster.has_http).map(|port| ("http", port));
        let sentinel =
            cluster.sentinel_port(id).filter(|_| cluster.has_sentinel).map(|it| ("sentinel", it));
        let ports = [("client", cluster.client_port(id)), ("peer", cluster.peer_port(id))];
        text += &format!("\n[[server]]\nid = {id}\n");
        for (key, port) in ports.into_iter().chain(http).chain(sentinel) {
            text += &format!("{key} = \"127.0.0.1:{port}\"\n");
            if key != "peer" {
                text += &format!("{key}_listen = \"localhost:{port}\"\n");
            }
        }
        text += &format!("data = \"{id}\"\n");
    }
    text
}

fn create_password(cluster: &Cluster) -> Result<(), Failure> {
    if fs::metadata(password(cluster)).is_ok_and(|file| file.len() > 0) {
        return Ok(());
    }
    let digits = (0..3).map(|_| random_id().map(|number| format!("{number:016x}")));
    let text = digits.collect::<Result<String, _>>().map_err(failure)?;
    temp_file::publish([TempFile::private(&password(cluster), &(text + "\n"))?])
}

/// Issues what is missing, and renews everything if a certificate is unusable.
fn create_certificates(cluster: &Cluster, console: &Console) -> Result<(), Failure> {
    let mut certs = cluster.command(["certs", "--config"]);
    certs.arg(cluster.file()).args(cluster.ids().map(|id| format!("--id={id}")));
    certs.args(cluster.needs_client_certificate.then_some("--client=default"));
    let tls = cluster.directory.join("tls");
    let advice = format!("; for new certificates, remove {}; the data is kept", tls.display());
    let mut result = output_of(&mut certs)?;
    if result.status.code() == Some(exit::FALSE) {
        let tls = tls.display();
        console.say(format!("note: renewing the certificates in {tls}, because one is unusable"));
        result = output_of(certs.arg("--renew"))?;
    }
    succeeded(&result, &advice)
}

fn init_servers(cluster: &Cluster) -> Result<(), Failure> {
    for id in cluster.ids().filter(|id| !data(cluster, *id).join("identity.json").exists()) {
        // A log file shows that this server has run. Initializing it again would create a voter
        // that has forgotten its votes and the entries it acknowledged.
        if log(cluster, id).exists() {
            let text = format!(
                "server {id} has lost its data in {}; --clean starts an empty cluster",
                data(cluster, id).display()
            );
            return Err(Failure::new(exit::DIRECTORY, text));
        }
        succeeded(&output_of(&mut cluster.server_command("init", id))?, "")?;
    }
    Ok(())
}

fn output_of(command: &mut Command) -> Result<Output, Failure> {
    command.output().map_err(failed("run this binary"))
}

/// Passes on a subcommand's exit code and message.
fn succeeded(output: &Output, advice: &str) -> Result<(), Failure> {
    let message = String::from_utf8_lossy(&output.stderr);
    let message = message.trim().trim_start_matches("raft-server: ");
    match output.status.code().unwrap_or(exit::FAILED) {
        exit::OK => Ok(()),
        code => Err(Failure::new(code, format!("{message}{advice}"))),
    }
}

fn data(cluster: &Cluster, id: u16) -> PathBuf {
    cluster.directory.join(id.to_string())
}

pub fn log(cluster: &Cluster, id: u16) -> PathBuf {
    cluster.directory.join(format!("{id}.log"))
}

pub fn password(cluster: &Cluster) -> PathBuf {
    cluster.directory.join("password")
}
