//! Follows the reply to each pop of a connection, and collects the evidence for its
//! [`verdict`](super::verdict).

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::verdict::{Evidence, Link, Progress, Verdict, decide};
use super::{Redelivery, SharedLedger};
use crate::config::RedeliverPops;
use crate::kv::access::AclCategory;
use crate::kv::cluster::since;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, PopHold, Statement};
use crate::node::client::connection::View;
use crate::node::client::reply_queue::ReplyQueue;
use crate::protocol::{Protocol, Session};
use crate::server::gateway::Slot;
use crate::server::redelivery::HELD_MS_MAX;
use crate::transport::send_queue::SendQueue;

/// Longer than TCP delays an acknowledgement.
const STALL_MIN: Duration = Duration::from_millis(250);

/// Asking TCP takes four system calls. So within this time of a check that found everything
/// acknowledged, a busy worker causes another only if that covers several pops.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
const UNCHECKED_POPS_MAX: usize = 3;

/// With more pops in transit, any input counts as a later request. A pipeline that never pauses
/// would otherwise fill the memory for pops.
const PIPELINED_POPS_MAX: usize = 2048;

#[derive(Default)]
pub struct Pops {
    setting: RedeliverPops,
    pub(super) ledger: Arc<SharedLedger>,
    /// In the order of their slots, so no pop is at a later stage than the one before it.
    pub(super) in_transit: VecDeque<Pop>,
    /// The bytes that the socket has taken while a pop was in transit.
    sent_bytes: u64,
    /// How many of those the client may have read before it sent its last request.
    followed_bytes: u64,
    /// A request has arrived that `followed_bytes` does not reflect yet.
    pub(super) has_new_input: bool,
    /// The input that waits in the socket was sent before the last reply to a pop.
    pub(super) has_earlier_input: bool,
    /// The input had ended before that reply.
    pub(super) has_left_early: bool,
    /// When TCP last had nothing unacknowledged.
    all_acknowledged_at: Option<Instant>,
    /// At the last check, a reply had been unacknowledged for [`STALL_MIN`].
    is_stalled: bool,
    /// At the last check, the client's host did not answer.
    is_unreachable: bool,
    /// The first error that was taken from the socket.
    pub socket_error: Option<ErrorKind>,
    closing: Option<Closing>,
}

pub struct Pop {
    number: u64,
    slot: Slot,
    stage: Stage,
    /// See [`verdict`](super::verdict).
    is_strict: bool,
}

/// A client that has sent nothing since these times has received what was acknowledged before.
#[derive(Clone, Copy, Default)]
pub struct SilentSince {
    pub(super) usual: Option<Instant>,
    pub(super) strict: Option<Instant>,
    /// The system goes on sending after the process has ended, so a slow reader gets its replies.
    pub(super) is_stopping: bool,
}

/// How far a reply has come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Pending,
    /// It ends before the position `end` in the output.
    Sending {
        end: u64,
        sent_at: Instant,
    },
    /// It ends within the first `end` of the `sent_bytes`.
    Sent {
        end: u64,
        sent_at: Instant,
        acknowledged_at: Option<Instant>,
    },
}

/// The driver is done with the connection.
#[derive(Clone, Copy)]
struct Closing {
    at: Instant,
    is_outage: bool,
    is_stopping: bool,
    /// The TCP connection no longer exists, and its errors have been noted.
    has_ended: bool,
}

impl Pops {
    pub fn new(redelivery: &Redelivery) -> Pops {
        let ledger = Arc::clone(&redelivery.ledger);
        Pops { setting: redelivery.setting, ledger, ..Pops::default() }
    }

    /// Call it for a request that pops. Returns what its entry must carry, or its refusal. The pop
    /// of a client that `may_be_gone` is under the strict rule, whatever the setting.
    pub fn begin(
        &mut self,
        slot: Slot,
        statements: &[Statement],
        may_be_gone: bool,
        view: View,
    ) -> Result<Option<PopHold>, Reply> {
        let ledger = &self.ledger;
        let version = ledger.log_version.max(view.settings.version());
        let is_usual = self.setting != RedeliverPops::Never && version >= since::DISCARDED_POPS;
        let is_strict = may_be_gone
            || self.setting == RedeliverPops::InDoubt && statements.iter().any(pops_in_order);
        if !(is_usual || is_strict && version >= since::REDELIVERY)
            || view.replies.protocol(slot) == Protocol::Silence
        {
            return Ok(None);
        }
        let mut pops = ledger.pops.lock();
        let bytes = pops.in_transit_bytes();
        if !ledger.limit.allows(bytes) {
            // Many libraries drop all replies of a pipeline if one is an error.
            return match is_strict {
                false => Ok(None),
                true => Err(Reply::error(&format!(
                    "OOM the pops whose replies this server's clients have not read take {bytes} \
                     bytes (redis.redeliver_pops); nothing was executed, send shorter pipelines"
                ))),
            };
        }
        let hold = pops.begin(view.id, statements);
        let (number, stage) = (hold.number, Stage::Pending);
        self.in_transit.push_back(Pop { number, slot, stage, is_strict });
        Ok(Some(hold))
    }

