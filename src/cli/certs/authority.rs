//! Creates the CA, or opens the one whose key is at hand.

use std::cmp::Reverse;
use std::path::Path;

use crate::transport::tls::issue::{self, Authority, IssueError};
use crate::transport::tls::{TlsError, pem};

use super::certificate::Certificate;
use super::files;
use super::layout::Layout;
use crate::cli::exit::{CONFIG, FAILED, Failure};
use crate::cli::output;
use crate::cli::temp_file::{self, TempFile};

/// Long, because replacing a CA involves every client.
const CA_DAYS_MIN: u16 = 3650;

pub struct Ca {
    pub authority: Authority,
    pub certificate: Certificate,
}

impl Ca {
    /// A new CA that outlasts certificates of this many days. Nothing is written.
    pub fn generate(layout: &Layout, days: u16) -> Result<Ca, Failure> {
        let authority = Authority::new(&layout.cluster, issue::days(days.max(CA_DAYS_MIN)))
            .map_err(|error| Failure::new(FAILED, format!("cannot create a CA: {error}")))?;
        let certificate = Certificate::parse(&authority.own().certificate);
        Ok(Ca { authority, certificate: certificate.expect("a new certificate is well formed") })
    }

    /// The CA in the CA file that this key belongs to.
    pub fn open(layout: &Layout, key_file: &Path) -> Result<Ca, Failure> {
        if !files::exists(key_file) {
            let text = "the CA's key is not there; run this where it is kept, or use --ca-key";
            return Err(TlsError::new(key_file, text).into());
        }
        pem::key(key_file)?; // for its description of an unusable file
        let key = pem::text(key_file)?;
        let mut trusted = Certificate::read_all(&layout.ca_file)?;
        // A CA that was extended has several certificates for one key.
        trusted.sort_by_key(|certificate| Reverse(certificate.info.not_after));
        for certificate in trusted {
            match Authority::from_pem(&certificate.pem, &key) {
                Ok(authority) => return Ok(Ca { authority, certificate }),
                Err(IssueError::OtherKey) => {}
                Err(error) => return Err(TlsError::new(key_file, error.to_string()).into()),
            }
        }
        let text = format!("it is not the key of any CA in {}", layout.ca_file.display());
        Err(TlsError::new(key_file, text).into())
    }
}

/// Writes a new CA. The certificates of an earlier one would become useless, so with any of them
/// present, `renews_all_servers` must hold.
pub fn create(layout: &Layout, days: u16, renews_all_servers: bool) -> Result<(), Failure> {
    let ca_file = layout.ca_file.display();
    let ca_key = layout.ca_key.display();
    if files::exists(&layout.ca_key) {
        let text = format!("{ca_key} exists, but not {ca_file}: restore it, or move the key away");
        return Err(Failure::new(CONFIG, text));
    }
    let selected = layout.holders.iter().flat_map(|it| [&it.cert_file, &it.key_file]);
    let existing = selected.chain(&layout.other_files).find(|path| files::exists(path));
    if let Some(path) = existing.filter(|_| !renews_all_servers) {
        let text = format!(
            "{} exists, but {ca_file} is missing: restore it, or start again with a new CA by \
             renewing all servers, with --renew alone",
            path.display()
        );
        return Err(Failure::new(CONFIG, text));
    }
    let Ca { authority, certificate } = Ca::generate(layout, days)?;
    let key = TempFile::private(&layout.ca_key, &authority.own().key)?;
    temp_file::publish([key, TempFile::public(&layout.ca_file, &certificate.pem)?])?;
    output::confirm(&format!("wrote {ca_file} and {ca_key}: {}", describe(&certificate)));
    Ok(())
}

/// Lists the trusted CAs. Fails if all have expired.
pub fn report(layout: &Layout) -> Result<(), Failure> {
    let trusted = Certificate::read_all(&layout.ca_file)?;
    for certificate in &trusted {
        output::confirm(&format!("kept {}: {}", layout.ca_file.display(), describe(certificate)));
    }
    if trusted.iter().all(Certificate::has_expired) {
        let text = "the CA has expired; replace it with --rotate-ca add, switch and finish";
        return Err(TlsError::new(&layout.ca_file, text).into());
    }
    Ok(())
}

pub fn describe(certificate: &Certificate) -> String {
    format!("CA \"{}\", {}", certificate.info.subject, certificate.expiry())
}
