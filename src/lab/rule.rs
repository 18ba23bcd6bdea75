//! The identifiers of the mutants. Everything else about a mutant is in its record.

macro_rules! rules {
    ($($rule:ident)*) => {
        /// A rule that one mutant breaks. [`Rule::lesson`] describes it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[allow(missing_docs)]
        pub enum Rule { $($rule,)* }

        impl Rule {
            /// All rules, in declaration order.
            pub const ALL: &'static [Rule] = &[$(Rule::$rule),*];
        }
    };
}

// The names and their order are public API.
rules! {
    VoteWaitsForDisk VoteRequestWaitsForDisk OneVoteATerm TermHasItsOwnVote VoterHasNoMore
    TermBeforeLength VotesAreASet StaleRepliesAreDropped VotesAreWithheld StaleRequestIsAnswered
    CandidateYields LeaderNeedsAMajority HungDiskDoesNotLead RefusalTellsTheTerm PreVoteMovesNoTerm
    HigherTermIsAdopted TermNeedsPreVotes CandidateClockWaits FormerLeaderStartsItsClock
    StaleLeadersResetNoClock LeaderHearsItself LateCloseIsIgnored ArrivingIsHeard LostIsUnheard
    HeartbeatIsChecked TruncateOnlyOnConflict CommitUpToLastNew AckWaitsForDisk AckWaitsForTerm
    AgreementBelongsToTerm DebtsBelongToTerm EchoWaitsForNothing TruncationRestoresMembers
    ChangesTakeTurns HardStateIsWritten TruncationClampsDurable TruncationClampsWrite
    WritesAreBounded LeaderAppendsNoop MatchIsWhatWasSaid OvertakenRefusalsAreIgnored
    LeaderCountsItsDisk CommitOnlyOwnTerm MessagesAreBounded HeartbeatFollowsWhatWasSent
    OnlyMatchFreesTheWindow UncommittedIsBounded LeadersBeatAtRest LateReadsAskAll
    WhoWaitsIsToldAtOnce TicksTellTheCommit TicksSendToAll LostNewsIsToldAgain EchoesAreHeard
    LeadersAskAtRest SlowDisksLead HandoverEnds TailIsDurable PartsLeaveNoHole ValidSuffixIsKept
    LogBeginsAnew SnapshotClampsWrite CatchUpIsKept SettledIsOnAllDisks RestoredIsUnknown
    ReadWaitsForNoop ReadWaitsForEchoes ReadBeginsARound AskerIsOneVoice QuestionGoesToOurLeader
    ApplyOnlyCommitted ApplyInOrder HandedOverIsUnknown PendingIsBounded AnswerNamesItsRequest
    ReadJoinsOpenQuestion AnswerNamesItsQuestion ReadWaitsForApply RequestsAreExecutedOnce
    FloorIsRespected AnswerNamesItsLife ReadFollowsWrites WriteFollowsReads PartsComeInOrder
    RefusalEndsAttempt FollowedWriteIsHere RefusedStartsAgain LeadershipIsATerm NewLinkStartsAgain
    LeadershipTakesOnce InboxEndsWithLeadership OlderLivesAreOver FloorOnlyRises StampsNeverFall
    TimeComesFirst StampsTellTheTime TimeIsTold DeletionLeavesATombstone WatchSeesExpiry
    DeadlineIsAChange MovedRowsAreFound WatchIsCheckedOnce OnceIsRemembered UnknownOnceIsRefused
    OnceLeavesNoGaps StaleReadWaitsForWrites FailedJournalIsOver FailedSyncEndsTheServer
    NewSegmentHasItsName SegmentIsWholeWhenNamed SpareHasOneName RoomIsReserved OneNoopIsFree
    OnlyWhatIsCoveredGoes SnapshotIsWholeWhenNamed SnapshotHasItsName SnapshotRaisesTerm
    FoundSuffixAgrees RenameIsMadeDurable FoundIsMadeDurable LifeIsRecorded QuietJournalIsSealed
    DamageIsNoTear BatchesAreChained PayloadIsChecked EntryReplacesWhatFollows
    SnapshotHasMembersAtItsIndex CompactionKeepsCommittedMembers RestartKeepsCommittedMembers
    InstallDiscardsUncommittedMembers TruncationIncludesItsFirstIndex
    RemovalIsCommitted OutdatedNoticeIsIgnored LeaderContactEndsRemoval DirectoriesAreRecorded
    CutOffIsReported LagIsReported ElectionIsNoOutage
    EvictedOnceIsRemembered
    LogTimeIsMonotonicTime WallClockStampsNothing VotersBoundDowntime DowntimeCounts
    TimeOfDayFollowsLeader ReadsUseLeadersTime OverdueKeyIsNotRead
    RefusalExtendsToPending RefusalExtendsToLateRequests ReadFollowsReads WaitingRequestsGoFirst
    ResendStartsAtOldest
    VersionWaitsForAll OldPeersGetNothing VersionWaitsForMembership
    DowntimeUsesOneClock DeadlineResetsLateness
    RevokedWriteIsRefused RevokedChangeIsRefused RevocationRaisesRevision GrantKeepsRevision
    SnapshotHasUsers EntryWaitsForItsVersion RestartKeepsUsers
    RejoinUsesNewId FoundingNeedsAllPlaces FounderIsInTheRecord
    AdmissionBindsDirectory LateFounderIsNotLost LossNeedsAllAnswers
    CompactedRaiseIsNotInLog
    CallWaitsForItsVersion RandomIsSeededByEntry SnapshotKeepsOrder SnapshotKeepsForm
    CollectionIsNeverEmpty OnceCachesLists FlushClearsOneDatabase OverdueCollectionIsNotRead
    CollectionWriteIsAChange
    ScriptWaitsForItsVersion
    StoppedScriptIsUndone StoppedScriptIsSilent ScriptIsSeededByEntry SnapshotHasScripts
    FlushedScriptIsKept
    GroupDeliversOnce EntryStaysPending OnlyIdleEntriesAreClaimed
    TimeoutWaitsForAttempt UnknownAttemptEndsWait NullIsLinearizable RestoreWakesWaiters
    OneWakeUpPerElement WaitersKeepTheirOrder
    CandidateWaitsForLease LeaseAllowsForDrift DriftIsBounded LeaseIsCommitted EndedLeaseIsNotUsed
    RestartWaitsForLease
    BudgetCountsAbsentMembers ThrottledWriteKeepsItsPlace AdmissionIsCommitted SentWriteStaysSent
    DamagedIsNotEmpty DamageWaitsForAdmission StaleLeaderIsNoRollback RecordedCommitIsDurable
    ReplicaIsInNoMajority ReplicaSuccessorIsReplica ReplicaKnowsTheVoters
    OnlyReceivedPopsAreConfirmed PopNumbersBelongToAnIncarnation PopInTransitStaysHeld
    ConfirmationIsRepeated RestartReturnsPops LeaderReturnsPopsOfSilentServer HeldPopsTimeOut
    PopsAreUndoneInReverse StoreLimitCountsAbsentVoters
    BudgetWaitsForPeer LimitsWaitForPeer
    HeldLockIsNotGranted UnlockNeedsToken TokenIsIndexOfGrant LockWaiterKeepsItsPlace
    PlaceBelongsToLastRequest EndedLeaseLeavesQueues LeaseEndsWithAllKeys LockTimeoutIsCommitted
    RenewalCountsFromItsEntry LeaseTimeStopsInOutage OutageEarnsGrace GraceIsBounded
    RestartKeepsWhatOthersNeed
    PausedPipelineBorrows BorrowedMemoryCountsOnce OnlySpareMemoryIsBorrowed
    WaitersGetFreedMemory StopPassesOnReplies ReplacedStateIsTheSnapshot
    ReadFollowsSubscription
}
