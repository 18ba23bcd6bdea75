//! Checks or issues the certificate of one server or client.

use std::sync::Arc;

use crate::transport::tls::{self, Settings, TlsCredentials, TlsError, issue, pem};
use rustls::RootCertStore;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};

use super::authority::{self, Ca};
use super::certificate::Certificate;
use super::files;
use super::layout::{self, Holder, Layout, Role};
use crate::cli::exit::{CONFIG, Failure};
use crate::cli::output;
use crate::cli::temp_file::{self, TempFile};

/// Writes a new certificate and key, in place of any that exist.
pub fn issue(holder: &Holder, ca: &Ca, days: u16) -> Result<(), Failure> {
    let Holder { role, cert_file, key_file } = holder;
    let failed = |why: String| {
        let ca = authority::describe(&ca.certificate);
        Failure::new(CONFIG, format!("cannot issue a certificate for {role} with {ca}: {why}"))
    };
    if ca.certificate.has_expired() {
        return Err(failed("replace it with --rotate-ca".to_owned()));
    }
    let mut validity = issue::days(days);
    validity.end = validity.end.min(ca.certificate.info.not_after);
    let issued = match role {
        Role::Server { name, hosts, .. } => {
            // Names that an earlier --host added must survive a renewal.
            let old = Certificate::read_all(cert_file).into_iter().flatten().next();
            let old = old.filter(|old| old.info.peer.as_ref().is_none_or(|it| it == name));
            let hosts = layout::merge(hosts, &old.map(|old| old.hosts).unwrap_or_default());
            ca.authority.issue_server(name, &hosts, validity)
        }
        Role::Client(name) => ca.authority.issue_client(name, validity),
    };
    let issued = issued.map_err(|error| failed(error.to_string()))?;
    let new = Certificate::parse(&issued.certificate).expect("a new certificate is well formed");
    // A CA from elsewhere may forbid these names.
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates([ca.certificate.der.clone()]);
    verify_as_client(std::slice::from_ref(&new), roots).map_err(failed)?;
    let key = TempFile::private(key_file, &issued.key)?;
    temp_file::publish([key, TempFile::public(cert_file, &issued.certificate)?])?;
    let cert_file = cert_file.display();
    let key_file = key_file.display();
    output::confirm(&format!("wrote {cert_file} and {key_file}: {}", describe(role, &new)));
    Ok(())
}

/// Prints the state of an existing certificate, and returns whether it is usable.
pub fn report(holder: &Holder, layout: &Layout) -> bool {
    let result = check(holder, layout);
    let kept = |it| format!("kept {}: {}", holder.cert_file.display(), describe(&holder.role, it));
    output::confirm(&match &result {
        Ok(it) if it.expires_soon() => {
            format!(
                "{}; renew it with `raft-server certs --renew {}`",
                kept(it),
                holder.role.option()
            )
        }
        Ok(it) => kept(it),
        Err(error) => format!("UNUSABLE {error}"),
    });
    result.is_ok()
}

/// The key is checked only if it is here, because it may have been moved to its host.
fn check(holder: &Holder, layout: &Layout) -> Result<Certificate, TlsError> {
    let Holder { role, cert_file, key_file } = holder;
    let problem = |text: String| TlsError::new(cert_file, text);
    let mut chain = Certificate::read_all(cert_file)?;
    let has_key = files::exists(key_file);
    match role {
        Role::Server { name, .. } if has_key => {
            let mut settings = Settings::new(name.clone(), &layout.ca_file, cert_file, key_file);
            settings.is_for_peers = layout.is_for_peers;
            TlsCredentials::load(settings)?;
        }
        Role::Server { name, .. } if chain[0].info.peer.as_ref() != Some(name) => {
            return Err(problem(format!("the certificate does not have the name {name}")));
        }
        _ => {
            tls::client_config(&layout.ca_file, has_key.then_some((cert_file, key_file)))?;
            verify_as_client(&chain, pem::authorities(&layout.ca_file)?).map_err(problem)?;
        }
    }
    if let Role::Server { hosts, .. } = role
        && let Some(host) = hosts.iter().find(|host| !covers(&chain[0], host))
    {
        return Err(problem(format!("the certificate is not for the host {host}")));
    }
    Ok(chain.swap_remove(0))
}

fn covers(certificate: &Certificate, host: &str) -> bool {
    let by_wildcard = || {
        let parsed = ParsedCertificate::try_from(&certificate.der).ok()?;
        rustls::client::verify_server_name(&parsed, &ServerName::try_from(host).ok()?).ok()
    };
    certificate.hosts.iter().any(|it| it == host) || by_wildcard().is_some()
}

fn verify_as_client(chain: &[Certificate], roots: RootCertStore) -> Result<(), String> {
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), tls::provider());
    let verifier = builder.build().map_err(|error| error.to_string())?;
    let intermediates: Vec<_> = chain[1..].iter().map(|it| it.der.clone()).collect();
    let result = verifier.verify_client_cert(&chain[0].der, &intermediates, UnixTime::now());
    result.map(drop).map_err(|error| tls::explain(&error))
}

fn describe(role: &Role, certificate: &Certificate) -> String {
    match certificate.hosts.join(" ").as_str() {
        "" => format!("{role}, {}", certificate.expiry()),
        hosts => format!("{role} ({hosts}), {}", certificate.expiry()),
    }
}
