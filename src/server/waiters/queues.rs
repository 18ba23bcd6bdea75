//! For each key that clients wait for: who is in line, what the key has, and how much is claimed.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Demand, Supply};
use crate::kv::database::Database;
use crate::kv::store::{Effect, Event};

/// A waiter's place in every line. Lower ones are served first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(pub(super) u64);

/// Names a queue. Clients that want different things from one key do not compete.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    /// The hash of the key. It comes first, so that a write finds its queues by comparing numbers.
    hash: u32,
    database: Database,
    key: Bytes,
    demand: Demand,
}

impl Source {
    pub(super) fn new(database: Database, key: &[u8], demand: Demand) -> Source {
        // Copies, because the queue may outlive the request whose memory the originals share.
        let demand = match demand {
            Demand::Group(name) => Demand::Group(name[..].into()),
            demand => demand,
        };
        Source { hash: crc32fast::hash(key), database, key: key.into(), demand }
    }

    /// The lowest source with this hash, as the start of a range.
    fn first_with(hash: u32) -> Source {
        Source { hash, database: Database::FIRST, key: Bytes::default(), demand: Demand::List }
    }
}

#[derive(Clone, Debug)]
struct Queue {
    /// The number of waiters, in line or not. A waiter that names the key twice counts twice.
    members: usize,
    /// The members that hold no claim.
    line: BTreeSet<Ticket>,
    /// What the key had after the last batch of tasks.
    supply: Supply,
    /// The elements that woken waiters are about to take.
    claimed: usize,
}

impl Queue {
    fn unclaimed(&self) -> usize {
        self.supply.elements().saturating_sub(self.claimed)
    }

    fn next_to_wake(&self) -> Option<Ticket> {
        self.line.first().copied().filter(|_| self.unclaimed() > 0)
    }
}

/// All queues that have members.
#[derive(Clone, Debug, Default)]
pub(super) struct Queues {
    queues: BTreeMap<Source, Queue>,
    /// The queues whose supply must be looked up after the next batch.
    outdated: BTreeSet<Source>,
    /// The queues with claims. They are looked up after every batch, because a key can expire long
    /// before its event, and its waiters would keep making attempts until then.
    contested: BTreeSet<Source>,
}

impl Queues {
    /// Makes `ticket` a member, and puts it in line.
    pub(super) fn enter(&mut self, source: &Source, ticket: Ticket) {
        let queue = self.queues.entry(source.clone()).or_insert_with(|| {
            self.outdated.insert(source.clone());
            Queue { members: 0, line: BTreeSet::new(), supply: Supply::Elements(0), claimed: 0 }
        });
        queue.members += 1;
        queue.line.insert(ticket);
    }

    /// Undoes one `enter`. The member must hold no claim.
    pub(super) fn leave(&mut self, source: &Source, ticket: Ticket) {
        let queue = self.queue_mut(source);
        queue.members -= 1;
        queue.line.remove(&ticket);
        if queue.members == 0 {
            assert_eq!(queue.claimed, 0, "a waiter gives back its claim before it leaves");
            self.queues.remove(source);
            self.outdated.remove(source);
        }
    }

    pub(super) fn set_in_line(&mut self, source: &Source, ticket: Ticket, is_in_line: bool) {
        let line = &mut self.queue_mut(source).line;
        if is_in_line {
            line.insert(ticket);
        } else {
            line.remove(&ticket);
        }
    }

    pub(super) fn supply(&self, source: &Source) -> Supply {
        self.queues[source].supply
    }

    /// Claims up to `count` elements and returns how many, or `None` if none is unclaimed.
    pub(super) fn claim(&mut self, source: &Source, count: usize) -> Option<usize> {
        let queue = self.queue_mut(source);
        let claimed = Some(queue.unclaimed()).filter(|unclaimed| *unclaimed > 0)?.min(count);
        queue.claimed += claimed;
        if claimed > 0 {
            self.contested.insert(source.clone());
        }
        Some(claimed)
    }

    /// Gives back what `claim` has returned.
    pub(super) fn release(&mut self, source: &Source, claimed: usize) {
        let queue = self.queue_mut(source);
        queue.claimed -= claimed;
        if queue.claimed == 0 {
            self.contested.remove(source);
        }
    }

    /// The first in line, if there are unclaimed elements.
    pub(super) fn next_to_wake(&self, source: &Source) -> Option<Ticket> {
        self.queues.get(source)?.next_to_wake()
    }

    /// Notes that any key of these databases may have changed.
    pub(super) fn invalidate(&mut self, is_affected: impl Fn(Database) -> bool) {
        self.outdated.extend(self.queues.keys().filter(|it| is_affected(it.database)).cloned());
    }

    /// Notes the keys that have changed. Another key with the same hash costs only a lookup.
    pub(super) fn observe_events(&mut self, events: &[Event]) {
        let mut changed = BTreeSet::new();
        let mut gaps = BTreeSet::new();
        for event in events {
            if event.effect == Effect::Gap {
                gaps.insert(event.database);
            } else if !event.is_message() {
                let hash = crc32fast::hash(&event.key);
                changed.extend(sources_with(&self.queues, hash).next().map(|_| hash));
            }
        }
        for hash in changed {
            self.outdated.extend(sources_with(&self.queues, hash).cloned());
        }
        if !gaps.is_empty() {
            self.invalidate(|database| gaps.contains(&database));
        }
    }

    /// Looks up the keys that may have changed, and adds the waiters that this concerns to `woken`.
    pub(super) fn refresh(&mut self, machine: &StateMachine, woken: &mut BTreeSet<Ticket>) {
        for source in take(&mut self.outdated).union(&self.contested) {
            let queue = self.queues.get_mut(source).expect("only queues are listed");
            queue.supply = source.demand.supply(machine.database(source.database), &source.key);
            match queue.supply {
                Supply::NotStream | Supply::NoGroup => woken.extend(&queue.line),
                Supply::Elements(_) | Supply::WrongType => woken.extend(queue.next_to_wake()),
            }
        }
    }

    /// `claims` has an item for each `enter` that has not been undone.
    pub(super) fn check_invariants<'a>(&self, claims: impl Iterator<Item = (&'a Source, usize)>) {
        let mut expected: BTreeMap<&Source, (usize, usize)> = BTreeMap::new();
        for (source, elements) in claims {
            let (members, claimed) = expected.entry(source).or_default();
            *members += 1;
            *claimed += elements;
        }
        let counted = self.queues.iter().map(|(source, it)| (source, (it.members, it.claimed)));
        assert!(counted.eq(expected), "a queue counts its members and their claims");
    }

    fn queue_mut(&mut self, source: &Source) -> &mut Queue {
        self.queues.get_mut(source).expect("a queue exists while it has members")
    }
}

fn sources_with(queues: &BTreeMap<Source, Queue>, hash: u32) -> impl Iterator<Item = &Source> {
    let sources = queues.range(Source::first_with(hash)..).map(|(source, _)| source);
    sources.take_while(move |source| source.hash == hash)
}
