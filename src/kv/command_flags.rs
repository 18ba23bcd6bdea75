//! The properties that a row of the command table can have.
//!
//! Code that treats some commands differently asks for one of these, and never compares a name.
//! A new command then gets the right treatment from its row alone.

/// A property of a command or a subcommand. Those that the state machine consults are part of the
/// log format, like the rest of the row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flag {
    // What it does to the store.
    /// The subcommand is refused while the store is full.
    MayGrow,
    /// It only moves what is stored, or hands it to a consumer, but may need a new key or record.
    MovesData,
    /// It adds nothing but deadlines for existing fields. A renewal therefore adds nothing at all.
    AddsOnlyDeadlines,
    /// It removes elements from a collection, and only its reply has them afterwards.
    Pops,
    /// It takes whole keys out of a database.
    RemovesKeys,
    /// It removes the elements that its arguments name.
    RemovesNamed,
    /// It has the arguments of ZREMRANGEBYRANK.
    RemovesRanks,
    /// It has the arguments of LTRIM.
    TrimsList,
    /// Its options may limit the length of a stream, as MAXLEN does.
    TrimsStream,
    /// It has the arguments of LOCK, and its client waits in a replicated queue.
    TakesLock,
    /// It may write to a database other than the selected one.
    CrossesDatabases,
    /// The numbers among the arguments after its keys are databases that it uses.
    NamesDatabases,
    /// It deletes or shows the keys of every database.
    ReachesAllDatabases,
    /// The call may give a key a new deadline.
    SetsDeadline,
    /// It reads only those fields of a hash that its arguments name.
    ReadsNamedFields,
    /// It returns some fields of a hash, and is free to choose which.
    ChoosesFields,
    /// It has the options of SORT, whose patterns may name any key.
    Sorts,
    /// It writes only if an option names a destination, as STORE does.
    MayStore,
    /// It changes the subscriptions, as its third argument says.
    EditsSubscriptions,
    /// It reports the memory of a key, which differs between servers.
    ReportsMemory,

    // What it costs.
    /// The arguments of the subcommand bound its work, whatever the row says of the others.
    IsQuick,
    /// The subcommand renews a lease. It may wait a moment, to share an fsync with others.
    IsRenewal,
    /// It adds at most a key and a number to the store, however long its arguments are.
    AddsLittle,
    /// It writes at an offset in a string, and fills the gap before that.
    WritesAtOffset,
    /// Its third argument is a payload of DUMP, which may be compressed.
    DecodesPayload,
    /// It may create a stream, which takes far more memory than its arguments.
    CreatesStream,
    /// It stores its arguments as a stream entry, and copies them several times to do so.
    AddsEntry,
    /// It searches a stream for each id among its arguments, to delete that entry.
    DeletesEntries,
    /// It changes a stream only at one of its ends.
    WritesAtEnd,
    /// It changes a list at any position. All other commands on lists work at an end.
    WritesAnywhere,
    /// It parses and formats a floating-point number.
    ComputesFloat,
    /// It matches the names that it lists against a glob.
    MatchesGlob,
    /// Its reply may hold the same stored value once for each argument.
    RepeatsValues,

    // How a client sends it.
    /// Its options may name keys, so a client must ask COMMAND GETKEYS.
    HasKeysInOptions,
    /// A client may put STALE after its key.
    AcceptsStale,
    /// It goes through the log even if it does not write, so ONCE accepts it.
    IsLogged,
    /// The subcommand is a read that log entries do not know, so adding it needs no cluster
    /// version. A second row of the command, which also has this flag, executes it.
    IsLocalRead,
    /// Its arguments are another command, which it parses but does not execute.
    QuotesCommand,
    /// The client asks it to wait for a server.
    Waits,
    /// Every connection may send it, even before it has authenticated.
    IsAlwaysAllowed,
    /// The Sentinel port has it. If any subcommand has this flag, the port lacks the others.
    OnSentinelPort,
    /// Operators send it, and applications do not. A server that is cut off stays connected to a
    /// client whose last command has this flag.
    ForOperators,
    /// Tools begin with it, to find out whether a server is up.
    IsProbe,

    // What it means to a session, even if the request is invalid or refused.
    /// It chooses the database of later commands.
    SelectsDatabase,
    /// It deletes all keys of the selected database.
    FlushesDatabase,
    /// A later transaction relies on it to detect changes.
    WatchesKeys,
    /// It executes the transaction. The client takes any reply for the end of that transaction.
    ExecutesTransaction,
    /// A preceding CLIENT CACHING applies to the next command instead.
    KeepsCachingOverride,
    /// It subscribes or unsubscribes.
    ChangesSubscriptions,
    /// Its reply counts the subscribers of all servers, which only one server of a Cluster reports.
    CountsSubscribers,
    /// It returns the connection to its initial state.
    ResetsConnection,
}

/// A set of [`Flag`]s.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlagSet(u64);

impl FlagSet {
    pub(crate) const fn of(flags: &[Flag]) -> FlagSet {
        match flags {
            [] => FlagSet(0),
            [first, rest @ ..] => FlagSet(1 << *first as u32 | FlagSet::of(rest).0),
        }
    }

    pub(crate) fn contains(self, flag: Flag) -> bool {
        self.0 & 1 << flag as u32 != 0
    }
}

/// Which arguments may be a password. MONITOR and the slow log hide them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Secrets {
    None,
    /// So even an invalid request can be shown, although its password may be anywhere.
    All,
    AfterFirst,
    /// Those after this keyword.
    After(&'static str),
}
