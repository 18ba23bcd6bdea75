//! HELP, which should be enough to learn the server from netcat alone.

use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Section, Spec, is};
use crate::kv::reply::{Error, InvalidRequest};
use crate::protocol::types::Reply;

use super::table::{CommandId, find, listed};
use super::unknown;

/// With its first line `*N` and the request, this fits a terminal of 80 by 24 characters.
const FIRST_PAGE: &[&str] = &[
    "Type one command per line, on any server:",
    "  SET color blue         stores a value",
    "  SET color \"dark blue\"  a value with spaces needs quotes",
    "  GET color              returns the value",
    "  GETV color             also returns the log index of its last change",
    "  DEL color              deletes it",
    "  CAS color blue red     stores red, but only if the value is blue",
    "  INCR visits            adds 1 to a number",
    "  KEYS *                 lists the keys",
    "  STATUS                 shows this server's role, and who the leader is",
    "  LOG 1                  shows the Raft log, from entry 1",
    "  QUIT                   closes the connection",
    "The first character of a reply gives its type:",
    "  +text   :number   _ nothing   *N followed by N replies   -CODE an error",
    "To learn more:",
    "  HELP SET               explains one command; HELP LOCK explains locks",
    "  HELP @keys             lists the commands of one topic. The others are",
    "      @transaction @expiry @scan @server @connection @pubsub @scripting",
    "      @string @hash @list @set @sortedset @stream @bitmap @hyperloglog @geo",
    "  HELP @all              lists every command",
    "  HELP @syntax           explains quotes, escapes and error codes",
];

/// The sections, in the order in which they are listed, each with its title and its topic.
const SECTIONS: [(Section, &str, &str); 14] = [
    (Section::Data, "Keys and values", "@keys"),
    (Section::Transactions, "Conditional writes and transactions", "@transaction"),
    (Section::Expiry, "Expiry", "@expiry"),
    (Section::Scan, "Scans and change feeds", "@scan"),
    (Section::Server, "Server", "@server"),
    (Section::Connection, "Connection", "@connection"),
    (Section::Hash, "Hashes", "@hash"),
    (Section::List, "Lists", "@list"),
    (Section::Set, "Sets", "@set"),
    (Section::SortedSet, "Sorted sets", "@sortedset"),
    (Section::Stream, "Streams", "@stream"),
    (Section::Bitmap, "Bits", "@bitmap"),
    (Section::HyperLogLog, "HyperLogLogs", "@hyperloglog"),
    (Section::Geo, "Geospatial indexes", "@geo"),
];

const SYNTAX: &[&str] = &[
    "Quote keys and values that contain spaces: SET color \"dark blue\".",
    "Escapes in double quotes: \\n \\r \\t \\0 \\\" \\\\ \\x41 (one byte each).",
    "There are three kinds of error. The first word of an error says what to do:",
    "  invalid  ERR TOOBIG NOTINT WRONGTYPE NOPROTO NOAUTH NOPERM NOSCRIPT WRONGPASS EXECABORT",
    "           NOGROUP BUSYGROUP NOLEASE: not executed; correct the request",
    "  refused  NOLEADER NOTLEADER TRYAGAIN NOSPACE OOM LOADING SHUTDOWN,",
    "           ERR max number of clients reached: not executed; retry here or on another server",
    "  unknown  UNKNOWN: may have been executed; read the key, or use ONCE and send it again",
];

/// The reply to HELP, or to HELP with a command or a topic.
pub(crate) fn page(subject: Option<&Bytes>) -> Reply {
    let fixed = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect();
    Reply::Lines(match subject {
        None => fixed(FIRST_PAGE),
        Some(word) if is(word, "@syntax") => fixed(SYNTAX),
        Some(word) if is(word, "@all") => all_commands(),
        Some(word) if let Some((section, ..)) = SECTIONS.iter().find(|it| is(word, it.2)) => {
            summaries(|spec| spec.section == *section).collect()
        }
        Some(word) if let Some(category) = word.strip_prefix(b"@").and_then(AclCategory::named) => {
            summaries(|spec| spec.is_in(category)).collect()
        }
        Some(word) => match find(word) {
            None => return Reply::from(unknown::command(word, &[], false)),
            Some(spec) => explanation(spec),
        },
    })
}

