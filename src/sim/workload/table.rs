//! Requests that are drawn from the usage lines of the command table, so that a new command needs
//! no generator.
//!
//! The reference model does not know these commands. They have two databases to themselves, and
//! one state machine that executes the committed log is their reference.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::words::words_of;
use super::{ClientRequest, lock_database};
use crate::config::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::commands::{self, BlockingCall, ParseLimits, Section, Spec, TABLE};
use crate::kv::database::Database;
use crate::kv::request::{Action, Proposal, Statement};
use crate::sim::base::{Feature, PerTenThousand, Random, stream};

const DATABASES: [i64; 2] = [5, 6];

/// The sections whose commands work on keys of their own type.
const TYPES: [Section; 9] = {
    use Section::{Bitmap, Data, Geo, Hash, HyperLogLog, List, Set, SortedSet, Stream};
    [Data, Hash, List, Set, SortedSet, Bitmap, HyperLogLog, Stream, Geo]
};

/// An edit beyond this offset makes a string one of pages.
pub(crate) const PAGED_OFFSET: u64 = 8_500;

/// Leases belong to no database, and a random id would name none. `locks.rs` sends these commands,
/// and this option of SET.
const LEASE_COMMANDS: [&str; 3] = ["LEASE", "LOCK", "UNLOCK"];
const LEASE_OPTION: &str = "|LEASE id";

/// The commands that use nothing outside those databases.
static COMMANDS: LazyLock<Vec<&Spec>> = LazyLock::new(|| {
    let is_local =
        |it: &&Spec| !it.is_in(AclCategory::PubSub) && !matches!(it.name, "FLUSHALL" | "TIME");
    let sent = TABLE.iter().map(|row| &row.spec).filter(|it| it.section != Section::Log);
    sent.filter(is_local).filter(|it| !LEASE_COMMANDS.contains(&it.name)).collect()
});

/// Whether the database belongs to the requests from the command table.
pub(crate) fn is_for_table(database: Database) -> bool {
    DATABASES.contains(&database.number().into())
}

/// Whether the reference model does not know the commands of this database.
pub(crate) fn is_outside_model(database: Database) -> bool {
    is_for_table(database) || database == lock_database()
}

/// In some runs with many of these requests, the first of their databases has a limit that a few
/// keys reach. A small store would be full before it.
pub(crate) fn database_limits(seed: u64) -> BTreeMap<Database, u64> {
    let database = Database::new(DATABASES[0]).expect("it is below the limit");
    let mut random = Random::stream(seed, stream::BUDGETS);
    let has_limit = Feature::Table.is_high(seed) && random.chance(3_000);
    BTreeMap::from_iter(has_limit.then(|| (database, random.pick(&[200, 600, 2_000]))))
}

#[derive(Clone, Debug)]
pub(super) struct TableProfile {
    /// The share of these requests among all.
    pub(super) share: PerTenThousand,
    /// The share of edits of a long string among them.
    paged: PerTenThousand,
    /// The model must know every held pop, so these requests pop only in runs that hold none.
    may_pop: bool,
}

impl TableProfile {
    pub(super) fn of(seed: u64) -> TableProfile {
        let share = Feature::PagedStrings.choose(seed, 1_000, 200);
        TableProfile {
            share: Feature::Table.choose(seed, 4_000, share),
            paged: Feature::PagedStrings.choose(seed, 2_000, 0),
            may_pop: !Feature::Redelivery.is_high(seed),
        }
    }

    /// A single command or, if the client `may_transact`, sometimes a transaction.
    pub(super) fn draw(&self, random: &mut Random, may_transact: bool) -> ClientRequest {
        let number = DATABASES[usize::from(random.chance(1_000))];
        let database = Database::new(number).expect("it is below the limit");
        let is_transaction = may_transact && random.chance(1_000);
        let mut draw = || Statement { database, action: self.action(random) };
        if is_transaction {
            let watches = Vec::new();
            let statements = vec![draw(), draw(), draw()];
            return ClientRequest::Write(Proposal::Transaction { watches, statements });
        }
        match draw() {
            it @ Statement { action: Action::Query(_), .. } => ClientRequest::Read(it),
            it if matches!(&it.action, Action::Call(call) if !call.writes()) => {
                ClientRequest::Read(it)
            }
            it => ClientRequest::Write(Proposal::Single(it)),
        }
    }

    fn action(&self, random: &mut Random) -> Action {
        loop {
            let line = match random.chance(self.paged) {
                true => format!("SETRANGE Data0 {} x", PAGED_OFFSET + random.below(1_000)),
                false => line_of(random.pick(&COMMANDS), random),
            };
            let Some(action) = parse(&line) else { continue };
            let statement = Statement { database: Database::new(5).expect("it is valid"), action };
            // A client sends a request as it is displayed, which for an alias is another command.
            let shown = format!("{statement:#}").replacen("[5] ", "", 1);
            if parse(&shown).as_ref() == Some(&statement.action)
                && BlockingCall::of(&statement.action).is_none()
                && (self.may_pop || !statement.pops())
            {
                return statement.action;
            }
        }
    }
}

