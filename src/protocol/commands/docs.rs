//! COMMAND: the command table in the format of Redis. redis-cli builds its hints from COMMAND DOCS,
//! and clients use COMMAND INFO to locate the keys among the arguments.
//!
//! Everything is derived from a row's usage string, such as `key value [NX|XX|IFEQ old]`, in which
//! lower-case words are argument names and upper-case words are literal tokens.

use crate::config::limits::DESCRIBED_COMMANDS_MAX;
use crate::kv::arity::Arity;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Arguments, Flag, Keys, Section, Spec, is};
use crate::kv::glob::Pattern;
use crate::kv::reply::{integer, text};
use crate::protocol::types::{InvalidRequest, Reply, excerpt};

use super::table::{find, listed};
use super::{AclCategory, CommandId, Context, Invocation, Parsed, help, key_positions};

/// The format requires the version that introduced each command.
const SINCE: &str = "1.0.0";

/// COMMAND [COUNT|LIST|INFO [name…]|DOCS [name…]|GETKEYS command…]
pub(super) fn command(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let word = arguments.optional();
    let names = arguments.rest();
    let reply = match word {
        None => info(&[]),
        Some(word) if is(word, "INFO") => info(within_limit(names)?),
        Some(word) if is(word, "DOCS") => docs(within_limit(names)?),
        Some(word) if is(word, "GETKEYS") => key_positions::keys_of(names)?,
        Some(word) if is(word, "COUNT") && names.is_empty() => integer(listed().count()),
        Some(word) if is(word, "LIST") => list(context, names)?,
        Some(word) if is(word, "HELP") => help::subcommands(arguments.spec),
        Some(word) => {
            return Err(InvalidRequest::UnknownSubcommand {
                command: "COMMAND",
                word: excerpt(word),
            });
        }
    };
    Ok(Invocation::Reply(reply))
}

fn within_limit(names: &[Bytes]) -> Parsed<&[Bytes]> {
    if names.len() > DESCRIBED_COMMANDS_MAX {
        let text = format!("command names: {}, the limit is {DESCRIBED_COMMANDS_MAX}", names.len());
        return Err(InvalidRequest::TooBig(text));
    }
    Ok(names)
}

/// COMMAND LIST [FILTERBY MODULE name|ACLCAT category|PATTERN glob]. It includes the subcommands.
fn list(context: &Context<'_>, words: &[Bytes]) -> Parsed<Reply> {
    let mut commands: Vec<CommandId> = CommandId::all().collect();
    match words {
        [] => {}
        [by, kind, _] if is(by, "FILTERBY") && is(kind, "MODULE") => commands.clear(),
        [by, kind, name] if is(by, "FILTERBY") && is(kind, "ACLCAT") => {
            let category = AclCategory::named(name);
            commands.retain(|id| category.is_some_and(|it| id.categories().contains(&it)));
        }
        [by, kind, glob] if is(by, "FILTERBY") && is(kind, "PATTERN") => {
            context.parse_limits().check_patterns(&words[2..])?;
            let glob = Pattern::new(&glob.to_ascii_lowercase());
            commands.retain(|id| glob.matches(id.name().as_bytes()));
        }
        _ => return Err(InvalidRequest::other("syntax error")),
    }
    Ok(Reply::List(commands.into_iter().map(|id| text(&id.name())).collect()))
}

/// COMMAND, COMMAND INFO [name…]: null for an unknown name.
fn info(names: &[Bytes]) -> Reply {
    if names.is_empty() {
        return Reply::List(listed().map(info_of).collect());
    }
    Reply::List(names.iter().map(|name| find(name).map_or(Reply::NullList, info_of)).collect())
}

/// COMMAND DOCS [name…]: unknown names are omitted.
fn docs(names: &[Bytes]) -> Reply {
    let spec_docs = |spec: &Spec| [text(&spec.name.to_ascii_lowercase()), docs_of(spec)];
    Reply::Map(if names.is_empty() {
        listed().map(spec_docs).collect()
    } else {
        names.iter().filter_map(|name| find(name)).map(spec_docs).collect()
    })
}

