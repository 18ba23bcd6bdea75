//! The ACL subcommands that need the server. Those that show or change users block their thread.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::passwords::file::PasswordFile;
use super::passwords::{self, Digest, Parameters};
use super::{Accounts, users};
use crate::config::limits::{AUTHENTICATION_READ_MS_MAX, USER_PASSWORDS_MAX};
use crate::kv::cluster::since;
use crate::kv::reply::Reply;
use crate::kv::users::{DEFAULT_USER, PasswordHash, Rule, UserChange, UsersError};
use crate::node::client::{Client, Connection, to_reply};
use crate::node::context::Node;
use crate::node::notifier::poll_until;
use crate::protocol::acl::{self, AclCommand, Credential, ParsedRule};
use crate::server::gateway::Refusal;
use crate::server::gateway::answer::Answer;

pub fn execute(node: &Node, client: &Client, command: &AclCommand) -> Reply {
    let show = |render: &dyn Fn(&Accounts) -> Reply| {
        current_users(node, client).map(|accounts| render(&accounts))
    };
    let result = match command {
        AclCommand::SetUser { name, rules } => set_user(node, client, name, rules),
        AclCommand::DeleteUsers { names } => prepare_change(node, client)
            .and_then(|_| change(node, client, &UserChange::Delete { names: names.clone() })),
        AclCommand::GetUser { name } => {
            show(&|accounts| acl::render::get_user(&accounts.users, name))
        }
        AclCommand::List => show(&|accounts| acl::render::list(&accounts.users)),
        AclCommand::Users => show(&|accounts| acl::render::user_names(&accounts.users)),
        AclCommand::DryRun { user, arguments } => show(&|accounts| {
            let users = &accounts.users;
            let arguments = arguments.clone();
            client.with_connection(|it| it.session().acl_dry_run(users, user, arguments))
        }),
        AclCommand::GeneratePassword { bits } => {
            Ok(acl::render::generated_password(*bits, &passwords::random()))
        }
        AclCommand::Log { count } => Ok(node.auth.denials.reply(*count)),
        AclCommand::ResetLog => {
            node.auth.denials.clear();
            Ok(Reply::Ok)
        }
    };
    result.unwrap_or_else(|error| error)
}

/// The users after a linearizable read. Without a leader, this server's own.
fn current_users(node: &Node, client: &Client) -> Result<Arc<Accounts>, Reply> {
    if !node.has_leader() {
        node.catch_up(Duration::from_millis(AUTHENTICATION_READ_MS_MAX));
    } else {
        match node.catch_up(node.gateway_timeout()) {
            Answer::Done(_) | Answer::Refused(Refusal::NoLeader { .. }) => {}
            answer => return Err(refusal(answer)),
        }
    }
    authorize(node, client)
}

/// The users in force, if the client still has the rights under which its command was parsed.
fn authorize(node: &Node, client: &Client) -> Result<Arc<Accounts>, Reply> {
    let accounts = node.auth.directory.current();
    client.with_connection(|connection| connection.follow_users(Instant::now()));
    poll_until(node.gateway_timeout(), || !client.with_connection(|it| it.is_suspended()));
    client.with_connection(|connection| connection.authorized_revision())?;
    Ok(accounts)
}

/// The reply if a step fails before the client's change is submitted. It is never unknown.
fn refusal(answer: Answer) -> Reply {
    match answer {
        Answer::Unknown => to_reply(Answer::Refused(Refusal::NotInTime)),
        answer => to_reply(answer),
    }
}

/// Makes sure that the cluster can take a change, and returns the current users.
fn prepare_change(node: &Node, client: &Client) -> Result<Arc<Accounts>, Reply> {
    if let Some(exclusion) = node.server.exclusion() {
        return Err(Reply::no_leader(exclusion.explanation()));
    }
    match node.catch_up(node.gateway_timeout()) {
        Answer::Done(_) => {}
        answer => return Err(refusal(answer)),
    }
    // The change must apply to the `default` that the client sees, which has the file's password.
    if node.auth.directory.current().awaits_first_password
        && let PasswordFile::Read { hash, .. } = node.auth.password_file
    {
        match users::submit(node, &UserChange::FirstPassword(hash), 0) {
            Answer::Done(Reply::Ok | Reply::Nothing) => {}
            answer => return Err(refusal(answer)),
        }
    }
    authorize(node, client)
}

