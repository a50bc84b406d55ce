//! Runs in which one rule is switched off, and in which there is trouble of the kind that the rule is for.

use ringhold_model::fail_point::FailPoint::{self, *};

use crate::{
    scenario::{
        Scenario,
        Trouble::{
            self, Break, Crash, Cut, CutOneWay, Deaf, Drain, Isolate, Join, LeaderChange, Leave, Pause, Slow, Split,
            Standstill, Starve, Strike, Weights,
        },
    },
    strike::{Step, Victim},
};

/// Those that hardly any seed finds: what has to go wrong beside them is made by a test in this file.
const ELSEWHERE: [(FailPoint, &str); 2] = [
    (WriteWithoutLease, "node/engine/src/tests/cluster/leases.rs"),
    (TakeLeaseGivenUp, "raft/src/lease/tests/needed.rs"),
];

/// Those that the first seeds find.
pub(crate) fn found() -> impl Iterator<Item = FailPoint> {
    all().filter(|point| elsewhere(*point).is_none())
}

/// All but the one that does no harm alone.
fn all() -> impl Iterator<Item = FailPoint> {
    FailPoint::ALL.iter().copied().filter(|point| *point != SkipDigests)
}

fn elsewhere(point: FailPoint) -> Option<&'static str> {
    ELSEWHERE.into_iter().find(|(other, _)| *other == point).map(|(_, file)| file)
}

/// The run of this seed with the fail point of this name; with a `+` before it the same run with nothing broken.
pub(crate) fn scenario(seed: u64, named: &str) -> Scenario {
    let name = named.trim_start_matches('+');
    let point = all().find(|known| format!("{known:?}") == name);
    let point = point.unwrap_or_else(|| panic!("there is no fail point {name}"));
    let mut scenario = of(seed, point);
    // What goes wrong then is found by digests, and put right. So there are none, whether it is set or not.
    if matches!(point, IgnoreMembershipIds | SkipWipe | AcceptWhileWiping | ApplyMisplacedChunks) {
        scenario.broken.push(SkipDigests);
    }
    if name == named {
        scenario.broken.push(point);
    }
    scenario
}

/// The table of `checker/README.md`: what is switched off, and the trouble in which it is found.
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

/// Others are found in any.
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

