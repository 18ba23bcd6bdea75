//! A [`Connection`] and the [memory budget](crate::node::services::memory::budget): what it holds,
//! when it must reserve more, and whether it makes progress.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Close;
use super::read_ahead::ReadAhead;
use crate::config::LimitsSection;
use crate::config::limits::{USUAL_REQUEST_BYTES_MAX, deadline_extension_ms};
use crate::kv::reply::Reply;
use crate::kv::request::Cost;
use crate::node::client::connection::requests::NoRequest;
use crate::node::client::connection::{Connection, Phase};
use crate::node::services::memory::budget::account::CHARGE_UNIT_BYTES;
use crate::node::services::memory::budget::{Account, ClientBudget};
use crate::node::services::memory::policy::eviction::Stall;
use crate::protocol::session::Incoming;
use crate::server::gateway::{ClientId, Slot};

/// The most that is read at once from a connection that has not authenticated.
const UNAUTHENTICATED_READ_BYTES_MAX: usize = 2 * 1024;

/// A connection that holds no more than this, and has no unanswered request, never waits.
const ALLOWANCE_BYTES: usize = 2 * 1024;

/// A request or transaction up to this size reserves for one read at a time. Reserving the most
/// that it might still grow to would make its connection large.
const STEPWISE_BYTES_MAX: usize = 32 * 1024;

/// The size of a read without a reservation while memory is scarce.
const SCARCE_READ_BYTES: usize = 4 * 1024;

/// Added to each reservation, so that it covers the next read and a number of small requests.
const SLACK_BYTES: usize = 128 * 1024;

/// Progress is the transfer of a sixteenth of what the connection holds, or of this many bytes. A
/// client therefore cannot keep its memory by sending or reading a byte now and then.
const PROGRESS_BYTES_MAX: usize = 256 * 1024;

/// No value is estimated at more than this, whatever the limit on values.
const ESTIMATED_VALUE_BYTES_MAX: usize = 1024 * 1024;

/// The replies that a connection may hold without a reservation, because parsing frees what it has
/// read ahead.
const READ_AHEAD_REPLY_BYTES_MAX: usize = 1024 * 1024;

/// A client that does not read is still sending if this much has arrived.
const SENDING_BYTES_MIN: usize = 64 * 1024;

/// Once a connection has stalled for this long, all that it holds is slow memory, as defined by the
/// [memory service](crate::node::services::memory).
const LONG_STALL: Duration = Duration::from_millis(200);

/// A connection's state with regard to memory.
pub struct MemoryUse {
    pub(super) account: Account,
    pub read_ahead: ReadAhead,
    /// The account is in use, or a request waits for memory. While this is `false` and memory is
    /// plentiful, a connection that holds little skips all accounting.
    pub uses_budget: bool,
    /// The number of values that unanswered writes derive from stored values, and that no later
    /// reply has been charged for. See [`Connection::estimate`].
    pub derived_values: usize,
    /// The estimated size of each derived value.
    pub value_bytes: usize,
    /// The reservation covers the rest of a large request or transaction, and lasts until its end.
    /// Other reservations last for one turn, or one page of changes.
    is_finishing: bool,
    /// A parsed request that waits for a reservation, and the estimate for its execution.
    pub paused: Option<Box<(Incoming, usize)>>,
    /// The buffer of a write that blocks.
    pub write_buffer_bytes: usize,
    /// What TLS has received and not handed on, or encrypted and not sent.
    pub tls_buffer_bytes: usize,
    /// When the waiting request is refused. The time runs while no replies are outstanding, because
    /// until then it may be the client that delays the request.
    refuse_at: Option<Instant>,
    wait_max: Duration,
    /// Bytes received and sent since `stalled_since`.
    pub transferred_bytes: usize,
    /// Bytes received since [`Connection::is_still_sending`] last found enough of them.
    pub received_bytes: usize,
    /// When the connection was first seen waiting for its client, since it last made progress.
    stalled_since: Option<Instant>,
    /// The connection has stalled for [`LONG_STALL`].
    has_stalled_long: bool,
    /// The socket has been full, and the output has not been empty since.
    is_client_behind: bool,
    /// Bytes received while `is_client_behind`.
    received_behind_bytes: usize,
    /// The last result of [`Connection::must_read_first`].
    is_held_back: bool,
}

