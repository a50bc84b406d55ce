//! The endpoints that plan and start data movement.

use std::{collections::BTreeSet, sync::Arc};

use http::Method;
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, Command, NodeState, Rejection, SettingsPatch},
    wire::Fault,
};
use ringhold_rest_core::{
    context::state::{ApiState, coverage_counts},
    coverage::Coverage,
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing},
    error::{ApiError, CallKind},
};
use ringhold_router_core::cache::{self, ADMIN};
use serde_json::json;

use super::{
    CHANGE_ERRORS, Change, READ_CLUSTER, example,
    gather::gather,
    report,
    response::{self, Plan, PlanResponse},
};

pub(super) fn definitions() -> [Endpoint; 5] {
    let change = || json!({"replication_factor": 3, "weights": {"4": 200}, "drain": [1], "remove": []});
    let cancelling = "Replicas that are being filled are dropped, and the present layout becomes the plan until the nodes, weights or \
        number of replicas change. Lost replicas are still rebuilt.";
    let applying = "Returns as soon as the change is committed; `GET /api/cluster` shows its progress. With an empty body or none, it \
        resumes paused moves.";
    let moved = "The data that has to move.";
    [
        EndpointBuilder::new(Method::POST, "/api/cluster/plan", READ_CLUSTER, plan)
            .about(
                "plan",
                "operations",
                "Preview a cluster change",
                "Shows the moves that a change would cause, without applying it. With an empty body or none, it shows \
                 the moves that remain.",
            )
            .optional_body(change())
            .responds("The data that would have to move.", example::planned(), CHANGE_ERRORS),
        EndpointBuilder::new(Method::POST, "/api/cluster/apply", ADMIN, apply)
            .about("apply", "operations", "Change the cluster", applying)
            .optional_body(change())
            .responds(moved, example::applied(), CHANGE_ERRORS),
        EndpointBuilder::new(Method::POST, "/api/cluster/pause", ADMIN, pause)
            .about("pause", "operations", "Pause moves", "Replicas stay where they are; lost ones are still rebuilt.")
            .responds(moved, example::applied(), MOVES_ERRORS),
        EndpointBuilder::new(Method::POST, "/api/cluster/resume", ADMIN, resume)
            .about(
                "resume",
                "operations",
                "Resume moves",
                "Resumes paused moves. This is the same as `apply` with an empty body.",
            )
            .responds(moved, example::applied(), MOVES_ERRORS),
        EndpointBuilder::new(Method::POST, "/api/cluster/cancel", ADMIN, cancel)
            .about("cancel", "operations", "Cancel moves", cancelling)
            .responds(moved, example::applied(), MOVES_ERRORS),
    ]
}

const MOVES_ERRORS: &[u16] = &[4093, 422, 500, 503, 504];

/// The predicted effect of some commands. It is computed before they are proposed, because afterwards the moves may
/// already have finished.
pub(super) struct Forecast {
    pub(super) plan: Plan,
    /// The state right after the commands.
    then: ClusterState,
    pub(super) coverage: Coverage,
}

/// The layout that a forecast compares with the new plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// The current layout, for previews.
    Present,
    /// The layout right after the commands, without the replicas on the nodes that they remove.
    Changed,
}

impl Forecast {
    /// Returns a node's membership state after the commands.
    pub(super) fn membership(&self, node: NodeId) -> &'static str {
        let state = self.then.nodes.get(&node).map_or(NodeState::Gone, |node| node.state);
        response::state_word(state, false)
    }

    fn respond(self, message: &str) -> PlanResult {
        Ok(Covered(PlanResponse { message: message.to_owned(), plan: self.plan }, self.coverage))
    }
}

type PlanResult = Result<Covered<PlanResponse>, ApiError>;

/// Shows the moves that a change would cause, or the remaining moves if the change is empty. Nothing is applied.
async fn plan(api: Arc<ApiState>, input: Input<Change>) -> PlanResult {
    let commands = input.body.commands()?;
    api.catch_up(CallKind::Read, input.deadline).await?;
    let is_empty = commands.is_empty();
    let forecast = forecast(&api, commands, Layout::Present, CallKind::Read).await?;
    let message = match (is_empty, forecast.plan.is_reached) {
        (true, true) => "Everything is where it should be",
        (true, false) => "What is left to do; nothing was changed",
        (false, true) => "The change would move nothing",
        (false, false) => "What the change would move; nothing was changed",
    };
    forecast.respond(message)
}

