//! What HSCAN, SSCAN and ZSCAN share: their options, and where a page ends.

use super::{Arguments, Executed, Failure, Reader, Step};
use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;
use crate::kv::collections::Member;
use crate::kv::glob::Pattern;
use crate::kv::reply::Reply;

const COUNT: usize = 10;

pub(in crate::kv::commands) fn cursor(arguments: &mut Arguments<'_>) -> Result<u64, Failure> {
    let cursor = std::str::from_utf8(arguments.word()?).ok().and_then(|text| text.parse().ok());
    cursor.ok_or_else(|| Failure::new("invalid cursor"))
}

/// The reply for an absent key.
pub(in crate::kv::commands) fn empty_page() -> Reply {
    reply(0, Vec::new())
}

/// Reads the options, and returns the next cursor and a page of `candidates`. A candidate is a
/// cursor, a name and other data, such as a field's value. `rest` turns that data into a second
/// item of the page, or into none.
pub(in crate::kv::commands) fn page<'a, T>(
    mut arguments: Arguments<'_>,
    Reader { budget, version, .. }: Reader<'_>,
    candidates: impl Iterator<Item = (u64, impl Into<Member<'a>>, T)>,
    rest: impl Fn(T) -> Option<Executed>,
) -> Executed {
    let mut glob = None;
    let mut count = COUNT;
    let mut has_values = true;
    while !arguments.rest().is_empty() {
        if arguments.keyword("MATCH") {
            glob = Some(arguments.word()?);
        } else if arguments.keyword("COUNT") {
            let positive = usize::try_from(arguments.integer()?).ok().filter(|count| *count > 0);
            count = positive.ok_or_else(Failure::syntax)?;
        } else if version >= since::SCAN_NOVALUES && arguments.keyword("NOVALUES") {
            if !arguments.spec.is_in(AclCategory::Hash) {
                return Err(Failure::new("NOVALUES option can only be used in HSCAN"));
            }
            has_values = false;
        } else if version >= since::SCAN_NOSCORES
            && arguments.spec.is_in(AclCategory::SortedSet)
            && arguments.keyword("NOSCORES")
        {
            has_values = false;
        } else {
            return Err(Failure::syntax());
        }
    }
    let glob_bytes = glob.map_or(0, |glob| glob.len());
    if glob_bytes > crate::config::limits::KEY_BYTES_CEILING {
        return Err(Failure::new("the pattern is longer than any key"));
    }
    budget.charge(Step::CompileGlob, glob_bytes)?;
    let pattern = glob.map(|glob| Pattern::new(glob));
    let mut items = Vec::new();
    let mut last = None;
    for (visited, (cursor, name, other)) in candidates.enumerate() {
        if visited >= count && last != Some(cursor) {
            return Ok(reply(cursor, items));
        }
        last = Some(cursor);
        let name: Member<'_> = name.into();
        let work = 1 + name.len().saturating_mul(glob_bytes) / 1024;
        budget.visit(work)?;
        budget.charge(Step::MatchGlob, if glob.is_some() { work * 2 } else { 0 })?;
        if pattern.as_ref().is_none_or(|pattern| pattern.matches(&name)) {
            items.push(budget.value(name)?);
            if has_values {
                items.extend(rest(other).transpose()?);
            }
        }
    }
    Ok(reply(0, items))
}

fn reply(cursor: u64, items: Vec<Reply>) -> Reply {
    Reply::List(vec![Reply::Value(Bytes::from(cursor.to_string())), Reply::List(items)])
}
