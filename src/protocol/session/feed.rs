//! A session with a feed, which accepts only a few commands.

use super::{Session, Step};
use crate::kv::request::{Action, Query};
use crate::protocol::commands::{Invocation, SessionCommand};
use crate::protocol::types::request::FeedRequest;
use crate::protocol::types::{ClientRequest, InvalidRequest, ServerCommand};
use crate::protocol::wire::{Framing, Protocol};

const NEEDS_CONNECTION: &str = "a feed needs a connection of its own, to the client address";

impl Session {
    pub(super) fn begin_feed(
        &mut self,
        feed: Box<FeedRequest>,
        framing: Framing,
    ) -> Result<Step, InvalidRequest> {
        if feed.channel.is_none() && self.protocol(framing) == Protocol::Resp2 {
            let text = "FEED needs RESP3, which has push messages: send HELLO 3 first";
            return Err(InvalidRequest::other(text));
        }
        self.has_feed = true;
        self.feed_channel = feed.channel.clone();
        Ok(Step::Execute(ClientRequest::Server(ServerCommand::Feed(feed))))
    }

    /// Records that the last FEED was refused, so all commands work again.
    pub fn cancel_feed(&mut self) {
        self.has_feed = false;
        self.feed_channel = None;
    }

    pub(crate) fn has_feed(&self) -> bool {
        self.has_feed
    }

    /// Refuses a command that the feed does not allow, or a feed that the session does not allow.
    pub(super) fn check_feed_mode(&self, invocation: &Invocation) -> Result<(), InvalidRequest> {
        let is_subscription = self.feed_channel.is_some();
        let is_in_use = self.is_sentinel() || self.subscriptions.held_bytes() > 0;
        let error = match invocation {
            Invocation::Request(ClientRequest::Server(ServerCommand::Feed(feed)))
                if feed.channel.is_some() && is_in_use =>
            {
                NEEDS_CONNECTION
            }
            _ if !self.has_feed => return Ok(()),
            Invocation::Session(SessionCommand::Ping { .. })
            | Invocation::Request(ClientRequest::Quit) => return Ok(()),
            Invocation::Session(SessionCommand::Unsubscribe(..) | SessionCommand::Reset)
                if is_subscription =>
            {
                return Ok(());
            }
            _ if is_subscription => NEEDS_CONNECTION,
            Invocation::Request(ClientRequest::Read(statement))
                if statement.action == Action::Query(Query::AppliedIndex) =>
            {
                return Ok(());
            }
            _ => "after FEED only PING and QUIT are accepted; open another connection",
        };
        Err(InvalidRequest::other(error))
    }
}
