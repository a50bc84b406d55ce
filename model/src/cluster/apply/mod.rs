//! The state machine. Every change of the replicated state happens in this folder, with one file per kind of command.
//!
//! These invariants hold for all commands:
//!
//! - New incarnations, epochs, membership ids, generations and configuration versions are the entry's log index, so all
//!   nodes compute the same values.
//! - A rejected command changes only `applied`, the remembered outcomes and, if it is audited, the audit log.
//! - Range layouts are written only in `roles`, which records the nodes whose role an entry changed (rule L5).
//! - A retried proposal gets its remembered outcome, provided that it arrives within the next [`ANSWERS_MAX`]
//!   proposals.
//!
//! Reading order: this file → `form`, `nodes` → `plan`, `ranges`, `roles` → `loss`, `standbys`, `members` → the rest in any order.

mod access;
mod audit;
mod awaited;
mod configs;
mod configure;
mod covering;
mod encryption;
mod environment;
mod form;
mod founding;
mod level;
mod loss;
mod maintenance;
mod members;
mod namespaces;
mod nodes;
mod plan;
mod ranges;
mod reservations;
mod revisions;
mod roles;
mod settings;
mod standbys;

pub use nodes::{WEIGHT_MAX, WEIGHT_PLAIN, ZONE_BYTES_MAX};
pub use settings::{COPIES_MAX, WAIT_MAX_S};

use self::loss::Retained;
use super::{
    audit::Caller,
    command::{Command, Outcome, Proposal, Rejection, RequestId},
    state::ClusterState,
};

/// The number of recent proposals whose outcomes are remembered, so that a retried proposal is not applied twice. It is
/// small because every snapshot includes the outcomes. That is enough, because proposals are rare and are retried
/// within seconds.
pub const ANSWERS_MAX: usize = 1_024;

impl ClusterState {
    /// Applies the proposal at log index `index`. Indexes must increase, but may skip Raft entries that are not
    /// commands.
    ///
    /// # Panics
    /// In debug builds, if `index` is not above `applied`, which means that the caller applied an entry twice.
    pub fn apply(&mut self, index: u64, proposal: &Proposal) -> Outcome {
        debug_assert!(index > self.applied, "entry {index} comes after {}", self.applied);
        self.applied = index;
        if let Some(outcome) = self.answer_to(proposal.request) {
            return outcome.clone();
        }
        let outcome = self.decide_and_record(index, &Caller::default(), &proposal.command);
        if outcome.is_ok() && is_barrier(proposal.command.plain()) {
            self.barrier_at = index;
        }
        self.remember(proposal.request, &outcome);
        outcome
    }

