//! Records a revision for every command that changes the configuration.

use super::audit::action;
use crate::{
    cluster::{
        audit::Caller,
        command::{Command, Outcome},
        configuration::{Configuration, MESSAGE_CHARS_MAX, Purpose, Revision, differences},
        state::ClusterState,
    },
    ids::FeatureLevel,
};

impl ClusterState {
    /// Applies a command, and appends a revision to the history if the command changed the configuration.
    pub(super) fn decide_and_record(&mut self, index: u64, caller: &Caller, command: &Command) -> Outcome {
        let Some(before) = self.configuration_touched_by(command) else { return self.decide(index, command) };
        let reply = self.decide(index, command)?;
        let after = self.configuration_touched_by(command).unwrap_or_default();
        // Name the old settings too, because pruning would leave out temporary ones.
        let unset = before.keys().map(|setting| (setting.clone(), None));
        let desired = unset.chain(after.into_iter().map(|(setting, value)| (setting, Some(value)))).collect();
        let differences = differences(&before, &desired, false);
        if differences.is_empty() {
            return Ok(reply);
        }
        // The API returns these fields with each cache configuration, under its version and entity tag.
        if differences.iter().any(|one| one.setting.field.is_beside_cache_config()) {
            self.configs.values_mut().for_each(|record| record.version = index);
        }
        let limited = |message: &str| message.chars().take(MESSAGE_CHARS_MAX).collect();
        let (message, restores) = match command {
            Command::Configure { message, purpose: Purpose::Rollback(number), .. } => (limited(message), Some(*number)),
            Command::Configure { message, .. } => (limited(message), None),
            _ => (String::new(), None),
        };
        self.history.append(Revision {
            index,
            caller: caller.clone(),
            action: action(command).to_owned(),
            message,
            restores,
            differences,
            is_tenant_action: matches!(command, Command::SetNotifications { .. }),
            ..Revision::default()
        });
        Ok(reply)
    }

    /// Returns the part of the configuration that a command may change, or `None` if the command is not recorded.
    fn configuration_touched_by(&self, command: &Command) -> Option<Configuration> {
        let namespaces = match command {
            _ if !self.rules().records_history() => return None,
            Command::Configure { edits, .. } => {
                edits.iter().filter_map(|(owner, _)| owner.namespace().copied()).collect()
            }
            Command::PutConfig { namespace, .. }
            | Command::PatchConfig { namespace, .. }
            | Command::RemoveNamespace { namespace }
            | Command::SetQuota { namespace, .. }
            | Command::SetQuotaAndReservation { namespace, .. }
            | Command::SetNotifications { namespace, .. } => vec![*namespace],
            Command::PatchSettings { .. } => Vec::new(),
            Command::RaiseLevel { level, .. } if *level >= FeatureLevel::COVERING_FIELDS && !self.is_new() => {
                self.namespaces.keys().copied().collect()
            }
            _ => return None,
        };
        Some(self.configuration_of(namespaces.into_iter()))
    }
}