/// The reply to CLUSTER HELP, which only a server in cluster mode gives.
pub(in crate::protocol) fn cluster() -> Reply {
    subcommands(find(b"CLUSTER").expect("CLUSTER is in the table"))
}

/// The reply to the subcommand HELP of this command.
pub(super) fn subcommands(spec: &Spec) -> Reply {
    Reply::List(spec.help.iter().map(|line| Reply::Text(line)).collect())
}

fn all_commands() -> Vec<String> {
    let mut lines = Vec::new();
    for (section, title, _) in SECTIONS {
        lines.push(format!("{title}:"));
        lines.extend(summaries(|spec| spec.section == section));
    }
    lines
}

fn summaries(is_wanted: impl Fn(&Spec) -> bool) -> impl Iterator<Item = String> {
    let specs = listed().filter(move |spec| is_wanted(spec));
    specs.map(|spec| format!("  {:<36} {}", short_usage(spec), spec.summary))
}

/// Omits the options if the usage is too long. `HELP command` shows them.
fn short_usage(spec: &Spec) -> String {
    const USAGE_CHARS_MAX: usize = 36;
    let usage = usage(spec);
    if usage.len() <= USAGE_CHARS_MAX {
        return usage;
    }
    let required = usage.split('[').next().unwrap_or_default().trim_end();
    let options = if required.len() < usage.len() { " [options]" } else { "" };
    match required.len() <= USAGE_CHARS_MAX {
        true => format!("{required}{options}"),
        false => format!("{} ...", spec.name),
    }
}

fn usage(spec: &Spec) -> String {
    format!("{} {}", spec.name, spec.usage).trim_end().to_owned()
}

impl CommandId {
    /// The error in the line protocol with how to type the command, if its arguments are the cause.
    #[cold]
    pub(crate) fn add_usage(self, error: &Error) -> Option<Reply> {
        use InvalidRequest::{Arity, Pairs, Syntax};
        let spec = self.spec();
        let message = error.line_message();
        // A script's error is its own. The error of a counter is usually about its stored value.
        let is_counter = ["INCR", "DECR", "INCRBY", "DECRBY", "ONCE"].contains(&spec.name);
        let may_be_mistyped = !spec.is_in(AclCategory::Scripting) && !is_counter;
        let is_about_arguments = matches!(error, Error::Invalid(Syntax(_)))
            || ["NOTINT value", "ERR wrong number of arg"].iter().any(|it| message.starts_with(it))
            || message == "ERR syntax error";
        let name = match error {
            // ONCE and EXPLAIN pass on the error of their inner command.
            Error::Invalid(Arity { command, .. } | Pairs { command, .. }) => (*command).to_owned(),
            _ if may_be_mistyped && is_about_arguments => {
                self.name().to_uppercase().replace('|', " ")
            }
            _ => return None,
        };
        let (command, subcommand) = name.split_once(' ').unwrap_or((&name, ""));
        let spec = find(command.as_bytes())?;
        let mut forms = spec.help.iter().filter_map(|it| it.strip_prefix("  ")?.split_once("  "));
        let form =
            forms.find(|(form, _)| !form.is_empty() && form.split(' ').next() == Some(subcommand));
        let usage = form.map_or_else(|| usage(spec), |(form, _)| format!("{command} {form}"));
        // Programs may decode an error as ASCII.
        Some(Reply::error(&format!("{message}; usage: {}", usage.replace('…', " ..."))))
    }
}

fn explanation(spec: &Spec) -> Vec<String> {
    let mut lines = vec![usage(spec), spec.summary.to_owned()];
    lines.extend(spec.help.iter().map(|line| (*line).to_owned()));
    lines
}
