//! The connections of clients: bytes to a server, and bytes back.
//!
//! A *link* is the client's end of one connection. It sends lines, in RESP or inline, and knows
//! what it awaits for each. At the other end is the server's real connection and polling driver.
//!
//! | file | job |
//! |---|---|
//! | `mod.rs` | opens and closes links, and carries their bytes |
//! | `socket.rs` | TCP, with its acknowledgements and resets |
//! | `replies.rs` | compares each reply with the gateway's answer to its request |
//! | `listeners.rs` | checks invalidations, published messages and feeds |
//! | `dialogs.rs` | plays a scripted dialog at the end of a run |

mod dialogs;
mod listeners;
mod replies;
mod socket;

use std::collections::{BTreeMap, VecDeque};
use std::io::Write;
use std::sync::Arc;

use self::listeners::{Cache, Listener};
pub(super) use self::socket::Leaving;
use self::socket::Socket;
use super::World;
use super::locks::{LockCall, LockWait};
use super::queue::Event;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::protocol::Protocol;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{CheckResult, Feature, HostId, Micros, PerTenThousand, Random, stream};
use crate::sim::check::Origin;
use crate::sim::workload::{BlockingPop, Claim, words_of};

/// The longest time for which a slow socket stalls.
const STALL_MAX: Micros = 400_000;

/// All links whose servers may still use them, and how their sockets behave.
#[derive(Debug)]
pub(super) struct Links {
    pub(super) all: BTreeMap<u32, Link>,
    opened: u32,
    pub(super) random: Random,
    /// The longest delay. With 0, every byte arrives at once.
    delay_max: Micros,
    /// The probability that only a few bytes are carried, and that the socket stalls.
    splits: PerTenThousand,
    stalls: PerTenThousand,
    /// What a socket takes without an acknowledgement.
    capacity_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Link {
    pub(super) host: HostId,
    /// The server's name for it.
    pub(super) id: ClientId,
    pub(super) role: Role,
    /// The cluster version that its server had applied then.
    pub(super) opened_at_version: ClusterVersion,
    socket: Arc<Socket>,
    is_scheduled: bool,
    protocol: Protocol,
    /// Requests are lines of text, and not arrays.
    is_inline: bool,
    /// The selected database, if the client is sure of it.
    pub(super) database: Option<Database>,
    pub(super) has_watched: bool,
    /// A request has failed, which can make later ones fail.
    has_failed: bool,
    /// The requests without a reply, and how many of those the server has parsed.
    pub(super) awaited: VecDeque<Awaited>,
    parsed: usize,
    sent_bytes: u64,
    /// The start of the next reply, and its position among the server's bytes.
    received: Vec<u8>,
    read_bytes: u64,
    /// The requests at the gateway: the tick of their arrival, and whether they write.
    in_gateway: BTreeMap<Slot, (u64, bool)>,
    /// Its unanswered requests for the read index of a subscription, with their ticks.
    start_slots: BTreeMap<Slot, u64>,
    /// The requests for which the client has not shown that it has their replies.
    pub(super) unproven: Vec<Origin>,
    /// A consumer's last request whose reply had elements.
    pub(super) last_taken: Option<Origin>,
    cache: Option<Cache>,
}

#[derive(Debug)]
pub(super) enum Role {
    /// A client of the history, with its name for the connection.
    Client(ClientId),
    /// It sends blocking pops, one at a time. This is the number of its unfinished wait.
    Consumer(Option<usize>),
    /// It sends requests for leases and locks, one at a time.
    Locker(Option<LockWait>),
    User(Claim),
    Listener(Listener),
}

#[derive(Debug)]
pub(super) struct Awaited {
    pub(super) purpose: Purpose,
    /// Where the request ends among the client's bytes.
    ends_at: u64,
    /// The slot of the gateway's request that stands for it. Among merged reads, also its position.
    submitted: Option<(Slot, Option<usize>)>,
    answer: Option<Answer>,
    /// It is a slow read, at a server with little memory.
    may_lose_view: bool,
}

#[derive(Debug)]
pub(super) enum Purpose {
    /// It only has to succeed, as SELECT does.
    Setup,
    /// The request with this operation id, at this position on its connection.
    Operation(usize, Slot),
    /// A blocking pop, the step at which it was sent, and its number once it has begun.
    Wait(Box<BlockingPop>, u64, Option<usize>),
    Lock(LockCall),
    Login,
    /// A user's read of this key, sent when this many entries were committed.
    UserRead(Bytes, u64),
    UserWrite,
    Tracking,
    Listening,
}

impl Links {
    pub(super) fn new(seed: u64, has_faults: bool) -> Links {
        let mut random = Random::stream(seed, stream::SOCKETS);
        let mut links = Links {
            all: BTreeMap::new(),
            opened: 0,
            delay_max: random.pick(&[100, 1_000, 5_000]),
            splits: random.pick(&[1_000, 5_000]),
            stalls: random.pick(&[0, 30, 200]),
            capacity_bytes: random.pick(&[16, 300, usize::MAX]),
            random,
        };
        if !has_faults || !Feature::SlowSockets.is_high(seed) {
            links.stabilize();
        }
        links
    }

