//! Admission: the one place where a request is examined.
//!
//! [`Session::admit`] parses the arguments with the command's row, and checks the user's rights,
//! the cluster version and the size of the store. It notes the request's [`Profile`], so that no
//! later step computes any of this again. A read or write of an ordinary session then goes
//! straight to the caller. Every other request takes the way through `dispatch`.

use super::{Session, Step};
use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::commands::Flag;
use crate::kv::database::Database;
use crate::kv::request::{Action, Cost, Proposal, Query};
use crate::protocol::acl::{self, KeyFilter};
use crate::protocol::commands::{self, CommandId, Context, Invocation};
use crate::protocol::types::{ClientRequest, InvalidRequest};
use crate::protocol::wire::{Framing, Protocol};

/// A request that has been examined, with all that later steps must know about it.
#[derive(Clone, Debug)]
pub struct Incoming {
    /// What the caller must do.
    pub step: Step,
    /// The protocol in which to encode the reply.
    pub protocol: Protocol,
    /// The command that the request names, even if the request is invalid.
    pub command: Option<CommandId>,
    /// The memory that the request occupies until it is answered, in bytes.
    pub bytes: usize,
    /// For a SCAN or KEYS of a user who cannot read all keys. The request then yields a deferred
    /// query over all keys, which must be run with [`KeyFilter::run`].
    pub filter: Option<KeyFilter>,
    pub profile: Profile,
}

/// What the connection and the gateway must know about a request that is to be executed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Profile {
    pub cost: Cost,
    /// It is one statement that needs nothing but the gateway: it cannot block, publishes nothing
    /// and runs no script.
    pub is_plain: bool,
    /// It has a PUBLISH or a PUBSUB.
    pub is_publishing: bool,
    /// Its reply counts as hits and misses.
    pub is_lookup: bool,
    /// Its reply may refer to stored values.
    pub returns_values: bool,
    /// It follows a CLIENT CACHING.
    pub overrides_caching: bool,
}

impl Profile {
    fn of(request: &ClientRequest) -> Profile {
        use ClientRequest::{Read, Server, StaleRead, Write};
        use Query::{Get, GetMany, GetVersioned};
        let is_plain = matches!(request, Write(Proposal::Single(_)) | Read(_) | StaleRead(_));
        let cost = match request {
            Write(proposal) => Cost::of(proposal),
            Read(statement) | StaleRead(statement) => Cost::of_statement(statement),
            Server(command) => Cost { memory_bytes: command.reply_bytes(), ..Cost::default() },
            _ => Cost::default(),
        };
        let returns_values = cost.values_returned > 0;
        let mut profile = Profile { cost, is_plain, returns_values, ..Profile::default() };
        for statement in request.statements() {
            match &statement.action {
                Action::Query(Get { .. } | GetVersioned { .. } | GetMany { .. }) => {
                    profile.is_lookup = is_plain;
                }
                // Outside a transaction it is a slow read, which is charged as it runs.
                Action::Query(Query::Keys { .. }) if is_plain => {
                    profile.cost.memory_bytes = 0;
                    profile.returns_values = true;
                }
                Action::Command(_) | Action::Query(_) => {}
                Action::Call(call) => {
                    let is_in = |category| call.spec().is_in(category);
                    profile.returns_values = true;
                    profile.is_publishing |= is_in(AclCategory::PubSub);
                    profile.is_plain &= !profile.is_publishing && !is_in(AclCategory::Blocking);
                }
                Action::Script(_) => {
                    profile.is_plain = false;
                    profile.returns_values = true;
                }
            }
        }
        profile
    }
}

/// What is known about a request apart from its arguments.
#[derive(Clone, Copy, Debug)]
pub(super) struct Envelope {
    /// Its row in the command table. Once the arguments are parsed, this includes the subcommand.
    pub command: Option<CommandId>,
    pub framing: Framing,
    /// The size of the request as it was received.
    pub bytes: usize,
}

impl Envelope {
    /// Looks up the command with this name.
    pub(super) fn new(name: &[u8], framing: Framing, bytes: usize) -> Envelope {
        Envelope { command: CommandId::find(name), framing, bytes }
    }

    /// Whether the request names a command with this flag.
    pub(super) fn has(self, flag: Flag) -> bool {
        self.command.is_some_and(|command| command.has(flag))
    }
}

impl Session {
    /// Examines a request. The first of `words` is the name of the command.
    pub(super) fn admit(&mut self, mut envelope: Envelope, words: &[Bytes]) -> Incoming {
        use ClientRequest::{Read, Write};
        let step = match self.check(&mut envelope, words) {
            Ok(Invocation::Request(request @ (Write(_) | Read(_)))) if self.is_ordinary => {
                Step::Execute(request)
            }
            checked => self.dispatch(checked, envelope),
        };
        self.conclude(step, envelope)
    }

    /// Parses the arguments, and refuses a request that this session may not make now.
    pub(super) fn check(
        &mut self,
        envelope: &mut Envelope,
        words: &[Bytes],
    ) -> Result<Invocation, InvalidRequest> {
        if !self.is_ordinary {
            self.check_name(*envelope)?;
        }
        let parsed = match self.login.is_restricted {
            false => commands::parse_found(envelope.command, words, &self.context()),
            true => self.parse_within_rights(*envelope, words),
        };
        let (id, mut invocation) = parsed.inspect_err(|it| self.note_parse_error(*envelope, it))?;
        envelope.command = Some(id);
        if !self.is_ordinary {
            self.check_mode(id, &invocation, envelope.framing)?;
            self.check_version(id, &invocation)?;
            self.check_max_memory(&invocation)?;
        }
        let database = if self.is_ordinary { self.database } else { self.queued_database() };
        if database != Database::FIRST
            && let Invocation::Request(request) = &mut invocation
        {
            request.move_to(database);
        }
        Ok(invocation)
    }

    /// Notes what the caller must know about a request besides its step.
    pub(super) fn conclude(&mut self, mut step: Step, envelope: Envelope) -> Incoming {
        let Envelope { command, framing, bytes } = envelope;
        let mut filter = None;
        let mut profile = Profile::default();
        if let Step::Execute(request) = &mut step {
            let is_once = matches!(request, ClientRequest::Write(Proposal::Once { .. }));
            if (self.login.is_restricted || is_once)
                && let Some(rights) = &self.login.rights
            {
                filter = acl::confine(rights, request);
            }
            profile = Profile::of(request);
        }
        // Chosen last, because HELLO is answered in the version that it selects.
        let mut protocol = self.protocol(framing);
        if !self.is_ordinary {
            protocol = self.suppress_reply(&step, protocol);
            self.take_caching_override(envelope, &mut profile);
            self.is_ordinary = self.has_ordinary_state();
        }
        Incoming { step, protocol, command, bytes, filter, profile }
    }

    /// The context for parsing without a check of rights.
    pub(super) fn context(&self) -> Context<'_> {
        Context {
            limits: &self.limits,
            guard: None,
            has_users: self.login.has_users,
            cluster_version: self.parsing_version(),
        }
    }

    /// The protocol in which a request with this framing is answered.
    pub(super) fn protocol(&self, framing: Framing) -> Protocol {
        match (framing, self.version) {
            (Framing::Line(end), 1) => Protocol::Line(end),
            (_, 3) => Protocol::Resp3,
            _ => Protocol::Resp2,
        }
    }
}
