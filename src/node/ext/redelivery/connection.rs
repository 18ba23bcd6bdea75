//! Follows the reply to each held pop of a connection, and collects the evidence for its
//! [`verdict`](super::verdict).
//!
//! An element must not return while its reply can still arrive, or two clients would get it. So the
//! server resets a connection before it abandons an unacknowledged reply. The leader cannot do that
//! when it returns overdue pops. Each pop therefore *expires* a little earlier at its own server,
//! unless the settler has renewed it.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::confirmations::Confirmations;
use super::rule::Rule;
use super::verdict::{Evidence, Link, Progress, Verdict, decide};
use super::{Redelivery, SharedLedger};
use crate::config::RedeliverPops;
use crate::kv::reply::Reply;
use crate::kv::request::{Proposal, Statement};
use crate::node::client::connection::View;
use crate::node::client::reply_queue::ReplyQueue;
use crate::protocol::{Protocol, Session};
use crate::server::gateway::Slot;
use crate::server::pop_ledger::{HELD_MS_MAX, RENEWED_AFTER_MS};
use crate::transport::send_queue::{HostState, SendQueue};

/// Longer than TCP delays an acknowledgement.
const STALL_MIN: Duration = Duration::from_millis(250);

/// The age at which a pop expires. The margin allows for a late check, and for clocks that drift.
const EXPIRY_AGE: Duration = Duration::from_millis(HELD_MS_MAX - 5_000);

const RENEWAL_AGE: Duration = Duration::from_millis(RENEWED_AFTER_MS);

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
    /// At the last check, a reply had been unacknowledged for [`STALL_MIN`].
    is_stalled: bool,
    /// As of the last check.
    host: HostState,
    /// When the settler last found that none of these pops was due for a renewal.
    fresh_at: Option<Instant>,
    pub confirmations: Confirmations,
    /// The first error that was taken from the socket.
    pub socket_error: Option<ErrorKind>,
    closing: Option<Closing>,
}

pub struct Pop {
    number: u64,
    slot: Slot,
    stage: Stage,
    rule: Rule,
    /// This is before its entry was appended, from which the leader counts its age.
    begun_at: Instant,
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

    /// Call it for a write that pops, unless it is a blocking pop outside a transaction. Returns
    /// the number under which it is to be held, if any, or its refusal.
    pub fn begin(
        &mut self,
        slot: Slot,
        proposal: &Proposal,
        view: View,
    ) -> Result<Option<u64>, Reply> {
        match Rule::of_write(self.setting, proposal) {
            Some(rule) => self.hold(slot, proposal.statements(), rule, view),
            None => Ok(None),
        }
    }

    /// Like `begin`, for each attempt of a blocking pop.
    pub fn begin_blocking(
        &mut self,
        slot: Slot,
        attempt: &Statement,
        may_be_gone: bool,
        view: View,
    ) -> Result<Option<u64>, Reply> {
        match Rule::of_blocking_pop(self.setting, may_be_gone) {
            Some(rule) => self.hold(slot, std::slice::from_ref(attempt), rule, view),
            None => Ok(None),
        }
    }

    fn hold(
        &mut self,
        slot: Slot,
        statements: &[Statement],
        rule: Rule,
        view: View,
    ) -> Result<Option<u64>, Reply> {
        if view.replies.protocol(slot) == Protocol::Silence {
            return Ok(None);
        }
        let mut pops = self.ledger.pops.lock();
        let bytes = pops.in_transit_bytes();
        if !self.ledger.limit.allows(bytes) {
            // Many libraries drop all replies of a pipeline if one is an error.
            return match rule {
                Rule::Usual => Ok(None),
                Rule::Strict => Err(Reply::error(&format!(
                    "OOM the pops whose replies this server's clients have not read take {bytes} \
                     bytes (redis.redeliver_pops); nothing was executed, send shorter pipelines"
                ))),
            };
        }
        let number = pops.begin(view.id, statements);
        let begun_at = view.replies.meter.now();
        self.in_transit.push_back(Pop { number, slot, stage: Stage::Pending, rule, begun_at });
        Ok(Some(number))
    }