impl MemoryUse {
    pub fn new(budget: &Arc<ClientBudget>, id: ClientId, limits: &LimitsSection) -> MemoryUse {
        MemoryUse {
            account: Account::new(budget, id),
            read_ahead: ReadAhead::default(),
            uses_budget: false,
            derived_values: 0,
            value_bytes: limits.value_bytes.min(ESTIMATED_VALUE_BYTES_MAX),
            is_finishing: false,
            paused: None,
            write_buffer_bytes: 0,
            tls_buffer_bytes: 0,
            refuse_at: None,
            // The last fifth of the deadline is a margin, in which the refusal is noticed and sent.
            wait_max: Duration::from_millis(limits.request_deadline_ms) / 5 * 4,
            transferred_bytes: 0,
            received_bytes: 0,
            stalled_since: None,
            has_stalled_long: false,
            is_client_behind: false,
            received_behind_bytes: 0,
            is_held_back: false,
        }
    }

    pub fn is_waiting(&self) -> bool {
        self.account.is_waiting()
    }

    pub(super) fn count_received(&mut self, bytes: usize) {
        self.transferred_bytes = self.transferred_bytes.saturating_add(bytes);
        self.received_bytes = self.received_bytes.saturating_add(bytes);
        if self.is_client_behind {
            self.received_behind_bytes = self.received_behind_bytes.saturating_add(bytes);
        }
    }

    pub(super) fn count_sent(&mut self, bytes: usize) {
        self.transferred_bytes = self.transferred_bytes.saturating_add(bytes);
    }
}

impl Connection {
    /// Reports to the budget what the connection holds, unless that is too little to be charged.
    pub fn charge_memory(&mut self) {
        if self.memory.uses_budget
            || self.phase != Phase::Open
            || self.held_bytes() + self.replies.shared_bytes() >= CHARGE_UNIT_BYTES
        {
            self.update_account();
        }
    }

    /// Notes what the socket's TLS holds, for the next `charge_memory`.
    pub fn set_tls_buffer_bytes(&mut self, bytes: usize) {
        self.memory.tls_buffer_bytes = bytes;
    }

    /// Charges the buffer of a write that may block, or 0 once the write has ended.
    pub fn charge_write_buffer(&mut self, bytes: usize) {
        self.memory.write_buffer_bytes = bytes;
        self.charge_memory();
    }

    pub fn on_socket_full(&mut self) {
        self.memory.is_client_behind = true;
        self.memory.uses_budget = true;
    }

    /// Whether the socket has been full, and the output has not been empty since.
    pub fn is_client_behind(&self) -> bool {
        self.memory.is_client_behind
    }

    /// Whether a socket of the usual size would have accepted the whole output.
    pub fn fits_usual_socket(&self) -> bool {
        self.unsent_bytes() < self.replies.budget().sockets.shortfall_bytes()
    }

    pub fn account(&mut self) -> &mut Account {
        &mut self.memory.account
    }

    /// Whether the client must read before more of its requests are executed, because its socket is
    /// full and the other connections hold much memory too. The connection then does not queue for
    /// memory, so no client is evicted for its sake.
    fn must_read_first(&self) -> bool {
        let budget = self.replies.budget();
        let unsent_bytes = self.unsent_bytes();
        let has_memory = || {
            budget.used_bytes().saturating_sub(self.total_bytes()) <= budget.limit_bytes / 2
                || budget.lends_freely() && budget.lends_for_more(unsent_bytes)
        };
        // A client that sends everything before it reads must be able to finish.
        let has_much_input = || {
            self.memory.read_ahead.bytes > budget.read_ahead_bytes_max() / 2
                || self.is_covered_by_read_ahead(0)
        };
        self.memory.is_client_behind && unsent_bytes > 0 && !has_memory() && !has_much_input()
    }

