//! `raft-server generate kubernetes`.

use clap::Args;

use super::{
    IMAGE, PASSWORD_QUESTION, config, fill, indented, parse_reference, parse_size, quoted,
    warn_of_open_cluster,
};
use crate::cli::exit::Failure;
use crate::cli::output;

/// A pod's `controller-revision-hash` label adds 11 characters to the name, and may have 63.
const NAME_BYTES_MAX: usize = 52;

/// The Secret's files appear beside `cluster.toml`.
const SECURE_SECTIONS: &str = "
[tls]
ca_file = \"ca.pem\"
cert_file = \"server-{id}.pem\"
key_file = \"server-{id}.key\"

[auth]
password_file = \"password\"
";

/// Without a password, the console would be a second way to all keys.
const OPEN_SECTIONS: &str = "
[dashboard]
enabled = false
";

const NO_PASSWORD_SECTION: &str = "
[auth]
no_password = true
";

/// The file is still of use, because RAFT_PASSWORD can be added to it from a Secret.
const UNDECIDED_NOTES: &str = "\
#
# The pods refuse to start without a password. Generate this file with --secure or --no-password,
# or give them RAFT_PASSWORD. The NetworkPolicy at the end says which labels clients need.
";

const OPEN_NOTES: &str = "\
#
# There is no TLS and no password (--secure). Only the NetworkPolicy at the end protects the keys,
# and only if the cluster's network plugin enforces it. It says which labels clients need.
";

const SECURITY_NOTES: &str = "\
#
# The pods wait for a Secret with their certificates and the first password. After applying this
# file, create it in a directory that you keep, because it also gets the CA's key. To add servers,
# repeat these lines there. They keep the password and the existing certificates.
#
#   if ! { [ -e ca.key ] && [ -e password ]; } &&
#       kubectl -n ${namespace} get secret ${name} >/dev/null 2>&1
#   then
#       echo 'The Secret exists: run this in the directory with ca.key and password.' >&2; false
#   else
#       kubectl -n ${namespace} get configmap ${config_map} \\
#           -o jsonpath='{.data.cluster\\.toml}' > cluster.toml &&
#       raft-server certs --host ${name}-client,${name}-client.${namespace} \\
#           --host ${name}-client.${namespace}.svc,${name}-client.${namespace}.svc.cluster.local &&
#       { [ -e password ] || (umask 077; openssl rand -hex 24 > password); } &&
#       kubectl -n ${namespace} create secret generic ${name} --dry-run=client -o yaml \\
#           $(printf -- '--from-file=%s ' ca.pem password server-*) |
#           kubectl apply --server-side --force-conflicts -f -
#   fi
";

const BACKUP_SECTION: &str = "
[backup]
directory = \"/mnt/backups\"
";

const BACKUP_MOUNT: &str = "
            - name: backups
              mountPath: /mnt/backups";

/// Each pod has its own, because few clusters offer a volume that several nodes can write to.
const BACKUP_CLAIM: &str = r#"
    - metadata:
        name: backups
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: "${size}""#;

#[derive(Args)]
pub struct KubernetesArguments {
    /// The name of the StatefulSet and its other objects
    #[arg(long, default_value = "raft-server", value_parser = parse_name)]
    name: String,
    /// Their namespace
    #[arg(long, default_value = "default", value_parser = parse_name)]
    namespace: String,
    /// The number of servers
    #[arg(long, value_name = "N", default_value_t = 3,
        value_parser = clap::value_parser!(u8).range(1..))]
    replicas: u8,
    /// The container image
    #[arg(long, default_value = IMAGE, value_parser = parse_reference)]
    image: String,
    /// Each server's memory
    #[arg(long, value_name = "SIZE", default_value = "2Gi", value_parser = parse_quantity)]
    memory: String,
    /// The size of each server's volume
    #[arg(long, value_name = "SIZE", default_value = "10Gi", value_parser = parse_quantity)]
    storage: String,
    /// Take hourly backups and archive the log, on a second volume of this size for each server
    /// [default size: 50Gi]
    #[arg(long, value_name = "SIZE", num_args = 0..=1, default_missing_value = "50Gi",
        value_parser = parse_quantity)]
    backups: Option<String>,
    /// The cluster's id, which no other cluster may have [default: NAME.NAMESPACE]
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
    /// Turn on TLS and a password, from a Secret; the output says how to create it
    #[arg(long)]
    secure: bool,
    /// Have no password and no dashboard. A NetworkPolicy admits only pods with a label
    #[arg(long, conflicts_with = "secure")]
    no_password: bool,
}

