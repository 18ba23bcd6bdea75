//! An established TLS connection that one thread can read while another writes.
//!
//! `rustls` has one state for both directions. It is locked here only to encrypt or decrypt, never
//! during a socket call, so a blocked read does not delay a write. The caller passes that call as a
//! closure, and so decides whether it blocks.

use std::collections::VecDeque;
use std::io::{self, BufRead, ErrorKind, Read, Write};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize};

use rustls::Connection;

use super::explain;
use crate::locks::Mutex;

/// The most that is encrypted ahead of what the socket has accepted.
const CHUNK_BYTES: usize = 32 * 1024;

/// An empty buffer that is larger than this is freed, so that an idle connection is small.
const IDLE_BUFFER_BYTES: usize = 1024;

/// The buffer that `rustls` always keeps for an incomplete record. A longer record makes it grow.
const FIXED_BUFFER_BYTES: usize = 4096;

/// The TLS state of one socket.
pub struct Encryption {
    /// Locked after `input` or `output`.
    connection: Mutex<Connection>,
    input: Mutex<Input>,
    output: Mutex<Output>,
    /// What `input` and `output` hold, for threads that cannot wait for those locks.
    has_input: AtomicBool,
    input_bytes: AtomicUsize,
    output_bytes: AtomicUsize,
    /// `close` has been called. Used only while `connection` is locked.
    is_closed: AtomicBool,
    /// A KeyUpdate waits for the write in progress.
    needs_key_update: AtomicBool,
}

#[derive(Default)]
struct Input {
    /// Decrypted, and not yet read.
    plaintext: VecDeque<u8>,
    /// About how much `rustls` has taken of an incomplete record.
    incomplete_bytes: usize,
    /// What follows `plaintext`: the end of the input, or an error.
    end: Option<Result<(), rustls::Error>>,
    /// The last read made no socket call, or that filled its buffer. The socket may hold more.
    may_have_more: bool,
}

#[derive(Default)]
struct Output {
    /// Encrypted, and not yet in the socket.
    ciphertext: Vec<u8>,
    /// How many of the caller's next bytes have been encrypted already.
    encrypted_bytes: usize,
}

impl Encryption {
    /// Takes over a connection after its handshake, with any data that came along with that.
    pub fn new(connection: impl Into<Connection>) -> Encryption {
        let mut connection = connection.into();
        let mut input = Input::default();
        connection.set_buffer_limit(None);
        input.take_plaintext(&mut connection);
        Encryption {
            has_input: AtomicBool::new(input.is_readable()),
            connection: Mutex::new(connection),
            input: Mutex::new(input),
            output: Mutex::default(),
            input_bytes: AtomicUsize::new(0),
            output_bytes: AtomicUsize::new(0),
            is_closed: AtomicBool::new(false),
            needs_key_update: AtomicBool::new(false),
        }
    }

