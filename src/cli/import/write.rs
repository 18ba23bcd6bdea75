//! Writes keys to the cluster. Each appears at once, complete and with its deadline, and writing it
//! twice does no harm.

use super::link::{Interruption, Link, Pipeline};
use super::read::{Contents, STREAM, STRING};
use super::stream::Command;
use crate::connector::resp::Received;

/// About the largest command or transaction, unless one element is larger.
const PART_BYTES: usize = 256 * 1024;

/// What each string adds to its length.
const STRING_BYTES: usize = 32;

/// A large collection is built under another name. If the import ends early, that key expires.
const TEMPORARY_MS: &[u8] = b"600000";

/// A key, and what it is to hold, if anything.
pub type Change<'a> = (&'a [u8], Option<&'a Contents>);

/// Returns the keys that the cluster has refused, with its errors.
pub fn keys<'a>(
    link: &mut Link,
    changes: &[Change<'a>],
) -> Result<Vec<(&'a [u8], String)>, Interruption> {
    let mut refused = Vec::new();
    for group in parts(changes, |(key, contents)| key.len() + contents.map_or(0, size)) {
        if group.len() > 1 && at_once(link, group)?.is_none() {
            continue;
        }
        for change @ &(key, contents) in group {
            let error = match contents.filter(|it| *it.kind != STRING && size(it) > PART_BYTES) {
                Some(contents) => in_parts(link, key, contents)?,
                None => at_once(link, &[*change])?,
            };
            refused.extend(error.map(|error| (key, error)));
        }
    }
    Ok(refused)
}

fn size(contents: &Contents) -> usize {
    let strings = contents.strings.iter().map(|string| STRING_BYTES + string.len());
    strings.chain(contents.commands.iter().map(command_size)).sum()
}

fn command_size(command: &Command) -> usize {
    command.words(b"").iter().map(|word| STRING_BYTES + word.len()).sum()
}

/// Splits the items into runs of at most `PART_BYTES`. A larger item is alone.
fn parts<T>(mut items: &[T], size: impl Fn(&T) -> usize) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = items.iter().take_while(|item| {
            bytes += size(item);
            bytes <= PART_BYTES
        });
        items.split_off(..fitting.count().max(1))
    })
}

fn at_once(link: &mut Link, changes: &[Change<'_>]) -> Result<Option<String>, Interruption> {
    let mut pipeline = Pipeline::default();
    pipeline.push(&[b"MULTI"]);
    for (key, contents) in changes {
        if contents.is_none_or(|contents| *contents.kind != STRING) {
            pipeline.push(&[b"DEL", key]);
        }
        if let Some(contents) = contents {
            push_elements(&mut pipeline, key, contents, &contents.strings);
            contents.commands.iter().for_each(|command| pipeline.push(&command.words(key)));
            push_deadline(&mut pipeline, key, contents);
        }
    }
    pipeline.push(&[b"EXEC"]);
    execute(link, &pipeline)
}

fn in_parts(
    link: &mut Link,
    key: &[u8],
    contents: &Contents,
) -> Result<Option<String>, Interruption> {
    // A new name for each attempt, because a write of an earlier one may still be executed.
    let temporary = format!("raft-server:import:{:032x}", fastrand::u128(..)).into_bytes();
    let elements: Vec<_> = contents.strings.chunks(contents.kind.width).collect();
    let elements = parts(&elements, |it| it.iter().map(|it| STRING_BYTES + it.len()).sum());
    let commands = parts(&contents.commands, command_size).map(|commands| (&[][..], commands));
    for (part, commands) in elements.map(|part| (part, &[][..])).chain(commands) {
        let mut pipeline = Pipeline::default();
        pipeline.push(&[b"MULTI"]);
        push_elements(&mut pipeline, &temporary, contents, part.iter().copied().flatten());
        commands.iter().for_each(|command| pipeline.push(&command.words(&temporary)));
        pipeline.push(&[b"PEXPIRE", &temporary, TEMPORARY_MS]);
        pipeline.push(&[b"EXEC"]);
        let result = execute(link, &pipeline);
        if !matches!(result, Ok(None)) {
            // If this fails too, the key expires.
            let _ = link.call(&[b"DEL", &temporary]);
            return result;
        }
    }
    let mut pipeline = Pipeline::default();
    pipeline.push(&[b"MULTI"]);
    pipeline.push(&[b"PERSIST", &temporary]);
    pipeline.push(&[b"RENAME", &temporary, key]);
    push_deadline(&mut pipeline, key, contents);
    pipeline.push(&[b"EXEC"]);
    execute(link, &pipeline)
}

fn push_elements<'a>(
    pipeline: &mut Pipeline,
    key: &'a [u8],
    contents: &Contents,
    strings: impl IntoIterator<Item = &'a Vec<u8>>,
) {
    let strings = strings.into_iter().map(Vec::as_slice);
    if *contents.kind != STREAM {
        pipeline.push(&[contents.kind.write, key].into_iter().chain(strings).collect::<Vec<_>>());
    }
}

fn push_deadline(pipeline: &mut Pipeline, key: &[u8], contents: &Contents) {
    if let Some(deadline_ms) = contents.deadline_ms {
        pipeline.push(&[b"PEXPIREAT", key, deadline_ms.to_string().as_bytes()]);
    }
}

/// Returns the first error. A full cluster ends the import, because it would refuse every key.
fn execute(link: &mut Link, pipeline: &Pipeline) -> Result<Option<String>, Interruption> {
    match link.exchange(pipeline)?.iter().find_map(Received::error) {
        Some(error) if error.starts_with("NOSPACE") => Err(link.refusal("a write", error)),
        error => Ok(error.map(str::to_owned)),
    }
}