fn of(seed: u64, point: FailPoint) -> Scenario {
    let mut scenario = Scenario::drawn(seed, false);
    scenario.replication_factor = scenario.replication_factor.max(2);
    // Most fail points are found by clients that ask for plain keys all the time.
    scenario.commands = 0.0;
    if point == OverwriteUnseen {
        // `WATCH` on a single key is a conditional write.
        (scenario.transactions, scenario.max_items) = (0.9, 0);
    }
    let troubles: &[Trouble] = match point.about().0 {
        _ if !has_trouble_of_its_own(point) => return scenario,
        // The first crash point is before the leader's snapshot is stored.
        _ if point == PurgeBeforeSnapshot => return Scenario::crash_points(seed, 0),
        _ if point == DemoteBeforeCommit => return Scenario::removal(seed),
        "slow" => {
            scenario = Scenario::grey(seed);
            // The leader does not get through to one node, and a majority hears it.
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
        "S7" => {
            scenario = Scenario { transactions: 0.9, clients: 4, ..Scenario::transactions(seed) };
            &[Crash, Pause]
        }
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
        "C1" => of_filling(point, &mut scenario),
        rule if rule.starts_with('L') => of_leases(point, &mut scenario),
        _ => of_data(point, &mut scenario),
    };
    scenario.troubles = troubles.iter().copied().collect();
    scenario
}

/// About leases: a node is cut off from the others, and the leader hears it again first.
fn of_leases(point: FailPoint, scenario: &mut Scenario) -> &'static [Trouble] {
    (scenario.lease_ms, scenario.late_ms, scenario.commit_ms) = (600, 50, (1, 5));
    (scenario.is_one_by_one, scenario.pause_ms, scenario.lasts_ms) = (true, (50, 400), Some((1_200, 2_400)));
    scenario.latency_ms = (1, 20);
    match point {
        GrantUnconfirmed | LeadBeforeCaughtUp | ForgetFormerLeases => return &[Isolate, LeaderChange],
        IgnoreStandstill => return &[Standstill],
        RenewWhileTaking => scenario.commit_ms = (200, 600),
        // The leader takes long to make sure that it leads, and what was asked first may be answered last.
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
            // The deposed primary's last effects arrive before the next one of its successor: few writes to many keys, and cuts
            // that end just when the others have promised.
            (scenario.nodes, scenario.replication_factor, scenario.range_bits) = (4, 3, 6);
            (scenario.routers, scenario.clients, scenario.keys) = (2, 4, 80);
            (scenario.lease_ms, scenario.latency_ms, scenario.commit_ms) = (500, (3, 40), (1, 5));
            (scenario.pause_ms, scenario.lasts_ms) = ((1_000, 2_000), Some((600, 1_200)));
            (scenario.tags, scenario.clears) = (0, 0);
            &[Split]
        }
        IgnoreMembershipIds => {
            // A copy starts anew while its source, which has just filled it, is not heard: what that proposes comes when the
            // node is another member, and empty.
            few_keys(scenario);
            (scenario.late_ms, scenario.commit_ms, scenario.lease_ms) = (20, (1, 5), 2_000);
            (scenario.pause_ms, scenario.lasts_ms) = ((2_000, 2_600), Some((1_300, 1_800)));
            scenario.chaos_ms = 15_000;
            scenario.strike = (Step::Filling, Victim::Unheard);
            &[Strike, Weights]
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
            // Effects that one copy has and another does not yet when the primary changes, and reads until it does.
            few_keys(scenario);
            (scenario.replication_factor, scenario.latency_ms) = (3, (5, 150));
            (scenario.lease_ms, scenario.late_ms, scenario.commit_ms) = (2_000, 50, (1, 5));
            scenario.pause_ms = (50, 300);
            &[Weights, Slow]
        }
        ReadFromRetiredCopy => {
            // All others write on without the copy that goes.
            few_keys(scenario);
            (scenario.lease_ms, scenario.late_ms, scenario.commit_ms) = (2_000, 300, (1, 5));
            &[Weights]
        }
        ReadCopiesDuringClear | SkipBarrier => {
            few_keys(scenario);
            // Who is primary of anything is asked what it cleared, and so acts by the clear: only nodes that are none may be late.
            (scenario.nodes, scenario.replication_factor, scenario.range_bits) = (4, 3, 1);
            (scenario.lease_ms, scenario.late_ms, scenario.clears, scenario.tags) = (2_000, 600, 4, 0);
            &[Slow]
        }
        _ => &[Crash],
    }
}

/// About how a copy is filled and becomes a member.
fn of_filling(point: FailPoint, scenario: &mut Scenario) -> &'static [Trouble] {
    match point {
        CommitWithoutFilledCopy => {
            // One copy moves, so that only the former primary has what was written while the new member was being promoted.
            few_keys(scenario);
            (scenario.replication_factor, scenario.commit_ms, scenario.lease_ms) = (1, (300, 900), 500);
            (scenario.pause_ms, scenario.lasts_ms) = ((20, 300), Some((1_000, 1_800)));
            scenario.strike = (Step::Promoted, Victim::Source);
            &[Starve, Strike, Weights]
        }
        SkipWipe => {
            (scenario.lease_ms, scenario.commit_ms, scenario.late_ms) = (500, (1, 5), 50);
            (scenario.pause_ms, scenario.lasts_ms) = ((50, 400), Some((1_200, 2_400)));
            &[Isolate, Weights]
        }
        AcceptWhileWiping => {
            // A copy hears at once that it goes and that it comes again.
            few_keys(scenario);
            (scenario.lease_ms, scenario.commit_ms, scenario.late_ms) = (2_000, (1, 5), 300);
            scenario.pause_ms = (20, 200);
            &[Weights]
        }
        ApplyMisplacedChunks => {
            // Records that a cut held back arrive after it, behind the effects of the meantime, which were sent again at once. The
            // pace does not allow the records themselves so soon, and nobody hears that the copy was not reached.
            (scenario.routers, scenario.clients, scenario.keys, scenario.range_bits) = (2, 4, 60, 1);
            (scenario.replication_factor, scenario.fill_rate, scenario.lease_ms) = (2, 600, 3_000);
            (scenario.tags, scenario.clears, scenario.chaos_ms) = (0, 0, 15_000);
            // A full node would never be filled at that pace: until room is made and records are sent again, there are new ones.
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

/// Many clients on few keys.
fn few_keys(scenario: &mut Scenario) {
    (scenario.routers, scenario.clients, scenario.keys, scenario.range_bits) = (2, 4, 3, 2);
}
