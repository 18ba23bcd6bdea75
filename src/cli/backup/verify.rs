//! Reads a backup from start to end with little memory, and verifies it on the way.

use crate::kv::rdb::Record;
use crate::kv::snapshot::{Verified, Verifier};
use crate::storage::snapshot::Reader;
use crate::storage::state_file::{self, StateFileError};

use super::spool::Spool;

/// Checks every checksum and record, and the state against the header.
pub fn verify(backup: &Spool) -> Result<(), StateFileError> {
    Records::new(backup, false)?.next_record().map(drop)
}

/// The keys of a backup, by database and then in key order.
pub struct Records<'a> {
    reader: Reader<&'a Spool>,
    /// `None` at the end.
    verifier: Option<Verifier>,
    decoded: std::vec::IntoIter<Record>,
    /// At the end, the code of the function libraries.
    pub libraries: std::vec::IntoIter<Vec<u8>>,
}

impl<'a> Records<'a> {
    pub fn of(backup: &'a Spool) -> Result<Records<'a>, StateFileError> {
        Records::new(backup, true)
    }

    fn new(backup: &'a Spool, wants_records: bool) -> Result<Records<'a>, StateFileError> {
        let verifier = Some(Verifier::new(wants_records));
        let decoded = Default::default();
        let libraries = Default::default();
        Ok(Records { reader: backup.reader()?, verifier, decoded, libraries })
    }

    /// Returns `None` at the end. Only then has the backup been verified.
    pub fn next_record(&mut self) -> Result<Option<Record>, StateFileError> {
        let id = self.reader.header().id;
        let invalid = |source| StateFileError::State { id, source };
        while self.decoded.len() == 0
            && let Some(verifier) = &mut self.verifier
        {
            if let Some(item) = self.reader.next_item()? {
                self.decoded = verifier.item(item).map_err(invalid)?.into_iter();
            } else if let Some(verifier) = self.verifier.take() {
                let state = verifier.finish().map_err(invalid)?;
                self.check_header(&state)?;
                self.libraries = state.libraries.into_iter();
            }
        }
        Ok(self.decoded.next())
    }

    fn check_header(&self, state: &Verified) -> Result<(), StateFileError> {
        let header = self.reader.header();
        state_file::check_header(header, state.applied_index, state.clock_ms, state.state_hash)?;
        let differs = StateFileError::Differs { id: header.id, what: "the key count" };
        if state.keys == header.keys { Ok(()) } else { Err(differs) }
    }
}
