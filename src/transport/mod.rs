//! Connections between servers, on blocking TCP sockets.
//!
//! Each ordered pair of servers has one connection, dialled by the sender. A sends its messages to
//! B on A's connection, and only B's handshake reply travels the other way. So each direction fails
//! and recovers independently.
//!
//! The sender uses [`dial`] to connect and complete the [`handshake`], then writes [`frame`]s to a
//! [`link`] until the connection breaks. The receiver's [`listener`] accepts the connection,
//! answers the handshake and reads the frames. With `[tls]`, all of that runs inside mutual TLS,
//! which `secure` sets up. A connection may instead carry one *inquiry* and its answer, for example
//! from a server that has no id yet.
//!
//! A large command is sent in `fragments`, between which heartbeats and other small messages pass.
//!
//! This module starts no threads; `node` runs it. It makes no Raft decisions and never retransmits
//! a lost message, because Raft and the gateway retry on their own (§5.5).

pub(crate) mod bind;
pub(crate) mod channel;
pub mod dial;
mod fragments;
pub mod frame;
pub mod handshake;
pub mod link;
pub mod listener;
mod lookup;
pub(crate) mod secure;
pub(crate) mod send_queue;
pub mod socket;
#[cfg(test)]
mod tests;
pub(crate) mod tls;
