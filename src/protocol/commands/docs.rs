//! COMMAND: the command table in the format of Redis. redis-cli builds its hints from COMMAND DOCS,
//! and clients use COMMAND INFO to locate the keys among the arguments.
//!
//! Everything is derived from a row's usage string, such as `key value [NX|XX|IFEQ old]`, in which
//! lower-case words are argument names and upper-case words are literal tokens.

use crate::kv::command::{Arity, Bytes};
use crate::kv::types::subcommand_arity;
use crate::protocol::types::Reply;

use super::{AclCategory, COMMANDS, Category, CommandSpec, find, key_positions};

/// The format requires the version that introduced each command.
const SINCE: &str = "1.0.0";

/// COMMAND COUNT
pub fn count() -> Reply {
    Reply::Integer(i64::try_from(COMMANDS.len()).expect("a table is short"))
}

/// COMMAND LIST
pub fn list() -> Reply {
    Reply::List(COMMANDS.iter().map(|spec| text(&spec.name.to_ascii_lowercase())).collect())
}

/// COMMAND, COMMAND INFO [name…]: null for an unknown name.
pub fn info(names: &[Bytes]) -> Reply {
    if names.is_empty() {
        return Reply::List(COMMANDS.iter().map(info_of).collect());
    }
    Reply::List(names.iter().map(|name| find(name).map_or(Reply::NoList, info_of)).collect())
}

/// COMMAND DOCS [name…]: unknown names are omitted.
pub fn docs(names: &[Bytes]) -> Reply {
    let spec_docs = |spec: &CommandSpec| (text(&spec.name.to_ascii_lowercase()), docs_of(spec));
    Reply::Map(if names.is_empty() {
        COMMANDS.iter().map(spec_docs).collect()
    } else {
        names.iter().filter_map(|name| find(name)).map(spec_docs).collect()
    })
}

/// Name, arity, flags, first key, last key, step, ACL categories, two empty lists, and the
/// subcommands that take a key.
fn info_of(spec: &CommandSpec) -> Reply {
    let (first, last, step) = key_positions::fixed(spec);
    let mut fields = vec![
        text(&spec.name.to_ascii_lowercase()),
        Reply::Integer(arity_of(spec.arity, 1)),
        flags(spec, first > 0),
        Reply::Integer(first),
        Reply::Integer(last),
        Reply::Integer(step),
    ];
    fields.push(tags(spec.acl_categories));
    fields.extend((0..2).map(|_| Reply::List(Vec::new())));
    fields.push(subcommands_with_key(spec));
    Reply::List(fields)
}

/// Redis counts the words of the name, and negates the arity if it is a minimum.
fn arity_of(arity: Arity, name_words: usize) -> i64 {
    let min = i64::try_from(arity.min + name_words).expect("few arguments");
    if arity.max == Some(arity.min) { min } else { -min }
}

fn flags(spec: &CommandSpec, has_keys: bool) -> Reply {
    let is_call = spec.call.is_some();
    let flags = [
        ("write", spec.writes),
        ("readonly", !spec.writes && (has_keys || is_call)),
        ("denyoom", spec.call.is_some_and(|call| call.may_grow())),
        ("fast", is_call && spec.acl_categories.contains(&AclCategory::Fast)),
        ("movablekeys", key_positions::are_movable(spec)),
    ];
    Reply::List(flags.iter().filter(|(_, holds)| *holds).map(|(it, _)| Reply::Text(it)).collect())
}

/// The subcommands that take a key. A cluster client cannot send them without this.
fn subcommands_with_key(spec: &CommandSpec) -> Reply {
    let with_key = spec.subcommands.iter().filter(|subcommand| subcommand.keys.is_some());
    let info = with_key.map(|subcommand| {
        let name = format!("{}|{}", spec.name, subcommand.name).to_ascii_lowercase();
        let word = subcommand.name.as_bytes();
        let arity = match subcommand_arity(spec.name, word) {
            Some(arity) => arity_of(arity, 2),
            None if spec.name == "MEMORY" => -3,
            None => 3,
        };
        let mut flags = vec![Reply::Text(if spec.writes { "write" } else { "readonly" })];
        if spec.call.is_some_and(|call| call.may_grow_with(word)) {
            flags.push(Reply::Text("denyoom"));
        }
        let mut fields = vec![text(&name), Reply::Integer(arity), Reply::List(flags)];
        fields.extend([2, 2, 1].map(Reply::Integer));
        fields.push(tags(subcommand.acl_categories));
        fields.extend((0..3).map(|_| Reply::List(Vec::new())));
        Reply::List(fields)
    });
    Reply::List(info.collect())
}

fn tags(categories: &[AclCategory]) -> Reply {
    Reply::List(categories.iter().map(|it| Reply::Text(it.tag())).collect())
}

fn docs_of(spec: &CommandSpec) -> Reply {
    let is_string = spec.acl_categories.contains(&AclCategory::String);
    let group = match spec.category {
        Category::Data if spec.call.is_some() && !is_string => "generic",
        Category::Data | Category::Expiry => "string",
        Category::Hash => "hash",
        Category::List => "list",
        Category::Set => "set",
        Category::SortedSet => "sorted-set",
        Category::Stream => "stream",
        Category::Bitmap => "bitmap",
        Category::Transactions => "transactions",
        Category::Scan => "generic",
        Category::Server => "server",
        Category::Connection => "connection",
    };
    let complexity = match spec.category {
        Category::Scan => "O(N) in the keys examined",
        _ if spec.call.is_some() => "O(N) in the elements given, visited or returned",
        _ => "O(N) in the keys and bytes given",
    };
    Reply::Map(vec![
        (text("summary"), text(spec.summary)),
        (text("since"), text(SINCE)),
        (text("group"), text(group)),
        (text("complexity"), text(complexity)),
        (text("arguments"), Reply::List(arguments(spec))),
    ])
}

/// Describes each argument of a usage string.
fn arguments(spec: &CommandSpec) -> Vec<Reply> {
    let mut found = Vec::new();
    let mut rest = spec.arguments.trim();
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
                let end = match spec.call {
                    Some(_) => rest.find(' ').unwrap_or(rest.len()),
                    None => required_end(rest),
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
        "glob" => "pattern",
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
    let mut fields = vec![(text("name"), text(name)), (text("type"), text(kind))];
    fields.extend(token.map(|token| (text("token"), text(token))));
    if !flags.is_empty() {
        let flags = flags.iter().map(|flag| Reply::Text(flag)).collect();
        fields.push((text("flags"), Reply::List(flags)));
    }
    if !inside.is_empty() {
        fields.push((text("arguments"), Reply::List(inside)));
    }
    Reply::Map(fields)
}

fn text(text: &str) -> Reply {
    Reply::Value(Bytes::from(text.as_bytes()))
}
