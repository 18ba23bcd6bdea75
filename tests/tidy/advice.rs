//! Every command that a message, a help text or a generated file recommends is accepted by the
//! parser, and `advice.txt` names the test or the script that runs it.
//!
//! A row of that file is for the form of a command: its subcommand and its options, without values.
//! So a new message with a known form needs no new row.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use crate::source::{assert_none, files, is_for_tests, read, root};

const PROGRAM: &str = "raft-server ";

/// The other programs that messages name in backticks.
const TOOLS: [&str; 9] =
    ["base64", "cargo", "chmod", "chown", "kill", "mkdir", "mount", "openssl", "ulimit"];

/// The output of `raft-server ARGUMENTS --help`, if the parser accepts all that precedes `--help`.
fn help(arguments: &str) -> Option<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raft-server"));
    let words = arguments.split_whitespace().filter(|word| *word != "--help");
    let output = command.args(words).arg("--help").output().expect("start the program");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The part of a file that users may get to read, with continued lines joined.
fn visible_text(file: &Path, text: &str) -> String {
    let shipped = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let mut visible = String::new();
    for line in shipped.lines().map(str::trim) {
        match (line.strip_prefix("/// "), line.strip_suffix('\\')) {
            (Some(help), _) if file.starts_with("src/cli") => visible.extend([help, " "]),
            _ if line.starts_with("//") => {}
            (_, Some(continued)) => visible += continued,
            _ => visible.extend([line, "\n"]),
        }
    }
    visible
}

/// The commands in a text, without the program's name.
fn commands<'a>(text: &'a str, subcommands: &[&str]) -> Vec<&'a str> {
    let starts_with_any = |text: &str, words: &[&str]| {
        words.contains(&text.split([' ', '`', '\n', '"']).next().unwrap_or_default())
    };
    let after = |start: &'a str| text.match_indices(start).map(|(at, it)| &text[at + it.len()..]);
    let quoted = after("`").filter_map(|rest| {
        let (span, _) = rest.split_once('`')?;
        let is_known = starts_with_any(span, subcommands) || starts_with_any(span, &TOOLS);
        span.strip_prefix(PROGRAM).or(is_known.then_some(span))
    });
    let plain = after(PROGRAM).filter(|rest| starts_with_any(rest, subcommands)).map(|rest| {
        let ends = ["\n", "\\", "  ", "\"", "`", " >", ")", " and "];
        &rest[..ends.iter().filter_map(|end| rest.find(end)).min().unwrap_or(rest.len())]
    });
    let raft = text.match_indices("RAFT ").filter_map(|(at, start)| {
        let length = text[at + start.len()..].find(|it: char| !it.is_ascii_uppercase())?;
        (length > 0).then(|| &text[at..at + start.len() + length])
    });
    quoted.chain(plain).chain(raft).collect()
}

/// Replaces each `{name}` and `${name}`.
fn fill(command: &str, value: &str) -> String {
    let command = command.replace("${", "{");
    let mut pieces = command.split('{');
    let start = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(start, |text, piece| text + value + piece.split_once('}').map_or("", |it| it.1))
}

fn form(command: &str) -> String {
    let is_name = |word: &str| word.starts_with(|it: char| it.is_ascii_lowercase() || it == '-');
    let command = fill(command, "");
    let words = command.split_whitespace().enumerate().filter(|(at, word)| {
        *at == 0
            || word.starts_with("--")
            || *at == 1 && (is_name(word) || command.starts_with('R'))
    });
    Vec::from_iter(words.map(|(_, word)| word)).join(" ")
}

#[test]
fn every_recommended_command_is_parsed_and_has_a_test() {
    let overview = help("").expect("the help");
    let listed = overview.lines().skip_while(|line| *line != "Commands:").skip(1);
    let subcommands = Vec::from_iter(listed.map_while(|line| line.split_whitespace().next()));
    let mut found = BTreeMap::new();
    for (file, text) in [".rs", ".yml", ".service"].into_iter().flat_map(|it| files("src", it)) {
        if !is_for_tests(&file) {
            let text = visible_text(&file, &text);
            let commands = commands(&text, &subcommands).into_iter();
            found.extend(commands.map(|it| (it.to_owned(), file.display().to_string())));
        }
    }
    assert!(found.contains_key("serve --bootstrap") && found.contains_key("RAFT ADD"));

    let table = read("tests/tidy/advice.txt");
    let mut violations = Vec::new();
    let rows = BTreeMap::from_iter(table.lines().filter_map(|line| line.split_once(": ")));
    for (command, file) in &found {
        let program = command.split(' ').next().unwrap_or_default();
        // A placeholder may stand for further options, and the last option may lack its value.
        // The name of a host cannot end with a number.
        let named = command.replace("{host}", "db").replace("${namespace}", "default");
        let variants = [fill(&named, "1"), fill(&named, ""), fill(&named, "1") + " 1"];
        let is_ours = program != "RAFT" && !TOOLS.contains(&program);
        if is_ours && variants.iter().all(|it| help(it).is_none()) {
            violations.push(format!("{file}: the parser refuses `{command}`"));
        } else if !command.ends_with("--help") && !rows.contains_key(form(command).as_str()) {
            let form = form(command);
            violations.push(format!("{file}: add `{form}: TEST` to tests/tidy/advice.txt"));
        }
    }
    let sources = files("tests", ".rs");
    let functions = sources.iter().flat_map(|(_, text)| text.split("\nfn ").skip(1));
    let tests = BTreeSet::from_iter(functions.filter_map(|rest| rest.split('(').next()));
    let exists = |name: &str| tests.contains(name) || root().join(name).is_file();
    let unknown = rows.values().filter(|it| !it.starts_with("not run, ") && !exists(it));
    violations.extend(unknown.map(|test| format!("tests/tidy/advice.txt: there is no {test}")));
    assert_none(&violations);
}
