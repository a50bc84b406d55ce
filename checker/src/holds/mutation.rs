//! Mutations, each of which removes one rule of the hold protocol.

use super::scenario::{SCENARIOS, Scenario};

macro_rules! mutations {
    ($($name:ident: $scenario:literal, $description:literal;)*) => {
        /// One way of getting the hold protocol wrong.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mutation {
            $(#[doc = $description] $name,)*
        }

        impl Mutation {
            /// Every mutation.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// Returns a sentence that says what is done wrong.
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$name => $description,)*
                }
            }

            fn scenario_name(self) -> &'static str {
                match self {
                    $(Self::$name => $scenario,)*
                }
            }
        }
    };
}

mutations! {
    ReadsIgnoreHolds: "two updates", "A primary answers a read of a held key.";
    WritesIgnoreHolds: "two updates", "A primary applies a single write to a held key.";
    ReadsDoNotWaitForCommit: "two updates", "A read sees the previous record while a commit's effect is unacknowledged.";
    ReadsCheckNewestEffectOnly: "two updates", "A read waits for a commit's effect only if no other effect follows it.";
    GrantBeforeAcknowledgement: "watch", "A grant is answered while earlier effects on the key are unacknowledged.";
    UnorderedWaiting: "two updates", "A router keeps greater keys while it waits for a smaller one.";
    HoldNamedByAttempt: "two updates, duplicate", "A hold is named by its transaction attempt, so a late release ends a newer hold.";
    HoldNamedByRequest: "update, duplicate, faults", "A hold is named by the request for it, not by a ticket from its owner.";
    WatchCheckedBeforeHolds: "watch", "Watched versions are compared before the keys are held.";
    CommitWithoutVersionCheck: "invalidation", "A commit stores its record although the one that it was staged from is gone.";
    CommitWithoutHold: "two updates, fault", "A commit that finds no hold is applied anyway.";
    CommitNotRemembered: "update, duplicate, faults", "A repeated commit is answered \"hold lost\" although it was applied.";
    PartialCommitRetried: "two updates, fault", "A transaction is retried although some of its commits were applied.";
    PartialCommitSucceeds: "two updates, fault", "A transaction is reported as done although one of its commits was refused.";
    LostReadIsUnknown: "watch and move, fault", "Keys that are only read are committed with the written ones, and their loss makes the outcome unknown.";
    CommitDespiteFailover: "two updates, fault", "A router sends its first write although it knows that another key has a new primary.";
    ReadsWaitForReaders: "snapshot, fault", "A read waits for a transaction that does not write its key.";
    InvalidationWithoutFence: "move and invalidation", "An invalidation removes its keys one after another, while transactions go on.";
    FenceDoesNotWait: "move and invalidation", "An invalidation does not wait for the holds that were open when its fence was raised.";
    InvalidationSparesNewItems: "copy and invalidation", "An invalidation passes a missing key, and the item that is staged for it is stored.";
    SourceWithDestination: "move, duplicate, faults", "The source of a move is committed together with its destination.";
    HoldsNeverExpire: "two updates, fault", "A hold outlives its router.";
    HandoverDoesNotWait: "handover of one range", "A planned handover does not wait for open holds.";
    HandoverBeforeAcknowledgement: "handover of one range", "A planned handover does not wait for the effects of commits to be acknowledged.";
    ClosedRangeGrants: "handover of one range", "A range that is about to be handed over grants new holds.";
    ClosedRangeMakesWait: "handover of both ranges", "A closed range makes a router wait, instead of making it release its holds.";
    PrepareWithoutHold: "intents, move, faults", "An intent is stored although its key's hold has ended.";
    PrepareBeforeAnchor: "intents, faults", "An intent is sent before the anchor is held.";
    PrepareAnsweredEarly: "intents, faults", "An intent is confirmed before it is replicated.";
    DecideAnsweredEarly: "intents, faults", "A router learns of a decision before it is replicated.";
    CommittedAnsweredEarly: "intents, faults", "An anchor answers \"committed\" before the decision is replicated.";
    AbortedBesideDecision: "intents, faults", "An anchor answers \"aborted\" while the decision is being replicated.";
    AbortedBesideHold: "intents, faults", "An anchor answers \"aborted\" without ending its hold.";
    ReadsNotConfirmed: "intents, read key, fault", "The hold on a key that was only read is not confirmed.";
    ConfirmBeforePrepare: "intents, read key, fault", "A key that was only read is confirmed before the intents are replicated.";
    DecideOnIntent: "intents, faults", "An anchor decides on its intent, although the hold has ended.";
    DecideNotRemembered: "intents, faults", "A repeated decision is refused although it was stored.";
    ReleaseAfterDecide: "intents, faults", "A router that times out releases its keys although it has sent the decision.";
    IntentsExpire: "intents, faults", "An intent that has outlived its hold is removed without asking the anchor.";
    NobodyAsks: "intents, faults", "An intent that has outlived its hold waits for its router.";
    WritesIgnoreIntents: "intents, move, faults", "A key with an intent but no hold is written or held.";
    ReplicasIgnoreIntents: "intents, faults", "A replica answers a read of a key with an intent.";
    ReadsDoNotWaitForRemoval: "intents, faults", "A primary answers a read before the removal of the key's intent is replicated.";
    FormerPrimaryAnswers: "intents, faults", "An anchor's former primary answers.";
    RemovalBeforeWrite: "intents, faults", "An intent is removed before its key is written.";
    EditIgnoresBase: "intents, faults", "The edit of an intent is applied to any version of its key.";
    DecisionsExpire: "intents, faults", "A decision is removed although an intent remains.";
    ForgetBeforeRemoval: "intents, faults", "A decision is removed before the removal of its intents is replicated.";
    InvalidationSparesIntents: "intents, invalidation, fault", "An invalidation leaves the value in an intent.";
    ResetMeansAborted: "intents, reset, faults", "An anchor whose range has been reset answers \"aborted\".";
    DecideIgnoresReset: "intents, reset, faults", "An anchor whose range has been reset refuses a repeated decision.";
}

impl Mutation {
    /// Returns the scenario that exposes the mutation.
    pub fn scenario(self) -> &'static Scenario {
        let name = self.scenario_name();
        SCENARIOS.iter().find(|scenario| scenario.name == name).expect("a test looks up every mutation's scenario")
    }

    /// Finds a mutation by its name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|mutation| format!("{mutation:?}") == name)
    }
}
