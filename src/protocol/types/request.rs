//! Parsed client requests.

use crate::kv::command::{Action, Bytes, Database, Proposal, Query, Statement, Write};

use super::acl::{AclCommand, Secret};
use super::fault::{Fault, FaultAction, FaultScope};
use super::inspection::{ClientFilter, Settings};
use super::member::MemberRequest;
use super::topology::TopologyQuery;

/// A request that the session cannot answer itself, classified by its path through the server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientRequest {
    /// A write, which is replicated through the log.
    Write(Write),
    /// A linearizable read, answered once the state machine has reached the read index.
    Read(Query),
    /// A read of this server's current state, which may be stale.
    StaleRead(Query),
    /// A write in its general form. Unless a [`Write`] can express it, it needs cluster version 5.
    Propose(Proposal),
    /// A read in its general form. Pass it on with [`Query::carrying`].
    Evaluate {
        /// What to read.
        statement: Statement,
        /// Whether it may be stale.
        is_stale: bool,
    },
    /// WATCH key…: a linearizable read whose result must be passed to
    /// [`Session::complete_watch`](crate::protocol::Session::complete_watch).
    Watch {
        /// The database that they are in.
        database: Database,
        /// The keys to watch.
        keys: Vec<Bytes>,
    },
    /// MEMORY USAGE key: a linearizable read of the memory that the key and its value take.
    MemoryUsage {
        /// The database that it is in.
        database: Database,
        /// The key.
        key: Bytes,
    },
    /// WAITINDEX index ms: returns the applied index once it reaches `index` or the wait times out.
    WaitIndex {
        /// The index to wait for.
        index: u64,
        /// The timeout, in milliseconds.
        wait_ms: u64,
    },
    /// FEED prefix [FROM index] [PROGRESS ms]: subscribes to changes of keys.
    Feed {
        /// The database that the keys are in.
        database: Database,
        /// The key prefix.
        prefix: Bytes,
        /// The log index of the first change to send, or `None` for future changes only.
        from: Option<u64>,
        /// The interval between progress messages, or `None` for no such messages.
        progress_ms: Option<u64>,
    },
    /// A request for this server's own state.
    Introspect(Introspection),
    /// An admin command. Without authentication, accept it only from the server's own host.
    Admin(AdminCommand),
    /// AUTH, or HELLO with AUTH. The result must be passed to
    /// [`Session::complete_authentication`](crate::protocol::Session::complete_authentication).
    Authenticate {
        /// The name of the user, who may not exist.
        user: Bytes,
        /// The password to verify.
        password: Secret,
    },
    /// SELECT of another database, which must not take effect if an earlier request of its pipeline
    /// is refused. Only the sessions of a running server return this.
    Select(Database),
    /// The next request depends on the cluster version, and the session's may be out of date.
    /// Only the sessions of a running server return this.
    LearnVersion,
    /// A subcommand of ACL.
    Acl(AclCommand),
    /// QUIT: reply OK, then close the connection. The session ignores all later input.
    Quit,
}

/// A request for a server's own state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Introspection {
    /// STATUS
    Status,
    /// WHY
    Why,
    /// ROLE, SENTINEL or CLUSTER
    Topology(TopologyQuery),
    /// EXPLAIN command…
    Explain {
        /// The command name, in upper case.
        command: &'static str,
        /// The path that the command would take.
        route: Route,
    },
    /// INFO [section…]
    Info {
        /// The requested sections. Empty means the default ones.
        sections: Vec<Bytes>,
    },
    /// LOG from \[count\]
    Log {
        /// The first index.
        from: u64,
        /// The maximum number of entries.
        count: usize,
    },
    /// CONFIG GET pattern…
    ConfigGet {
        /// Globs. A setting is listed if its name matches any of them.
        patterns: Vec<Bytes>,
    },
    /// CLIENT LIST
    ClientList,
    /// CLIENT LIST with TYPE or ID
    SelectedClients(Box<ClientFilter>),
    /// CLIENT INFO
    ClientInfo,
    /// SLOWLOG GET \[count\]
    SlowLog {
        /// The maximum number of entries.
        count: usize,
    },
    /// SLOWLOG LEN
    SlowLogLength,
    /// MEMORY STATS
    MemoryStats,
    /// WAIT or WAITAOF: how many other servers hold the connection's acknowledged writes.
    Replicas {
        /// The number to wait for.
        replicas: usize,
        /// For WAITAOF, whether to wait for this server's disk too.
        on_disk: Option<bool>,
        /// The timeout, in milliseconds.
        wait_ms: u64,
    },
}

/// The path that a command takes through the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Route {
    /// Replicated through the log.
    Write,
    /// Read from the state machine after a ReadIndex request.
    Read,
    /// Read from the state machine without coordination.
    StaleRead,
    /// Waits for, or follows, the entries that this server applies.
    AppliedLog,
    /// Answered from the state of this server or connection.
    Local,
    /// Handled as an admin command.
    Admin,
}