    /// Whether most of the budget is free.
    pub fn is_memory_plentiful(&self) -> bool {
        self.replies.budget().is_plentiful(0)
    }

    pub fn held_bytes(&self) -> usize {
        let paused_bytes = self.memory.paused.as_ref().map_or(0, |paused| paused.0.bytes);
        self.session.held_bytes()
            + self.replies.held_bytes()
            + paused_bytes
            + self.memory.read_ahead.bytes
            + self.memory.write_buffer_bytes
            + self.memory.tls_buffer_bytes
    }

    /// The memory that a request takes when it is executed, so that it can be reserved first.
    ///
    /// A reply that only refers to stored values needs next to none, and is limited by the read
    /// window instead. The exception is a value that the pipeline itself creates: in
    /// `SETRANGE k 0 x`, `GET k`, repeated, each reply keeps another copy of a large value alive.
    pub(super) fn estimate(&mut self, cost: &Cost) -> usize {
        let earlier = if self.replies.is_answered() { 0 } else { self.memory.derived_values };
        // A transaction may derive a value before or after it returns one, so both are assumed.
        let kept_alive = cost.values_returned.min(earlier + cost.values_derived);
        self.memory.derived_values =
            earlier.saturating_sub(cost.values_returned) + cost.values_derived;
        let kept_bytes = kept_alive.saturating_mul(self.memory.value_bytes);
        // The estimate is capped, because with worst-case sizes a few ordinary requests would
        // reserve the whole budget. What a reply takes beyond the cap is charged when it arrives.
        cost.memory_bytes.saturating_add(kept_bytes).min(USUAL_REQUEST_BYTES_MAX)
    }

    /// Parses the next request, as far as the budget allows. Refuses one that has waited too long.
    pub(super) fn next_within_budget(&mut self, now: Instant) -> Result<Incoming, NoRequest> {
        self.memory.uses_budget = true;
        self.memory.is_held_back = self.must_read_first();
        if self.memory.is_held_back {
            if !self.memory.read_ahead.needs_memory {
                self.memory.account.stop_waiting();
            }
            return Err(NoRequest::NeedsMemory);
        }
        let next = self.reserve_for_next();
        if !matches!(next, Err(NoRequest::NeedsMemory)) || !self.has_no_replies() {
            self.memory.refuse_at = None;
            return next;
        }
        // A large request may wait longer, because large requests take turns and each turn is long.
        let extension_ms = deadline_extension_ms(self.memory.account.wanted_bytes()) / 2;
        let wait_max = self.memory.wait_max + Duration::from_millis(extension_ms);
        self.memory.refuse_at.get_or_insert(now + wait_max);
        if self.is_overdue(now) { self.refuse_waiting_request(now) } else { next }
    }

    /// Whether a request has waited too long for memory.
    fn is_overdue(&self, now: Instant) -> bool {
        self.memory.refuse_at.is_some_and(|at| at <= now)
    }

    /// Whether a large request waits for the server's memory, and not for the budget.
    fn awaits_free_memory(&self) -> bool {
        self.memory.paused.is_some() && !self.memory.is_waiting() && !self.memory.is_held_back
    }

    /// Whether the driver must call `advance`, for a reason that no event announces.
    pub fn is_retry_due(&self, now: Instant) -> bool {
        self.is_overdue(now)
            || self.awaits_free_memory()
            || self.memory.is_held_back && !self.must_read_first()
    }

    fn refuse_waiting_request(&mut self, now: Instant) -> Result<Incoming, NoRequest> {
        self.replies.budget().record_refusal(now);
        let refusal = Reply::busy(
            "the memory for clients (limits.client_memory_bytes) is used up; nothing was executed, \
             try again",
        );
        self.memory.refuse_at = None;
        self.memory.account.stop_waiting();
        let Some(paused) = self.memory.paused.take() else {
            self.close(Close::Refused(refusal));
            return Err(NoRequest::Closing);
        };
        let (mut incoming, _) = *paused;
        self.refuse_step(&mut incoming.step, refusal);
        Ok(incoming)
    }

