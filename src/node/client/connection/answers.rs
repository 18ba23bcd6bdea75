//! From the gateway's answers to a [`Connection`]'s replies.

use std::rc::Rc;

use super::Connection;
use super::pipeline::invites_retry;
use crate::kv::reply::{Reply, SlowQuery, Supervisor};
use crate::node::client::answer::to_reply;
use crate::node::client::reply_queue::{ExecNotes, Purpose};
use crate::node::ext::sentinel::connection::send_away_between_requests;
use crate::protocol::acl::KeyFilter;
use crate::protocol::session::OUT_OF_MEMORY;
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

/// A reply with more elements than this is dropped if the memory budget is far exceeded.
const UNDROPPED_ELEMENTS_MAX: usize = 1024;

/// A query that is too slow for the applier, with its own view of the store.
pub struct SlowRead {
    pub slot: Slot,
    query: Box<SlowQuery>,
    filter: Option<KeyFilter>,
}

impl SlowRead {
    pub fn run(&self, supervisor: Rc<dyn Supervisor>) -> Reply {
        match &self.filter {
            Some(filter) => filter.list(&self.query, Some(supervisor)),
            None => self.query.execute(None, Some(supervisor)),
        }
    }
}

impl Connection {
    /// Takes the gateway's answer to the request in `slot`.
    pub fn accept_answer(&mut self, slot: Slot, answer: Answer) {
        if self.is_closed() {
            return;
        }
        // ext::sentinel
        if self.ext.sentinel.is_leaving && self.replies.awaits_only(slot) {
            self.close_if(send_away_between_requests(self));
        }
        match self.replies.take_purpose(slot) {
            Purpose::Reply => self.answer(slot, answer, None),
            Purpose::Listing(filter) => self.answer(slot, answer, Some(filter)),
            Purpose::SubscriberCounts => self.complete_counts(slot, answer),
            Purpose::Watch => self.complete_watch(slot, answer),
            Purpose::Exec(notes) => self.complete_exec(slot, answer, *notes),
            Purpose::LastIndex => self.complete_last_index(slot, answer),
            Purpose::Subscription => self.complete_subscription(slot, answer),
            Purpose::SubscriptionStart => {
                self.with_subscriber(|it, view| it.complete_start(slot, &answer, view));
            }
            Purpose::Wait => self.complete_wait(slot, answer),
            Purpose::ConfirmingRead => self.complete_confirming_read(slot, answer),
        }
    }

    /// Makes an answer the reply to its request.
    pub(super) fn answer(&mut self, slot: Slot, mut answer: Answer, filter: Option<KeyFilter>) {
        if self.access.is_revoked {
            answer = self.check_answer(slot, answer);
        }
        let reply = match answer {
            Answer::Deferred(query) => {
                return self.slow_reads.push_back(SlowRead { slot, query, filter });
            }
            Answer::Done(reply) if reply.children().len() > UNDROPPED_ELEMENTS_MAX => {
                self.drop_if_far_over_budget(slot, reply)
            }
            Answer::Done(reply) => reply,
            Answer::Unknown => {
                self.close_if(self.ext.sentinel.after_timeout(self));
                to_reply(Answer::Unknown)
            }
            failure => to_reply(failure),
        };
        self.reply(slot, reply);
    }

    /// Puts a reply in its place in the queue.
    pub(super) fn reply(&mut self, slot: Slot, mut reply: Reply) {
        if let Reply::Error(error) = &reply {
            // The state machine refuses a new LOCK at `maxmemory`, without knowing that setting.
            if self.settings.is_at_max_memory() && error.resp_message().starts_with("NOSPACE") {
                reply = Reply::error(OUT_OF_MEMORY);
            }
            self.pipeline.observe_reply(&reply);
            if self.pipeline.is_withholding
                && reply.as_refused().is_some()
                && self.replies.is_write(slot)
            {
                let merged = self.replies.last_merged_into(slot).0 - slot.0;
                self.disconnect.dropped_writes += 1 + merged as usize;
            }
        }
        self.on_reply(slot, &reply);
        self.replies.fill(slot, reply);
    }

    fn complete_watch(&mut self, slot: Slot, answer: Answer) {
        self.blocked = None;
        match self.check_answer(slot, answer) {
            Answer::Done(Reply::Watched { seen_at, existed }) => {
                self.reply(slot, Reply::Ok);
                self.session.complete_watch(Some((seen_at, existed.into())));
            }
            failure => {
                self.reply(slot, to_reply(failure));
                self.session.complete_watch(None);
            }
        }
    }

    fn complete_exec(&mut self, slot: Slot, answer: Answer, notes: ExecNotes) {
        if !notes.watches.is_empty() && invites_retry(&answer) {
            self.session.restore_watches(notes.watches);
        }
        self.reply_after_local_steps(slot, to_reply(answer));
    }

    /// Whether the caller must have a thread call `next_slow_read` until it returns `None`.
    pub fn needs_slow_read_thread(&mut self) -> bool {
        let is_needed = !self.slow_reads.is_empty() && !self.is_running_slow_reads;
        self.is_running_slow_reads |= is_needed;
        is_needed
    }

    /// The next query. Run it without the lock, and pass its reply to `accept_answer`.
    pub fn next_slow_read(&mut self) -> Option<SlowRead> {
        let next = self.slow_reads.pop_front();
        self.is_running_slow_reads = next.is_some();
        next
    }
}
