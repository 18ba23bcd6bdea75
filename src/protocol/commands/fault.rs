//! FAULT: fault injection for teaching.

use std::collections::BTreeSet;

use crate::kv::command::parse_integer;
use crate::limits::FAULT_MS_MAX;
use crate::protocol::types::{AdminCommand, Arity, Fault, InvalidRequest, excerpt};

use super::Invocation;
use super::arguments::{Arguments, is};
use super::server::admin;

/// FAULT [HERE] PARTITION a,b | c, FAULT [HERE] HEAL, FAULT PAUSE ms, FAULT DISK ms, FAULT DROP
/// percent
pub fn fault(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let mut word = arguments.word();
    let local_only = is(&word, "HERE");
    if local_only {
        let arity = Arity::at_least(1);
        word = arguments.next().ok_or(InvalidRequest::Arity {
            command: "FAULT HERE",
            arity,
            got: 0,
        })?;
    }
    let fault = if is(&word, "PARTITION") {
        Fault::Partition { groups: groups(arguments)? }
    } else if is(&word, "HEAL") {
        none(&arguments, "FAULT HEAL")?;
        Fault::Heal
    } else if is(&word, "PAUSE") {
        Fault::Pause { ms: number(arguments, "FAULT PAUSE", FAULT_MS_MAX)? }
    } else if is(&word, "DISK") {
        Fault::Disk { ms: number(arguments, "FAULT DISK", FAULT_MS_MAX)? }
    } else if is(&word, "DROP") {
        Fault::Drop { percent: number(arguments, "FAULT DROP", 100)? }
    } else {
        return Err(InvalidRequest::UnknownSubcommand { command: "FAULT", word: excerpt(&word) });
    };
    admin(AdminCommand::Fault { fault, local_only })
}

/// Parses `2`, or `n2` as logs and replies print it.
pub fn server_id(word: &[u8]) -> Option<u32> {
    let digits = if let [b'n' | b'N', digits @ ..] = word { digits } else { word };
    u32::try_from(parse_integer(digits)?).ok()
}

/// Parses `1,2 | 3`, with or without the spaces.
fn groups(arguments: Arguments<'_>) -> Result<Vec<BTreeSet<u32>>, InvalidRequest> {
    let words: Vec<_> = arguments.into_words().collect();
    let text = words.join(&b' ');
    let invalid = || {
        let text = excerpt(&text);
        InvalidRequest::Syntax(format!(
            "FAULT PARTITION: expected servers as in 1,2 | 3, got {text}"
        ))
    };
    let mut groups = Vec::new();
    let mut known = BTreeSet::new();
    for part in text.split(|byte| *byte == b'|') {
        let numbers = part.split(|byte| matches!(byte, b',' | b' ')).filter(|it| !it.is_empty());
        let numbers = numbers.map(server_id);
        let group = numbers.collect::<Option<BTreeSet<u32>>>().ok_or_else(invalid)?;
        if group.is_empty() || group.iter().any(|server| !known.insert(*server)) {
            return Err(invalid());
        }
        groups.push(group);
    }
    Ok(groups)
}

fn none(arguments: &Arguments<'_>, command: &'static str) -> Result<(), InvalidRequest> {
    match arguments.count() {
        0 => Ok(()),
        got => Err(InvalidRequest::Arity { command, arity: Arity::exactly(0), got }),
    }
}

/// One number, from 0 to `max`.
fn number(
    mut arguments: Arguments<'_>,
    command: &'static str,
    max: u64,
) -> Result<u64, InvalidRequest> {
    let got = arguments.count();
    if got != 1 {
        return Err(InvalidRequest::Arity { command, arity: Arity::exactly(1), got });
    }
    let number = arguments.position(0)?;
    match number <= max {
        true => Ok(number),
        false => Err(InvalidRequest::Other(format!("{command} takes a number from 0 to {max}"))),
    }
}