/// A command for the operator of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AdminCommand {
    /// RAFT TRANSFER \[id\]: transfers leadership.
    Transfer {
        /// The next leader, or `None` for the most up-to-date follower.
        to: Option<u32>,
    },
    /// SENTINEL FAILOVER name: transfers leadership to the most up-to-date follower.
    Failover {
        /// The name of the master.
        name: Bytes,
    },
    /// RAFT STEPDOWN: steps down without choosing a successor.
    StepDown,
    /// RAFT ADD id: adds a server as a learner, which becomes a voter once it has caught up.
    Add {
        /// The server to add.
        server: u32,
    },
    /// RAFT REMOVE id: removes a voter.
    Remove {
        /// The server to remove.
        server: u32,
    },
    /// RAFT SNAPSHOT: takes a snapshot now.
    Snapshot,
    /// FAULT: injects or heals a fault.
    Fault {
        /// The fault.
        fault: Fault,
        /// HERE: do not forward the fault to other servers, even if it is cluster-wide.
        local_only: bool,
    },
    /// BACKUP BEGIN index: waits for a snapshot and keeps it open for this connection.
    BackupBegin {
        /// The index that the snapshot must cover.
        index: u64,
    },
    /// BACKUP READ index offset count: reads from the connection's open snapshot.
    BackupRead {
        /// The index that BACKUP BEGIN returned.
        index: u64,
        /// The offset in the snapshot file.
        offset_bytes: u64,
        /// The maximum number of bytes to return.
        count_bytes: usize,
    },
    /// CLIENT KILL: closes connections to this server.
    KillClients {
        /// Which ones.
        filter: Box<ClientFilter>,
        /// The reply is their number. The older form, with only an address, gets OK or an error.
        returns_count: bool,
    },
    /// CLIENT UNBLOCK: ends the wait of a client of this server that is blocked on a key.
    UnblockClient {
        /// Its CLIENT ID.
        id: u64,
        /// It gets an error, and not the reply of a timeout.
        with_error: bool,
    },
    /// SLOWLOG RESET: empties the slow log.
    ResetSlowLog,
    /// CONFIG SET: changes settings of this server until it restarts.
    Configure(Box<Settings>),
    /// CONFIG RESETSTAT: starts the counters of INFO at zero again.
    ResetStatistics,
    /// RAFT MEMBERS: this server's view of the members. Any host may ask for it.
    Members,
    /// A request for the leader, which a follower relays.
    Member(MemberRequest),
    /// A form of FAULT that [`AdminCommand::Fault`] cannot express.
    FaultAction {
        /// What to do.
        action: FaultAction,
        /// On which servers.
        scope: FaultScope,
    },
}

impl ClientRequest {
    /// Moves a parsed request to the selected database. Writes and reads get their general form.
    pub(crate) fn in_database(mut self, selected: Database) -> ClientRequest {
        let evaluate = |query: Query, is_stale| {
            let database = if is_keyless(&query) { Database::FIRST } else { selected };
            let statement = Statement { database, action: Action::Query(query) };
            ClientRequest::Evaluate { statement, is_stale }
        };
        match self {
            ClientRequest::Write(write) => self = ClientRequest::Propose(write.into()),
            ClientRequest::Read(query) => return evaluate(query, false),
            ClientRequest::StaleRead(query) => return evaluate(query, true),
            _ => {}
        }
        if let ClientRequest::Propose(
            Proposal::Single(Statement { database, .. })
            | Proposal::Once { statement: Statement { database, .. }, .. },
        )
        | ClientRequest::Evaluate { statement: Statement { database, .. }, .. }
        | ClientRequest::Watch { database, .. }
        | ClientRequest::MemoryUsage { database, .. }
        | ClientRequest::Feed { database, .. } = &mut self
        {
            *database = selected;
        }
        self
    }

    /// The same as a `Write`, `Read` or `StaleRead`, if one of them can express it.
    pub(crate) fn simplified(self) -> ClientRequest {
        match self {
            ClientRequest::Propose(proposal) => {
                proposal.into_write().map_or_else(ClientRequest::Propose, ClientRequest::Write)
            }
            ClientRequest::Evaluate {
                statement: Statement { database: Database::FIRST, action: Action::Query(query) },
                is_stale,
            } => match is_stale {
                true => ClientRequest::StaleRead(query),
                false => ClientRequest::Read(query),
            },
            request => request,
        }
    }

    /// The statements of a write or read in its general form.
    pub(crate) fn statements(&self) -> &[Statement] {
        match self {
            ClientRequest::Propose(proposal) => proposal.statements(),
            ClientRequest::Evaluate { statement, .. } => std::slice::from_ref(statement),
            _ => &[],
        }
    }

    /// The size of this request, as counted against the byte limits.
    pub fn bytes(&self) -> usize {
        match self {
            ClientRequest::Write(write) => write.bytes(),
            ClientRequest::Read(query) | ClientRequest::StaleRead(query) => query.bytes(),
            ClientRequest::Propose(proposal) => proposal.bytes(),
            ClientRequest::Evaluate { statement, .. } => statement.bytes(),
            ClientRequest::Watch { keys, .. } => keys.iter().map(|key| key.len()).sum(),
            ClientRequest::MemoryUsage { key, .. } => key.len(),
            ClientRequest::Feed { prefix, .. } => prefix.len(),
            ClientRequest::WaitIndex { .. }
            | ClientRequest::Introspect(_)
            | ClientRequest::Admin(_)
            | ClientRequest::Authenticate { .. }
            | ClientRequest::Select(_)
            | ClientRequest::LearnVersion
            | ClientRequest::Acl(_)
            | ClientRequest::Quit => 0,
        }
    }

    /// Whether handling the request may take long or needs file I/O. If so, it must not hold up
    /// earlier replies or other clients.
    pub fn may_block(&self) -> bool {
        use AdminCommand::{Add, BackupBegin, Fault, FaultAction, KillClients, Member};
        matches!(
            self,
            ClientRequest::Introspect(
                Introspection::ClientList
                    | Introspection::SelectedClients(_)
                    | Introspection::Replicas { .. }
            ) | ClientRequest::Admin(
                Add { .. }
                    | BackupBegin { .. }
                    | Fault { .. }
                    | FaultAction { .. }
                    | KillClients { .. }
                    | Member(_)
            )
        )
    }
}

/// Whether the outcome is the same in every database.
fn is_keyless(query: &Query) -> bool {
    *query == Query::AppliedIndex || query.is_time()
}
