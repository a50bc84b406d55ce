//! The `cluster plan`, `pause`, `resume` and `cancel` commands.

use std::fmt::Write;

use reqwest::Method;
use serde_json::{Map, json};

use super::responses::{self, Plan, Planned};
use crate::{
    cli::ChangeArgs,
    client::{ApiResponse, Client, Path, given},
    failure::Failure,
    output::{escaped, table},
    units::{bytes, span},
};

pub(super) async fn plan(change: &ChangeArgs, client: &Client) -> Result<(), Failure> {
    show(&client.call_with(Method::POST, &Path::new("/api/cluster/plan"), body(change)).await?, client)
}

/// Pauses, resumes or cancels moves.
pub(super) async fn moves(verb: &str, client: &Client) -> Result<(), Failure> {
    show(&client.call(Method::POST, &Path::new("/api/cluster").segment(verb)).await?, client)
}

/// Builds the request body for a change. It is an empty object if no options are given.
fn body(change: &ChangeArgs) -> String {
    let weights: Map<_, _> = change.weights.iter().map(|(node, weight)| (node.to_string(), json!(weight))).collect();
    given(json!({
        "replication_factor": change.replication_factor,
        "weights": weights,
        "drain": change.drain,
        "remove": change.remove,
    }))
}

pub(super) fn show(response: &ApiResponse, client: &Client) -> Result<(), Failure> {
    client.show(response, || {
        response.warn_if_incomplete();
        responses::read(response).map(|planned| text(&planned))
    })
}

fn text(planned: &Planned) -> String {
    let plan = &planned.plan;
    let mut text = escaped(&planned.message);
    if plan.is_paused {
        text.push_str("\nmoves are PAUSED; `ringhold cluster resume` continues them");
    }
    if plan.zone_rule_relaxed {
        text.push_str("\nsome replicas share a zone, because the other zones have no room");
    }
    if plan.is_reached {
        return text;
    }
    let _ = write!(text, "\n\n{}", moves_text(plan));
    if !plan.handovers.is_empty() {
        let rows = plan.handovers.iter();
        let rows = rows.map(|flow| vec![node(flow.from), flow.to.to_string(), flow.ranges.to_string()]);
        let _ = write!(text, "\n\nprimaries that change without moving data:\n");
        text.push_str(&table(&["from", "to", "ranges"], rows.collect()));
    }
    if !plan.dropped.is_empty() {
        let rows = plan.dropped.iter().map(|dropped| vec![dropped.node.to_string(), dropped.ranges.to_string()]);
        let _ = write!(text, "\n\nreplicas to drop:\n{}", table(&["node", "ranges"], rows.collect()));
    }
    let shares = plan.nodes.iter().map(|share| {
        let change = |now: u32, then: u32| if now == then { now.to_string() } else { format!("{now} -> {then}") };
        vec![
            share.id.to_string(),
            change(share.primary_ranges, share.planned_primary_ranges),
            change(share.ranges, share.planned_ranges),
        ]
    });
    let _ = write!(text, "\n\nnodes:\n{}", table(&["node", "primaries", "ranges"], shares.collect()));
    text
}

fn moves_text(plan: &Plan) -> String {
    if plan.moves.is_empty() {
        return "no replica has to be created".to_owned();
    }
    let at_least = plan.seconds_at_least.map(|seconds| format!(", at least {}", span(seconds))).unwrap_or_default();
    let rows = plan.moves.iter().map(|flow| {
        vec![node(flow.from), flow.to.to_string(), flow.ranges.to_string(), flow.keys.to_string(), bytes(flow.bytes)]
    });
    let rows = table(&["from", "to", "ranges", "keys", "bytes"], rows.collect());
    format!("{} replicas to create, about {} keys and {}{at_least}:\n{rows}", plan.ranges, plan.keys, bytes(plan.bytes))
}

/// Formats the source node of a move. `None` means that the replica is an additional one and replaces none.
fn node(from: Option<u64>) -> String {
    from.map_or_else(|| "(new)".to_owned(), |node| node.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::{super::samples::PLAN, *};

    #[test]
    fn a_change_is_sent_as_given_and_nothing_else() {
        assert_eq!(body(&ChangeArgs::default()), "{}");
        let change = ChangeArgs {
            replication_factor: Some(3),
            weights: vec![(4, Some(200)), (5, None)],
            drain: vec![1, 2],
            remove: vec![3],
        };
        let expected = r#"{"drain":[1,2],"remove":[3],"replication_factor":3,"weights":{"4":200,"5":null}}"#;
        let sent: Value = serde_json::from_str(&body(&change)).unwrap();
        assert_eq!(sent, serde_json::from_str::<Value>(expected).unwrap());
    }

    #[test]
    fn a_plan_is_shown_from_where_to_where_and_how_much() {
        let text = text(&serde_json::from_str(PLAN).unwrap());
        let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
        assert_eq!(
            lines,
            [
                "What the change would move; nothing was changed",
                "",
                "3 replicas to create, about 1480 keys and 578.1 KiB, at least 2 s:",
                " FROM   TO  RANGES  KEYS  BYTES",
                " 2      4   2       800   312.5 KiB",
                " (new)  3   1       680   265.6 KiB",
                "",
                "primaries that change without moving data:",
                " FROM  TO  RANGES",
                " 2     4   2",
                "",
                "replicas to drop:",
                " NODE  RANGES",
                " 1     5",
                "",
                "nodes:",
                " NODE  PRIMARIES  RANGES",
                " 2     3 -> 1     6 -> 4",
            ]
        );
    }

    #[test]
    fn a_plan_that_is_reached_or_paused_says_so() {
        let mut planned: Planned = serde_json::from_str(PLAN).unwrap();
        planned.plan.is_paused = true;
        assert!(text(&planned).contains("moves are PAUSED"));
        planned.plan.is_reached = true;
        assert!(!text(&planned).contains("replicas to create"));
    }
}
