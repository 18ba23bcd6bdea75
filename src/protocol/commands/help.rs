//! HELP, which should be enough to learn the server from netcat alone.

use crate::kv::bytes::Bytes;
use crate::kv::types::{Section, Spec, is};
#[doc(hidden)]
pub use crate::protocol::compat::functions::help;
use crate::protocol::types::Reply;

use super::table::{find, listed};
use super::unknown;

const INTRODUCTION: &[&str] = &[
    "Type one command per line. The first character of the reply gives its type:",
    "  +text   :number   _ nothing   *N followed by N replies   -CODE an error",
    "Try SET color blue, then GET color. HELP SET explains SET. Quote keys and values that contain",
    "spaces: SET color \"dark blue\". Escapes: \\n \\r \\t \\0 \\\" \\\\ \\x41 (one byte each).",
];

/// The sections, in the order in which they are listed.
const SECTIONS: [(Section, &str); 6] = [
    (Section::Data, "Keys and values"),
    (Section::Transactions, "Conditional writes and transactions"),
    (Section::Expiry, "Expiry"),
    (Section::Scan, "Scans and change feeds"),
    (Section::Server, "Server"),
    (Section::Connection, "Connection"),
];

/// The sections of the data types, each with its topic. The overview lists only their names.
const TYPE_SECTIONS: [(Section, &str, &str); 6] = [
    (Section::Hash, "Hashes", "@hash"),
    (Section::List, "Lists", "@list"),
    (Section::Set, "Sets", "@set"),
    (Section::SortedSet, "Sorted sets", "@sortedset"),
    (Section::Stream, "Streams", "@stream"),
    (Section::Bitmap, "Bits", "@bitmap"),
];

/// The width at which a list of names is wrapped.
const NAMES_CHARS_MAX: usize = 96;

const CONCLUSION: &[&str] = &[
    "There are three kinds of error. The first word of an error says what to do:",
    "  invalid  ERR TOOBIG NOTINT WRONGTYPE NOPROTO NOAUTH NOPERM NOSCRIPT WRONGPASS EXECABORT",
    "           OOM NOGROUP BUSYGROUP: not executed; correct the request",
    "  refused  NOLEADER NOTLEADER TRYAGAIN NOSPACE LOADING SHUTDOWN,",
    "           ERR max number of clients reached: not executed; retry here or on another server",
    "  unknown  UNKNOWN: may have been executed; read the key, or use ONCE and send it again",
];

/// The reply to HELP.
pub(crate) fn page(command: Option<&Bytes>) -> Reply {
    match command {
        None => Reply::Lines(overview()),
        Some(word) if let Some((section, ..)) = TYPE_SECTIONS.iter().find(|it| is(word, it.2)) => {
            Reply::Lines(summaries(*section).collect())
        }
        Some(word) => match find(word) {
            None => Reply::from(unknown::command(word, &[], false)),
            Some(spec) => Reply::Lines(explanation(spec)),
        },
    }
}

/// The reply to CLUSTER HELP, which only a server in cluster mode gives.
pub(in crate::protocol) fn cluster() -> Reply {
    subcommands(find(b"CLUSTER").expect("CLUSTER is in the table"))
}

/// The reply to the subcommand HELP of this command.
pub(super) fn subcommands(spec: &Spec) -> Reply {
    Reply::List(spec.help.iter().map(|line| Reply::Text(line)).collect())
}

fn overview() -> Vec<String> {
    let mut lines: Vec<String> = INTRODUCTION.iter().map(|line| (*line).to_owned()).collect();
    for (section, title) in SECTIONS {
        lines.push(format!("{title}:"));
        lines.extend(summaries(section));
    }
    for (section, title, topic) in TYPE_SECTIONS {
        lines.push(format!("{title} (HELP {topic} describes them):"));
        lines.extend(names(section));
    }
    lines.extend(CONCLUSION.iter().map(|line| (*line).to_owned()));
    lines
}

fn summaries(section: Section) -> impl Iterator<Item = String> {
    let specs = listed().filter(move |spec| spec.section == section);
    specs.map(|spec| format!("  {:<36} {}", short_usage(spec), spec.summary))
}

fn names(section: Section) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for spec in listed().filter(|spec| spec.section == section) {
        match lines.last_mut().filter(|line| line.len() + spec.name.len() < NAMES_CHARS_MAX) {
            Some(line) => *line += &format!(" {}", spec.name),
            None => lines.push(format!("  {}", spec.name)),
        }
    }
    lines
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

fn explanation(spec: &Spec) -> Vec<String> {
    let mut lines = vec![usage(spec), spec.summary.to_owned()];
    lines.extend(spec.help.iter().map(|line| (*line).to_owned()));
    lines
}
