//! How a [`Connection`] ends. Whoever wants to end one only names the reason.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::blocked::Blocked;
use super::{Connection, DriverAction, LINGER, Phase};
use crate::kv::reply::{InvalidRequest, Reply};
use crate::node::client::reply_queue::{PendingReply, Response};
use crate::protocol::Protocol;

/// Why a connection is closed. Unless a reason says otherwise, the pending replies are still sent.
pub enum Close {
    /// The client has shut down its sending side.
    InputEnded,
    /// The current request is the last one, as after QUIT.
    AfterReply,
    /// Like `AfterReply`, but the command that is being executed gets no reply.
    InsteadOfReply,
    /// The request that has not been handled yet gets this error.
    Refused(Reply),
    /// The session has stopped parsing because of this input. `AfterReply` follows.
    InvalidInput(String),
    /// A refused pipeline has not paused.
    EndlessPipeline,
    /// The input that was read ahead has stayed at its limit. A client that is blocked on a key
    /// cannot be sent this text, so the caller aborts its connection.
    TooMuchInput(String),
    /// The server will get no memory for the rest of a pipeline, and the client does not read.
    StuckPipeline,
    /// The client has not authenticated within this time.
    LoginTimeout(Duration),
    /// The last message follows all pending replies, so that the client does not take it for one.
    FeedEnded(Protocol, Response),
    /// Only a line client is sent the explanation, if there is one.
    SubscriptionEnded(Option<String>),
    /// The blocking command ends with this error.
    WaitDismissed(Reply),
    /// The client should look for another server.
    SentAway,
    /// The client does not read these messages. Its replies are dropped.
    TooSlow(&'static str),
}

impl Connection {
    /// Decides the last message, the line in the log, and whether the connection lingers.
    #[cold]
    pub fn close(&mut self, reason: Close) {
        let then_linger = match reason {
            Close::InputEnded if matches!(self.phase, Phase::Lingering { .. } | Phase::Closed) => {
                self.phase = Phase::Closed;
                return;
            }
            Close::AfterReply | Close::SubscriptionEnded(_) if !self.is_open() => return,
            Close::InputEnded | Close::SubscriptionEnded(None) => false,
            Close::AfterReply => true,
            Close::InsteadOfReply => match self.blocked {
                Some(Blocked::Command(slot)) if !self.is_closed() => {
                    self.replies.set_protocol(slot, Protocol::Silence);
                    return self.close(Close::AfterReply);
                }
                _ => return,
            },
            Close::Refused(error) => {
                self.push_last_error(Protocol::FALLBACK, error);
                true
            }
            Close::InvalidInput(text) => return self.log_closing(text),
            Close::EndlessPipeline => {
                self.log_closing("a refused pipeline does not end");
                true
            }
            Close::TooMuchInput(text) if self.is_blocked_on_keys() => {
                return self.log_closing(text);
            }
            Close::TooMuchInput(text) => {
                self.log_closing(&text);
                self.push_last_error(Protocol::FALLBACK, InvalidRequest::TooBig(text).into());
                true
            }
            Close::StuckPipeline => {
                self.log_closing("the memory for clients is used up by unfinished pipelines");
                let error = Reply::busy(
                    "the memory for clients (limits.client_memory_bytes) is used up, and the rest \
                     of this pipeline is not executed; try again, or send shorter pipelines",
                );
                return self.close(Close::Refused(error));
            }
            Close::LoginTimeout(timeout) => {
                self.log_closing("it has not authenticated within auth.timeout_ms");
                let ms = timeout.as_millis();
                let error = format!("NOAUTH not authenticated within {ms} ms (auth.timeout_ms)");
                self.push_last_error(Protocol::FALLBACK, Reply::error(&error));
                false // a blocked read cannot be woken
            }
            Close::FeedEnded(protocol, message) => {
                self.replies.push(PendingReply::new(protocol, 0, Some(message)));
                false
            }
            Close::SubscriptionEnded(Some(why)) => {
                if let Some(protocol @ Protocol::Line(_)) = self.session.message_protocol() {
                    let error = format!("this subscription has ended: {why}; reconnect");
                    self.push_last_error(protocol, Reply::err(error));
                }
                false
            }
            // The rest of a pipeline may be unread. Closing would then discard the earlier replies.
            Close::WaitDismissed(error) => {
                self.end_wait_with(error);
                true
            }
            // Linger only if the driver waits or an answer will wake it. Otherwise it may be
            // blocked in a read, and could not end the lingering.
            Close::SentAway => self.is_waiting || self.replies.awaits_answer(),
            Close::TooSlow(messages) => {
                self.log_closing(format!("it does not read {messages}"));
                return self.abort();
            }
        };
        self.phase = Phase::Draining { then_linger };
    }

    /// Carries out the decision of a feature's part.
    pub fn close_if(&mut self, decision: Option<Close>) {
        if let Some(reason) = decision {
            self.close(reason);
        }
    }

    fn push_last_error(&mut self, protocol: Protocol, error: Reply) {
        self.replies.push(PendingReply::new(protocol, 0, Some(Response::Reply(error))));
    }

    /// The driver writes the line, after its next turn.
    fn log_closing(&mut self, why: impl Into<String>) {
        self.protocol_error = Some(why.into());
    }

    /// Ends the connection at once. All replies and all input are dropped.
    pub fn abort(&mut self) {
        self.phase = Phase::Closed;
        self.access.registration = None;
        self.forget_wait(None);
        self.replies.discard();
        self.slow_reads = VecDeque::new();
    }

    pub(super) fn drain(&mut self, now: Instant) -> DriverAction {
        self.drop_unstarted_request();
        if !self.is_drained() {
            return self.run_local_step().unwrap_or(DriverAction::Wait);
        }
        if self.phase == (Phase::Draining { then_linger: true }) {
            self.phase = Phase::Lingering { deadline: now + LINGER, discarded_bytes: 0 };
            return DriverAction::ShutDownOutput;
        }
        self.phase = Phase::Closed;
        DriverAction::Continue
    }
}