    /// The request in `slot`, which may be a pop, gets this reply.
    pub fn observe_reply(&mut self, slot: Slot, reply: &Reply) {
        if matches!(reply, Reply::Error(_) | Reply::Nothing | Reply::NullList) {
            self.abandon(slot);
        }
    }

    pub fn abandon(&mut self, slot: Slot) {
        let Pops { ledger, in_transit, .. } = self;
        let position = in_transit.binary_search_by_key(&slot, |pop| pop.slot);
        if let Some(pop) = position.ok().and_then(|at| in_transit.remove(at)) {
            ledger.pops.lock().abandon(pop.number);
        }
    }

    /// The output is about to be written. Returns whether it includes the reply to a pop.
    pub(super) fn begin_replies(&mut self, now: Instant, replies: &ReplyQueue) -> bool {
        let in_transit = &mut self.in_transit;
        let end = replies.output.unsent_positions().end;
        let first_pending = in_transit.partition_point(|pop| pop.stage != Stage::Pending);
        let encoded = in_transit.partition_point(|pop| replies.has_encoded(pop.slot));
        for pop in in_transit.range_mut(first_pending..encoded.max(first_pending)) {
            pop.stage = Stage::Sending { end, sent_at: now };
        }
        in_transit.partition_point(Pop::is_sent) < encoded
    }

    /// The socket has taken `bytes` of the output.
    pub fn observe_sent(&mut self, bytes: usize, replies: &ReplyQueue) {
        let Pops { in_transit, sent_bytes, .. } = self;
        *sent_bytes += bytes as u64;
        let position = replies.output.unsent_positions().start;
        let first_unsent = in_transit.partition_point(Pop::is_sent);
        for pop in in_transit.range_mut(first_unsent..) {
            match pop.stage {
                Stage::Sending { end, sent_at } if end <= position => {
                    pop.stage = Stage::Sent { end: *sent_bytes, sent_at, acknowledged_at: None };
                }
                _ => break,
            }
        }
    }

    /// The client has sent more input. The rest of a pipeline is not a later request.
    pub fn observe_input(&mut self, session: &Session) {
        let is_pipelined = self.has_earlier_input || session.has_partial_request();
        self.has_new_input |= !is_pipelined || self.in_transit.len() > PIPELINED_POPS_MAX;
    }

    pub fn has_in_transit(&self) -> bool {
        !self.in_transit.is_empty()
    }

    /// Whether its pops stay held for as long as the client takes to read their replies.
    pub fn waits_for_reader(&self) -> bool {
        !self.is_unreachable && self.in_transit.front().is_some_and(|pop| !pop.is_strict)
    }

    /// Whether the socket must be inspected after the driver's turn.
    pub fn has_input_to_check(&self) -> bool {
        self.has_new_input || self.has_earlier_input
    }

    /// Returns whether a request has arrived since the last call. No write may have begun since.
    pub(super) fn take_new_input(&mut self) -> bool {
        if self.has_new_input {
            self.followed_bytes = self.sent_bytes;
        }
        std::mem::take(&mut self.has_new_input)
    }

    pub(super) fn is_tcp_check_due(&self, now: Instant) -> bool {
        let is_early = self.all_acknowledged_at.is_some_and(|at| now < at + CHECK_INTERVAL)
            && self.in_transit.len() <= UNCHECKED_POPS_MAX;
        let oldest = self.in_transit.get(self.in_transit.partition_point(Pop::is_acknowledged));
        self.is_closed() || !is_early && oldest.is_some_and(|pop| pop.stage != Stage::Pending)
    }

    /// If this check `follows_request`, the client had not read the unacknowledged bytes when it
    /// sent that request.
    pub(super) fn observe_acknowledgements(
        &mut self,
        SendQueue { unacknowledged_bytes, is_retransmitting }: SendQueue,
        follows_request: bool,
        now: Instant,
    ) {
        let acknowledged_bytes = self.sent_bytes.saturating_sub(unacknowledged_bytes);
        if follows_request {
            self.followed_bytes = acknowledged_bytes;
        }
        self.all_acknowledged_at = (unacknowledged_bytes == 0).then_some(now);
        (self.is_stalled, self.is_unreachable) = (false, is_retransmitting);
        let first = self.in_transit.partition_point(Pop::is_acknowledged);
        for pop in self.in_transit.range_mut(first..) {
            let Stage::Sent { end, sent_at, acknowledged_at } = &mut pop.stage else { break };
            if *end > acknowledged_bytes {
                self.is_stalled = now >= *sent_at + STALL_MIN;
                break;
            }
            *acknowledged_at = Some(now);
        }
    }

