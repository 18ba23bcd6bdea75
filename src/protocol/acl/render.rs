//! The replies that describe users, in the shapes of Redis 7.
//!
//! Redis shows the hash of each password. That would let whoever may list the users guess passwords
//! offline, so a short identifier takes its place. It is not a valid hash, and ACL SETUSER refuses
//! it.

use sha1_smol::Sha1;

use crate::config::limits::GENERATED_PASSWORD_BITS_MAX;
use crate::kv::database::DatabaseSet;
use crate::kv::reply::{map, text};
use crate::kv::users::{KeyPattern, PasswordHash, Rule, User, Users};
use crate::protocol::types::Reply;

/// The length of a password's identifier, in hexadecimal digits.
const IDENTIFIER_DIGITS: usize = 16;

/// ACL USERS
pub(crate) fn user_names(users: &Users) -> Reply {
    Reply::List(users.iter().map(|(name, _)| Reply::Value(name.clone())).collect())
}

/// ACL LIST: a line for each user, with the rules that define it.
pub(crate) fn list(users: &Users) -> Reply {
    Reply::List(users.iter().map(|(name, user)| text(&describe(name, user))).collect())
}

/// ACL GETUSER name
pub(crate) fn get_user(users: &Users, name: &[u8]) -> Reply {
    let Some(user) = users.get(name) else { return Reply::Nothing };
    let passwords = user.passwords().iter().map(|hash| text(&identifier(hash)));
    let fields = [
        ("flags", Reply::List(flags(user).map(text).collect())),
        ("passwords", Reply::List(passwords.collect())),
        ("commands", text(&commands(user).join(&b' '))),
        ("keys", text(&keys(user).join(&b' '))),
        ("channels", text(&channels(user).join(&b' '))),
        ("selectors", Reply::List(Vec::new())),
    ];
    // Valkey's field comes last, and only if it says something, because some clients of Redis read
    // the others by position.
    let databases = user.listed_databases().map(|listed| ("databases", text(&databases(listed))));
    map(fields.into_iter().chain(databases))
}

/// ACL GENPASS bits: hexadecimal digits from `random`, which must come from a secure generator.
pub(crate) fn generated_password(
    bits: usize,
    random: &[u8; GENERATED_PASSWORD_BITS_MAX / 8],
) -> Reply {
    let nibbles = random.iter().flat_map(|byte| [byte >> 4, byte & 15]).take(bits.div_ceil(4));
    text(&nibbles.map(|nibble| b"0123456789abcdef"[usize::from(nibble)]).collect::<Vec<u8>>())
}

fn describe(name: &[u8], user: &User) -> Vec<u8> {
    let mut words = vec![b"user".to_vec(), name.to_vec()];
    words.extend(flags(user).map(Vec::from));
    words.extend(user.passwords().iter().map(|hash| format!("#{}", identifier(hash)).into()));
    words.extend(keys(user));
    if channels(user) != [b"&*"] {
        words.push(b"resetchannels".to_vec());
    }
    words.extend(channels(user));
    words.extend(user.listed_databases().map(|it| Rule::Databases(it).to_string().into()));
    words.extend(commands(user));
    words.join(&b' ')
}

fn flags(user: &User) -> impl Iterator<Item = &'static str> {
    let state = if user.is_enabled() { "on" } else { "off" };
    std::iter::once(state).chain(user.accepts_any_password().then_some("nopass"))
}

/// Depends on the salt, which is never shown, so it cannot confirm a guess.
fn identifier(hash: &PasswordHash) -> String {
    let digest = Sha1::from([&hash.salt[..], &hash.hash].concat()).digest();
    digest.to_string()[..IDENTIFIER_DIGITS].to_owned()
}

fn commands(user: &User) -> Vec<Vec<u8>> {
    let first = if user.starts_with_all_commands() { "+@all" } else { "-@all" };
    let rules = user.command_rules().iter().map(|rule| rule.to_string().into());
    std::iter::once(first.into()).chain(rules).collect()
}

fn keys(user: &User) -> Vec<Vec<u8>> {
    let rule = |keys: &KeyPattern| {
        let sign = match (keys.read, keys.write) {
            (true, true) => "~",
            (true, false) => "%R~",
            (false, _) => "%W~",
        };
        [sign.as_bytes(), &keys.pattern].concat()
    };
    user.key_patterns().iter().map(rule).collect()
}

fn channels(user: &User) -> Vec<Vec<u8>> {
    user.channel_patterns().iter().map(|pattern| [b"&", &pattern[..]].concat()).collect()
}

/// `db=1,2`, or nothing for no database.
fn databases(listed: DatabaseSet) -> String {
    if listed.is_empty() { String::new() } else { format!("db={listed}") }
}