    /// Makes a request that has its memory the next one again.
    pub(super) fn postpone_parsed(&mut self, incoming: Incoming) {
        self.memory.paused = Some(Box::new((incoming, 0)));
        self.memory.uses_budget = true;
    }

    /// Refuses the parsed request that waits for memory, if there is one.
    pub(super) fn refuse_paused_request(&mut self, refusal: Reply) {
        if let Some(mut paused) = self.memory.paused.take() {
            self.refuse_step(&mut paused.0.step, refusal);
            self.memory.paused = Some(paused);
        }
    }

    fn reserve_for_next(&mut self) -> Result<Incoming, NoRequest> {
        let (mut incoming, estimate) = match self.memory.paused.take() {
            Some(paused) => *paused,
            None if !self.may_parse() => return Err(NoRequest::NeedsMemory),
            None => match self.parse_request() {
                Some(parsed) => parsed,
                None if self.may_take_input() => return Err(NoRequest::NeedsInput),
                None => return Err(NoRequest::NeedsMemory),
            },
        };
        if self.memory.is_finishing {
            // The request is complete. Its reservation is kept if it covers the transaction.
            let reserved_bytes = self.memory.account.reserved_bytes();
            self.memory.is_finishing = self.session.has_large_transaction(ALLOWANCE_BYTES)
                && self.session.peak_bytes(ALLOWANCE_BYTES) <= reserved_bytes;
        }
        if self.pipeline.refuses(&incoming.step) {
            self.memory.account.stop_waiting();
            return Ok(incoming);
        }
        let lacks_memory = !self.replies.budget().has_memory_for_copies(incoming.bytes);
        if lacks_memory {
            self.memory.account.stop_waiting();
        }
        if lacks_memory || estimate > 0 && !self.may_grow(incoming.bytes + estimate) {
            self.memory.paused = Some(Box::new((incoming, estimate)));
            return Err(NoRequest::NeedsMemory);
        }
        incoming.bytes += estimate;
        Ok(incoming)
    }

    /// Without replies outstanding, the start of a request is parsed at once. Its bytes are held
    /// already, and only they show how much must be reserved.
    fn may_parse(&mut self) -> bool {
        self.has_no_replies() && self.session.peak_bytes(ALLOWANCE_BYTES) == 0
            || self.may_take_input()
    }

    pub(super) fn has_no_replies(&self) -> bool {
        self.replies.is_answered() && self.replies.unsent_bytes() == 0
    }

    /// Whether the bytes of a partial request may be parsed, and more of them read. Between
    /// requests one read is always allowed, because only that shows whether the client needs more.
    fn may_take_input(&mut self) -> bool {
        if self.memory.account.budget().is_plentiful(0) || self.is_covered_by_read_ahead(0) {
            self.memory.account.stop_waiting();
            return true;
        }
        if !self.session.has_partial_request() {
            return true;
        }
        let is_stepwise = self.session.announced_bytes() <= STEPWISE_BYTES_MAX;
        let peak_bytes = if is_stepwise { 0 } else { self.session.peak_bytes(ALLOWANCE_BYTES) };
        let is_covered = self.memory.is_finishing || peak_bytes == 0;
        if is_covered && self.fits(0) {
            return true;
        }
        self.memory.is_finishing = peak_bytes > 0;
        self.reserve(peak_bytes.saturating_sub(self.session.held_bytes()))
            || self.memory.is_finishing && self.memory.account.extend_overdraft()
    }

    /// Whether the connection may take `bytes` more now. If not, it waits for a reservation.
    pub(super) fn may_grow(&mut self, bytes: usize) -> bool {
        if self.memory.account.budget().is_plentiful(bytes) || self.is_covered_by_read_ahead(bytes)
        {
            self.memory.account.stop_waiting();
            return true;
        }
        self.fits(bytes) || self.reserve(bytes)
    }