fn set_user(
    node: &Node,
    client: &Client,
    name: &[u8],
    rules: &[ParsedRule],
) -> Result<Reply, Reply> {
    // Each takes a slow hash. This many replace all of a user's passwords.
    let passwords = rules.iter().filter(|rule| !matches!(rule, ParsedRule::Plain(_))).count();
    if passwords > 2 * USER_PASSWORDS_MAX {
        return Err(Reply::from(UsersError::TooManyPasswords));
    }
    let accounts = prepare_change(node, client)?;
    let user = accounts.users.get(name).map(Arc::as_ref);
    let mut hasher = RuleHasher {
        node,
        parameters: Parameters::for_user(user),
        stored: user.map_or(Vec::new(), |user| user.passwords().to_vec()),
        added: Vec::new(),
    };
    let mut rules: Vec<Rule> =
        rules.iter().map(|rule| hasher.hash_rule(rule)).collect::<Result<_, _>>()?;
    if node.settings.version() < since::DATABASE_RIGHTS {
        // Every user has all databases, and the other servers may not know this rule.
        rules.retain(|rule| *rule != Rule::AllDatabases);
    }
    let user_change = UserChange::Set { name: name.into(), rules };
    if name == DEFAULT_USER {
        check_stays_closed(node, &accounts, &user_change)?;
    }
    let outcome = change(node, client, &user_change)?;
    if let Some(user) = node.auth.directory.current().users.get(name) {
        for (password, hash) in &hasher.added {
            node.auth.cache.remember(password, hash, user.passwords());
        }
    }
    if name == DEFAULT_USER && outcome == Reply::Ok {
        client.with_connection(Connection::exempt_from_authentication);
    }
    Ok(outcome)
}

/// Refuses a change after which this server would admit nobody as `default`, and not start again.
fn check_stays_closed(node: &Node, accounts: &Accounts, change: &UserChange) -> Result<(), Reply> {
    let Some(port) = node.auth.directory.exposed_port() else { return Ok(()) };
    let mut users = accounts.users.clone();
    if users.apply(0, change.clone()).is_err() || users.requires_authentication() {
        return Ok(());
    }
    Err(Reply::err(format!(
        "the user default would need no password, and other hosts can reach {port}; nothing was \
         changed. To let everyone in, first restart the servers with [auth] no_password = true"
    )))
}

/// Submits the change, and returns once the reachable servers have applied it.
fn change(node: &Node, client: &Client, change: &UserChange) -> Result<Reply, Reply> {
    let revision = client.with_connection(Connection::begin_user_change)?;
    match users::submit(node, change, revision) {
        Answer::Done(outcome) if outcome.as_error().is_none() => {
            users::wait_for_peers(node);
            Ok(outcome)
        }
        answer => Err(to_reply(answer)),
    }
}

/// Replaces the passwords in the rules of one ACL SETUSER with their hashes.
struct RuleHasher<'a> {
    node: &'a Node,
    /// For the new passwords.
    parameters: Parameters,
    /// The user's hashes, and those that earlier rules have added.
    stored: Vec<PasswordHash>,
    added: Vec<(Digest, PasswordHash)>,
}

impl RuleHasher<'_> {
    fn hash_rule(&mut self, rule: &ParsedRule) -> Result<Rule, Reply> {
        Ok(match rule {
            ParsedRule::Plain(rule) => rule.clone(),
            ParsedRule::AddPassword(credential) => {
                let password = digest(credential);
                let hash = self.hash(password, self.parameters)?;
                self.stored.push(hash);
                self.added.push((password, hash));
                Rule::AddPassword(hash)
            }
            ParsedRule::RemovePassword(credential) => {
                let all = Parameters::distinct(&self.stored).into_iter();
                let hashes = all.map(|parameters| self.hash(digest(credential), parameters));
                Rule::RemovePassword(hashes.collect::<Result<_, _>>()?)
            }
        })
    }

    fn hash(&self, password: Digest, parameters: Parameters) -> Result<PasswordHash, Reply> {
        let hash =
            self.node.auth.hashers().and_then(|it| it.run(move || parameters.hash(&password)));
        hash.ok_or_else(|| {
            Reply::busy("too many passwords are waiting to be hashed; nothing was changed")
        })
    }
}

fn digest(credential: &Credential) -> Digest {
    match credential {
        Credential::Password(password) => Digest::of(password.as_bytes()),
        Credential::Sha256(digest) => {
            Digest(digest.as_bytes().try_into().expect("the parser has checked its length"))
        }
    }
}
