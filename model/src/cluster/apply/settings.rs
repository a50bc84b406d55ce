//! Validates and applies changes to the replication settings.

use crate::cluster::{
    command::{Outcome, Rejection, Reply},
    configuration::Field,
    state::{ClusterState, Settings, SettingsPatch},
};

/// The maximum of `replication_factor` and of `min_in_sync`.
pub const COPIES_MAX: u8 = 5;
/// The maximum encoded size of a plan's replica lists, in bytes. A plan must fit into one 64 KiB log entry, together
/// with the list of nodes that it leaves out.
const PLAN_BYTES_MAX: usize = 60_000;
/// The maximum of `rehome_after_s` and of `reset_after_s`, in seconds: one day.
pub const WAIT_MAX_S: u32 = 86_400;

impl ClusterState {
    pub(super) fn patch_settings(&mut self, index: u64, patch: &SettingsPatch) -> Outcome {
        let settings = patch.applied_to(&self.settings);
        settings.check().map_err(Rejection::BadSettings)?;
        let is_raised = settings.replication_factor > self.settings.replication_factor;
        if is_raised && self.rules().checks_plan_size() {
            check_plan_size(self.ranges.len(), settings.replication_factor).map_err(Rejection::BadSettings)?;
        }
        if settings.replication_factor != self.settings.replication_factor {
            self.nodes_changed_at = index;
        }
        self.settings = settings;
        Ok(Reply::Done)
    }
}

/// Rejects a replication factor whose plan would not fit into one 64 KiB log entry. Each range takes one byte, plus two
/// for each replica's node id.
fn check_plan_size(ranges: usize, replicas: u8) -> Result<(), String> {
    let replicas_max = PLAN_BYTES_MAX
        .checked_div(ranges)
        .map_or(COPIES_MAX, |bytes| (bytes.saturating_sub(1) / 2).min(usize::from(COPIES_MAX)) as u8);
    if replicas > replicas_max {
        return Err(format!(
            "replication_factor is at most {replicas_max} in a cluster of {ranges} ranges, not {replicas}"
        ));
    }
    Ok(())
}

impl SettingsPatch {
    /// Creates the patch with the values that `given` returns, which must be within their fields' ranges.
    pub fn of(given: impl Fn(Field) -> Option<u64>) -> Self {
        Self {
            replication_factor: given(Field::ReplicationFactor).map(|value| value as u8),
            min_in_sync: given(Field::MinInSync).map(|value| value as u8),
            moves_paused: given(Field::MovesPaused).map(|value| value != 0),
            fill_bytes_per_s: given(Field::FillBytesPerS),
            rehome_after_s: given(Field::RehomeAfterS).map(|value| value as u32),
            reset_after_s: given(Field::ResetAfterS).map(|value| value as u32),
        }
    }

    /// Returns `settings` with this patch applied.
    pub fn applied_to(&self, settings: &Settings) -> Settings {
        Settings {
            replication_factor: self.replication_factor.unwrap_or(settings.replication_factor),
            min_in_sync: self.min_in_sync.unwrap_or(settings.min_in_sync),
            moves_paused: self.moves_paused.unwrap_or(settings.moves_paused),
            fill_bytes_per_s: self.fill_bytes_per_s.unwrap_or(settings.fill_bytes_per_s),
            rehome_after_s: self.rehome_after_s.unwrap_or(settings.rehome_after_s),
            reset_after_s: self.reset_after_s.unwrap_or(settings.reset_after_s),
        }
    }
}

impl Settings {
    /// Validates the settings, and returns a message for the first value that is out of range.
    pub fn check(&self) -> Result<(), String> {
        let Self { replication_factor: replicas, min_in_sync, rehome_after_s, reset_after_s, .. } = *self;
        if !(1..=COPIES_MAX).contains(&replicas) {
            return Err(format!("replication_factor is 1 to {COPIES_MAX}, not {replicas}"));
        }
        if !(1..=COPIES_MAX).contains(&min_in_sync) {
            return Err(format!("min_in_sync is 1 to {COPIES_MAX}, not {min_in_sync}"));
        }
        if min_in_sync > replicas {
            return Err(format!(
                "min_in_sync {min_in_sync} is above replication_factor {replicas}: no write could succeed"
            ));
        }
        if rehome_after_s > WAIT_MAX_S {
            return Err(format!("rehome_after_s is 0 to {WAIT_MAX_S}, not {rehome_after_s}"));
        }
        if !(1..=WAIT_MAX_S).contains(&reset_after_s) {
            return Err(format!("reset_after_s is 1 to {WAIT_MAX_S}, not {reset_after_s}"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_fits_into_an_entry_of_the_log() {
        for (ranges, replicas_max) in [(2, 5), (1_024, 5), (4_096, 5), (8_192, 3)] {
            assert!(check_plan_size(ranges, replicas_max).is_ok(), "{ranges}");
            assert!(check_plan_size(ranges, replicas_max + 1).is_err(), "{ranges}");
        }
    }
}
