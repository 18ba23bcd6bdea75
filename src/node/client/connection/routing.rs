//! Routes every request that cannot go straight to the gateway: to the driver, to a feature of the
//! [`Connection`], or to the gateway with a note for its answer.

use std::sync::atomic::Ordering::Relaxed;

use super::blocked::Postponed;
use super::requests::Turn;
use super::{Blocked, Close, Connection, LoginRequest};
use crate::config::limits::TICK_MS;
use crate::kv::commands::Flag;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Cost, Proposal, Query, Statement};
use crate::node::client::reply_queue::{ExecNotes, PendingReply, Purpose, Response};
use crate::node::ext::blocking::connection::{Wait, blocking_call};
use crate::node::ext::feed::connection::Feed;
use crate::node::ext::pubsub::connection::takes_refusals;
use crate::node::ext::sentinel::connection::is_sentinel_handshake;
use crate::node::ext::tracking::connection::Tracker;
use crate::protocol::session::{Incoming, Step};
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::raft::types::Index;
use crate::server::gateway::request::Request;

/// What even the shortest immediate reply counts against the limit of a [`Turn`].
const REPLY_BYTES_MIN: usize = 256;

impl Connection {
    pub(super) fn route(&mut self, mut incoming: Incoming, turn: &mut Turn<'_>) {
        if let Step::Execute(ClientRequest::Server(ServerCommand::LearnVersion(needed))) =
            incoming.step
        {
            return self.learn_version(needed);
        }
        if let Step::Execute(request) = &incoming.step
            && self.is_useless_without_client(request)
        {
            incoming.step = Step::Reply(Reply::Nothing);
        }
        let mut pending = self.begin_request(&incoming);
        self.access.is_settled = false; // the session may have logged out
        if let Some(feed) = self.ext.feed.take_if(|_| !self.session.has_feed()) {
            feed.unsubscribe(self.id);
        }
        self.report_denial();
        self.count_unauthenticated_request();
        let is_handshake = is_sentinel_handshake(&self.session, incoming.command);
        match incoming.step {
            _ if is_handshake && self.ext.pubsub.is_unavailable() => {
                self.respond(Response::Nothing, pending, turn);
                self.close(Close::AfterReply);
            }
            Step::Execute(request) => match self.refuse_request(&request) {
                Some(refusal) => self.respond(Response::Reply(refusal), pending, turn),
                None => {
                    self.ext.pubsub.is_publishing |= incoming.profile.is_publishing;
                    if let Some(filter) = incoming.filter {
                        pending.purpose = Purpose::Listing(filter);
                    } else if incoming.command.is_some_and(|it| it.has(Flag::CountsSubscribers)) {
                        pending.purpose = Purpose::SubscriberCounts;
                    }
                    self.route_request(request, incoming.profile.cost, pending, turn);
                    if incoming.profile.overrides_caching {
                        self.submit_last(turn); // the next request is tracked differently
                        self.with_tracker(Tracker::note_caching_override);
                    }
                }
            },
            Step::Reply(reply) => self.respond_or_subscribe(Response::Reply(reply), pending, turn),
            Step::Push(pushes) => {
                let pushed_bytes: usize = pushes.iter().map(Reply::heap_bytes).sum();
                turn.reply_bytes += pushed_bytes.max(REPLY_BYTES_MIN);
                pending.bytes += pushed_bytes;
                self.respond_or_subscribe(Response::Pushes(pushes), pending, turn);
            }
            Step::Close(reason) => {
                self.close(Close::InvalidInput(reason.to_string()));
                self.respond(Response::Close(reason), pending, turn);
            }
        }
    }