/// Applies a change, and responds with the moves that it causes. An empty change resumes paused moves.
async fn apply(api: Arc<ApiState>, input: Input<Change>) -> PlanResult {
    match input.body.commands()? {
        commands if commands.is_empty() => propose_all(&api, &input, vec![paused(false)], RESUMED).await,
        commands => {
            propose_all(&api, &input, commands, "The change is made, and the data that it affects is being moved").await
        }
    }
}

const RESUMED: &str = "Moves are resumed";

async fn pause(api: Arc<ApiState>, input: Input<Nothing>) -> PlanResult {
    propose_all(&api, &input, vec![paused(true)], "Moves are paused; lost replicas are still rebuilt").await
}

async fn resume(api: Arc<ApiState>, input: Input<Nothing>) -> PlanResult {
    propose_all(&api, &input, vec![paused(false)], RESUMED).await
}

async fn cancel(api: Arc<ApiState>, input: Input<Nothing>) -> PlanResult {
    let message = "Moves are cancelled; the present layout is the plan until nodes change";
    propose_all(&api, &input, vec![Command::CancelMoves], message).await
}

fn paused(moves_paused: bool) -> Command {
    Command::PatchSettings { patch: SettingsPatch { moves_paused: Some(moves_paused), ..SettingsPatch::default() } }
}

/// Checks that all commands would be accepted, proposes them one by one, and responds with the moves that they cause.
///
/// This is not atomic. If a concurrent change causes one command to be rejected, the earlier ones stay applied.
async fn propose_all<B>(api: &ApiState, input: &Input<B>, commands: Vec<Command>, message: &str) -> PlanResult {
    let kind = CallKind::Write;
    api.catch_up(kind, input.deadline).await?;
    let forecast = forecast(api, commands.clone(), Layout::Changed, kind).await?;
    for command in commands {
        api.propose(input.audited(command), input.deadline).await?;
    }
    forecast.respond(message)
}

/// Returns the moves that a command would cause, without applying it.
pub(in crate::endpoints) async fn moves_of(api: &ApiState, command: Command, kind: CallKind) -> Result<Plan, ApiError> {
    Ok(forecast(api, vec![command], Layout::Present, kind).await?.plan)
}

/// Computes the moves that `commands` would cause, or fails like the first command that would be rejected.
pub(super) async fn forecast(
    api: &ApiState,
    commands: Vec<Command>,
    layout: Layout,
    kind: CallKind,
) -> Result<Forecast, ApiError> {
    let (reports, coverage) = gather(api).await;
    let view = api.shared.view.load_full();
    // Placing the ranges of a large cluster is slow enough to block this worker's other requests.
    let computed = tokio::task::spawn_blocking(move || {
        let then = view.state.preview(&commands)?;
        let from = if layout == Layout::Present { &view.state } else { &then };
        let plan = report::layout_diff(from, &report::goal(&then), &reports);
        let coverage = coverage_counts(&without_removed(coverage, &view.state, &then));
        Ok(Forecast { plan: Plan { is_paused: then.settings.moves_paused, ..plan }, then, coverage })
    });
    let computed = computed.await.map_err(|_| ApiError::Internal("the plan could not be computed".into()))?;
    let refused = |rejection: Rejection| ApiError::from_fault(&Fault::Rejected(rejection), kind);
    computed.map_err(refused)
}

/// Removes from `coverage` the unresponsive nodes that are gone in the state `then`, because a node that is being
/// removed is not expected to respond.
fn without_removed(mut coverage: cache::Coverage, now: &ClusterState, then: &ClusterState) -> cache::Coverage {
    let is_removed = |id: &NodeId| then.nodes.get(id).is_none_or(|node| node.state == NodeState::Gone);
    let (removed, missing): (BTreeSet<_>, _) = coverage.missing.into_iter().partition(is_removed);
    let their_ranges =
        now.ranges.iter().filter(|range| range.primary.is_some_and(|primary| removed.contains(&primary)));
    coverage.ranges_done = (coverage.ranges_done + their_ranges.count()).min(coverage.ranges_total);
    cache::Coverage { nodes_total: coverage.nodes_total - removed.len(), missing, ..coverage }
}