    /// The request in `slot`, which may be a pop, gets this reply.
    pub fn observe_reply(&mut self, slot: Slot, reply: &Reply) {
        if !reply.may_have_popped() {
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
    pub(super) fn observe_input(&mut self, session: &Session) {
        let is_pipelined = self.has_earlier_input || session.has_partial_request();
        self.has_new_input |= !is_pipelined || self.in_transit.len() > PIPELINED_POPS_MAX;
    }

    pub fn has_in_transit(&self) -> bool {
        !self.in_transit.is_empty()
    }

    /// Whether its pops stay held for as long as the client takes to read their replies.
    pub fn waits_for_reader(&self) -> bool {
        self.has_in_transit() && self.host == HostState::Answering
    }

    /// Whether the socket must be inspected before the driver's turn.
    pub(super) fn has_input_to_check(&self) -> bool {
        self.has_new_input || self.has_earlier_input
    }

    /// Returns whether a request has arrived since the last call. No write may have begun since.
    pub(super) fn take_new_input(&mut self) -> bool {
        if self.has_new_input {
            self.followed_bytes = self.sent_bytes;
        }
        std::mem::take(&mut self.has_new_input)
    }

    pub(super) fn is_tcp_check_due(&self) -> bool {
        self.is_closed() || self.oldest_unacknowledged().is_some_and(Pop::has_reply)
    }

    fn oldest_unacknowledged(&self) -> Option<&Pop> {
        self.in_transit.get(self.in_transit.partition_point(Pop::is_acknowledged))
    }

    /// The settler has found that none of these pops was due for a renewal at this time. That does
    /// not revive an expired pop, which it would not find if the leader had returned it.
    pub(super) fn observe_fresh(&mut self, at: Instant) {
        if self.oldest_unacknowledged().is_none_or(|pop| at <= self.expiry_of(pop)) {
            self.fresh_at = Some(at);
        }
    }

    /// Whether the leader may soon return an element whose reply has yet to arrive.
    pub(super) fn has_expired(&self, now: Instant) -> bool {
        let pop = self.oldest_unacknowledged();
        self.socket_error.is_none()
            && pop.is_some_and(|pop| pop.has_reply() && now > self.expiry_of(pop))
    }

    fn expiry_of(&self, pop: &Pop) -> Instant {
        let unless_renewed = pop.begun_at + EXPIRY_AGE;
        match self.fresh_at {
            Some(at) => unless_renewed.max(at + (EXPIRY_AGE - RENEWAL_AGE)),
            None => unless_renewed,
        }
    }

    /// Makes sure that no unacknowledged reply arrives any more. `reset` resets the socket.
    pub(super) fn reset_connection(&mut self, reset: impl Fn()) {
        // First, so that the error from the reset is not taken for the client's own reset.
        self.socket_error.get_or_insert(ErrorKind::TimedOut);
        reset();
    }

    /// If this check `follows_request`, the client had not read the unacknowledged bytes when it
    /// sent that request.
    pub(super) fn observe_acknowledgements(
        &mut self,
        SendQueue { unacknowledged_bytes, host }: SendQueue,
        follows_request: bool,
        now: Instant,
    ) {
        let acknowledged_bytes = self.sent_bytes.saturating_sub(unacknowledged_bytes);
        if follows_request {
            self.followed_bytes = acknowledged_bytes;
        }
        self.is_stalled = false;
        self.host = host;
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
    pub(super) fn close(&mut self, reset: impl Fn(), is_outage: bool, is_stopping: bool) {
        // A client that had ended its input before the reply has not closed because of an error.
        // With `false`, a pop is held only to find out whether its client is still there.
        let is_doubtful = self.setting != RedeliverPops::Never && !self.has_left_early;
        let is_outage = is_outage && is_doubtful;
        let is_stopping = is_stopping && is_doubtful && self.setting == RedeliverPops::InDoubt;
        self.closing = Some(Closing { is_outage, is_stopping, has_ended: false });
        let first_unsent = self.in_transit.partition_point(Pop::is_sent);
        // The socket may have taken all of such a reply, though not the output behind it.
        if self.in_transit.get(first_unsent).is_some_and(Pop::has_reply) {
            self.reset_connection(&reset);
        }
        let mut ledger = self.ledger.pops.lock();
        for pop in self.in_transit.drain(first_unsent..) {
            ledger.abandon(pop.number);
        }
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
        reset: impl Fn(),
        silent_since: SilentSince,
    ) -> Vec<(u64, Instant)> {
        let mut resets = Vec::new();
        while let Some(&Pop { number, stage, rule, .. }) = self.in_transit.front()
            && let Stage::Sent { end, sent_at, acknowledged_at } = stage
        {
            let is_strict = rule == Rule::Strict;
            let will_arrive = silent_since.is_stopping && !is_strict && self.waits_for_reader();
            let silent_since = if is_strict { silent_since.strict } else { silent_since.usual };
            let progress = match acknowledged_at {
                Some(at) if Some(at) <= silent_since => Progress::AcknowledgedLongAgo,
                Some(_) => Progress::Acknowledged,
                None if will_arrive && Some(sent_at) <= silent_since => {
                    Progress::AcknowledgedLongAgo
                }
                None if self.host == HostState::Silent => Progress::Retransmitted,
                None if self.is_stalled => Progress::Stalled,
                None => Progress::Sent,
            };
            match decide(Evidence {
                progress,
                has_later_request: end <= self.followed_bytes,
                link: self.link(),
                was_closed_in_outage: self
                    .closing
                    .is_some_and(|it| it.is_outage || it.is_stopping && is_strict),
                is_strict,
            }) {
                None => break,
                Some(Verdict::Received) => {
                    self.ledger.pops.lock().mark_received(number);
                    self.confirmations.push(number);
                }
                Some(Verdict::DeliverAgain) => {
                    if acknowledged_at.is_none() && self.link() == Link::Open {
                        self.reset_connection(&reset);
                    }
                    self.ledger.pops.lock().abandon(number);
                }
                Some(Verdict::DeliverAgainAfterReset) => resets.push((number, sent_at)),
            }
            self.in_transit.pop_front();
        }
        self.in_transit.shrink_to(4 * (self.in_transit.len() + 1));
        resets
    }

    fn link(&self) -> Link {
        use ErrorKind::{BrokenPipe, ConnectionReset};
        let Some(closing) = self.closing else { return Link::Open };
        match self.socket_error {
            // A reset that follows the end of the input is reported as a broken pipe.
            Some(ConnectionReset | BrokenPipe) if !self.has_left_early => Link::Reset,
            Some(_) => Link::Failed,
            None if closing.has_ended => Link::Closed,
            None => Link::Open,
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closing.is_some()
    }

    pub(super) fn has_reply_in_transit(&self) -> bool {
        self.in_transit.front().is_some_and(Pop::has_reply)
    }
}

impl Pop {
    fn has_reply(&self) -> bool {
        self.stage != Stage::Pending
    }

    fn is_sent(&self) -> bool {
        matches!(self.stage, Stage::Sent { .. })
    }

    fn is_acknowledged(&self) -> bool {
        matches!(self.stage, Stage::Sent { acknowledged_at: Some(_), .. })
    }
}
