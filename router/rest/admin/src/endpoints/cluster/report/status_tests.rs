use std::collections::BTreeSet;

use ringhold_model::{
    Epoch, NodeId,
    cluster::{self, Addresses, ClusterState, Member, Node, NodeState, RangeRecord},
    ids::MembershipId,
    wire::{NodeLease, NodeStatus, ProgressReply},
};
use serde_json::{Value, json};

use super::*;
use crate::endpoints::cluster::{
    report::{Holdings, NodeReport, layout_diff},
    response::SettingsChangeResponse,
};

fn node(state: NodeState) -> Node {
    Node {
        birth: 1,
        boot: 1,
        incarnation: None,
        addresses: Addresses { rpc: "r".into(), health: "h".into() },
        zone: "z".into(),
        weight: 100,
        state,
        touched_at: 0,
        set_weight: None,
    }
}

fn record(members: &[u64], pending: Option<u64>, resets: u32) -> RangeRecord {
    let member = |id: u64| Member { node: NodeId(id), membership: MembershipId(3) };
    RangeRecord {
        epoch: Epoch(3),
        primary: members.first().map(|id| NodeId(*id)),
        in_sync: members.iter().copied().map(member).collect(),
        pending: pending.map(member),
        resets,
    }
}

/// Returns a cluster in which node 1 is leaving, node 2 is active, node 3 is active but does not respond, and node 4 is
/// gone.
fn state() -> ClusterState {
    use NodeState::{Active, Gone, Leaving};
    let mut state = ClusterState::default();
    state.applied = 50;
    state.nodes = [(1, Leaving), (2, Active), (3, Active), (4, Gone)]
        .into_iter()
        .map(|(id, state)| (NodeId(id), node(state)))
        .collect();
    state.nodes.get_mut(&NodeId(2)).unwrap().set_weight = Some(250);
    state.ranges = vec![
        record(&[1, 2], Some(3), 0),
        record(&[2], None, 2),
        record(&[3], None, 1),
        record(&[3, 2], None, 0),
        record(&[], None, 0),
    ];
    let owners = vec![vec![NodeId(2), NodeId(3)]; 5];
    state.plan = Some(cluster::Plan { id: 40, owners, absent: BTreeSet::from([NodeId(3)]) });
    state
}

fn reports() -> NodeReports {
    let lease = |id, is_held| NodeLease { node: NodeId(id), is_held, since_ms: 90, is_stopping: id == 1 };
    let here = |id| NodeReport {
        holdings: Some(Holdings { uptime_ms: 5_999, ..Holdings::default() }),
        progress: Some(ProgressReply {
            has_lease: true,
            taking_over: 1,
            single_copy_writes: 7,
            ..ProgressReply::default()
        }),
        release: (id == 2).then(|| "2.0.1".to_owned()),
        lease: Some(lease(id, true)),
    };
    let silent = NodeReport { lease: Some(lease(3, false)), ..NodeReport::default() };
    let nodes = [(NodeId(1), here(1)), (NodeId(2), here(2)), (NodeId(3), silent)].into();
    NodeReports { nodes, has_leader_answered: true }
}

fn shown(state: &ClusterState, reports: &NodeReports) -> Value {
    let status = NodeStatus { leader: Some(NodeId(2)), voters: vec![NodeId(2)], ..NodeStatus::default() };
    let diff = layout_diff(state, &state.plan.as_ref().unwrap().owners, reports);
    let view = ClusterView { state, status: &status, reports, diff: &diff };
    serde_json::to_value(ClusterResponse::new(&view, ClusterTransfers::default())).unwrap()
}

#[test]
fn nodes_are_shown_with_their_own_reports_and_the_leaders_leases() {
    let response = shown(&state(), &reports());
    let rows = response["nodes"].as_array().unwrap();
    let of = |name: &str| rows.iter().map(|row| row[name].clone()).collect::<Vec<_>>();
    assert_eq!(of("id"), [1, 2, 3]);
    assert_eq!(of("state"), ["leaving", "active", "down"]);
    assert_eq!(of("membership"), ["leaving", "active", "active"]);
    assert_eq!(of("is_alive"), [true, true, false]);
    assert_eq!(of("has_lease"), [true, true, false]);
    assert_eq!(of("since_ms"), [90, 90, 90]);
    assert_eq!(of("is_stopping"), [true, false, false]);
    assert_eq!(of("uptime_seconds"), [json!(5), json!(5), Value::Null]);
    assert_eq!(of("release"), [Value::Null, json!("2.0.1"), Value::Null]);
    assert_eq!(of("single_copy_writes"), [json!(7), json!(7), Value::Null]);
    assert_eq!(of("weight"), [100, 250, 100]);
    assert_eq!(of("primary_ranges"), [1, 1, 2]);
    assert_eq!(of("copy_ranges"), [0, 2, 0]);
    assert_eq!(of("pending_ranges"), [0, 0, 1]);
    assert_eq!(of("ranges"), [1, 3, 2]);
    assert_eq!(of("planned_ranges"), [0, 5, 5]);
    assert_eq!(response["gone"], json!([4]));
}

