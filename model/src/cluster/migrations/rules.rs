//! The rules by which the state machine applied commands at earlier feature levels.
//!
//! A log is replayed from level 0 at every start until it has a snapshot, and its entries must have the effects that they had.
//! Converting the log instead would be unsafe, because the nodes have committed different prefixes of it.

use crate::{
    cluster::{ClusterState, Command},
    config::{Backend, CacheConfig, ConfigPatch, Strategy},
};

/// The rules of the feature level with this number.
#[derive(Clone, Copy)]
pub(in crate::cluster) struct Rules(u8);

impl ClusterState {
    /// Returns the rules for the next command.
    pub(in crate::cluster) const fn rules(&self) -> Rules {
        Rules(self.level.0)
    }
}

impl Rules {
    /// Returns whether the command uses an option of a later level. A leader of an earlier release could append such a command.
    pub(in crate::cluster) fn lacks_option_of(self, command: &Command) -> bool {
        let (backends, strategy, is_sealed) = match command {
            Command::PutConfig { config, .. } => {
                let CacheConfig { backend, strategy, compression_enabled, encryption_enabled, .. } = *config;
                ([Some(backend), None], Some(strategy), compression_enabled || encryption_enabled)
            }
            Command::PatchConfig { backend, patch, default_backend, .. } => {
                let ConfigPatch { strategy, compression_enabled, encryption_enabled, .. } = *patch;
                let is_sealed = [compression_enabled, encryption_enabled].contains(&Some(true));
                ([Some(*backend), *default_backend], strategy, is_sealed)
            }
            Command::Clear { backend, .. } | Command::Silence { backend, .. } => ([Some(*backend), None], None, false),
            _ => return false,
        };
        let needed = match strategy {
            Some(Strategy::Auto) => 4,
            Some(Strategy::Gdsf) => 2,
            Some(Strategy::WriteThrough | Strategy::WriteBehind) => 1,
            _ => u8::from(is_sealed || backends.contains(&Some(Backend::Database))),
        };
        self.0 < needed
    }

    /// Returns whether a replication factor whose plan would be too large is rejected.
    pub(in crate::cluster) const fn checks_plan_size(self) -> bool {
        self.0 >= 1
    }

    /// Returns whether the state notes when each node last lost a primary role.
    pub(in crate::cluster) const fn notes_deposed_nodes(self) -> bool {
        self.0 >= 3
    }

    /// Returns whether a node can keep its memberships through a restart (rule C7).
    pub(in crate::cluster) const fn allows_warm_restarts(self) -> bool {
        self.0 >= 4
    }

    /// Returns whether a draining node may get replicas.
    pub(in crate::cluster) const fn fills_draining_nodes(self) -> bool {
        self.0 >= 4
    }

    /// Returns whether a rejected patch of the configuration still changes the default backend.
    pub(in crate::cluster) const fn applies_part_of_rejected_patch(self) -> bool {
        self.0 < 4
    }

    /// Returns whether changes of the configuration are recorded in its history.
    pub(in crate::cluster) const fn records_history(self) -> bool {
        self.0 >= 4
    }

    /// Returns whether a full audit log drops an entry of the busiest tenant, instead of the oldest entry.
    pub(in crate::cluster) const fn has_fair_audit_log(self) -> bool {
        self.0 >= 4
    }

    /// Returns whether audit entries list the field with this name.
    pub(in crate::cluster) fn audits_field(self, name: &str) -> bool {
        let since = match name {
            "reserved_memory" | "reserved_items" | "notify-keyspace-events" => 3,
            "read_from" => 4,
            "write_behind_ack" | "compression_method" => 5,
            _ => 0,
        };
        self.0 >= since
    }

    /// Returns whether the audit entry of a document or a rollback names the fields that it changed.
    pub(in crate::cluster) const fn audits_documents(self) -> bool {
        self.0 >= 5
    }

    /// Returns whether the state counts the recent resets of ranges.
    pub(in crate::cluster) const fn counts_losses(self) -> bool {
        self.0 >= 5
    }

    /// Returns whether a change of the configuration erases the nodes' start tokens.
    pub(in crate::cluster) const fn erases_start_tokens(self) -> bool {
        self.0 < 6
    }
}
