//! Access control in a session, with the server's part played by a table of users in memory.

mod calls;
mod channels;
mod commands;
mod databases;
mod examples;
mod login;
mod matrix;
mod paths;
mod rules;
mod secrets;
mod without_users;

use std::sync::Arc;

use crate::kv::commands::Section;
use crate::kv::reply::ReadResult;
use crate::kv::reply::Reply;
use crate::kv::users::{PasswordHash, Rule, UserChange, Users};
use crate::protocol::acl::{AclCommand, Credential, DenialLog, ParsedRule, Rights, render};
use crate::protocol::session::{Incoming, Step};
use crate::protocol::types::{ClientRequest, ServerCommand};

use super::server::{Server, next_request, specs};

/// The name, the usage and whether it writes, for each command that `examples` derives examples of.
fn commands_on_collections() -> impl Iterator<Item = (&'static str, &'static str, bool)> {
    use Section::{Bitmap, Hash, List, Set, SortedSet};
    let rows = specs().filter(|spec| [Hash, List, Set, SortedSet, Bitmap].contains(&spec.section));
    rows.map(|spec| (spec.name, spec.usage, spec.writes))
}

/// One connection to a server with users.
struct Secured {
    server: Server,
    users: Users,
    changes: u64,
    denials: DenialLog,
    now_ms: u64,
}

impl Secured {
    /// A connection as `default` to a cluster without authentication.
    fn open() -> Secured {
        let server = Default::default();
        let users = Default::default();
        let denials = Default::default();
        let mut secured = Secured { server, users, changes: 0, denials, now_ms: 0 };
        secured.refresh();
        secured
    }

    /// A connection as `default`, whose password is `root`.
    fn admin() -> Secured {
        let mut secured = Secured::open();
        assert_eq!(secured.call("ACL SETUSER default >root"), "+OK");
        secured
    }

    /// A connection as the user `ann`, who has these rules.
    fn with(rules: &str) -> Secured {
        let mut secured = Secured::admin();
        secured.become_user("ann", rules);
        secured
    }

    fn unauthenticated() -> Secured {
        let mut secured = Secured::admin();
        assert_eq!(secured.call("RESET"), "+RESET");
        secured
    }

    fn become_user(&mut self, name: &str, rules: &str) {
        self.set_user(name, &format!("on nopass {rules}"));
        assert_eq!(self.call(&format!("AUTH {name} any")), "+OK");
    }

    /// Runs ACL SETUSER as if on another connection.
    fn set_user(&mut self, name: &str, rules: &str) {
        let steps = super::server::steps(format!("ACL SETUSER {name} {rules}\n"));
        let [Step::Execute(ClientRequest::Server(ServerCommand::Acl(command)))] = &steps[..] else {
            panic!("{steps:?}")
        };
        assert_eq!(self.acl(command.clone()), Reply::Ok, "{rules}");
    }

    /// The reply to one line, with spaces for its line endings.
    fn call(&mut self, line: &str) -> String {
        self.receive(format!("{line}\n")).trim_end().replace('\n', " ")
    }

    /// Checks the start of the reply to each line.
    #[track_caller]
    fn expect(&mut self, script: &[(&str, &str)]) {
        for (line, expected) in script {
            let reply = self.call(line);
            assert!(reply.starts_with(expected), "{line}: expected {expected}, got {reply}");
        }
    }

    fn receive(&mut self, bytes: impl AsRef<[u8]>) -> String {
        let mut output = Vec::new();
        self.server.session.push(bytes.as_ref());
        while let Some(incoming) = next_request(&mut self.server.session) {
            self.handle(incoming, &mut output);
            if let Some(denial) = self.server.session.take_denial() {
                self.denials.record(denial, self.now_ms);
            }
        }
        String::from_utf8_lossy(&output).into_owned()
    }

    fn handle(&mut self, incoming: Incoming, output: &mut Vec<u8>) {
        let (reply, protocol) = match incoming.step {
            Step::Close(reason) => return reason.encode_message(incoming.protocol, output),
            Step::Push(pushes) => {
                return pushes.iter().for_each(|it| incoming.protocol.encode_push_into(it, output));
            }
            Step::Reply(reply) => (reply, incoming.protocol),
            Step::Execute(ClientRequest::Authenticate { user: name, password }) => {
                let hash = hash(password.as_bytes());
                let user = self.users.get(&name).filter(|user| {
                    user.is_open() || user.is_enabled() && user.passwords().contains(&hash)
                });
                let rights = user.map(|user| Arc::new(Rights::of(&name, user)));
                self.server.session.complete_login(rights)
            }
            Step::Execute(ClientRequest::Server(ServerCommand::Acl(command))) => {
                (self.acl(command), incoming.protocol)
            }
            Step::Execute(ClientRequest::Read(statement))
                if let Some(filter) = &incoming.filter =>
            {
                let result = self.server.read(&statement);
                let ReadResult::Slow(view) = result else { panic!("{result:?}") };
                (filter.list(&view, None), incoming.protocol)
            }
            Step::Execute(request) => (self.server.execute(request), incoming.protocol),
        };
        protocol.encode_into(&reply, output);
    }

    fn acl(&mut self, command: AclCommand) -> Reply {
        let change = match command {
            AclCommand::SetUser { name, rules } => {
                UserChange::Set { name, rules: rules.into_iter().map(stored).collect() }
            }
            AclCommand::DeleteUsers { names } => UserChange::Delete { names },
            AclCommand::GetUser { name } => return render::get_user(&self.users, &name),
            AclCommand::List => return render::list(&self.users),
            AclCommand::Users => return render::user_names(&self.users),
            AclCommand::DryRun { user, arguments } => {
                return self.server.session.acl_dry_run(&self.users, &user, arguments);
            }
            AclCommand::GeneratePassword { bits } => {
                return render::generated_password(bits, &[0xa5; 512]);
            }
            AclCommand::Log { count } => return self.denials.render(count, self.now_ms),
            AclCommand::ResetLog => {
                self.denials.clear();
                return Reply::Ok;
            }
        };
        self.changes += 1;
        let result = self.users.apply(self.changes, change);
        self.refresh();
        result.map_or_else(|error| Reply::err(error.to_string()), |_| Reply::Ok)
    }

    /// Gives the session the current rights of its user.
    fn refresh(&mut self) {
        let session = &mut self.server.session;
        let users = &self.users;
        let rights = |name: &[u8]| Some(Arc::new(Rights::of(name, users.get(name)?)));
        session.set_default_rights(rights(b"default").filter(|_| !users.requires_authentication()));
        session.set_has_other_users(users.iter().count() > 1);
        session.set_rights(session.rights().and_then(|old| rights(old.name())));
    }
}

/// Not a hash at all, so that a test would notice a reply that shows it.
fn hash(password: &[u8]) -> PasswordHash {
    PasswordHash::new(1, [7; 16], std::array::from_fn(|at| *password.get(at).unwrap_or(&0)))
}

fn stored(rule: ParsedRule) -> Rule {
    let hashed = |credential| match credential {
        Credential::Password(secret) | Credential::Sha256(secret) => hash(secret.as_bytes()),
    };
    match rule {
        ParsedRule::Plain(rule) => rule,
        ParsedRule::AddPassword(credential) => Rule::AddPassword(hashed(credential)),
        ParsedRule::RemovePassword(credential) => Rule::RemovePassword(vec![hashed(credential)]),
    }
}

/// The items of a reply that is a list of words.
fn items(reply: &str) -> Vec<&str> {
    reply.split(" +").skip(1).collect()
}
