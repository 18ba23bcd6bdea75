//! Follows the reply to each pop of a [`Connection`], until its client has received it or cannot.
//!
//! The protocol has no acknowledgement, so a reply counts as *received* once both of these hold:
//!
//! 1. The client's host has acknowledged it over TCP. A successful write proves nothing, because
//!    the server's host may fail with the bytes in its buffer.
//! 2. The client has sent another request, has closed the connection, or has been silent for a
//!    while. Until then it may still drop the job: Celery does so if the server fails before the
//!    worker has recorded the job there.
//!
//! [`server::redelivery`](crate::server::redelivery) explains what becomes of the elements.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::SharedLedger;
use crate::kv::cluster::since;
use crate::kv::reply::Reply;
use crate::kv::request::{PopHold, Statement};
use crate::node::client::connection::Connection;
use crate::server::gateway::Slot;
use crate::server::redelivery::HELD_MS_MAX;

/// Longer than TCP delays an acknowledgement.
const STALL_MIN: Duration = Duration::from_millis(250);

/// A check of the acknowledgements takes four system calls. So within this time of the last one, a
/// busy worker's next request causes another only if that covers several pops.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
const POPS_PER_EARLY_CHECK: usize = 3;

#[derive(Default)]
pub struct Pops {
    /// `None` unless `redeliver_pops` is set.
    pub ledger: Option<Arc<SharedLedger>>,
    /// In the order of their slots, so no pop is at a later stage than the one before it.
    pub in_transit: VecDeque<Pop>,
    /// The bytes that the socket has taken while a pop was in transit.
    sent_bytes: u64,
    /// Input has arrived since the reply in this slot was encoded.
    followed_by_input: Option<Slot>,
    /// While a pop waits for its acknowledgement: the acknowledged bytes, and when they last grew.
    progress: Option<(u64, Instant)>,
    checked_at: Option<Instant>,
    /// At the last check, the acknowledged bytes had not grown for [`STALL_MIN`].
    is_stalled: bool,
    socket_error: Option<SocketError>,
    /// When the driver let go of the connection.
    closed_at: Option<Instant>,
}

pub struct Pop {
    number: u64,
    slot: Slot,
    stage: Stage,
}

/// How far a reply has come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Pending,
    /// It ends before this position in the output.
    Encoded(u64),
    /// It ends within this many `sent_bytes`.
    Sent(u64),
    Acknowledged(Instant),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SocketError {
    /// The client has closed the connection with a reset. Jedis and some proxies always do, so this
    /// must count as an orderly close, or they would get the same element again and again.
    ClosedByReset,
    /// Any other error, such as the reset with which a closed socket answers a reply.
    Failed,
}

/// How much of the output has reached the client's host.
#[derive(Clone, Copy)]
pub enum Transmission {
    /// This many of the bytes that [`Connection::sent_bytes_to_check`] counts.
    Acknowledged(u64),
    /// The TCP connection no longer exists, and its errors have been reported.
    Ended,
}

impl Connection {
    /// Call it for a request that pops. Returns what its entry must carry, or its refusal.
    pub fn begin_pop(
        &mut self,
        slot: Slot,
        statements: &[Statement],
    ) -> Result<Option<PopHold>, Reply> {
        self.abandon_pop(slot); // an earlier attempt of a blocking pop, which has found nothing
        let Some(ledger) = &self.ext.redelivery.ledger else { return Ok(None) };
        let has_version = ledger.log_had_version || self.settings.version() >= since::REDELIVERY;
        if !has_version || self.replies.is_silent(slot) {
            return Ok(None);
        }
        let (mut pops, bytes_max) = (ledger.pops.lock(), ledger.bytes_max);
        if pops.in_transit_bytes() >= bytes_max {
            return Err(Reply::error(&format!(
                "OOM the pops whose replies this server's clients have not read take {bytes_max} \
                 bytes (redis.redeliver_pops); nothing was executed, send shorter pipelines"
            )));
        }
        let hold = pops.begin(self.id, statements);
        self.ext.redelivery.in_transit.push_back(Pop {
            number: hold.number,
            slot,
            stage: Stage::Pending,
        });
        Ok(Some(hold))
    }

    /// The request in `slot`, which may be a pop, gets this reply.
    pub fn observe_pop_reply(&mut self, slot: Slot, reply: &Reply) {
        if matches!(reply, Reply::Error(_) | Reply::Nothing | Reply::NullList) {
            self.abandon_pop(slot);
        }
    }

    fn abandon_pop(&mut self, slot: Slot) {
        let Pops { ledger: Some(ledger), in_transit, .. } = &mut self.ext.redelivery else {
            return;
        };
        let position = in_transit.binary_search_by_key(&slot, |pop| pop.slot);
        if let Some(pop) = position.ok().and_then(|at| in_transit.remove(at)) {
            ledger.pops.lock().abandon(pop.number);
        }
    }

    /// The socket has taken `bytes` of the output.
    pub fn observe_pops_sent(&mut self, bytes: usize) {
        let Pops { in_transit, sent_bytes, .. } = &mut self.ext.redelivery;
        *sent_bytes += bytes as u64;
        let unsent = self.replies.output.unsent_positions();
        let first_pending = in_transit.partition_point(|pop| pop.stage != Stage::Pending);
        let pending = in_transit.range_mut(first_pending..);
        for pop in pending.take_while(|pop| self.replies.has_encoded(pop.slot)) {
            pop.stage = Stage::Encoded(unsent.end);
        }
        let first_unsent = in_transit.partition_point(Pop::is_sent);
        for pop in in_transit.range_mut(first_unsent..) {
            match pop.stage {
                Stage::Encoded(end) if end <= unsent.start => pop.stage = Stage::Sent(*sent_bytes),
                _ => break,
            }
        }
    }

