//! The rules of ACL SETUSER, in the syntax of Redis 7, and Valkey's rules for databases.
//!
//! A word that is not a valid rule may be a password without its `>`. So an error names a rule by
//! its position, unless it is plainly about commands or databases.

use super::{AclCategory, CommandId, redis_only};
use crate::config::limits::ACL_PASSWORD_BYTES_MAX;
use crate::kv::bytes::{Bytes, from_hex};
use crate::kv::commands::is;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::users::{Commands, KeyPattern, Rule};
use crate::protocol::types::{Credential, InvalidRequest, ParsedRule, excerpt};

const SYNTAX: &str = "Syntax error";
const UNKNOWN_NAME: &str = "Unknown command or category name in ACL; correct it, or leave \
                            the rule out if only another server has that name";
const BAD_DATABASE: &str = "The provided database ID is out of range";
const SELECTOR: &str = "Selectors are not supported; create one user for each set of rights";
const BLANK: &str = "Syntax error: a pattern cannot contain spaces or null characters; use ?";
const BAD_HASH: &str = "The password hash must be exactly 64 characters and contain only lowercase \
                        hexadecimal characters; the identifiers that ACL LIST shows are not hashes";

const KEYWORDS: [(&str, Rule); 15] = [
    ("on", Rule::On),
    ("off", Rule::Off),
    ("nopass", Rule::NoPassword),
    ("resetpass", Rule::ResetPasswords),
    ("allkeys", Rule::AllKeys),
    ("resetkeys", Rule::ResetKeys),
    ("allchannels", Rule::AllChannels),
    ("resetchannels", Rule::ResetChannels),
    ("allcommands", Rule::AllCommands),
    ("+@all", Rule::AllCommands),
    ("nocommands", Rule::NoCommands),
    ("-@all", Rule::NoCommands),
    ("reset", Rule::Reset),
    ("alldbs", Rule::AllDatabases),
    ("resetdbs", Rule::Databases(DatabaseSet::NONE)),
];

/// Valid in Redis or Valkey, and about features that this server does not have.
const WITHOUT_EFFECT: [&str; 4] =
    ["", "sanitize-payload", "skip-sanitize-payload", "clearselectors"];

/// Parses all the rules, or none.
pub fn parse(words: &[Bytes]) -> Result<Vec<ParsedRule>, InvalidRequest> {
    let effective =
        (1..).zip(words).filter(|(_, word)| !WITHOUT_EFFECT.iter().any(|it| is(word, it)));
    let rules = effective.map(|(number, word): (usize, _)| {
        parse_rule(word).map_err(|why| {
            let rule = match is_command_rule(word) || database_list(word).is_some() {
                true => format!("'{}'", excerpt(word)),
                false => format!("number {number}"),
            };
            InvalidRequest::Other(format!("Error in ACL SETUSER modifier {rule}: {why}"))
        })
    });
    rules.collect()
}

/// A generated password may start with `+` or `-` too, but it has digits or mixes cases.
fn is_command_rule(word: &[u8]) -> bool {
    let [b'+' | b'-', name @ ..] = word else { return false };
    let letters = || name.iter().filter(|byte| !b"@|_-.".contains(byte));
    letters().all(u8::is_ascii_lowercase) || letters().all(u8::is_ascii_uppercase)
}