pub fn text(arguments: &KubernetesArguments) -> Result<String, Failure> {
    let KubernetesArguments { name, namespace, replicas, secure, .. } = arguments;
    let config_map = format!("{name}-{}", env!("CARGO_PKG_VERSION"));
    let names = [("name", name.as_str()), ("namespace", namespace), ("config_map", &config_map)];
    let (security_notes, secret) = match secure {
        true => (
            fill(SECURITY_NOTES, &names),
            format!("              - secret:\n                  name: {name}\n"),
        ),
        false if arguments.no_password => (OPEN_NOTES.to_owned(), String::new()),
        false => (UNDECIDED_NOTES.to_owned(), String::new()),
    };
    let config = indented(&cluster_file(arguments)?, 4);
    let (backup_mount, backup_claim) = match &arguments.backups {
        Some(size) => (BACKUP_MOUNT, fill(BACKUP_CLAIM, &[("size", size)])),
        None => ("", String::new()),
    };
    let values = [
        ("config", config.as_str()),
        ("replicas", &replicas.to_string()),
        // Fewer than three servers have no majority without any one of them.
        ("max_unavailable", if *replicas >= 3 { "1" } else { "0" }),
        ("image", &quoted(&arguments.image)),
        ("memory", &arguments.memory),
        ("storage", &arguments.storage),
        ("security_notes", &security_notes),
        ("secret", &secret),
        ("backup_mount", backup_mount),
        ("backup_claim", &backup_claim),
    ];
    let mut text = fill(include_str!("kubernetes.yml"), &[&names[..], &values[..]].concat());
    if !secure {
        text += &fill(include_str!("network-policy.yml"), &names);
        let advice = format!(
            "check that the network plugin enforces the NetworkPolicy, which admits only clients \
             in the namespace {namespace} with the label {name}-client=true"
        );
        match arguments.no_password {
            true => warn_of_open_cluster(&advice),
            false => output::warn(&format!("the pods will refuse to start: {PASSWORD_QUESTION}")),
        }
    }
    Ok(text)
}

/// The default id is not random, so that the file can be generated again with other options.
fn cluster_file(arguments: &KubernetesArguments) -> Result<String, Failure> {
    let KubernetesArguments { name, namespace, replicas, cluster, secure, .. } = arguments;
    let cluster = cluster.clone().unwrap_or_else(|| format!("{name}.{namespace}"));
    let backup = if arguments.backups.is_some() { BACKUP_SECTION } else { "" };
    let auth = if arguments.no_password { NO_PASSWORD_SECTION } else { "" };
    let security = if *secure { SECURE_SECTIONS } else { OPEN_SECTIONS };
    let hosts = (0..*replicas).map(|ordinal| format!("{name}-{ordinal}.{name}.{namespace}.svc"));
    config::for_containers(&cluster, &[auth, security, backup].concat(), hosts)
}

fn parse_name(text: &str) -> Result<String, String> {
    // YAML would read these as a boolean or as null.
    const RESERVED: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    let is_label = text.starts_with(|first: char| first.is_ascii_lowercase())
        && !text.ends_with('-')
        && text.bytes().all(is_allowed);
    match is_label && text.len() <= NAME_BYTES_MAX {
        true if RESERVED.contains(&text) => Err("YAML reserves this word".to_owned()),
        true => Ok(text.to_owned()),
        false => Err(format!(
            "use up to {NAME_BYTES_MAX} lower-case letters, digits and inner dashes, and begin \
             with a letter"
        )),
    }
}

/// Converts a size to the notation of Kubernetes.
fn parse_quantity(text: &str) -> Result<String, String> {
    match parse_size(text)? {
        bytes if bytes.is_multiple_of(1 << 30) => Ok(format!("{}Gi", bytes >> 30)),
        bytes => Ok(format!("{}Mi", bytes.div_ceil(1 << 20))),
    }
}
