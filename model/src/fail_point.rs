//! Fail points. Each disables one safety rule of replication, leases or elections, to prove that the simulation would
//! detect the violation.
//!
//! They are thread-local, because a whole simulation runs on one thread. In release builds they are never set, and
//! checking one costs nothing.

use std::cell::Cell;

macro_rules! fail_points {
    ($($rule:literal $name:ident $wrong:literal)+) => {
        /// A deliberate violation of one of the rules in `docs/internals/safety-rules.md`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum FailPoint {
            $(#[doc = concat!($rule, ": ", $wrong)] $name,)+
        }

        impl FailPoint {
            /// All fail points.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            /// Returns the rule that this fail point violates, and a description of the violation.
            pub const fn about(self) -> (&'static str, &'static str) {
                match self {
                    $(Self::$name => ($rule, $wrong),)+
                }
            }
        }
    };
}

fail_points! {
    "L1" CountLeaseFromAnswer "A lease counts from when the answer arrived, and nobody allows for the other's clock."
    "L1" CountLastAnswer "Of renewals that overlap, the one that was answered last counts, not the one that was asked last."
    "L2" GrantUnconfirmed "A leader grants leases without asking a majority whether it still leads."
    "L3" LeadBeforeCaughtUp "A new leader grants and proposes before it applied what its log held."
    "L4" RenewWhileTaking "A node from which something is being taken gets a lease."
    "L5" GrantToLaggards "A node gets a lease though it does not act by what concerns it."
    "L5" ForgetAdmissions "A node whose request for a lease is being decided counts as one without."
    "L6" ForgetFormerLeases "A new leader does not wait for the end of leases that others granted."
    "L7" IgnoreStandstill "A leader that stood still takes leases for ended that it did not hear of meanwhile."
    "L8" ReadWithoutLease "A read is answered without a lease."
    "L8" WriteWithoutLease "A write begins without a lease."
    "L10" TakeLeaseGivenUp "A node that gave up its lease takes one that it asked for before."
    "L10" EndLaterLeases "A leader that is told again of a lease that was given up ends the one after it."
    "S1" CountSentAsAcked "An effect counts as held by a member when it was sent, not when that says so."
    "S1" AcceptOtherEpochs "Messages of another epoch are taken."
    "S1" IgnoreMembershipIds "Messages, answers and proposals about an earlier membership of the same node count."
    "S2" KeepRemovalsLocal "What is removed by tag or pattern stays at the copies."
    "S2" KeepEditsLocal "A copy counts a change of members as taken and leaves the structure as it was."
    "S3" RestampVersions "An effect gets a new version from the primary that sends it again."
    "S4" RepeatOperations "A write that is sent again is done again."
    "S4" KeepOperationsLocal "Copies do not learn what became of operations."
    "S5" AnswerBeforeCommit "A write is answered before all members hold it."
    "S5" OverwriteUnseen "A router that has looked at an item writes what it made of it, whatever is there by now."
    "S5" PrimaryShowsUncommitted "A primary shows what is not committed."
    "S5" CopyShowsUncommitted "A copy answers with an uncommitted effect."
    "S6" ReadHeldKeys "A read does not wait for a transaction that holds its key."
    "S6" ReadBeforeTransactionCommits "A read does not wait for the replicas to acknowledge a transaction's commit."
    "C1" PromoteUnfilledCopy "A copy becomes in sync before all of it was filled and found equal."
    "C1" CommitWithoutFilledCopy "A copy that is complete need not acknowledge before it is in sync."
    "C1" SkipWipe "What a node held of a range that it lost stays, and its next copy builds on it."
    "C1" AcceptWhileWiping "A copy takes effects before what it held was freed."
    "C1" ApplyMisplacedChunks "A chunk is applied at another position of the history than it was read at."
    "C2" TakeOverUnasked "A new primary does not ask the members for what they have."
    "C2" ServeBeforeResending "A new primary serves before all members have its history."
    "C3" ReadFromRetiredCopy "A copy goes on answering while it is taken out."
    "C5" KeepFormerRoles "A process takes roles that a former one had."
    "C9" ReuseOutdatedRecords "A fill reuses a retained record whatever its version."
    "C9" KeepUnverifiedRecords "A fill leaves the retained records that the primary lacks."
    "C9" ServeRetainedRecords "Retained records outlive a reset of their range."
    "E2" KeepEvictionsLocal "An eviction is no effect, so copies keep the record."
    "O1" ReadCopiesDuringClear "Copies answer while a space is cleared."
    "O1" SkipBarrier "A clear is answered before everyone who serves acts by it."
    "slow" GrantUnheard "A node that does not hear the leader is given leases, of which it does not know."
    "slow" LeadUnanswered "A leader that no majority answers leads on."
    "slow" StandUnasked "Who hears no leader stands for election without asking whether the others hear one."
    "raft" PurgeBeforeSnapshot "The Raft log is purged before the snapshot that replaces it is on disk."
    "raft" DemoteBeforeCommit "A voter learns that it has lost its vote before that change is committed."
    "C1" SkipDigests "A copy that differs is not found out. It does no harm alone: digests are a net under other rules."
    "S6" KeepHoldsForever "A hold whose router is gone never ends."
    "S7" WriteBeforeConfirming "A commit writes without having confirmed the holds of the keys that it only reads."
    "S7" CommitWithoutIntents "Each key of a transaction is committed by itself."
    "S8" ReplicasIgnoreIntents "A replica serves a key that has an intent."
    "S8" WritesIgnoreIntents "An intent that has outlived its hold lets other writes pass."
    "S8" ExpireIntents "An intent that has outlived its hold is dropped without asking its anchor."
    "S9" DecideWithoutHold "An anchor stores a decision although it has lost the transaction's hold."
    "S9" AbortBesideHold "An anchor reports a transaction as aborted while it still has its hold."
    "S9" ReleaseAfterDeciding "A router releases its keys although its decision may have been stored."
    "S9" ForgetDecisionsEarly "An anchor removes a decision without asking whether intents remain."
    "S10" ReadWithoutAges "A read of several keys is not repeated although a transaction wrote one of them meanwhile."
    "O3" RemoveWithoutFence "A clear or an invalidation lets transactions read the items that it has not reached yet."
    "F1" ReportBeforeCommit "A change is reported before it is committed."
    "F2" MergeWithoutStamps "A router passes on the events of a new primary without waiting for those of the former one."
    "F3" SkipFeedReset "A router that may have missed events carries on without telling its listeners."
    "C7" ReuseSavedRanges "A start does not void the node's file, so an old copy of it can be loaded."
    "C7" SaveWithoutTail "A node saves its records without the tail, so all of them count as committed."
    "C8" TrustOutdatedFolder "A node starts on an outdated copy of its data folder."
    "C10" LeaveToAbsentMembers "A restarted node with rows leaves its ranges to members that are down."
    "O2" JoinRunningRemoval "An invalidation takes the result of an identical one whose walk has already begun."
    "R1" DropUnwrittenValues "A cached value makes room although its row is not written yet."
    "R2" ForgetInvalidatedWrites "A pending write that is invalidated before it reaches the journal gets no row there."
    "R2" ForgetUnseenWrites "A full replica that applies a pending write together with its invalidation gives it no row in the journal."
    "R4" LimitRestoredWrites "A restart discards the pending writes that exceed the node's limits."
    "R6" ConfirmRefusedRows "A replica confirms rows that its disk has refused."
    "R7" TrustDamagedRows "Rows are read without a look at their checksum."
}

thread_local! {
    /// A bit set of the fail points that are enabled on this thread.
    static SET: Cell<u128> = const { Cell::new(0) };
}

impl FailPoint {
    /// Returns whether this fail point is enabled on the current thread.
    #[inline]
    pub fn is_set(self) -> bool {
        cfg!(debug_assertions) && SET.get() & self.bit() != 0
    }

    /// Enables this fail point for the rest of the current thread's life.
    pub fn set(self) {
        SET.set(SET.get() | self.bit());
    }

    const fn bit(self) -> u128 {
        1 << self as u32
    }
}