    /// Like `may_grow`, for a page of a feed. One change wakes all feeds at once, and each would
    /// find memory plentiful before any has charged its copy. So a large page is always reserved.
    pub(super) fn may_copy_page(&mut self, bytes: usize) -> bool {
        bytes <= SLACK_BYTES && self.may_grow(bytes) || self.fits(bytes) || self.reserve(bytes)
    }

    /// Whether the connection may grow by `bytes` without a reservation, because it has read ahead
    /// much more than that. Only parsing frees that input. If parsing had to wait for memory,
    /// connections that have used up the budget by reading ahead would wait for each other.
    fn is_covered_by_read_ahead(&self, bytes: usize) -> bool {
        let reply_bytes = self.replies.held_bytes() + self.replies.shared_bytes();
        reply_bytes <= READ_AHEAD_REPLY_BYTES_MAX
            && reply_bytes + bytes < self.memory.read_ahead.bytes / 4
    }

    /// Whether a client that does not read has a good reason: it has not finished sending.
    pub fn is_still_sending(&mut self) -> bool {
        let has_sent = self.memory.received_bytes >= SENDING_BYTES_MIN;
        if has_sent {
            self.memory.received_bytes = 0;
        }
        has_sent || self.memory.read_ahead.needs_memory
    }

    /// Whether `bytes` more are within the reservation or the allowance.
    fn fits(&mut self, bytes: usize) -> bool {
        let total_bytes = self.held_bytes() + bytes;
        let is_small = total_bytes + self.replies.shared_bytes() <= ALLOWANCE_BYTES;
        let fits = total_bytes < self.memory.account.reserved_bytes()
            || is_small && self.replies.is_answered();
        if fits {
            self.memory.account.stop_waiting();
        }
        fits
    }

    pub(super) fn reserve(&mut self, bytes: usize) -> bool {
        self.memory.uses_budget = true;
        self.report_held();
        self.memory.account.reserve(self.held_bytes() + bytes + SLACK_BYTES, self.has_no_replies())
            || self.memory.read_ahead.bytes > 0 && self.memory.account.extend_overdraft()
    }

    fn report_held(&mut self) {
        self.memory.account.hold(self.held_bytes(), self.replies.shared_bytes());
        if self.replies.unsent_bytes() == 0 {
            self.memory.is_client_behind = false;
            self.memory.received_behind_bytes = 0;
        }
        self.memory.has_stalled_long &= self.memory.transferred_bytes < PROGRESS_BYTES_MAX;
        self.memory.account.wait_for_client(
            self.slow_bytes(),
            self.unsent_bytes(),
            self.memory.is_client_behind,
        );
    }

    /// What the connection holds or has reserved, including values that others may share.
    pub(super) fn total_bytes(&self) -> usize {
        self.held_bytes().max(self.memory.account.reserved_bytes()) + self.replies.shared_bytes()
    }

    /// The part of [`total_bytes`](Self::total_bytes) that only waits for the client, and may be
    /// borrowed.
    fn slow_bytes(&self) -> usize {
        let budget = self.replies.budget();
        let output = &self.replies.output;
        if self.memory.has_stalled_long && budget.lends_freely() {
            self.total_bytes()
        } else if self.memory.is_client_behind {
            // A client that is still sending may need the overdraft before it reads. If its replies
            // could borrow freely, they would take the memory that the overdraft requires.
            let bytes_max = match self.memory.received_behind_bytes >= SENDING_BYTES_MIN {
                true => budget.sockets.shortfall_bytes(),
                false => budget.slow_reply_bytes_max(),
            };
            (output.held_bytes() + output.shared_bytes()).min(bytes_max)
        } else {
            0
        }
    }

    /// Ends a reservation that has served its purpose.
    pub(super) fn release_reservation(&mut self) {
        if self.memory.account.reserved_bytes() > 0 && !self.memory.is_finishing {
            self.report_held();
            self.memory.account.release();
        }
    }

