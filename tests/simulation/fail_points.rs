//! Scenarios for the fail points. Each disables one safety rule and injects the faults that the rule protects against,
//! to prove that the simulation would detect the bug.

use ringhold_model::fail_point::FailPoint::{self, *};

use crate::{
    scenario::{
        Scenario,
        Trouble::{
            self, Break, Crash, Cut, CutOneWay, Deaf, Drain, FullStop, Isolate, Join, LeaderChange, Leave, Pause, Slow,
            Standstill, Starve, Strand, Strike, Weights,
        },
    },
    store::Sickness,
    strike::{Step, Victim},
};

/// The fail points that hardly any seed detects, each with the file of the unit test that covers it instead.
const ELSEWHERE: [(FailPoint, &str); 8] = [
    (WriteBeforeConfirming, "router/resp/src/tests/programs.rs"),
    (ReleaseAfterDeciding, "router/resp/src/tests/programs.rs"),
    (AbortBesideHold, "node/engine/src/tests/cluster/intents.rs"),
    (WritesIgnoreIntents, "node/engine/src/tests/cluster/intents.rs"),
    (ForgetUnseenWrites, "node/engine/src/tests/cluster/tiers.rs"),
    (ServeRetainedRecords, "node/engine/src/tests/cluster/retained.rs"),
    (WriteWithoutLease, "node/engine/src/tests/cluster/leases.rs"),
    (TakeLeaseGivenUp, "raft/src/lease/tests/needed.rs"),
];

/// Returns the fail points that the simulation detects within its first seeds.
pub(crate) fn found() -> impl Iterator<Item = FailPoint> {
    all().filter(|point| elsewhere(*point).is_none())
}

/// Returns all fail points except `SkipDigests`, which causes no violation on its own.
fn all() -> impl Iterator<Item = FailPoint> {
    FailPoint::ALL.iter().copied().filter(|point| *point != SkipDigests)
}

fn elsewhere(point: FailPoint) -> Option<&'static str> {
    ELSEWHERE.into_iter().find(|(other, _)| *other == point).map(|(_, file)| file)
}

/// Returns the scenario for a seed and the named fail point. A `+` before the name gives the same scenario with the
/// fail point off.
pub(crate) fn scenario(seed: u64, named: &str) -> Scenario {
    let name = named.trim_start_matches('+');
    let point = all().find(|known| format!("{known:?}") == name);
    let point = point.unwrap_or_else(|| panic!("there is no fail point {name}"));
    let mut scenario = of(seed, point);
    // Replica digests would detect and repair the damage from these fail points, so digests are turned off. That
    // includes the control run, in which the fail point itself is off.
    if matches!(
        point,
        IgnoreMembershipIds
            | SkipWipe
            | AcceptWhileWiping
            | ApplyMisplacedChunks
            | ReuseOutdatedRecords
            | KeepUnverifiedRecords
    ) {
        scenario.broken.push(SkipDigests);
    }
    if name == named {
        scenario.broken.push(point);
    }
    scenario
}

/// Returns the rows of the table in `checker/README.md`, which lists each fail point and the faults that reveal it.
pub(crate) fn markdown() -> String {
    let row = |point: FailPoint| {
        let ((rule, wrong), scenario) = (point.about(), of(0, point));
        let any = ["any".to_owned()];
        let named: Vec<String> = scenario.troubles.iter().map(|trouble| format!("`{trouble:?}`")).collect();
        let troubles = if has_trouble_of_its_own(point) { &named[..] } else { &any };
        let found = elsewhere(point).map_or_else(|| troubles.join(", "), |file| format!("[a test](../{file})"));
        format!("| {rule} | `{point:?}` | {wrong} | {found} |\n")
    };
    all().map(row).collect()
}

/// Returns whether the fail point needs specific faults to be detected. The other fail points show in any random
/// scenario.
fn has_trouble_of_its_own(point: FailPoint) -> bool {
    !matches!(
        point,
        AnswerBeforeCommit
            | CopyShowsUncommitted
            | CountSentAsAcked
            | KeepEditsLocal
            | KeepRemovalsLocal
            | OverwriteUnseen
            | PrimaryShowsUncommitted
            | TakeOverUnasked
    )
}