/// `None` if a server would reject the line before it executes anything.
fn parse(line: &str) -> Option<Action> {
    let words: Vec<Bytes> = words_of(line).map(Bytes::from).collect();
    let (name, arguments) = words.split_first()?;
    let row = commands::find(name)?;
    let spec = &TABLE[row].spec;
    let is_valid = |it: &commands::Subcommand| it.check_arity(arguments.len() - 1).is_ok();
    if !spec.arity.allows(arguments.len())
        || !spec.subcommands.is_empty() && !spec.subcommand(&arguments[0]).is_some_and(is_valid)
        || arguments.iter().any(|word| **word == *b"STALE" || **word == *b"HELP")
    {
        return None;
    }
    let key_bytes = KEY_BYTES_MAX;
    let value_bytes = VALUE_BYTES_MAX;
    let limits = ParseLimits { key_bytes, value_bytes, cluster_version: ClusterVersion::LATEST };
    commands::parse(row, limits, arguments).ok()
}

/// A random line that follows the command's usage.
fn line_of(spec: &Spec, random: &mut Random) -> String {
    let usage = spec.usage.replace(LEASE_OPTION, "");
    let mut parts = Vec::new();
    expand(&usage, random, &mut parts);
    let is_key = |part: &&&str| part.contains("key") || **part == "destination";
    let mut words = vec![spec.name.to_owned()];
    for (position, part) in parts.iter().enumerate() {
        words.push(match *part {
            "numkeys" => parts[position + 1..].iter().take_while(is_key).count().to_string(),
            "numfields" => parts.iter().filter(|it| **it == "field").count().to_string(),
            "numids" => parts.iter().filter(|it| **it == "id").count().to_string(),
            _ if is_key(&part) => {
                let is_typed = TYPES.contains(&spec.section) && random.chance(8_000);
                let section = if is_typed { spec.section } else { random.pick(&TYPES) };
                format!("{section:?}{}", u8::from(random.chance(3_000)))
            }
            "database" => random.pick(&DATABASES).to_string(),
            "id" if parts.contains(&"numids") => random.pick(&["0-1", "1", "2"]).to_owned(),
            "id" => random.pick(&["*", "*", "0", ">"]).to_owned(),
            "type" => random.pick(&["u8", "list"]).to_owned(),
            "unit" => random.pick(&["M", "KM", "MI"]).to_owned(),
            "radius" | "width" | "height" => random.pick(&["1", "500"]).to_owned(),
            "vertices" => "3".to_owned(),
            "coordinates" => "0 0 4 1 1 4".to_owned(),
            "cursor" => "0".to_owned(),
            "glob" | "pattern" => "*".to_owned(),
            "min" | "max" | "start" | "end" => random.pick(&["-", "+", "0", "2", "-1"]).to_owned(),
            _ if part.contains(char::is_lowercase) => random.below(4).to_string(),
            _ => (*part).to_owned(),
        });
    }
    words.join(" ")
}

/// Chooses among the alternatives and the optional parts of a usage.
fn expand<'a>(mut usage: &'a str, random: &mut Random, parts: &mut Vec<&'a str>) {
    while !usage.is_empty() {
        let (first, rest) = match usage.strip_prefix('[') {
            Some(rest) => rest.split_once(']').unwrap_or((rest, "")),
            None => usage.split_once(' ').unwrap_or((usage, "")),
        };
        let choose = |random: &mut Random| random.pick(&first.split('|').collect::<Vec<_>>());
        // In `[NX|IFEQ old|IFNE old]` an alternative has several words.
        let has_phrases =
            first.rsplit_once('|').is_some_and(|it| it.0.contains(char::is_lowercase));
        match usage.starts_with('[') {
            true if random.chance(6_500) => {}
            true => expand(if has_phrases { choose(random) } else { first }, random, parts),
            false => parts.extend((first != "...").then(|| choose(random))),
        }
        usage = rest.trim_start();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_command_of_the_table_but_one_is_drawn() {
        let mut random = Random::new(1);
        let is_valid =
            |spec: &&&Spec| (0..200).any(|_| parse(&line_of(spec, &mut random)).is_some());
        let valid: BTreeSet<&str> = COMMANDS.iter().filter(is_valid).map(|it| it.name).collect();
        let names = COMMANDS.iter().map(|it| it.name);
        let missing: Vec<&str> = names.filter(|name| !valid.contains(name)).collect();
        // Its usage has alternatives of several words outside brackets. The typed requests have it.
        assert_eq!(missing, ["OBJECT"], "no valid line is drawn for these");
    }
}