/// Name, arity, flags, first key, last key, step, ACL categories, two empty lists, and the
/// subcommands that take a key.
fn info_of(spec: &Spec) -> Reply {
    let (first, last, step) = key_positions::fixed(spec);
    let mut fields = vec![
        text(&spec.name.to_ascii_lowercase()),
        Reply::Integer(arity_of(spec.arity, 1)),
        flags(spec, first > 0),
        Reply::Integer(first),
        Reply::Integer(last),
        Reply::Integer(step),
    ];
    fields.push(tags(spec.categories));
    fields.extend((0..2).map(|_| Reply::List(Vec::new())));
    fields.push(subcommands_with_key(spec));
    Reply::List(fields)
}

/// Redis counts the words of the name, and negates the arity if it is a minimum.
fn arity_of(arity: Arity, name_words: usize) -> i64 {
    let min = i64::try_from(arity.min + name_words).expect("few arguments");
    if arity.max == Some(arity.min) { min } else { -min }
}

fn flags(spec: &Spec, has_keys: bool) -> Reply {
    let flags = [
        ("write", spec.writes),
        ("readonly", !spec.writes && (has_keys || spec.is_call)),
        ("denyoom", spec.may_grow),
        ("fast", spec.is_call && spec.is_in(AclCategory::Fast)),
        ("movablekeys", key_positions::are_movable(spec)),
    ];
    Reply::List(flags.iter().filter(|(_, holds)| *holds).map(|(it, _)| Reply::Text(it)).collect())
}

/// The subcommands that take a key. A cluster client cannot send them without this.
fn subcommands_with_key(spec: &Spec) -> Reply {
    let with_key = spec.subcommands.iter().filter(|it| matches!(it.keys, Some(Keys::Listed(_))));
    let info = with_key.map(|subcommand| {
        let name = format!("{}|{}", spec.name, subcommand.name).to_ascii_lowercase();
        let arity = arity_of(subcommand.arity, 2);
        let mut flags = vec![Reply::Text(if spec.writes { "write" } else { "readonly" })];
        if subcommand.flags.contains(Flag::MayGrow) {
            flags.push(Reply::Text("denyoom"));
        }
        let mut fields = vec![text(&name), Reply::Integer(arity), Reply::List(flags)];
        fields.extend([2, 2, 1].map(Reply::Integer));
        fields.push(tags(subcommand.categories));
        fields.extend((0..3).map(|_| Reply::List(Vec::new())));
        Reply::List(fields)
    });
    Reply::List(info.collect())
}

fn tags(categories: &[AclCategory]) -> Reply {
    Reply::List(categories.iter().map(|it| Reply::Text(it.tag())).collect())
}

fn docs_of(spec: &Spec) -> Reply {
    let is_string = spec.is_in(AclCategory::String);
    let group = match spec.section {
        Section::Data if spec.is_call && !is_string => "generic",
        Section::Data | Section::Expiry => "string",
        Section::Hash => "hash",
        Section::List => "list",
        Section::Set => "set",
        Section::SortedSet => "sorted-set",
        Section::Stream => "stream",
        Section::Bitmap => "bitmap",
        Section::HyperLogLog => "hyperloglog",
        Section::Geo => "geo",
        Section::Transactions => "transactions",
        Section::Scan => "generic",
        Section::Server | Section::Log => "server",
        Section::Connection => "connection",
    };
    let complexity = match spec.section {
        Section::Scan => "O(N) in the keys examined",
        _ if spec.is_call => "O(N) in the elements given, visited or returned",
        _ => "O(N) in the keys and bytes given",
    };
    Reply::Map(vec![
        [text("summary"), text(spec.summary)],
        [text("since"), text(SINCE)],
        [text("group"), text(group)],
        [text("complexity"), text(complexity)],
        [text("arguments"), Reply::List(arguments(spec))],
    ])
}

