//! Reads the socket of a client whose connection waits. The connection
//! [decides](crate::node::client::Connection::intake) whether it takes the input.
//!
//! These reads do not block, and are made under the connection's lock while its driver does not
//! read. Any thread may therefore make them, and the bytes stay in order.

use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::connection::read_ahead::Intake;
use crate::node::client::Client;

/// The reads in one call, after which other clients get a turn.
const READS_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadAheadStatus {
    /// There is nothing to do until the driver is woken.
    Idle,
    /// The socket is empty. Call again when it has input.
    Drained,
    /// Some input was read. Call again soon.
    More,
    /// The socket has input that the connection does not take yet. Call again at this time.
    Postponed(Instant),
}

impl Client {
    /// Reads what a waiting connection takes. `scratch` holds one read. After an error, the caller
    /// must report that the socket has failed.
    pub fn read_ahead(&self, scratch: &mut [u8], now: Instant) -> io::Result<ReadAheadStatus> {
        for reads in 0..READS_MAX {
            match self.read_ahead_once(scratch, now)? {
                ReadAheadStatus::More => {}
                status if reads == 0 => return Ok(status),
                _ => break,
            }
        }
        Ok(ReadAheadStatus::More)
    }

    fn read_ahead_once(&self, scratch: &mut [u8], now: Instant) -> io::Result<ReadAheadStatus> {
        self.with_connection_and_stall(|connection, full_since| {
            if !connection.has_reason_to_read_ahead(full_since.is_some()) {
                return Ok(ReadAheadStatus::Idle);
            }
            if !self.socket.has_input() {
                return Ok(ReadAheadStatus::Drained);
            }
            match connection.intake(scratch.len(), full_since, now) {
                Intake::Read => {}
                Intake::Wait => return Ok(ReadAheadStatus::Idle),
                Intake::WaitUntil(time) => return Ok(ReadAheadStatus::Postponed(time)),
                Intake::Abort => return Err(ErrorKind::OutOfMemory.into()),
            }
            let mut chunk = Vec::new();
            match self.socket.receive_nonblocking(&mut chunk, scratch) {
                Ok(bytes) => {
                    self.stats.input_bytes.fetch_add(bytes as u64, Relaxed);
                    connection.keep_input(chunk, now);
                    Ok(ReadAheadStatus::More)
                }
                Err(error) => match error.kind() {
                    ErrorKind::Interrupted => Ok(ReadAheadStatus::More),
                    ErrorKind::WouldBlock => Ok(ReadAheadStatus::Drained),
                    _ => Err(error),
                },
            }
        })
    }
}
