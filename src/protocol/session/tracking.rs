//! A session's part of client-side caching: its options, and CLIENT CACHING.
//!
//! CLIENT TRACKING is a command for the server, so it waits for the earlier requests and holds up
//! the later ones. All requests in flight therefore have the same options.

use super::admit::{Envelope, Profile};
use super::{Session, Step};
use crate::kv::commands::Flag;
use crate::kv::reply::text;
use crate::protocol::types::{
    ClientRequest, InvalidRequest, Reply, ServerCommand, TrackingMode, TrackingOptions,
};
use crate::protocol::wire::Protocol;

#[derive(Clone, Debug, Default)]
pub(super) struct Tracking {
    /// `None` while tracking is off.
    pub(super) options: Option<TrackingOptions>,
    /// CLIENT CACHING has overridden the mode for the next command or transaction.
    pub(super) has_override: bool,
    /// An invalidation could not be redirected.
    pub(super) is_redirect_broken: bool,
}

impl Session {
    /// `None` while tracking is off.
    pub(crate) fn tracking(&self) -> Option<&TrackingOptions> {
        self.tracking.options.as_ref()
    }

    /// Records that the server has executed a [`ServerCommand::Track`].
    pub(crate) fn set_tracking(&mut self, options: Option<TrackingOptions>) {
        self.tracking = Tracking { options, ..Tracking::default() };
    }

    /// Records that the target of REDIRECT is gone. Returns the push that says so, in RESP3.
    pub(crate) fn break_redirect(&mut self) -> Option<Reply> {
        self.tracking()?.redirect?;
        self.tracking.is_redirect_broken = true;
        let push = vec![text("tracking-redir-broken"), Reply::Integer(self.redirect_id())];
        (self.version == 3).then_some(Reply::List(push))
    }

    /// The protocol of invalidations. `None` if the client would take them for replies.
    pub(crate) fn invalidation_protocol(&self) -> Option<Protocol> {
        match self.version {
            3 => Some(Protocol::Resp3),
            _ => self.message_protocol().filter(|_| self.subscription_counts() != (0, 0)),
        }
    }

    /// CLIENT TRACKING. A repeated ON keeps the prefixes, and replaces the other options.
    pub(super) fn track(&self, mut new: Option<TrackingOptions>) -> Result<Step, InvalidRequest> {
        use TrackingMode::{Broadcast, OptIn, OptOut};
        // A Sentinel has no keys, and its clients must stay connected while it has no leader.
        new.take_if(|_| self.is_sentinel());
        if let Some((old, new)) = self.tracking().zip(new.as_mut()) {
            match (old.mode, new.mode) {
                (Broadcast, Broadcast) => {}
                (Broadcast, _) | (_, Broadcast) => return Err(cannot_switch("BCAST mode on/off")),
                (OptIn, OptOut) | (OptOut, OptIn) => {
                    return Err(cannot_switch("OPTIN/OPTOUT mode"));
                }
                _ => {}
            }
            old.prefixes.iter().try_for_each(|prefix| new.add_prefix(prefix))?;
        }
        Ok(Step::Execute(ClientRequest::Server(ServerCommand::Track(new))))
    }

    /// CLIENT CACHING. A transaction is tracked as a whole, so a NO inside it has no effect.
    pub(super) fn set_caching(&mut self, is_cached: bool) -> Result<(), InvalidRequest> {
        let error = match (self.tracking().map(|options| options.mode), is_cached) {
            (Some(TrackingMode::OptIn), true) | (Some(TrackingMode::OptOut), false) => {
                self.tracking.has_override |= is_cached || !self.transaction.is_open();
                return Ok(());
            }
            (Some(_), true) => "YES is only valid when tracking is enabled in OPTIN mode.",
            (Some(_), false) => "NO is only valid when tracking is enabled in OPTOUT mode.",
            (None, _) => {
                "can be called only when the client is in tracking mode with OPTIN or OPTOUT mode \
                 enabled"
            }
        };
        Err(InvalidRequest::Other(format!("CLIENT CACHING {error}")))
    }

    /// Applies a preceding CLIENT CACHING to this request. As in Redis, it outlasts other CLIENT
    /// commands, and lasts until the end of a transaction.
    pub(super) fn take_caching_override(&mut self, envelope: Envelope, profile: &mut Profile) {
        if self.tracking.has_override
            && !self.transaction.is_open()
            && !envelope.has(Flag::KeepsCachingOverride)
        {
            self.tracking.has_override = false;
            profile.overrides_caching = true;
            profile.is_plain = false;
        }
    }

    /// CLIENT GETREDIR: -1 without tracking, and 0 without REDIRECT.
    pub(super) fn redirect_id(&self) -> i64 {
        self.tracking().map_or(-1, |options| options.redirect.map_or(0, u64::cast_signed))
    }

    /// CLIENT TRACKINGINFO
    pub(super) fn tracking_info(&self) -> Reply {
        let Tracking { options, has_override, is_redirect_broken } = &self.tracking;
        let is_mode = |mode| options.as_ref().is_some_and(|it| it.mode == mode);
        let flags = [
            ("off", options.is_none()),
            ("on", options.is_some()),
            ("bcast", is_mode(TrackingMode::Broadcast)),
            ("optin", is_mode(TrackingMode::OptIn)),
            ("caching-yes", is_mode(TrackingMode::OptIn) && *has_override),
            ("optout", is_mode(TrackingMode::OptOut)),
            ("caching-no", is_mode(TrackingMode::OptOut) && *has_override),
            ("noloop", options.as_ref().is_some_and(|it| it.skips_own_writes)),
            ("broken_redirect", *is_redirect_broken),
        ];
        let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| text(name));
        let mut prefixes = options.as_ref().map_or(Vec::new(), |it| it.prefixes.clone());
        prefixes.sort();
        Reply::Map(vec![
            [text("flags"), Reply::Set(flags.collect())],
            [text("redirect"), Reply::Integer(self.redirect_id())],
            [text("prefixes"), Reply::List(prefixes.into_iter().map(Reply::Value).collect())],
        ])
    }
}

fn cannot_switch(what: &str) -> InvalidRequest {
    InvalidRequest::Other(format!(
        "You can't switch {what} before disabling tracking for this client, and then re-enabling \
         it with a different mode."
    ))
}