    fn route_request(
        &mut self,
        request: ClientRequest,
        cost: Cost,
        mut pending: PendingReply,
        turn: &mut Turn<'_>,
    ) {
        if let Some(command) = blocking_call(&request) {
            self.submit_last(turn); // only adjacent requests are merged
            self.confirm_rights(turn);
            let follows_write = self.pipeline.has_earlier_write || self.replies.has_write();
            let wait = Wait::schedule(command, pending, follows_write, &mut self.replies);
            self.blocked = wait.map(Blocked::Wait);
            return;
        }
        let slot = self.replies.next_slot();
        match request {
            ClientRequest::Write(proposal) => self.propose(proposal, cost, pending, turn),
            ClientRequest::Read(_) | ClientRequest::StaleRead(_) => {
                if self.ext.feed.is_some() {
                    pending.purpose = Purpose::LastIndex; // a feed allows no other read
                }
                self.queue_request(request, cost, pending, turn);
            }
            ClientRequest::Watch { database, keys } => {
                pending.purpose = Purpose::Watch;
                self.submit_query(database, Query::Watch { keys }, pending, turn);
                self.blocked = Some(Blocked::Watch);
            }
            ClientRequest::Select(database) => self.postpone(Postponed::Select(database), pending),
            ClientRequest::WaitIndex { index, wait_ms } => {
                self.submit_last(turn);
                let index = index.saturating_sub(self.settings.index_offset.load(Relaxed));
                let request = Request::wait(Index(index), wait_ms.div_ceil(TICK_MS));
                turn.requests.push((self.id, self.replies.push(pending), request));
            }
            ClientRequest::Server(command) => {
                if let ServerCommand::Feed(request) = &command {
                    self.ext.feed = Some(Feed::new(request, pending.protocol, slot));
                }
                self.postpone(Postponed::Command(Box::new(command)), pending);
            }
            ClientRequest::Authenticate { user, password } => {
                self.postpone(Postponed::Login(Box::new(LoginRequest { user, password })), pending);
            }
            ClientRequest::Quit => self.respond(Response::Reply(Reply::Ok), pending, turn),
        }
    }

    /// Submits a linearizable read that the connection itself has built.
    pub(super) fn submit_query(
        &mut self,
        database: Database,
        query: Query,
        pending: PendingReply,
        turn: &mut Turn<'_>,
    ) {
        let statement = Statement { database, action: Action::Query(query) };
        let cost = Cost::of_statement(&statement);
        self.queue_request(ClientRequest::Read(statement), cost, pending, turn);
    }

    pub(super) fn propose(
        &mut self,
        mut proposal: Proposal,
        cost: Cost,
        mut pending: PendingReply,
        turn: &mut Turn<'_>,
    ) {
        let prepare = |call| self.ext.scripts.prepare(call, &self.settings);
        proposal.script_calls().for_each(prepare);
        self.confirm_rights(turn);
        if let Proposal::Transaction { watches, .. } = &proposal {
            pending.purpose = Purpose::Exec(Box::new(ExecNotes { watches: watches.clone() }));
            self.expect_local_steps(self.replies.next_slot());
        }
        self.queue_request(ClientRequest::Write(proposal), cost, pending, turn);
    }

    /// A request whose reply is known at once.
    pub(super) fn respond(
        &mut self,
        mut response: Response,
        mut pending: PendingReply,
        turn: &mut Turn<'_>,
    ) {
        self.submit_last(turn); // only adjacent requests are merged
        let command = pending.arrival.and_then(|it| it.command);
        if matches!(&response, Response::Reply(reply) if reply.as_refused().is_some())
            && command.is_some_and(|it| it.has(Flag::ChangesSubscriptions))
            && !takes_refusals(pending.protocol)
        {
            response = Response::Nothing;
            self.close(Close::AfterReply);
        }
        if let Response::Reply(reply) = &response {
            self.pipeline.observe_reply(reply);
            pending.bytes += reply.heap_bytes();
            turn.reply_bytes += reply.heap_bytes().max(REPLY_BYTES_MIN);
        }
        self.replies.push(PendingReply {
            response: Some(response),
            returns_values: false,
            ..pending
        });
    }

    /// Reports a request that the end of the input has cut off.
    pub(super) fn parse_last(&mut self) {
        self.explain_partial_line();
        if let Some(incoming) = self.session.end_input() {
            self.report_incomplete(incoming);
        }
    }

    /// Says why a line has no ending, if the encoding or the line endings of the input explain it.
    pub(super) fn explain_partial_line(&mut self) {
        if let Some(incoming) = self.session.reject_partial_line() {
            self.report_incomplete(incoming);
        }
    }

    fn report_incomplete(&mut self, incoming: Incoming) {
        let mut turn = Turn { requests: &mut Vec::new(), last: None, reply_bytes: 0 };
        self.route(incoming, &mut turn);
        assert!(turn.last.is_none(), "an incomplete request is never executed");
    }
}