#[test]
fn ranges_are_counted_by_state() {
    let response = shown(&state(), &reports());
    assert_eq!(
        response["ranges"],
        json!({
            "total": 5, "serving": 2, "unavailable": 2, "unassigned": 1, "full": 1, "under_replicated": 3,
            "single_copy": 3, "without_living_member": 1, "pending": 1, "taking_over": 2, "resets": 3
        })
    );
    let plan = &response["plan"];
    assert_eq!((&plan["version"], &plan["is_current"], &plan["absent"]), (&json!(40), &json!(true), &json!([3])));
    let mut changed = state();
    changed.nodes_changed_at = 41;
    assert_eq!(shown(&changed, &reports())["plan"]["is_current"], false);
}

#[test]
fn ranges_that_are_placed_alike_are_grouped() {
    let mut state = state();
    state.ranges[1] = record(&[2, 1], None, 0);
    state.ranges[2] = record(&[2, 1], None, 0);
    let group = |primary: Value, copies: &[u64], pending: Value, (is_serving, is_under_replicated), ranges: u64| {
        json!({"primary": primary, "copies": copies, "pending": pending, "planned": [2, 3], "is_serving": is_serving,
            "is_under_replicated": is_under_replicated, "ranges": ranges})
    };
    let expected = json!([
        group(Value::Null, &[], Value::Null, (false, false), 1),
        group(json!(1), &[2], json!(3), (true, false), 1),
        group(json!(2), &[1], Value::Null, (true, false), 2),
        group(json!(3), &[2], Value::Null, (false, true), 1),
    ]);
    assert_eq!(shown(&state, &reports())["placement"], expected);
}

#[test]
fn ranges_are_unavailable_if_their_primary_reports_no_lease() {
    let mut reports = reports();
    reports.nodes.get_mut(&NodeId(2)).unwrap().progress.as_mut().unwrap().has_lease = false;
    let response = shown(&state(), &reports);
    assert_eq!((&response["nodes"][1]["is_alive"], &response["nodes"][1]["has_lease"]), (&json!(true), &json!(false)));
    assert_eq!((&response["ranges"]["serving"], &response["ranges"]["unavailable"]), (&json!(1), &json!(3)));
}

#[test]
fn the_wanted_replicas_are_limited_by_the_number_of_nodes() {
    let mut state = state();
    state.nodes.get_mut(&NodeId(3)).unwrap().set_weight = Some(0);
    let ranges = shown(&state, &reports())["ranges"].clone();
    assert_eq!((&ranges["full"], &ranges["under_replicated"]), (&json!(4), &json!(0)));
}

#[test]
fn without_the_leader_leases_are_unknown_and_responding_nodes_are_live() {
    let mut reports = reports();
    reports.has_leader_answered = false;
    reports.nodes.values_mut().for_each(|report| report.lease = None);
    let response = shown(&state(), &reports);
    assert_eq!((&response["nodes"][0]["has_lease"], &response["nodes"][0]["since_ms"]), (&Value::Null, &Value::Null));
    assert_eq!(response["ranges"]["without_living_member"], 1, "only node 3 is silent");
}

#[test]
fn a_plan_is_shown_with_its_flows() {
    let mut state = state();
    state.settings.moves_paused = true;
    let diff = layout_diff(&state, &state.plan.as_ref().unwrap().owners, &reports());
    let shown = serde_json::to_value(diff).unwrap();
    assert_eq!((&shown["is_paused"], &shown["is_reached"], &shown["ranges"]), (&json!(true), &json!(false), &json!(3)));
    assert_eq!(
        shown["moves"],
        json!([
            {"from": null, "to": 2, "ranges": 1, "keys": 0, "bytes": 0},
            {"from": null, "to": 3, "ranges": 1, "keys": 0, "bytes": 0},
            {"from": 1, "to": 3, "ranges": 1, "keys": 0, "bytes": 0}
        ])
    );
    assert_eq!(shown["handovers"], json!([{"from": 1, "to": 2, "ranges": 1}, {"from": 3, "to": 2, "ranges": 2}]));
    assert_eq!(
        shown["nodes"][0],
        json!({"id": 1, "primary_ranges": 1, "ranges": 1, "planned_primary_ranges": 0, "planned_ranges": 0})
    );
}

#[test]
fn settings_are_shown() {
    let response = serde_json::to_value(SettingsChangeResponse::of(&state(), 51)).unwrap();
    assert_eq!(response["version"], 51);
    assert_eq!(
        response["settings"],
        json!({"replication_factor": 2, "min_in_sync": 1, "moves_paused": false, "fill_bytes_per_s": 268_435_456,
            "rehome_after_s": 60, "remove_after_s": 0, "reset_after_s": 30})
    );
}