    pub(super) fn stabilize(&mut self) {
        self.delay_max = 0;
        self.splits = 0;
        self.stalls = 0;
        self.capacity_bytes = usize::MAX;
    }

    /// The links to `host` whose clients have not left, and that have such a role.
    pub(super) fn open_at(&self, host: HostId, has_role: fn(&Role) -> bool) -> Vec<u32> {
        let is_wanted = |link: &Link| link.host == host && has_role(&link.role) && !link.has_left();
        self.all.iter().filter(|(_, link)| is_wanted(link)).map(|(number, _)| *number).collect()
    }
}

impl Link {
    pub(super) fn has_left(&self) -> bool {
        self.socket.lock().leaving.is_some()
    }

    /// Whether its client has closed it, in good order or with a reset.
    pub(super) fn was_closed(&self) -> bool {
        matches!(self.socket.lock().leaving, Some(Leaving::Closes | Leaving::Resets))
    }

    /// Whether either end has closed it.
    pub(super) fn has_ended(&self) -> bool {
        self.has_left() || self.socket.lock().is_shut_down
    }

    /// The consumer's request whose reply is in the socket, and so may yet arrive.
    pub(super) fn reply_in_socket(&self) -> Option<Origin> {
        let is_consumer = matches!(self.role, Role::Consumer(_));
        let next =
            self.awaited.front().filter(|_| is_consumer && self.socket.lock().is_sending())?;
        let has_elements = matches!(&next.answer, Some(Answer::Done(it)) if it.may_have_popped());
        self.origin_of(&next.purpose).filter(|_| has_elements)
    }

    /// Adds a request to the bytes that the next call to [`World::flush_link`] sends.
    pub(super) fn send(&mut self, line: &str, purpose: Purpose) {
        let mut bytes = Vec::new();
        let written = match self.is_inline {
            true => write!(bytes, "{line}\r\n"),
            false => write!(bytes, "*{}\r\n", words_of(line).count()).and_then(|()| {
                words_of(line).try_for_each(|it| write!(bytes, "${}\r\n{it}\r\n", it.len()))
            }),
        };
        written.expect("writing to memory cannot fail");
        self.sent_bytes += bytes.len() as u64;
        self.socket.lock().sent.extend(bytes);
        let ends_at = self.sent_bytes;
        let submitted = None;
        let answer = None;
        self.awaited.push_back(Awaited {
            purpose,
            ends_at,
            submitted,
            answer,
            may_lose_view: false,
        });
    }

    /// A refusal extends to a SELECT behind it. Once its reply is on the way, the next request
    /// starts a new pipeline, and must not rely on that SELECT.
    pub(super) fn forget_refused_select(&mut self) {
        let is_refused = |it: &&Awaited| matches!(it.answer, Some(Answer::Refused(_)));
        let mut refused = self.awaited.iter().skip_while(|it| !is_refused(it));
        if refused.any(|it| matches!(it.purpose, Purpose::Setup)) && !self.socket.lock().is_idle() {
            self.database = None;
        }
    }

    pub(super) fn select(&mut self, database: Database) {
        if self.database.replace(database) != Some(database) {
            self.send(&format!("SELECT {}", database.number()), Purpose::Setup);
        }
    }
}

impl World {
    pub(super) fn link(&mut self, number: u32) -> &mut Link {
        self.links.all.get_mut(&number).expect("the link exists")
    }

    /// The link that a server calls `client`.
    pub(super) fn link_at(&mut self, host: HostId, client: ClientId) -> Option<u32> {
        self.process(host).links.get(&client).copied()
    }