    /// A limit on the size of the next read, if the budget or the lack of a user requires one.
    pub fn read_bytes_max(&self) -> Option<usize> {
        if self.is_unauthenticated() {
            return Some(UNAUTHENTICATED_READ_BYTES_MAX);
        }
        let MemoryUse { account, is_finishing, .. } = &self.memory;
        let is_reserved = *is_finishing && account.reserved_bytes() > 0;
        (!is_reserved && account.budget().is_scarce()).then_some(SCARCE_READ_BYTES)
    }

    /// The size of a collection is not known before it is read, so nothing is reserved for it. If
    /// many such replies arrive faster than their clients read them, the later ones are dropped.
    pub(super) fn drop_if_far_over_budget(&self, slot: Slot, outcome: Reply) -> Reply {
        if self.memory.account.budget().is_far_exceeded() && !self.replies.is_write(slot) {
            return Reply::error(
                "OOM the memory for clients (limits.client_memory_bytes) is used up by unread \
                 replies; read again later, or in smaller parts",
            );
        }
        outcome
    }

    /// Reports to the budget what the connection holds, and ends what it no longer needs.
    fn update_account(&mut self) {
        // A feed goes on after the end of the input, and still needs reservations.
        if self.phase != Phase::Open && !self.has_feed() {
            self.discard_input();
            self.memory.paused = None;
            self.memory.refuse_at = None;
            self.memory.is_finishing = false;
            self.memory.account.stop_waiting();
            self.memory.account.release();
        }
        self.report_held();
        if self.memory.account.has_overdraft() && self.has_repaid_overdraft() {
            self.memory.account.end_overdraft();
        }
        let MemoryUse { account, is_finishing, paused, refuse_at, .. } = &self.memory;
        self.memory.uses_budget =
            !account.is_unused() || *is_finishing || paused.is_some() || refuse_at.is_some();
    }

    /// Whether the work that needed the overdraft is over (see [`Account::grant`]). A holder that
    /// waits in the middle of a transaction gives up the overdraft, or it could never be granted
    /// its own reservation.
    fn has_repaid_overdraft(&self) -> bool {
        let continues_transaction =
            self.session.has_large_transaction(SLACK_BYTES) && !self.memory.is_waiting();
        let has_finished = self.has_no_replies()
            && self.memory.read_ahead.bytes == 0
            && !self.awaits_free_memory();
        // A blocked client may wait indefinitely.
        (has_finished || self.is_blocked_on_keys()) && !continues_transaction
    }

    /// Samples the progress. `None` if the connection holds little, or waits for the server.
    pub fn observe_stall(&mut self, now: Instant) -> Option<Stall> {
        let bytes = self.total_bytes();
        let has_unread_replies = self.unsent_bytes() > 0;
        let waits_for_input = !self.is_waiting && self.replies.is_answered() || self.is_wait_idle();
        let waits_for_client =
            (has_unread_replies || waits_for_input) && !self.memory.read_ahead.needs_memory;
        let memory = &mut self.memory;
        if bytes <= ALLOWANCE_BYTES + SCARCE_READ_BYTES || !waits_for_client {
            memory.stalled_since = None;
            memory.has_stalled_long = false;
            return None;
        }
        let has_progressed = memory.transferred_bytes >= PROGRESS_BYTES_MAX.min(bytes / 16);
        if has_progressed || memory.stalled_since.is_none() {
            memory.stalled_since = Some(now);
            memory.transferred_bytes = 0;
        }
        let duration = now.saturating_duration_since(memory.stalled_since?);
        let is_waiting = memory.is_waiting();
        let has_overdraft = memory.account.has_overdraft();
        memory.has_stalled_long = duration >= LONG_STALL;
        let budget = self.replies.budget();
        // Counting takes time, and the result matters only beyond the limit.
        let is_exceeded = budget.counted_bytes() > budget.limit_bytes;
        Some(Stall {
            bytes,
            slow_bytes: self.slow_bytes(),
            repeated_bytes: if is_exceeded { self.replies.output.repeated_bytes() } else { 0 },
            duration,
            has_unread_replies,
            is_waiting,
            has_overdraft,
        })
    }
}