/// Describes each argument of a usage string.
fn arguments(spec: &Spec) -> Vec<Reply> {
    let mut found = Vec::new();
    let mut rest = spec.usage.trim();
    while !rest.is_empty() {
        let (item, flags, after) = match rest.strip_prefix('[') {
            Some(optional) => {
                let (inside, after) = optional.split_once(']').unwrap_or((optional, ""));
                let (inside, is_multiple) = match inside.strip_suffix(" ...") {
                    Some(inside) => (inside, true),
                    None => (inside, false),
                };
                let flags = if is_multiple { &["optional", "multiple"][..] } else { &["optional"] };
                (inside, flags, after)
            }
            None => {
                // The alternatives of a call are single words.
                let end = match spec.is_call {
                    true => rest.find(' ').unwrap_or(rest.len()),
                    false => required_end(rest),
                };
                (&rest[..end], &[][..], &rest[end..])
            }
        };
        found.push(argument(item, flags));
        rest = after.trim_start();
    }
    found
}

/// The end of the first argument in `usage`: one word, a token with its value or, if there are
/// alternatives, all required words.
fn required_end(usage: &str) -> usize {
    let all = usage.find(" [").unwrap_or(usage.len());
    if usage[..all].contains('|') {
        return all;
    }
    let mut ends = usage.match_indices(' ').map(|(at, _)| at).chain([usage.len()]);
    let first = ends.next().unwrap_or(usage.len());
    let is_token = usage[..first].chars().all(|letter| letter.is_ascii_uppercase());
    if is_token { ends.next().unwrap_or(first) } else { first }
}

/// `key`, `NX`, `IFEQ old`, `key value`, or alternatives of these.
fn argument(item: &str, flags: &[&'static str]) -> Reply {
    let alternatives: Vec<&str> = item.split('|').collect();
    if alternatives.len() > 1 {
        let inside = alternatives.iter().map(|item| argument(item, &[])).collect();
        return described("options", "oneof", None, flags, inside);
    }
    let mut words = item.split(' ');
    let first = words.next().unwrap_or_default();
    let others: Vec<&str> = words.collect();
    let is_token = first.chars().all(|letter| !letter.is_ascii_lowercase());
    match (is_token, others.as_slice()) {
        (true, []) => {
            described(&first.to_ascii_lowercase(), "pure-token", Some(first), flags, Vec::new())
        }
        (true, [name]) => described(name, kind(name), Some(first), flags, Vec::new()),
        (false, []) => described(first, kind(first), None, flags, Vec::new()),
        (_, words) => {
            let inside = words.iter().map(|word| described(word, kind(word), None, &[], vec![]));
            let first = (!is_token).then(|| described(first, kind(first), None, &[], vec![]));
            let token = is_token.then(|| item.split(' ').next().unwrap_or_default());
            let inside = first.into_iter().chain(inside).collect();
            described("data", "block", token, flags, inside)
        }
    }
}

/// The Redis type of the argument with this name.
fn kind(name: &str) -> &'static str {
    match name {
        "key" | "key1" | "key2" | "newkey" | "destination" => "key",
        "score" | "weight" => "double",
        "longitude" | "latitude" | "radius" | "width" | "height" => "double",
        "glob" => "pattern",
        "numfields" => "integer",
        "seconds" | "milliseconds" | "number" | "n" | "index" | "offset" | "count" | "start"
        | "end" | "cursor" | "version" | "sequence" | "numkeys" | "stop" | "rank" => "integer",
        _ => "string",
    }
}

fn described(
    name: &str,
    kind: &'static str,
    token: Option<&str>,
    flags: &[&'static str],
    inside: Vec<Reply>,
) -> Reply {
    let mut fields = vec![[text("name"), text(name)], [text("type"), text(kind)]];
    fields.extend(token.map(|token| [text("token"), text(token)]));
    if !flags.is_empty() {
        let flags = flags.iter().map(|flag| Reply::Text(flag)).collect();
        fields.push([text("flags"), Reply::List(flags)]);
    }
    if !inside.is_empty() {
        fields.push([text("arguments"), Reply::List(inside)]);
    }
    Reply::Map(fields)
}