    /// The driver is done with the connection, so the unsent replies will never be sent.
    pub(super) fn close(&mut self, is_outage: bool, is_stopping: bool, now: Instant) {
        // A client that had ended its input before the reply has not closed because of an error.
        // With `false`, a pop is held only to find out whether its client is still there.
        let is_doubtful = self.setting != RedeliverPops::Never && !self.has_left_early;
        let is_outage = is_outage && is_doubtful;
        let is_stopping = is_stopping && is_doubtful && self.setting == RedeliverPops::InDoubt;
        self.closing = Some(Closing { at: now, is_outage, is_stopping, has_ended: false });
        let (mut ledger, sent) =
            (self.ledger.pops.lock(), self.in_transit.partition_point(Pop::is_sent));
        self.in_transit.drain(sent..).for_each(|pop| ledger.abandon(pop.number));
    }

    /// The closed TCP connection no longer exists. `error` is the last that its socket had.
    pub(super) fn observe_end(&mut self, error: Option<ErrorKind>) {
        self.socket_error = self.socket_error.or(error);
        self.closing = self.closing.map(|closing| Closing { has_ended: true, ..closing });
    }

    /// Removes the pops that have a verdict, and passes it to the ledger. Returns those that were
    /// followed by a reset instead, each with its number and the time of its reply.
    pub(super) fn settle(
        &mut self,
        silent_since: SilentSince,
        now: Instant,
    ) -> Vec<(u64, Instant)> {
        let mut resets = Vec::new();
        while let Some(&Pop { number, stage, is_strict, .. }) = self.in_transit.front()
            && let Stage::Sent { end, sent_at, acknowledged_at } = stage
        {
            let will_arrive = silent_since.is_stopping && self.waits_for_reader();
            let silent_since = if is_strict { silent_since.strict } else { silent_since.usual };
            let progress = match acknowledged_at {
                Some(at) if Some(at) <= silent_since => Progress::AcknowledgedLongAgo,
                Some(_) => Progress::Acknowledged,
                None if will_arrive && Some(sent_at) <= silent_since => {
                    Progress::AcknowledgedLongAgo
                }
                None if self.is_stalled => Progress::Stalled,
                None => Progress::Sent,
            };
            match decide(Evidence {
                progress,
                has_later_request: end <= self.followed_bytes,
                link: self.link(now),
                was_closed_in_outage: self
                    .closing
                    .is_some_and(|it| it.is_outage || it.is_stopping && is_strict),
                is_strict,
            }) {
                None => break,
                Some(Verdict::Received) => self.ledger.pops.lock().mark_received(number),
                Some(Verdict::DeliverAgain) => self.ledger.pops.lock().abandon(number),
                Some(Verdict::DeliverAgainAfterReset) => resets.push((number, sent_at)),
            }
            self.in_transit.pop_front();
        }
        self.in_transit.shrink_to(4 * (self.in_transit.len() + 1));
        resets
    }

    fn link(&self, now: Instant) -> Link {
        use ErrorKind::{BrokenPipe, ConnectionReset};
        let Some(closing) = self.closing else { return Link::Open };
        match self.socket_error {
            // A reset that follows the end of the input is reported as a broken pipe.
            Some(ConnectionReset | BrokenPipe) if !self.has_left_early => Link::Reset,
            Some(_) => Link::Failed,
            None if closing.has_ended => Link::Closed,
            None if self.waits_for_reader() => Link::Open,
            None if now > closing.at + Duration::from_millis(HELD_MS_MAX) => Link::Failed,
            None => Link::Open,
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closing.is_some()
    }

    pub(super) fn has_reply_in_transit(&self) -> bool {
        self.in_transit.front().is_some_and(|pop| pop.stage != Stage::Pending)
    }
}

/// Whether it pops from a list or a sorted set. SPOP is never under the strict rule.
fn pops_in_order(statement: &Statement) -> bool {
    statement.pops()
        && matches!(&statement.action, Action::Call(it) if !it.spec().is_in(AclCategory::Set))
}

impl Pop {
    fn is_sent(&self) -> bool {
        matches!(self.stage, Stage::Sent { .. })
    }

    fn is_acknowledged(&self) -> bool {
        matches!(self.stage, Stage::Sent { acknowledged_at: Some(_), .. })
    }
}