    /// The client has sent more input.
    pub fn observe_input_after_pops(&mut self) {
        let Pops { in_transit, followed_by_input, .. } = &mut self.ext.redelivery;
        let encoded = in_transit.partition_point(|pop| self.replies.has_encoded(pop.slot));
        *followed_by_input = encoded.checked_sub(1).map(|last| in_transit[last].slot);
    }

    /// Call it with every error that is taken from the socket, before `abort`.
    pub fn observe_socket_error(&mut self, kind: ErrorKind) {
        let is_close = kind == ErrorKind::ConnectionReset && !self.is_closed();
        let error = if is_close { SocketError::ClosedByReset } else { SocketError::Failed };
        self.ext.redelivery.socket_error.get_or_insert(error);
    }

    pub fn has_pops_in_transit(&self) -> bool {
        !self.ext.redelivery.in_transit.is_empty()
    }

    /// Whether enough pops lack only their TCP acknowledgement. The settler checks the others.
    pub fn is_pop_check_due(&self) -> bool {
        let now = self.replies.meter.now();
        let is_early = self.ext.redelivery.checked_at.is_some_and(|at| now < at + CHECK_INTERVAL);
        let needed =
            self.ext.redelivery.in_transit.get(if is_early { POPS_PER_EARLY_CHECK - 1 } else { 0 });
        needed.is_some_and(|pop| {
            pop.is_sent() && Some(pop.slot) <= self.ext.redelivery.followed_by_input
        })
    }

    /// The number of bytes sent, if a pop waits for its acknowledgement.
    pub fn sent_bytes_to_check(&self) -> Option<u64> {
        let oldest =
            self.ext.redelivery.in_transit.get(self.ext.redelivery.acknowledged_count())?;
        oldest.is_sent().then_some(self.ext.redelivery.sent_bytes)
    }

    pub fn observe_transmission(&mut self, transmission: Transmission, now: Instant) {
        let pops = &mut self.ext.redelivery;
        pops.checked_at = Some(now);
        let acknowledged_bytes = match transmission {
            Transmission::Acknowledged(bytes) => bytes,
            Transmission::Ended if pops.has_lost_output() => {
                return pops.abandon_from(pops.acknowledged_count());
            }
            Transmission::Ended => pops.sent_bytes,
        };
        let first = pops.acknowledged_count();
        for pop in pops.in_transit.range_mut(first..) {
            match pop.stage {
                Stage::Sent(end) if end <= acknowledged_bytes => {
                    pop.stage = Stage::Acknowledged(now);
                }
                _ => break,
            }
        }
        let unchanged = pops.progress.filter(|(bytes, _)| *bytes >= acknowledged_bytes);
        pops.is_stalled = unchanged.is_some_and(|(_, since)| now >= since + STALL_MIN);
        self.ext.redelivery.progress =
            self.sent_bytes_to_check().map(|_| unchanged.unwrap_or((acknowledged_bytes, now)));
    }

    /// Reports the pops that count as received. Silence counts for those that were acknowledged
    /// before `silent_since`.
    pub fn report_received_pops(&mut self, silent_since: Option<Instant>) {
        let pops = &mut self.ext.redelivery;
        let Some(ledger) = &pops.ledger else { return };
        let is_received = |pop: &mut Pop| {
            let Stage::Acknowledged(at) = pop.stage else { return false };
            Some(pop.slot) <= pops.followed_by_input
                || pops.closed_at.is_some()
                || Some(at) <= silent_since
        };
        while let Some(pop) = pops.in_transit.pop_front_if(is_received) {
            ledger.pops.lock().mark_received(pop.number);
        }
        pops.in_transit.shrink_to(4 * (pops.in_transit.len() + 1));
    }

    /// The driver is done with the connection. Unless the server `is_serving`, the client has
    /// probably closed it after an error, and may have dropped its last job.
    pub fn close_pops(&mut self, is_serving: bool, now: Instant) {
        let pops = &mut self.ext.redelivery;
        pops.closed_at = Some(now);
        let may_be_received =
            |pop: &Pop| pop.is_sent() && (is_serving || Some(pop.slot) <= pops.followed_by_input);
        let kept = pops.in_transit.partition_point(may_be_received);
        pops.abandon_from(kept);
    }

    pub fn are_pops_closed(&self) -> bool {
        self.ext.redelivery.closed_at.is_some()
    }

    /// Stops waiting for the acknowledgements on a connection that was closed long ago.
    pub fn abandon_overdue_pops(&mut self, now: Instant) {
        if self
            .ext
            .redelivery
            .closed_at
            .is_some_and(|at| now > at + Duration::from_millis(HELD_MS_MAX))
        {
            self.ext.redelivery.abandon_from(0);
        }
    }
}

impl Pops {
    pub fn new(ledger: Option<Arc<SharedLedger>>) -> Pops {
        Pops { ledger, ..Pops::default() }
    }

    pub fn is_enabled(&self) -> bool {
        self.ledger.is_some()
    }

    /// Whether a connection that has ended has lost what was not seen to be acknowledged.
    fn has_lost_output(&self) -> bool {
        self.socket_error.is_some_and(|error| error == SocketError::Failed || self.is_stalled)
    }

    fn acknowledged_count(&self) -> usize {
        self.in_transit.partition_point(|pop| matches!(pop.stage, Stage::Acknowledged(_)))
    }

    fn abandon_from(&mut self, first: usize) {
        let Some(ledger) = &self.ledger else { return };
        let mut ledger = ledger.pops.lock();
        self.in_transit.drain(first..).for_each(|pop| ledger.abandon(pop.number));
    }
}

impl Pop {
    fn is_sent(&self) -> bool {
        matches!(self.stage, Stage::Sent(_) | Stage::Acknowledged(_))
    }
}
