//! `raft-server certs`: creates a CA and the certificates for a `cluster.toml`.
//!
//! The files are the only state. A run issues what is missing and reports what is unusable; it
//! replaces a key only when an option asks for that.
//!
//! | file | contents |
//! |---|---|
//! | `layout.rs` | which files there are, and which names each certificate needs |
//! | `certificate.rs` | reads an existing certificate |
//! | `authority.rs` | creates or opens the CA |
//! | `holders.rs` | checks and issues the certificate of one server or client |
//! | `rotation.rs` | replaces the CA in three steps |
//! | `files.rs` | locks the directory, and compares paths |

mod authority;
mod certificate;
mod files;
mod holders;
mod layout;
mod rotation;

use std::path::PathBuf;

use crate::config::{ClusterConfig, parse_server_id};
use clap::Args;

use super::exit::{self, Failure};
use super::{output, serve, values};
use authority::Ca;
use layout::{Holder, Layout, Role};
use rotation::Step;

#[derive(Args)]
#[command(after_help = "\
Examples:
  raft-server certs                             the CA, and every certificate that is missing
  raft-server certs --client billing            also client-billing.pem and its key
  raft-server certs --renew                     new certificates and keys for all servers
  raft-server certs --renew --id 2 --host db    one server's, with a further name
  raft-server certs --id 4 --host db4           for a server that is not in the file
  raft-server certs --rotate-ca add             then switch, then finish

After each change, copy the files to their hosts. A running server notices them within seconds.
To use a CA of your own, put its certificate at [tls] ca_file and its key beside it, or use
--ca-key.

Exit codes: 0 all certificates are usable, 1 a file cannot be written, or a step is out of order,
2 usage error, 3 invalid configuration or unusable CA, 12 an existing certificate is unusable and
was kept.")]
pub struct CertsArguments {
    /// The cluster's configuration file; - is standard input [env: RAFT_SERVER_CONFIG]
    /// [default: cluster.toml]
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    config: Option<PathBuf>,
    /// Only this server; may be repeated. One that is not in the file needs --host [default: all]
    #[arg(long, value_parser = parse_server_id)]
    id: Vec<u32>,
    /// A further name or IP address by which clients reach the servers; may be repeated
    #[arg(long, value_delimiter = ',', value_parser = layout::parse_host)]
    host: Vec<String>,
    /// Also a certificate for this client; may be repeated
    #[arg(long, value_name = "NAME", value_parser = layout::parse_client_name)]
    client: Vec<String>,
    /// Replace the certificates and keys of those named by --id and --client, or else of all
    /// servers. Their host names are kept
    #[arg(long)]
    renew: bool,
    /// How long new certificates are valid. A new CA is valid for at least ten years
    #[arg(long, value_name = "N", default_value_t = 730,
        value_parser = clap::value_parser!(u16).range(1..=36_500))]
    days: u16,
    /// The CA's private key [default: [tls] ca_file, ending in .key]
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    ca_key: Option<PathBuf>,
    /// Keep the files in this directory, instead of at the paths in [tls]
    #[arg(long, value_name = "DIR", value_parser = values::path())]
    out: Option<PathBuf>,
    /// One step of replacing the CA without downtime
    #[arg(long, value_name = "STEP", conflicts_with_all = ["id", "client", "renew", "ca_key"])]
    rotate_ca: Option<Step>,
}

pub fn run(arguments: &CertsArguments) -> Result<i32, Failure> {
    let path = serve::config_path(arguments.config.clone())?;
    let file = ClusterConfig::load(&path)?;
    file.check_not_placeholder()?;
    let layout = Layout::new(&file, arguments)?;
    let _lock = files::lock(layout.directory())?;
    if let Some(step) = arguments.rotate_ca {
        return rotation::run(step, &layout, arguments.days).map(|()| exit::OK);
    }
    let unusable = complete(&layout, arguments)?;
    if file.tls.is_none() {
        output::confirm(&format!(
            "To turn TLS on, add this line to the end of {}:",
            path.display()
        ));
        output::confirm("  [tls]");
    }
    if unusable.is_empty() {
        return Ok(exit::OK);
    }
    let text = format!("unusable certificates were kept; to replace them, add --renew {unusable}");
    Err(Failure::new(exit::FALSE, text))
}

/// Issues what is missing or is to be renewed. Returns the options that select the unusable ones.
fn complete(layout: &Layout, arguments: &CertsArguments) -> Result<String, Failure> {
    let renews_servers = !arguments.id.is_empty() || arguments.client.is_empty();
    let is_due = |holder: &&Holder| {
        let is_selected = renews_servers || matches!(holder.role, Role::Client(_));
        holder.is_missing() || (arguments.renew && is_selected)
    };
    let (due, kept): (Vec<&Holder>, Vec<&Holder>) = layout.holders.iter().partition(is_due);
    if files::exists(&layout.ca_file) {
        authority::report(layout)?;
    } else {
        let renews_all_servers = arguments.renew && renews_servers && layout.other_files.is_empty();
        authority::create(layout, arguments.days, renews_all_servers)?;
    }
    let unusable = kept.iter().filter(|holder| !holders::report(holder, layout));
    let options: Vec<String> = unusable.map(|holder| holder.role.option()).collect();
    if !due.is_empty() {
        let ca = Ca::open(layout, &layout.ca_key)?;
        due.iter().try_for_each(|holder| holders::issue(holder, &ca, arguments.days))?;
        print_destinations(layout, &due);
    }
    Ok(options.join(" "))
}

fn print_destinations(layout: &Layout, issued: &[&Holder]) {
    output::confirm("Copy these files; a server that is running notices them:");
    for Holder { role, cert_file, key_file } in issued {
        let [ca, cert, key] = [&layout.ca_file, cert_file, key_file].map(|path| path.display());
        let host = match role {
            Role::Server { host, .. } => format!(" on {host}"),
            Role::Client(_) => String::new(),
        };
        output::confirm(&format!("  to {role}{host}: {ca} {cert} {key}"));
    }
    output::confirm(&format!("  to every client: {}", layout.ca_file.display()));
    output::confirm(&format!(
        "Keep {} secret: no server needs it, and whoever has it can pose as any of them.",
        layout.ca_key.display()
    ));
}
