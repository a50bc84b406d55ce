//! Tells the commands that can wait from those that a cluster with full disks still needs.

use super::{AccessCommand, Command};

impl Command {
    /// Returns whether the command only adds to the configuration. Failovers, changes of the nodes, clears, removals and
    /// revocations are not optional.
    pub fn is_optional(&self) -> bool {
        match self {
            Self::Audited { command, .. } | Self::Guarded { command, .. } => command.get().is_optional(),
            Self::Access(command) => !matches!(command, AccessCommand::Revoke { .. }),
            Self::CreateNamespace { .. }
            | Self::PutConfig { .. }
            | Self::PatchConfig { .. }
            | Self::Configure { .. }
            | Self::SetQuota { .. }
            | Self::SetQuotaAndReservation { .. }
            | Self::SetNotifications { .. } => true,
            _ => false,
        }
    }
}
