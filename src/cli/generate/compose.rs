//! `raft-server generate compose`.
//!
//! The file carries `cluster.toml` in a variable, because older versions of Compose can mount only
//! what is on the host.

use clap::Args;

use super::{IMAGE, config, fill, indented, parse_reference, parse_size, quoted};
use crate::cli::exit::Failure;

const SECURE_SECTIONS: &str = "\n[tls]\n\n[auth]\npassword_file = \"tls/password\"\n";

const OPEN_NOTES: &str = "\
# There is no TLS and no password (--secure), so every user of this host and every container in this
# network can read and write all keys. To require a password, add RAFT_PASSWORD or
# RAFT_PASSWORD_FILE to the environment below.";

/// Not a setting, because users add an `[auth]` section of their own.
const NO_PASSWORD: &str =
    "    # The ports are published only on this host. A password takes precedence over this.
    RAFT_NO_PASSWORD: \"yes\"
";

const SECURE_NOTES: &str = "\
# First create the certificates and the password beside this file:
#
#   sed -n '/^    CLUSTER_TOML/,/^  [a-z]/s/^      //p' compose.yml > cluster.toml
#   raft-server certs
#   (umask 077; openssl rand -hex 24 > tls/password)
#
# The files stay yours. Each start copies them for the servers' user, except for the CA's key.";

const SECRETS_DEPENDENCY: &str = "  depends_on:
    secrets: {condition: service_completed_successfully}
";

const SECRETS_SERVICE: &str = r#"  secrets:
    image: ${image}
    user: "0"
    network_mode: none
    entrypoint: ["sh", "-c", "cd /from && install -g 10001 -m 440 ca.pem password server-* /to"]
    healthcheck: {disable: true}
    volumes:
      - {type: bind, source: ./tls, target: /from, read_only: true}
      - secrets:/to
"#;

const SERVER_SERVICE: &str = r#"  raft${id}:
    <<: *server
    hostname: raft${id}
    ports: ["127.0.0.1:700${id}:7001", "127.0.0.1:720${id}:7201"]
    volumes:
      - raft${id}:/var/lib/raft-server
"#;

#[derive(Args)]
pub struct ComposeArguments {
    /// The number of servers, usually 3 or 5
    #[arg(long, value_name = "N", default_value_t = 3,
        value_parser = clap::value_parser!(u8).range(1..=9))]
    replicas: u8,
    /// The container image
    #[arg(long, default_value = IMAGE, value_parser = parse_reference)]
    image: String,
    /// Each server's memory
    #[arg(long, value_name = "SIZE", default_value = "1GiB", value_parser = parse_size)]
    memory: u64,
    /// The cluster's id, which no other cluster in the same network may have
    #[arg(long, value_name = "ID", default_value = "compose")]
    cluster: String,
    /// Turn on TLS and a password; the output says how to create their files
    #[arg(long)]
    secure: bool,
}

pub fn text(arguments: &ComposeArguments) -> Result<String, Failure> {
    let ComposeArguments { replicas, image, memory, cluster, secure } = arguments;
    let if_secure = |text| if *secure { text } else { "" };
    let image = quoted(image);
    let mut services = fill(if_secure(SECRETS_SERVICE), &[("image", &image)]);
    let mut volumes = if_secure("  secrets:\n").to_owned();
    for id in 1..=*replicas {
        services += &fill(SERVER_SERVICE, &[("id", &id.to_string())]);
        services += if_secure("      - secrets:/etc/raft-server/tls:ro\n");
        volumes += &format!("  raft{id}:\n");
    }
    let hosts = (1..=*replicas).map(|id| format!("raft{id}"));
    let mut config = config::for_containers(cluster, if_secure(SECURE_SECTIONS), hosts)?;
    // The dashboard runs in a browser on the host, and asks every server at its `http` address.
    for id in 1..=*replicas {
        config = config.replace(&format!("\"raft{id}:7201\""), &format!("\"localhost:720{id}\""));
    }
    let values = [
        ("notes", if *secure { SECURE_NOTES } else { OPEN_NOTES }),
        ("no_password", if *secure { "" } else { NO_PASSWORD }),
        ("image", &image),
        ("config", &indented(&config, 6)),
        ("memory", &format!("{}m", memory.div_ceil(1 << 20))),
        ("dependency", if_secure(SECRETS_DEPENDENCY)),
        ("services", &services),
        ("volumes", &volumes),
    ];
    Ok(fill(include_str!("compose.yml"), &values))
}
