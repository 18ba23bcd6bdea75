//! SUBSCRIPTIONS: the call with which servers change the table of subscriptions.
//!
//! ```text
//! SUBSCRIPTIONS server incarnation ADD client number kind name…
//!                                  REMOVE client number kind [name…]
//!                                  CLEAR client number
//!                                  CLOSE [client…]
//!                                  ABSENT | PRESENT | FORGET
//! ```
//!
//! Applying an update twice changes nothing, so a server may repeat one whose outcome is unknown.

use crate::config::limits::{SERVER_SUBSCRIPTIONS_BYTES_MAX, SUBSCRIPTION_OVERHEAD_BYTES};
use crate::kv::bytes::Bytes;
use crate::kv::commands::support::{Arguments, Executed, Failure, Writer};
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Call, Proposal, Statement};
use crate::kv::store::{Host, Subscribers, Subscription, SubscriptionChange, SubscriptionKind};

/// The keyword of each kind, indexed by the kind's discriminant.
const KINDS: [(SubscriptionKind, &str); 3] = [
    (SubscriptionKind::Channel, "CHANNEL"),
    (SubscriptionKind::Pattern, "PATTERN"),
    (SubscriptionKind::Shard, "SHARD"),
];

/// What a connection does to its subscriptions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SubscriptionEdit {
    Add(SubscriptionKind, Vec<Bytes>),
    /// Without names, it removes all of this kind.
    Remove(SubscriptionKind, Vec<Bytes>),
    Clear,
}

/// A change to the subscriptions of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SubscriptionUpdate {
    /// A connection's request, with the number by which it recognizes the confirmation.
    Edit { client: u64, number: u64, edit: SubscriptionEdit },
    /// These connections have closed.
    Close(Vec<u64>),
    /// The leader has lost contact with the server.
    Absent,
    /// The server is running.
    Present,
    /// The server has left the cluster.
    Forget,
}

impl SubscriptionUpdate {
    /// The proposal that applies this update to the subscriptions of `host`.
    pub(crate) fn into_proposal(self, host: Host) -> Proposal {
        let number = |number: u64| Bytes::from(number.to_string());
        let mut words = vec![number(host.server.into()), number(host.incarnation)];
        match self {
            SubscriptionUpdate::Edit { client, number: request, edit } => {
                let (verb, kind, names) = match edit {
                    SubscriptionEdit::Add(kind, names) => ("ADD", Some(kind), names),
                    SubscriptionEdit::Remove(kind, names) => ("REMOVE", Some(kind), names),
                    SubscriptionEdit::Clear => ("CLEAR", None, Vec::new()),
                };
                words.extend([verb.into(), number(client), number(request)]);
                words.extend(kind.map(|kind| Bytes::from(KINDS[kind as usize].1)));
                words.extend(names);
            }
            SubscriptionUpdate::Close(clients) => {
                words.push("CLOSE".into());
                words.extend(clients.into_iter().map(number));
            }
            SubscriptionUpdate::Absent => words.push("ABSENT".into()),
            SubscriptionUpdate::Present => words.push("PRESENT".into()),
            SubscriptionUpdate::Forget => words.push("FORGET".into()),
        }
        let call = Call::new(b"SUBSCRIPTIONS", words, 0).expect("the call is in the table");
        Proposal::Single(Statement { database: Database::FIRST, action: Action::Call(call) })
    }