fn parse_rule(word: &[u8]) -> Result<ParsedRule, String> {
    if let Some((_, rule)) = KEYWORDS.into_iter().find(|(keyword, _)| is(word, keyword)) {
        return Ok(ParsedRule::Plain(rule));
    }
    let rule = match word {
        [b'>', rest @ ..] => return password(rest).map(ParsedRule::AddPassword),
        [b'<', rest @ ..] => return password(rest).map(ParsedRule::RemovePassword),
        [b'#', rest @ ..] => return Ok(ParsedRule::AddPassword(sha256(rest)?)),
        [b'!', rest @ ..] => return Ok(ParsedRule::RemovePassword(sha256(rest)?)),
        [b'~', rest @ ..] => Rule::Keys(KeyPattern::new(pattern(rest)?, true, true)),
        [b'%', rest @ ..] => Rule::Keys(limited_keys(rest)?),
        [b'&', rest @ ..] => Rule::Channels(pattern(rest)?),
        [b'+', rest @ ..] => Rule::Allow(commands(rest).ok_or(UNKNOWN_NAME)?),
        [b'-', rest @ ..] => Rule::Deny(commands(rest).ok_or(UNKNOWN_NAME)?),
        [b'(', ..] => return Err(SELECTOR.to_owned()),
        _ if let Some(numbers) = database_list(word) => Rule::Databases(databases(numbers)?),
        _ => return Err(SYNTAX.to_owned()),
    };
    Ok(ParsedRule::Plain(rule))
}

/// What follows `db=`.
fn database_list(word: &[u8]) -> Option<&[u8]> {
    word.split_at_checked(3).filter(|(start, _)| is(start, "db=")).map(|(_, numbers)| numbers)
}

/// As in Valkey, a number need not be that of an existing database.
fn databases(list: &[u8]) -> Result<DatabaseSet, &'static str> {
    let mut databases = DatabaseSet::NONE;
    for number in str::from_utf8(list).map_err(|_| SYNTAX)?.split(',') {
        let number: i128 = number.parse().map_err(|_| SYNTAX)?;
        let number = i32::try_from(number).ok().filter(|it| *it >= 0).ok_or(BAD_DATABASE)?;
        if let Some(database) = Database::new(number.into()) {
            databases = databases | DatabaseSet::only(database);
        }
    }
    Ok(databases)
}

fn password(password: &[u8]) -> Result<Credential, String> {
    if password.len() > ACL_PASSWORD_BYTES_MAX {
        return Err(format!("A password can have at most {ACL_PASSWORD_BYTES_MAX} bytes"));
    }
    Ok(Credential::Password(Bytes::from(password).into()))
}

fn sha256(hex: &[u8]) -> Result<Credential, &'static str> {
    if hex.len() != 64 || hex.iter().any(u8::is_ascii_uppercase) {
        return Err(BAD_HASH);
    }
    let bytes = from_hex(hex).ok_or(BAD_HASH)?;
    Ok(Credential::Sha256(Bytes::from(bytes).into()))
}

/// ACL LIST separates patterns by spaces.
fn pattern(pattern: &[u8]) -> Result<Bytes, &'static str> {
    let is_blank = |byte: &u8| matches!(byte, 0 | b'\t'..=b'\r' | b' ');
    if pattern.iter().any(is_blank) { Err(BLANK) } else { Ok(pattern.into()) }
}

/// `R~pattern`, `W~pattern` or `RW~pattern`.
fn limited_keys(text: &[u8]) -> Result<KeyPattern, &'static str> {
    let tilde = text.iter().position(|byte| *byte == b'~').ok_or(SYNTAX)?;
    let letters = text[..tilde].to_ascii_uppercase();
    if letters.is_empty() || !letters.iter().all(|letter| b"RW".contains(letter)) {
        return Err(SYNTAX);
    }
    let read = letters.contains(&b'R');
    let write = letters.contains(&b'W');
    Ok(KeyPattern::new(pattern(&text[tilde + 1..])?, read, write))
}

/// `@category`, `command` or `command|subcommand`.
fn commands(name: &[u8]) -> Option<Commands> {
    let lowercase = |name| String::from_utf8_lossy(name).to_ascii_lowercase();
    if let [b'@', category @ ..] = name {
        let is_known =
            AclCategory::named(category).is_some() || redis_only::is_known_category(category);
        return is_known.then(|| Commands::Category(lowercase(category)));
    }
    let lacking = || redis_only::is_known_command(name).then(|| lowercase(name));
    CommandId::named(name).map(CommandId::name).or_else(lacking).map(Commands::Named)
}
