//! Replaces the CA of a running cluster.
//!
//! Everybody must trust the new CA before anybody presents a certificate from it, and nobody may
//! distrust the old one while its certificates are in use. So there are three steps, and the files
//! are distributed after each. Two files record the progress:
//!
//! | after | `ca.pem` | `ca.key` | `ca-new.key` | `ca-old.pem` |
//! |---|---|---|---|---|
//! | `add` | old and new | old | new | the CAs to drop |
//! | `switch` | old and new | new | | the CAs to drop |
//! | `finish` | new | new | | |
//!
//! A step that was interrupted can be run again.

use std::path::PathBuf;

use clap::ValueEnum;

use super::authority::{self, Ca};
use super::certificate::Certificate;
use super::files;
use super::layout::{Holder, Layout};
use super::{holders, print_destinations};
use crate::cli::exit::{FAILED, Failure};
use crate::cli::output;
use crate::cli::temp_file::{self, TempFile};

#[derive(Clone, Copy, ValueEnum)]
pub enum Step {
    /// Create a new CA, and trust it beside the old one
    Add,
    /// Issue all certificates again, from the new CA
    Switch,
    /// Stop trusting the old CA
    Finish,
}

struct Rotation<'a> {
    layout: &'a Layout,
    new_key: PathBuf,
    old_file: PathBuf,
    clients: Vec<Holder>,
}

pub fn run(step: Step, layout: &Layout, days: u16) -> Result<(), Failure> {
    let new_key = layout.beside_ca("-new.key");
    let old_file = layout.beside_ca("-old.pem");
    let rotation = Rotation { layout, new_key, old_file, clients: layout.existing_clients() };
    match step {
        Step::Add => rotation.add(days),
        _ if !files::exists(&rotation.old_file) => {
            Err(Failure::new(FAILED, "no rotation is in progress: start with --rotate-ca add"))
        }
        Step::Switch => rotation.switch(days),
        Step::Finish => rotation.finish(),
    }
}

impl Rotation<'_> {
    fn add(&self, days: u16) -> Result<(), Failure> {
        let ca_file = &self.layout.ca_file;
        if !files::exists(&self.new_key) {
            if files::exists(&self.old_file) && self.switched_ca().is_ok() {
                let text = "a rotation is in progress: continue with --rotate-ca switch and finish";
                return Err(Failure::new(FAILED, text));
            }
            let trusted = Certificate::read_all(ca_file)?;
            let new = Ca::generate(self.layout, days)?;
            // The key comes last, because its presence says that this step is complete.
            temp_file::publish([
                TempFile::public(&self.old_file, &join(self.in_use(&trusted)))?,
                TempFile::public(ca_file, &(join(&trusted) + &new.certificate.pem))?,
                TempFile::private(&self.new_key, &new.authority.own().key)?,
            ])?;
        }
        let new = authority::describe(&Ca::open(self.layout, &self.new_key)?.certificate);
        let ca_file = ca_file.display();
        let new_key = self.new_key.display();
        output::confirm(&format!("{ca_file} also trusts {new}; its key is {new_key}"));
        output::confirm(&format!(
            "Copy {ca_file} to every server and client.\n\
             When all servers have logged \"certificates reloaded\", run this command with \
             --rotate-ca switch."
        ));
        Ok(())
    }

    /// The CAs to replace. The file may also hold others, such as one for a company's clients.
    fn in_use<'a>(&self, trusted: &'a [Certificate]) -> Vec<&'a Certificate> {
        let signing = Ca::open(self.layout, &self.layout.ca_key).ok().map(|ca| ca.certificate.der);
        let chains = self.layout.holders.iter().flat_map(|it| Certificate::read_all(&it.cert_file));
        let issued: Vec<Certificate> = chains.flatten().collect();
        let is_in_use = |ca: &&Certificate| {
            signing.as_ref() == Some(&ca.der) || issued.iter().any(|it| it.is_issued_by(ca))
        };
        let in_use: Vec<&Certificate> = trusted.iter().filter(is_in_use).collect();
        if in_use.is_empty() { trusted.iter().collect() } else { in_use }
    }

    fn switch(&self, days: u16) -> Result<(), Failure> {
        if files::exists(&self.new_key) {
            Ca::open(self.layout, &self.new_key)?;
            self.set_old_key_aside()?;
            temp_file::rename(&self.new_key, &self.layout.ca_key)?;
        }
        let ca = self.switched_ca()?;
        let old = Certificate::read_all(&self.old_file)?;
        let is_due = |holder: &&Holder| {
            let chain = Certificate::read_all(&holder.cert_file);
            !chain.is_ok_and(|chain| chain[0].is_issued_by(&ca.certificate))
        };
        let clients = self.clients.iter().filter(|client| depends_on(client, &old));
        let due: Vec<&Holder> = self.layout.holders.iter().filter(is_due).chain(clients).collect();
        due.iter().try_for_each(|holder| holders::issue(holder, &ca, days))?;
        print_destinations(self.layout, &due);
        output::confirm("When all use their new files, run this command with --rotate-ca finish.");
        Ok(())
    }

    /// The old CA may have other uses, so its key is never deleted.
    fn set_old_key_aside(&self) -> Result<(), Failure> {
        if !files::exists(&self.layout.ca_key) {
            return Ok(());
        }
        let mut names = (1..).map(|number| self.layout.beside_ca(&format!("-old-{number}.key")));
        let free = names.find(|name| !files::exists(name)).expect("the numbers do not end");
        temp_file::rename(&self.layout.ca_key, &free)?;
        output::confirm(&format!("moved the old CA's key to {}", free.display()));
        Ok(())
    }

    /// The new CA, once `switch` has made it the one that signs.
    fn switched_ca(&self) -> Result<Ca, Failure> {
        let ca = Ca::open(self.layout, &self.layout.ca_key)?;
        if Certificate::read_all(&self.old_file)?.iter().any(|old| old.der == ca.certificate.der) {
            let text = format!("{} is missing: run --rotate-ca add again", self.new_key.display());
            return Err(Failure::new(FAILED, text));
        }
        Ok(ca)
    }

    fn finish(&self) -> Result<(), Failure> {
        let old = Certificate::read_all(&self.old_file)?;
        let mut all = self.layout.holders.iter().chain(&self.clients);
        if files::exists(&self.new_key) || all.any(|holder| depends_on(holder, &old)) {
            let text = "the old CA is still in use: run --rotate-ca switch first";
            return Err(Failure::new(FAILED, text));
        }
        self.switched_ca()?;
        let ca_file = &self.layout.ca_file;
        let mut trusted = Certificate::read_all(ca_file)?;
        trusted.retain(|ca| old.iter().all(|old| old.der != ca.der));
        temp_file::publish([TempFile::public(ca_file, &join(&trusted))?])?;
        temp_file::remove(&self.old_file)?;
        let ca_file = ca_file.display();
        for ca in &old {
            output::confirm(&format!("removed from {ca_file}: {}", authority::describe(ca)));
        }
        output::confirm(&format!("Copy {ca_file} to every server and client."));
        Ok(())
    }
}

fn depends_on(holder: &Holder, authorities: &[Certificate]) -> bool {
    let chain = Certificate::read_all(&holder.cert_file).unwrap_or_default();
    chain.iter().any(|certificate| authorities.iter().any(|ca| certificate.is_issued_by(ca)))
}

fn join<'a>(certificates: impl IntoIterator<Item = &'a Certificate>) -> String {
    certificates.into_iter().map(|certificate| certificate.pem.as_str()).collect()
}