    fn decide(&mut self, index: u64, command: &Command) -> Outcome {
        match command {
            Command::Form { cluster, hash_seed, range_bits, seeds, config, default_backend } => {
                self.form(index, (*cluster, *hash_seed), *range_bits, seeds, config, *default_backend)
            }
            _ if !self.is_formed() => Err(Rejection::NotFormed),
            _ if self.rules().lacks_option_of(command) => {
                Err(Rejection::BadConfig(Rejection::NeedsUpgrade.to_string()))
            }
            Command::Register { birth, addresses, zone, weight } => {
                self.register(index, *birth, addresses, zone, *weight)
            }
            Command::NodeStart { node, birth, boot, addresses, zone, weight } => {
                self.start_node(index, *node, (*birth, *boot), (addresses, zone, *weight), Retained::default())
            }
            Command::NodeResume { node, birth, boot, addresses, zone, weight, saved } => {
                let retained = Retained { saved: Some(saved), rows_unless: None };
                self.start_node(index, *node, (*birth, *boot), (addresses, zone, *weight), retained)
            }
            Command::NodeReturn { node, birth, boot, addresses, zone, weight, saved, serving } => {
                let retained = Retained { saved: saved.as_ref(), rows_unless: Some(serving) };
                self.start_node(index, *node, (*birth, *boot), (addresses, zone, *weight), retained)
            }
            Command::SetPlan { owners, computed_at, absent } => self.set_plan(index, owners, *computed_at, absent),
            Command::CancelMoves => Ok(self.cancel_moves(index)),
            Command::AddPending { moves } => Ok(self.add_pending(index, moves)),
            Command::CancelPending { changes } => Ok(self.cancel_pending(index, changes)),
            Command::Promote { changes } => Ok(self.promote(index, changes)),
            Command::Removed { changes } | Command::Exclude { changes } => Ok(self.removed(index, changes)),
            Command::Handover { moves } => Ok(self.hand_over(index, moves)),
            Command::Reset { restarts } => Ok(self.reset(index, restarts)),
            Command::NodeDown { node, incarnation, alive } => self.node_down(index, *node, *incarnation, alive),
            Command::Drain { node, cancel } => self.drain(index, *node, *cancel),
            Command::RemoveNode { node, force } => self.remove_node(index, *node, *force),
            Command::RemoveReplaced { node, incarnation } => self.remove_replaced(index, *node, *incarnation),
            Command::SetWeight { node, weight } => self.set_weight(index, *node, *weight),
            Command::PatchSettings { patch } => self.patch_settings(index, patch),
            Command::CreateNamespace { name } => self.create_namespace(index, name),
            Command::RemoveNamespace { namespace } => self.remove_namespace(*namespace),
            Command::Clear { namespace, backend } => self.clear(index, *namespace, *backend),
            Command::Silence { namespace, backend } => self.silence(index, *namespace, *backend),
            Command::EndSilence { namespace, backend, since } => self.end_silence(*namespace, *backend, *since),
            Command::PutConfig { namespace, config } => self.put_config(index, *namespace, config),
            Command::PatchConfig { namespace, backend, patch, default_backend } => {
                self.patch_config(index, *namespace, *backend, patch, *default_backend)
            }
            Command::Access(command) => self.change_keys(index, command),
            Command::NoteValueKeys { node, birth, keys } => self.note_value_keys(*node, *birth, keys),
            Command::RaiseLevel { level, nodes } => Ok(self.raise_level(index, *level, nodes)),
            Command::SetQuota { namespace, quota } => self.set_quota(*namespace, *quota),
            Command::SetQuotaAndReservation { namespace, quota, reserved_memory, reserved_items } => {
                self.set_quota_and_reservation(*namespace, *quota, *reserved_memory, *reserved_items)
            }
            Command::SetNotifications { namespace, flags } => self.set_notifications(*namespace, *flags),
            Command::Audited { caller, command } => self.audited(index, caller, None, command.get()),
            Command::Guarded { caller, guard, command } => self.audited(index, caller, Some(guard), command.get()),
            Command::Configure { edits, expected, purpose, .. } => self.configure(index, edits, *expected, *purpose),
            Command::NoteSettings { node, birth, start, at_ms } => {
                self.note_settings(index, (*node, *birth), start, *at_ms)
            }
            Command::NoteStart { node, birth, starts } => self.note_start(*node, *birth, starts),
            Command::SetMaintenance { seconds } => Ok(self.set_maintenance(index, *seconds)),
            Command::CountMaintenance { since, seconds } => Ok(self.count_maintenance(index, *since, *seconds)),
            Command::NoteSaving { node, incarnation } => Ok(self.note_saving(*node, *incarnation)),
            Command::AwaitNodes { nodes } => Ok(self.await_nodes(nodes)),
            Command::ForgetAwaited { nodes } => Ok(self.forget_awaited(nodes)),
            Command::ForgetLoss { latest } => Ok(self.forget_loss(*latest)),
            Command::NoteBackendUse { backend } => Ok(self.note_backend_use(*backend)),
        }
    }

    /// Returns the outcome of the proposal with this id, if it has been applied and is still remembered.
    pub fn answer_to(&self, request: RequestId) -> Option<&Outcome> {
        if request.is_anonymous() {
            return None;
        }
        self.answered.iter().find(|(id, _)| *id == request).map(|(_, outcome)| outcome)
    }

    fn remember(&mut self, request: RequestId, outcome: &Outcome) {
        if request.is_anonymous() {
            return;
        }
        if self.answered.len() >= ANSWERS_MAX {
            self.answered.pop_front();
        }
        self.answered.push_back((request, outcome.clone()));
    }
}

/// Returns whether this command changes how requests are served on all nodes, so that a node must apply it before its
/// lease is renewed.
fn is_barrier(command: &Command) -> bool {
    matches!(
        command,
        Command::Clear { .. }
            | Command::Silence { .. }
            | Command::EndSilence { .. }
            | Command::RemoveNamespace { .. }
            | Command::PutConfig { .. }
            | Command::PatchConfig { .. }
            | Command::PatchSettings { .. }
            | Command::SetNotifications { .. }
            | Command::Configure { .. }
    )
}

#[cfg(test)]
mod tests;