/// Returns the scenario for a fail point that concerns rows.
fn of_rows(seed: u64, point: FailPoint) -> Scenario {
    let (number, trouble, sicknesses) = match point {
        DropUnwrittenValues => (7, Trouble::PowerCut, vec![Sickness::DamagesRows]),
        ConfirmRefusedRows => (0, Trouble::SickDisk, vec![Sickness::IsFull]),
        TrustDamagedRows => (0, Trouble::SickDisk, vec![Sickness::DamagesRows]),
        _ => (1, Trouble::StoreOutage, vec![Sickness::Fails]),
    };
    let usual = Scenario {
        troubles: [trouble].into(),
        sicknesses,
        tags: 0,
        max_items: 6,
        ..Scenario::sick_stores(seed, number)
    };
    match point {
        // Both replicas must drop the value before either has written its row.
        DropUnwrittenValues => Scenario { rows_ms: 150, max_items: 2, replication_factor: 2, keys: 48, ..usual },
        // The write must still wait for the journal when it is invalidated, and must stay its key's last one.
        ForgetInvalidatedWrites => Scenario {
            rows_ms: 150,
            acks_from_memory: true,
            max_items: 0,
            tags: 2,
            keys: 96,
            clients: 8,
            increments: 0.0,
            ..usual
        },
        _ => usual,
    }
}

fn of(seed: u64, point: FailPoint) -> Scenario {
    let mut scenario = Scenario::drawn(seed, false);
    scenario.replication_factor = scenario.replication_factor.max(2);
    // Most fail points are detected fastest when clients use only plain keys.
    scenario.commands = 0.0;
    if point == OverwriteUnseen {
        // Detecting this fail point needs conditional writes. Enable the bank workload, because its transactions that
        // `WATCH` a single key are executed as conditional writes.
        (scenario.transactions, scenario.max_items) = (0.9, 0);
    }
    let troubles: &[Trouble] = match point.about().0 {
        _ if !has_trouble_of_its_own(point) => return scenario,
        // Crash point 0 is just before a node stores the leader's snapshot.
        _ if point == PurgeBeforeSnapshot => return Scenario::crash_points(seed, 0),
        _ if point == LeaveToAbsentMembers => return Scenario::stored(seed, 0),
        rule if rule.starts_with('R') => return of_rows(seed, point),
        _ if point == DemoteBeforeCommit => return Scenario::removal(seed),
        "slow" => {
            scenario = Scenario::grey(seed);
            // Only `StandUnasked` needs the check that the leader never changes. Its fault is a one-way cut, which
            // leaves the leader a majority, so any new term is a violation.
            scenario.keeps_leader = point == StandUnasked;
            if scenario.keeps_leader { &[CutOneWay] } else { &[Deaf] }
        }
        "S6" if point == KeepHoldsForever => {
            scenario = Scenario { lasts_ms: Some((3_500, 5_000)), pairs: (1.0, 0.0), ..Scenario::transactions(seed) };
            &[Cut, Pause]
        }
        "S6" => {
            scenario = Scenario::planned(seed);
            &[Drain, Weights]
        }
        "S7" | "S8" | "S9" | "S10" => of_commits(point, &mut scenario),
        "O3" => {
            scenario = Scenario {
                transactions: 0.1,
                moves: 0.5,
                clients: 1,
                latency_ms: (1, 5),
                late_ms: 50,
                ..Scenario::planned(seed)
            };
            &[Weights]
        }
        "F3" => {
            scenario = Scenario { clears: 0, ..Scenario::mirrors(seed) };
            &[Crash, Cut]
        }
        "F1" | "F2" => {
            scenario = Scenario { latency_ms: (1, 20), keys: 3, clients: 4, ..Scenario::planned_mirrors(seed) };
            (scenario.is_faultless, scenario.pairs) = (false, (1.0, 0.0));
            &[Weights, Slow]
        }
        "C7" => {
            scenario = Scenario { commands: 0.0, latency_ms: (3, 40), ..Scenario::warm(4 * seed + 2) };
            few_keys(&mut scenario);
            if point == ReuseSavedRanges {
                (scenario.replication_factor, scenario.is_lossless) = (1, false);
                &[Crash, FullStop]
            } else {
                scenario.replication_factor = 3;
                &[FullStop]
            }
        }
        "C8" => {
            // With one replica, no write excludes the node while it is down, so its old ranges would be served.
            scenario = Scenario {
                commands: 0.0,
                nodes: 3,
                replication_factor: 1,
                is_lossless: false,
                ..Scenario::operations(seed, 0)
            };
            &[FullStop, Trouble::Restore]
        }
        "C1" | "C9" => of_filling(point, &mut scenario),
        rule if rule.starts_with('L') => of_leases(point, &mut scenario),
        _ => of_data(point, &mut scenario),
    };
    scenario.troubles = troubles.iter().copied().collect();
    scenario
}

