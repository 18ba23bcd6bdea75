//! ACL and its subcommands.

use super::arguments::{Arguments, is};
use super::permission::{AclCategory, CommandId};
use super::{Invocation, SessionCommand, help, rules, unknown};
use crate::kv::command::{Bytes, parse_integer};
use crate::limits::GENERATED_PASSWORD_BITS_MAX;
use crate::protocol::types::{
    AclCommand, Arity, ClientRequest, InvalidRequest, Reply, ServerCommand,
};

/// The default count of ACL LOG.
const LOG_ENTRIES_SHOWN: usize = 10;

/// The default size of ACL GENPASS.
const PASSWORD_BITS: usize = 256;

type Parse = fn(Arguments<'_>) -> Result<Invocation, InvalidRequest>;

const SUBCOMMANDS: [(&str, Arity, Parse); 11] = [
    ("ACL SETUSER", Arity::at_least(1), set_user),
    ("ACL DELUSER", Arity::at_least(1), delete_users),
    ("ACL GETUSER", Arity::exactly(1), |mut a| request(AclCommand::GetUser { name: a.word() })),
    ("ACL LIST", Arity::exactly(0), |_| request(AclCommand::List)),
    ("ACL USERS", Arity::exactly(0), |_| request(AclCommand::Users)),
    ("ACL DRYRUN", Arity::at_least(2), dry_run),
    ("ACL LOG", Arity::between(0, 1), log),
    ("ACL WHOAMI", Arity::exactly(0), |_| Ok(Invocation::Session(SessionCommand::WhoAmI))),
    ("ACL CAT", Arity::between(0, 1), categories),
    ("ACL GENPASS", Arity::between(0, 1), generate_password),
    ("ACL HELP", Arity::exactly(0), |_| Ok(Invocation::Reply(help::acl()))),
];

/// ACL subcommand [argument…]
pub fn acl(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    let found = SUBCOMMANDS.iter().find(|(command, ..)| is(&word, &command["ACL ".len()..]));
    let word = unknown::REDACTED.to_owned();
    let &(command, arity, parse) =
        found.ok_or(InvalidRequest::UnknownSubcommand { command: "ACL", word })?;
    match arguments.count() {
        got if arity.allows(got) => parse(arguments),
        got => Err(InvalidRequest::Arity { command, arity, got }),
    }
}

fn request(command: AclCommand) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Request(ClientRequest::Server(ServerCommand::Acl(command))))
}

/// If the name or the space after it was forgotten, a password would be stored or quoted as a name.
fn user_name(arguments: &mut Arguments<'_>) -> Result<Bytes, InvalidRequest> {
    let name = arguments.word();
    if unknown::holds_password_rule(&name) {
        let text = "the user's name comes first, and cannot contain > or <, or start with # or !";
        return Err(InvalidRequest::Other(text.to_owned()));
    }
    Ok(name)
}

/// ACL DELUSER name…
fn delete_users(arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    // No user has such a name, and it must stay out of the log.
    let names = arguments.into_words().filter(|name| !unknown::holds_password_rule(name));
    request(AclCommand::DeleteUsers { names: names.collect() })
}

/// ACL SETUSER name rule…
fn set_user(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let name = user_name(&mut arguments)?;
    request(AclCommand::SetUser { name, rules: rules::parse(arguments.words())? })
}

/// ACL DRYRUN user command [argument…]
fn dry_run(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let user = user_name(&mut arguments)?;
    let arguments = arguments.into_words().map(Into::into).collect();
    request(AclCommand::DryRun { user, arguments })
}

/// ACL LOG [count|RESET]
fn log(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let count = match arguments.next() {
        None => LOG_ENTRIES_SHOWN,
        Some(word) if is(&word, "RESET") => return request(AclCommand::ResetLog),
        Some(word) => {
            let number = parse_integer(&word).ok_or(InvalidRequest::NotInteger)?;
            usize::try_from(number.max(0)).unwrap_or(usize::MAX)
        }
    };
    request(AclCommand::Log { count })
}

/// ACL CAT [category]
fn categories(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let names: Vec<Bytes> = match arguments.next() {
        None => AclCategory::ALL.iter().map(|category| category.name().into()).collect(),
        Some(word) => {
            let category = AclCategory::named(&word).ok_or_else(|| {
                InvalidRequest::Other(format!("Unknown category '{}'", unknown::shown(&word, true)))
            })?;
            let members = CommandId::all().filter(|id| id.categories().contains(&category));
            members.map(|id| id.name().into()).collect()
        }
    };
    Ok(Invocation::Reply(Reply::List(names.into_iter().map(Reply::Value).collect())))
}

/// ACL GENPASS [bits]
fn generate_password(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let max = GENERATED_PASSWORD_BITS_MAX;
    let bits = match arguments.count() {
        0 => Some(PASSWORD_BITS),
        _ => usize::try_from(arguments.number()?).ok().filter(|bits| (1..=max).contains(bits)),
    };
    let bits = bits.ok_or_else(|| {
        InvalidRequest::Other(format!(
            "ACL GENPASS argument must be the number of bits for the output password, a positive \
             number up to {max}"
        ))
    })?;
    request(AclCommand::GeneratePassword { bits })
}
