//! The receiver's side: collects the fragments of a command in the memory that it will keep.

use std::fmt;

use byteview::{Builder, ByteView};

use super::{Fragment, sole_command};
use crate::config::limits::COMMAND_BYTES_MAX;
use crate::server::gateway::message::MessageBatch;

/// The command whose fragments are arriving on one connection.
#[derive(Default)]
pub(in crate::transport) struct Reassembly {
    command: Option<Builder>,
    received_bytes: usize,
}

impl Reassembly {
    /// Returns `false` if no correct server sends this fragment now.
    pub(in crate::transport) fn add(&mut self, fragment: &Fragment<'_>) -> bool {
        let &Fragment { total_bytes, offset, bytes } = fragment;
        if offset == 0 {
            *self = Reassembly::default();
            if total_bytes == 0 || total_bytes > COMMAND_BYTES_MAX {
                return total_bytes == 0 && bytes.is_empty();
            }
            self.command = Some(ByteView::builder(total_bytes));
        }
        let Some(command) = &mut self.command else { return false };
        let is_next = total_bytes == command.len() && offset == self.received_bytes;
        if !is_next || bytes.len() > total_bytes - offset {
            return false;
        }
        self.received_bytes += bytes.len();
        command[offset..self.received_bytes].copy_from_slice(bytes);
        true
    }

    /// Puts a command that has just become complete into `frame`. Returns `false` if the frame has
    /// no place for it.
    pub(in crate::transport) fn complete(&mut self, frame: &mut MessageBatch) -> bool {
        let Some(command) = self.command.take_if(|it| it.len() == self.received_bytes) else {
            return true;
        };
        let place = sole_command(frame).filter(|place| place.is_empty());
        place.map(|place| place.0 = command.freeze()).is_some()
    }
}

impl fmt::Debug for Reassembly {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = formatter.debug_struct("Reassembly");
        fields.field("received_bytes", &self.received_bytes).finish_non_exhaustive()
    }
}