/// Replaces the scenario for a rule of the commit of transactions, and returns its faults.
fn of_commits(point: FailPoint, scenario: &mut Scenario) -> &'static [Trouble] {
    *scenario = Scenario { transactions: 0.9, clients: 4, ..Scenario::transactions(scenario.seed) };
    if point == ReadWithoutAges {
        scenario.latency_ms = (1, 3);
        return &[Slow];
    }
    // The bug shows only if a fault hits between a hold and its commit. Slow links widen that gap, and faults
    // that do not overlap let the transactions resume in between.
    (scenario.latency_ms, scenario.lasts_ms, scenario.chaos_ms) = ((3, 40), Some((200, 1_000)), 30_000);
    (scenario.is_one_by_one, scenario.pause_ms) = (true, (500, 1_000));
    &[Crash, Pause]
}

/// Adjusts the scenario for a lease rule and returns its faults. By default a node is isolated, and its link to the
/// leader recovers first.
fn of_leases(point: FailPoint, scenario: &mut Scenario) -> &'static [Trouble] {
    (scenario.lease_ms, scenario.late_ms, scenario.commit_ms) = (600, 50, (1, 5));
    (scenario.is_one_by_one, scenario.pause_ms, scenario.lasts_ms) = (true, (50, 400), Some((1_200, 2_400)));
    scenario.latency_ms = (1, 20);
    match point {
        GrantUnconfirmed | ForgetFormerLeases => return &[Isolate, LeaderChange],
        LeadBeforeCaughtUp => {
            // Few leader changes happen just as the isolated node asks for a lease, so the run needs many.
            scenario.chaos_ms = 30_000;
            return &[Isolate, LeaderChange];
        }
        // Sparing the nodes that respond would prevent the damage, so it is turned off, in the control run too.
        IgnoreStandstill => {
            scenario.spares_responders = false;
            return &[Standstill];
        }
        RenewWhileTaking => scenario.commit_ms = (200, 600),
        // The leader confirms its leadership slowly, so that responses to lease renewals can arrive out of order.
        CountLastAnswer => (scenario.lease_ms, scenario.round_ms) = (1_500, Some((5, 600))),
        ForgetAdmissions => {
            (scenario.lease_ms, scenario.round_ms, scenario.lasts_ms) = (1_500, Some((400, 700)), Some((1_600, 2_000)));
        }
        EndLaterLeases => {
            (scenario.pairs, scenario.lasts_ms, scenario.chaos_ms) = ((0.0, 1.0), Some((3_000, 3_500)), 20_000);
            (scenario.clears, scenario.late_ms) = (4, 300);
            return &[Cut];
        }
        _ => {}
    }
    &[Isolate]
}

fn of_data(point: FailPoint, scenario: &mut Scenario) -> &'static [Trouble] {
    scenario.pause_ms = (100, 800);
    match point {
        AcceptOtherEpochs => {
            // The bug shows only if a deposed primary's last effects reach a replica before the new primary's next
            // effect. That needs a third replica, and a partition that outlasts the lease and `reset_after_s`. After a
            // shorter one, the old primary is still a member, and the takeover rightly adopts its effects.
            (scenario.nodes, scenario.replication_factor, scenario.range_bits) = (3, 3, 3);
            (scenario.routers, scenario.clients, scenario.keys) = (2, 4, 16);
            (scenario.lease_ms, scenario.late_ms, scenario.commit_ms) = (500, 50, (1, 5));
            (scenario.is_one_by_one, scenario.pause_ms) = (true, (1_000, 2_000));
            (scenario.lasts_ms, scenario.chaos_ms) = (Some((3_000, 3_500)), 20_000);
            (scenario.tags, scenario.clears) = (0, 0);
            &[Strand]
        }
        IgnoreMembershipIds => {
            // Provoke an outdated promotion: a newly filled replica restarts while its primary cannot reach the leader.
            // The proposal to promote it then arrives after the node has become an empty member again.
            few_keys(scenario);
            (scenario.late_ms, scenario.commit_ms, scenario.lease_ms) = (20, (1, 5), 2_000);
            (scenario.pause_ms, scenario.lasts_ms) = ((2_000, 2_600), Some((1_300, 1_800)));
            scenario.chaos_ms = 15_000;
            scenario.strike = (Step::Filling, Victim::Unheard);
            &[Strike, Weights]
        }
        JoinRunningRemoval => {
            *scenario =
                Scenario { latency_ms: (3, 40), transactions: 0.0, ..Scenario::invalidations(3 * scenario.seed) };
            &[Slow]
        }
        RepeatOperations => &[Break, Cut, Slow],
        KeepOperationsLocal => {
            few_keys(scenario);
            (scenario.increments, scenario.lease_ms) = (0.6, 500);
            scenario.pairs = (0.9, 0.0);
            &[CutOneWay, Cut, Crash, Leave, Weights]
        }
        KeepEvictionsLocal => {
            scenario.max_items = 4;
            &[Crash, Weights]
        }
        RestampVersions => {
            few_keys(scenario);
            scenario.replication_factor = 3;
            &[Crash, Weights, Slow]
        }
        ServeBeforeResending => {
            // The bug shows only if, at a change of primary, one replica lacks effects that another has, and is read
            // before it catches up. Three replicas and widely varying latencies make that likely.
            few_keys(scenario);
            (scenario.replication_factor, scenario.latency_ms) = (3, (5, 150));
            (scenario.lease_ms, scenario.late_ms, scenario.commit_ms) = (2_000, 50, (1, 5));
            scenario.pause_ms = (50, 300);
            &[Weights, Slow]
        }
        ReadFromRetiredCopy => {
            // Nodes learn of new states late, so the other members keep writing while the retired replica still serves
            // reads.
            few_keys(scenario);
            (scenario.lease_ms, scenario.late_ms, scenario.commit_ms) = (2_000, 300, (1, 5));
            &[Weights]
        }
        ReadCopiesDuringClear | SkipBarrier => {
            few_keys(scenario);
            // A clear asks every primary for its count, which makes that node apply the clear. So only a node that is
            // the primary of no range can lag behind, and having just two ranges ensures that there are such nodes.
            (scenario.nodes, scenario.replication_factor, scenario.range_bits) = (4, 3, 1);
            (scenario.lease_ms, scenario.late_ms, scenario.clears, scenario.tags) = (2_000, 600, 4, 0);
            &[Slow]
        }
        _ => &[Crash],
    }
}