    /// Reads like a socket, with at most one call of `receive`. If that brought only part of a
    /// record, the error is `Interrupted`, so that the caller can check its deadline.
    ///
    /// The input ends with `close_notify` or with the socket's own end. Requests and frames show
    /// where they end, so a truncated one is noticed either way.
    pub fn read(
        &self,
        buffer: &mut [u8],
        receive: impl FnOnce(&mut [u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let mut input = self.input.lock();
        input.may_have_more = true;
        if !input.is_readable() && !buffer.is_empty() {
            self.has_input.store(false, Relaxed);
            let bytes = receive(buffer)?;
            input.may_have_more = bytes == buffer.len();
            let mut connection = self.connection.lock();
            // After it has sent close_notify, `rustls` fails a debug assertion on an invalid
            // record.
            if bytes == 0 || !self.is_closed.load(Relaxed) {
                input.decrypt(&mut connection, &buffer[..bytes]);
            }
        }
        let result = input.read(buffer);
        self.has_input.store(input.is_readable() || input.may_have_more, Relaxed);
        self.input_bytes.store(input.incomplete_bytes + input.plaintext.len(), Relaxed);
        result
    }

    /// Whether `read` may have more to return even if nothing further arrives. A short read does
    /// not rule that out.
    pub fn has_input(&self) -> bool {
        self.has_input.load(Relaxed)
    }

    /// About how much has been received and not read, or encrypted and not sent.
    pub fn buffered_bytes(&self) -> usize {
        self.input_bytes.load(Relaxed) + self.output_bytes.load(Relaxed)
    }

    /// Writes like a socket. Bytes count as written once all their ciphertext is in the socket.
    /// Some of the others may be encrypted already, so the next call must start with them.
    pub fn write(
        &self,
        bytes: &[u8],
        mut send: impl FnMut(&[u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let written = self.write_records(bytes, &mut send);
        if self.needs_key_update.load(SeqCst) {
            self.update_keys(send)?;
        }
        written
    }

    fn write_records(
        &self,
        bytes: &[u8],
        mut send: impl FnMut(&[u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let mut output = self.output.lock();
        let mut written = 0;
        while written < bytes.len() {
            let rest = &bytes[written..];
            if output.encrypted_bytes == 0 {
                let mut connection = self.connection.lock();
                let chunk = &rest[..rest.len().min(CHUNK_BYTES)];
                connection.writer().write_all(chunk)?;
                output.take_ciphertext(&mut connection)?;
                output.encrypted_bytes = chunk.len();
            }
            let flushed = output.flush(&mut send);
            let held_bytes = if flushed.is_ok() { 0 } else { output.ciphertext.capacity() };
            self.output_bytes.store(held_bytes, Relaxed);
            if let Err(error) = flushed {
                return if written > 0 { Ok(written) } else { Err(error) };
            }
            let done = output.encrypted_bytes.min(rest.len());
            output.encrypted_bytes -= done;
            written += done;
        }
        Ok(written)
    }

    /// Tells the other side that nothing more will be written, if the socket takes that at once.
    /// Whatever arrives afterwards is discarded.
    pub fn close(&self, send: impl FnMut(&[u8]) -> io::Result<usize>) {
        let queue = |connection: &mut Connection| {
            self.is_closed.store(true, Relaxed);
            connection.send_close_notify();
        };
        let _best_effort = self.send_message(queue, send);
    }

    /// Sends a KeyUpdate, which the other side's reader does not see. TLS 1.2 has none. If a write
    /// is in progress, the writing thread sends it afterwards.
    pub fn update_keys(&self, send: impl FnMut(&[u8]) -> io::Result<usize>) -> io::Result<()> {
        self.needs_key_update.store(true, SeqCst);
        let queue = |connection: &mut Connection| {
            self.needs_key_update.store(false, SeqCst);
            drop(connection.refresh_traffic_keys());
        };
        self.send_message(queue, send)
    }

    /// Sends a message of TLS itself, unless a write is in progress. What the socket does not take
    /// goes out with the next write.
    fn send_message(
        &self,
        queue: impl FnOnce(&mut Connection),
        mut send: impl FnMut(&[u8]) -> io::Result<usize>,
    ) -> io::Result<()> {
        let Some(mut output) = self.output.try_lock() else { return Ok(()) };
        let mut connection = self.connection.lock();
        queue(&mut connection);
        output.take_ciphertext(&mut connection)?;
        drop(connection);
        match output.flush(&mut send) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            result => result,
        }
    }
}

impl Input {
    fn is_readable(&self) -> bool {
        !self.plaintext.is_empty() || self.end.is_some()
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &self.end {
            _ if !self.plaintext.is_empty() || buffer.is_empty() => {}
            Some(Ok(())) => return Ok(0),
            Some(Err(error)) => return Err(io::Error::new(ErrorKind::InvalidData, explain(error))),
            None => return Err(ErrorKind::Interrupted.into()),
        }
        let bytes = self.plaintext.read(buffer)?;
        if self.plaintext.is_empty() && self.plaintext.capacity() > IDLE_BUFFER_BYTES {
            self.plaintext = VecDeque::new();
        }
        Ok(bytes)
    }

    fn decrypt(&mut self, connection: &mut Connection, mut ciphertext: &[u8]) {
        if ciphertext.is_empty() {
            self.end = Some(Ok(()));
        }
        let may_grow = self.incomplete_bytes + ciphertext.len() > FIXED_BUFFER_BYTES;
        while !ciphertext.is_empty() && self.end.is_none() {
            match connection.read_tls(&mut ciphertext) {
                Ok(bytes) => {
                    self.incomplete_bytes += bytes;
                    self.take_plaintext(connection);
                }
                Err(error) => self.end = Some(Err(rustls::Error::General(error.to_string()))),
            }
        }
        if may_grow {
            // `rustls` shrinks its buffer only when a read begins.
            let _would_block = connection.read_tls(&mut NoInput);
        }
    }

    fn take_plaintext(&mut self, connection: &mut Connection) {
        let state = connection.process_new_packets();
        let mut reader = connection.reader();
        while let Ok(chunk @ [_, ..]) = reader.fill_buf() {
            let bytes = chunk.len();
            self.plaintext.extend(chunk);
            self.incomplete_bytes = 0;
            reader.consume(bytes);
        }
        self.end = state.map(|state| state.peer_has_closed().then_some(())).transpose();
    }
}

/// A socket on which nothing has arrived.
struct NoInput;

impl Read for NoInput {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }
}

impl Output {
    fn take_ciphertext(&mut self, connection: &mut Connection) -> io::Result<()> {
        while connection.wants_write() {
            connection.write_tls(&mut self.ciphertext)?;
        }
        Ok(())
    }

    fn flush(&mut self, send: &mut impl FnMut(&[u8]) -> io::Result<usize>) -> io::Result<()> {
        while !self.ciphertext.is_empty() {
            match send(&self.ciphertext)? {
                0 => return Err(ErrorKind::WouldBlock.into()),
                bytes => drop(self.ciphertext.drain(..bytes)),
            }
        }
        if self.ciphertext.capacity() > IDLE_BUFFER_BYTES {
            self.ciphertext = Vec::new();
        }
        Ok(())
    }
}
