//! How the command line names a server.

use crate::config::naming;
use crate::config::parse_server_id;
use crate::protocol::introspect::{MemberReport, MembersReport};

use super::view::names;
use crate::cli::exit::{FALSE, Failure};

/// `2` is whichever server has place 2. `n2`, `n1002` and `1002` are exactly one server, so a
/// command that is meant for a lost server cannot hit its replacement.
#[derive(Clone, Copy, Debug)]
pub struct Name {
    pub id: u32,
    pub is_exact: bool,
}

impl Name {
    pub fn parse(text: &str) -> Result<Name, String> {
        let id = parse_server_id(text)?;
        let is_exact = text.trim().starts_with(['n', 'N']) || naming::generation(id) > 0;
        Ok(Name { id, is_exact })
    }

    pub fn place(self) -> u32 {
        naming::place(self.id)
    }

    pub fn find(self, report: &MembersReport) -> Result<&MemberReport, Failure> {
        let found = if self.is_exact { report.member(self.id) } else { report.occupant(self.id) };
        found.ok_or_else(|| {
            let id = self.id;
            let all = names(report.members.iter());
            Failure::new(FALSE, format!("there is no member {id}; the members are {all}"))
        })
    }

    /// The server that has taken the place of exactly this one.
    pub fn successor(self, report: &MembersReport) -> Option<&MemberReport> {
        report.occupant(self.place()).filter(|it| self.is_exact && it.id > self.id)
    }

    /// The last server of this place, if it is vacant. The roster has no record of a server that
    /// was removed below cluster version 6, so any place that `is_listed` in the file counts.
    pub fn former(self, report: &MembersReport, is_listed: bool) -> Option<u32> {
        let recorded = report.removed.iter().copied().find(|it| naming::place(*it) == self.place());
        let is_vacant = report.occupant(self.place()).is_none();
        recorded.or((is_listed && is_vacant).then_some(self.place())).filter(|it| *it >= self.id)
    }
}
