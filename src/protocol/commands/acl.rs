//! ACL and its subcommands.

use super::{
    AclCategory, CommandId, Context, Invocation, Parsed, Server, SessionCommand, acl_rules, help,
    unknown,
};
use crate::config::limits::GENERATED_PASSWORD_BITS_MAX;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::commands::{Arguments, CommandRow, Secrets, commands, is};
use crate::protocol::types::{AclCommand, ClientRequest, InvalidRequest, Reply, ServerCommand};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Server;
    "ACL" "SETUSER name rule…|DELUSER name…|GETUSER name|LIST|USERS|WHOAMI|CAT|GENPASS|LOG|HELP",
        at_least(1), Server(acl),
        [Slow] [Keyless] + OnSentinelPort,
        "shows or changes the users and their rights",
        "SETUSER" at_least(1) [Admin Slow Dangerous],
        "DELUSER" at_least(1) [Admin Slow Dangerous],
        "GETUSER" exactly(1) [Admin Slow Dangerous],
        "LIST" exactly(0) [Admin Slow Dangerous],
        "USERS" exactly(0) [Admin Slow Dangerous],
        "DRYRUN" at_least(2) [Admin Slow Dangerous],
        "LOG" between(0, 1) [Admin Slow Dangerous],
        "WHOAMI" exactly(0) [Slow] + OnSentinelPort,
        "CAT" between(0, 1) [Slow],
        "GENPASS" between(0, 1) [Slow],
        "HELP" exactly(0) [Slow],
        secrets: Secrets::AfterFirst,
        unknown_subcommand: Some(unknown::acl_subcommand),
        help: &[
            "ACL SETUSER name rule...    creates or changes a user, on all servers",
            "ACL DELUSER name...         deletes users and closes their connections",
            "ACL GETUSER name, ACL LIST  shows the rules of one user, or of all",
            "ACL USERS, ACL WHOAMI       shows the names of all users, or that of this connection",
            "ACL DRYRUN name command...  says whether the user may run the command",
            "ACL CAT [category]          lists the categories, or the commands in one",
            "ACL GENPASS [bits]          returns a random password, of 256 bits by default",
            "ACL LOG [count|RESET]       shows or forgets what this server has recently denied",
            "Rules apply from left to right. A new user is off and may do nothing.",
            "  on, off                   whether the user can authenticate",
            "  >password, <password      adds or removes a password; #hash, !hash: by its SHA-256",
            "  nopass, resetpass         accepts any password, or none",
            "  +get, -client|list        allows or forbids a command or subcommand",
            "  +@read, -@dangerous       allows or forbids a category; +@all, -@all",
            "  ~app:*, %R~app:*, %W~log  gives access to keys: full, read-only or write-only",
            "  allkeys, resetkeys        gives access to all keys, or none",
            "  reset                     makes the user like a new one",
            "Example: ACL SETUSER reports on >change-me %R~sales:* +@read +@connection",
        ];
};

/// The default count of ACL LOG.
const LOG_ENTRIES_SHOWN: usize = 10;

/// The default size of ACL GENPASS.
const PASSWORD_BITS: usize = 256;

/// ACL subcommand [argument…]
fn acl(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    match arguments.subcommand()? {
        "SETUSER" => set_user(arguments),
        "DELUSER" => delete_users(arguments),
        "GETUSER" => request(AclCommand::GetUser { name: arguments.word()?.clone() }),
        "LIST" => request(AclCommand::List),
        "USERS" => request(AclCommand::Users),
        "DRYRUN" => dry_run(arguments),
        "LOG" => log(arguments),
        "WHOAMI" => Ok(Invocation::Session(SessionCommand::WhoAmI)),
        "CAT" => categories(arguments),
        "GENPASS" => generate_password(arguments),
        _ => Ok(Invocation::Reply(help::subcommands(arguments.spec))),
    }
}

fn request(command: AclCommand) -> Parsed<Invocation> {
    Ok(Invocation::Request(ClientRequest::Server(ServerCommand::Acl(command))))
}

/// If the name or the space after it was forgotten, a password would be stored or quoted as a name.
fn user_name(arguments: &mut Arguments<'_>) -> Parsed<Bytes> {
    let name = arguments.word()?;
    if unknown::holds_password_rule(name) {
        let text = "the user's name comes first, and cannot contain > or <, or start with # or !";
        return Err(InvalidRequest::other(text));
    }
    Ok(name.clone())
}

/// ACL DELUSER name…
fn delete_users(arguments: Arguments<'_>) -> Parsed<Invocation> {
    // No user has such a name, and it must stay out of the log.
    let names = arguments.rest().iter().filter(|name| !unknown::holds_password_rule(name));
    request(AclCommand::DeleteUsers { names: names.cloned().collect() })
}

/// ACL SETUSER name rule…
fn set_user(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let name = user_name(&mut arguments)?;
    request(AclCommand::SetUser { name, rules: acl_rules::parse(arguments.rest())? })
}

/// ACL DRYRUN user command [argument…]
fn dry_run(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let user = user_name(&mut arguments)?;
    let arguments = arguments.rest().iter().cloned().map(Into::into).collect();
    request(AclCommand::DryRun { user, arguments })
}

/// ACL LOG [count|RESET]
fn log(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let count = match arguments.optional() {
        None => LOG_ENTRIES_SHOWN,
        Some(word) if is(word, "RESET") => return request(AclCommand::ResetLog),
        Some(word) => {
            let number = parse_integer(word).ok_or(InvalidRequest::NotInteger)?;
            usize::try_from(number.max(0)).unwrap_or(usize::MAX)
        }
    };
    request(AclCommand::Log { count })
}

/// ACL CAT [category]
fn categories(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let names: Vec<Bytes> = match arguments.optional() {
        None => AclCategory::ALL.iter().map(|category| category.name().into()).collect(),
        Some(word) => {
            let category = AclCategory::named(word).ok_or_else(|| {
                InvalidRequest::Other(format!("Unknown category '{}'", unknown::shown(word, true)))
            })?;
            let members = CommandId::all().filter(|id| id.categories().contains(&category));
            members.map(|id| id.name().into()).collect()
        }
    };
    Ok(Invocation::Reply(Reply::List(names.into_iter().map(Reply::Value).collect())))
}

/// ACL GENPASS [bits]
fn generate_password(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let max = GENERATED_PASSWORD_BITS_MAX;
    let bits = match arguments.len() {
        0 => Some(PASSWORD_BITS),
        _ => usize::try_from(arguments.integer()?).ok().filter(|bits| (1..=max).contains(bits)),
    };
    let bits = bits.ok_or_else(|| {
        InvalidRequest::Other(format!(
            "ACL GENPASS argument must be the number of bits for the output password, a positive \
             number up to {max}"
        ))
    })?;
    request(AclCommand::GeneratePassword { bits })
}