    fn parse(mut arguments: Arguments<'_>) -> Result<SubscriptionUpdate, Failure> {
        let verb = &**arguments.word()?;
        match verb {
            b"ABSENT" => return Ok(SubscriptionUpdate::Absent),
            b"PRESENT" => return Ok(SubscriptionUpdate::Present),
            b"FORGET" => return Ok(SubscriptionUpdate::Forget),
            b"CLOSE" => {
                let clients = (0..arguments.rest().len()).map(|_| unsigned(&mut arguments));
                return clients.collect::<Result<_, _>>().map(SubscriptionUpdate::Close);
            }
            _ => {}
        }
        let client = unsigned(&mut arguments)?;
        let number = unsigned(&mut arguments)?;
        let kind = KINDS.into_iter().find(|(_, word)| arguments.keyword(word));
        // Copied, or the table would keep the whole entry alive.
        let names = arguments.rest().iter().map(|name| Bytes::from(&name[..])).collect();
        let edit = match (verb, kind) {
            (b"ADD", Some((kind, _))) => SubscriptionEdit::Add(kind, names),
            (b"REMOVE", Some((kind, _))) => SubscriptionEdit::Remove(kind, names),
            (b"CLEAR", None) => SubscriptionEdit::Clear,
            _ => return Err(Failure::syntax()),
        };
        Ok(SubscriptionUpdate::Edit { client, number, edit })
    }

    /// Nothing is charged: the size of the entry and the limit on the table bound the work.
    fn apply(self, table: &mut Subscribers, host: Host) -> Result<SubscriptionChange, Failure> {
        let mut change = SubscriptionChange { host, ..SubscriptionChange::default() };
        match self {
            SubscriptionUpdate::Edit { client, number, edit } => {
                change.request = Some((client, number));
                let each = |kind, names: Vec<Bytes>| {
                    names.into_iter().map(|name| Subscription { client, kind, name }).collect()
                };
                match edit {
                    SubscriptionEdit::Add(kind, names) => {
                        check_capacity(table, &names)?;
                        change.added = each(kind, names);
                        table.is_absent = false;
                    }
                    SubscriptionEdit::Remove(kind, names) if names.is_empty() => {
                        let of_kind = table.of_client(client).filter(|it| it.kind == kind);
                        change.removed.extend(of_kind.cloned());
                    }
                    SubscriptionEdit::Remove(kind, names) => change.removed = each(kind, names),
                    SubscriptionEdit::Clear => {
                        change.removed.extend(table.of_client(client).cloned())
                    }
                }
            }
            SubscriptionUpdate::Close(mut clients) => {
                clients.sort_unstable();
                clients.dedup();
                let closed = clients.into_iter().flat_map(|client| table.of_client(client));
                change.removed.extend(closed.cloned());
            }
            SubscriptionUpdate::Absent => table.is_absent = true,
            SubscriptionUpdate::Present => table.is_absent = false,
            SubscriptionUpdate::Forget => change.removed.extend(table.iter().cloned()),
        }
        change.added.retain(|subscription| table.add(subscription));
        change.removed.retain(|subscription| table.remove(subscription));
        Ok(change)
    }
}

pub(super) fn update(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let host = parse_host(&mut arguments)?;
    let update = SubscriptionUpdate::parse(arguments)?;
    let change = writer.databases.channels.update(host, |table| update.apply(table, host));
    let change = change.ok_or_else(|| Failure::new("the server has restarted"))??;
    writer.entry.record_subscriptions(change);
    Ok(Reply::Ok)
}

/// Reads `server incarnation`.
pub(in crate::kv::commands) fn parse_host(arguments: &mut Arguments<'_>) -> Result<Host, Failure> {
    let server = u32::try_from(unsigned(arguments)?).map_err(|_| Failure::not_integer())?;
    Ok(Host { server, incarnation: unsigned(arguments)? })
}

pub(in crate::kv::commands) fn unsigned(arguments: &mut Arguments<'_>) -> Result<u64, Failure> {
    let text = str::from_utf8(arguments.word()?).ok();
    text.and_then(|text| text.parse().ok()).ok_or_else(Failure::not_integer)
}

fn check_capacity(table: &Subscribers, names: &[Bytes]) -> Result<(), Failure> {
    let bytes: usize = names.iter().map(|name| SUBSCRIPTION_OVERHEAD_BYTES + name.len()).sum();
    if table.bytes() + bytes <= SERVER_SUBSCRIPTIONS_BYTES_MAX {
        return Ok(());
    }
    Err(Failure::with_code(&format!(
        "TOOBIG the subscriptions at this server would take more than \
         {SERVER_SUBSCRIPTIONS_BYTES_MAX} bytes; subscribe at another server"
    )))
}