/// Adjusts the scenario for a rule about filling and promoting a replica, and returns its faults.
fn of_filling(point: FailPoint, scenario: &mut Scenario) -> &'static [Trouble] {
    match point {
        CommitWithoutFilledCopy => {
            // Use a replication factor of 1 and crash the old primary after a promotion. Any write that it committed
            // without the newly filled member is then lost.
            few_keys(scenario);
            (scenario.replication_factor, scenario.commit_ms, scenario.lease_ms) = (1, (300, 900), 500);
            (scenario.pause_ms, scenario.lasts_ms) = ((20, 300), Some((1_000, 1_800)));
            scenario.strike = (Step::Promoted, Victim::Source);
            &[Starve, Strike, Weights]
        }
        SkipWipe | ReuseOutdatedRecords | KeepUnverifiedRecords => {
            (scenario.lease_ms, scenario.commit_ms, scenario.late_ms) = (500, (1, 5), 50);
            (scenario.pause_ms, scenario.lasts_ms) = ((50, 400), Some((1_200, 2_400)));
            &[Isolate, Weights]
        }
        AcceptWhileWiping => {
            // The bug shows only if a node learns from a single state update that its replica was removed and added
            // again. So change the weights often, and deliver new states late.
            few_keys(scenario);
            (scenario.lease_ms, scenario.commit_ms, scenario.late_ms) = (2_000, (1, 5), 300);
            scenario.pause_ms = (20, 200);
            &[Weights]
        }
        ApplyMisplacedChunks => {
            // The bug shows only if a chunk that a partition has held back arrives after later effects. The low fill
            // rate ensures that the effects are resent before the chunk is. The primary is also cut off from the
            // leader, so it cannot have the unreachable replica removed.
            (scenario.routers, scenario.clients, scenario.keys, scenario.range_bits) = (2, 4, 60, 1);
            (scenario.replication_factor, scenario.fill_rate, scenario.lease_ms) = (2, 600, 3_000);
            (scenario.tags, scenario.clears, scenario.chaos_ms) = (0, 0, 15_000);
            // Remove the item limit. With a limit and such a low fill rate, a fill would never finish, because new
            // writes would use up the node's room faster than the chunks arrive.
            scenario.max_items = 0;
            (scenario.latency_ms, scenario.late_ms, scenario.commit_ms) = ((1, 5), 20, (1, 5));
            (scenario.pause_ms, scenario.lasts_ms) = ((2_600, 3_200), Some((2_010, 2_300)));
            scenario.strike = (Step::Sending, Victim::Muffled);
            &[Strike, Weights]
        }
        _ => {
            (scenario.fill_rate, scenario.keys) = (300, 9);
            &[Crash, Drain, Join, Weights]
        }
    }
}

/// Makes many clients contend for a few keys.
fn few_keys(scenario: &mut Scenario) {
    (scenario.routers, scenario.clients, scenario.keys, scenario.range_bits) = (2, 4, 3, 2);
}