    /// Connects to a running server.
    pub(super) fn open_link(&mut self, host: HostId, role: Role) -> u32 {
        let socket = Arc::new(Socket::default());
        socket.lock().capacity_bytes = self.links.capacity_bytes;
        let id = self.with_node(host, |node| node.accept(socket.clone()));
        let opened_at_version = self.process(host).state.cluster().version();
        let Links { random, opened, .. } = &mut self.links;
        let is_client = matches!(role, Role::Client(_));
        let tracks = is_client && Feature::Tracking.is_high(self.plan.seed) && random.chance(7_000);
        let has_pushes = tracks || matches!(role, Role::Listener(_)) || random.chance(3_000);
        let protocol = if has_pushes { Protocol::Resp3 } else { Protocol::Resp2 };
        let mut link = Link {
            host,
            id,
            role,
            opened_at_version,
            socket,
            is_scheduled: false,
            protocol,
            is_inline: random.chance(2_000),
            database: Some(Database::FIRST),
            has_watched: false,
            has_failed: false,
            awaited: VecDeque::new(),
            parsed: 0,
            sent_bytes: 0,
            received: Vec::new(),
            read_bytes: 0,
            in_gateway: BTreeMap::new(),
            start_slots: BTreeMap::new(),
            unproven: Vec::new(),
            last_taken: None,
            cache: None,
        };
        if has_pushes || link.is_inline {
            link.send(&format!("HELLO {}", protocol.number()), Purpose::Setup);
        }
        if tracks {
            let line = random.pick(&["CLIENT TRACKING ON", "CLIENT TRACKING ON BCAST"]);
            link.send(line, Purpose::Tracking);
        }
        *opened += 1;
        let number = *opened;
        self.links.all.insert(number, link);
        self.process(host).links.insert(id, number);
        number
    }

    /// The client leaves, unless it has left already.
    pub(super) fn leave_link(&mut self, number: u32, how: Leaving) -> CheckResult {
        let link = self.link(number);
        link.socket.lock().leaving.get_or_insert(how);
        self.note_end_of_link(number);
        self.flush_link(number)
    }

    /// A crash ends all of a host's connections.
    pub(super) fn drop_links(&mut self, numbers: impl Iterator<Item = u32>) {
        for number in numbers {
            self.note_end_of_link(number);
            self.links.all.remove(&number);
        }
    }

    /// Lets the network carry what the two ends have written, at once or later.
    pub(super) fn flush_link(&mut self, number: u32) -> CheckResult {
        let Links { all, random, delay_max, stalls, .. } = &mut self.links;
        let link = all.get_mut(&number).expect("the link exists");
        if link.is_scheduled || !link.socket.lock().is_moving() {
            return Ok(());
        }
        if *delay_max == 0 {
            return self.carry_bytes(number);
        }
        link.is_scheduled = true;
        let delay_max = if random.chance(*stalls) { STALL_MAX } else { *delay_max };
        self.queue.push(self.now + random.between(1, delay_max), Event::Socket(number));
        Ok(())
    }

    /// Call after the server may have written to its sockets, or closed some.
    pub(super) fn flush_links(&mut self, host: HostId) -> CheckResult {
        for number in Vec::from_iter(self.process(host).links.values().copied()) {
            self.flush_link(number)?;
            // Only the link itself refers to a socket that the server has dropped.
            let Link { socket, id, .. } = &self.links.all[&number];
            if Arc::strong_count(socket) == 1 && socket.lock().leaving.is_some() {
                let id = *id;
                self.note_end_of_link(number);
                self.process(host).links.remove(&id);
                self.links.all.remove(&number);
            }
        }
        Ok(())
    }

    pub(super) fn carry_bytes(&mut self, number: u32) -> CheckResult {
        let Links { all, random, splits, capacity_bytes, .. } = &mut self.links;
        let Some(link) = all.get_mut(&number) else { return Ok(()) };
        link.is_scheduled = false;
        let bytes_max = if random.chance(*splits) { 1 + random.position(40) } else { usize::MAX };
        let host = link.host;
        let id = link.id;
        let mut tcp = link.socket.lock();
        tcp.capacity_bytes = *capacity_bytes;
        let is_reported = tcp.is_moving() && tcp.carry(bytes_max, &mut link.received);
        let is_split = !tcp.sent.is_empty();
        let has_ended = tcp.has_output_ended();
        drop(tcp);
        if is_split {
            self.coverage.exercise(Feature::SlowSockets);
        }
        if is_reported {
            self.report_socket(host, id);
        }
        self.read_replies(number)?;
        if has_ended && !self.link(number).has_left() {
            self.trace(|| format!("connection {number} is closed by its server"));
            if let Role::Client(connection) = self.link(number).role {
                self.clients.on_close(connection);
            }
            return self.leave_link(number, Leaving::Closes);
        }
        self.flush_link(number)
    }
}
