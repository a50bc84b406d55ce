//! Feature levels, which let nodes of two releases share one Raft log during a rolling upgrade.
//!
//! A cluster is upgraded one process at a time, nodes first or routers first. The cluster's
//! [`level`](super::ClusterState::level) is the set of features that *all* nodes support. It rises after the last node
//! is upgraded, and never falls. Until then, no process may write anything that the previous release cannot read:
//!
//! - **A new command** is added at the end of [`Command`], and to [`Command::level`] with the level of the next
//!   release. The leader rejects it until the cluster reaches that level. The same applies to a command that the
//!   previous release can decode but would apply differently, because the nodes' states would diverge. A leader of the
//!   previous release still appends such commands, so the state machine rejects them too
//!   ([`Command::needs_level_check`]).
//! - **Types inside commands never change**, because a log outlives releases. A golden test checks their bytes. To add
//!   a field, add a new command or variant.
//! - **A new field of the state** needs a new format version with its own golden bytes. Snapshots omit the field until
//!   the level rises, and states sent to older routers always omit it. Before a *type* in the state changes, copy its
//!   old definition to the older format's file.
//! - **A request to a node** may use new variants and encodings only if the level in the sender's view allows them. A
//!   **response** uses the encoding that the request asked for; otherwise `call.hello.level` gives the caller's level.
//!   A message whose fields change gets a new [`Method`](crate::wire::Method), and the old method stays, because
//!   a cluster can be upgraded from any earlier release.
//! - **A `Fault`** is converted to the closest variant that the caller knows
//!   ([`Fault::for_level`](crate::wire::Fault::for_level)).
//! - `PROTOCOL_VERSION` covers only the framing and the handshake, and peers with different versions cannot connect.
//!   Changes to messages do not raise it.
//! - [`FeatureLevel::CURRENT`] rises once per release, with the first change that needs it. The new level gets its own
//!   constant in `numbers`.
//! - **A gate names its feature**, with a constant from `features`. Only tests use the numbered levels.

mod features;
mod numbers;

use std::borrow::Cow;

use super::{AccessCommand, ClusterState, Command, Edits, Owner, Purpose, Reply};
use crate::{
    config::{Backend, CacheConfig, ConfigPatch, Strategy},
    ids::FeatureLevel,
};

impl Command {
    /// Returns whether the state machine must check the feature level of this command when it applies it.
    ///
    /// Normally the leader does that check before it appends a command to the log. A leader of level 0 does not, and it
    /// can decode these commands even if they use newer options.
    pub(super) const fn needs_level_check(&self) -> bool {
        matches!(self, Self::PutConfig { .. } | Self::PatchConfig { .. } | Self::Clear { .. } | Self::Silence { .. })
    }

    /// Returns the lowest feature level at which this command may be proposed.
    pub const fn level(&self) -> FeatureLevel {
        match self {
            Self::PutConfig { config: CacheConfig { strategy, .. }, .. }
            | Self::PatchConfig { patch: ConfigPatch { strategy: Some(strategy), .. }, .. }
                if strategy.level().0 > FeatureLevel::STORAGE_OPTIONS.0 =>
            {
                strategy.level()
            }
            // A configuration needs feature level 1 if it uses compression, encryption, write-through, write-behind or
            // the `database` backend, because builds of level 0 reject those.
            Self::PutConfig { config, .. }
                if config.compression_enabled
                    || config.encryption_enabled
                    || config.strategy.is_in_tiers()
                    || matches!(config.backend, Backend::Database) =>
            {
                FeatureLevel::STORAGE_OPTIONS
            }
            Self::PatchConfig { backend: Backend::Database, .. }
            | Self::PatchConfig { default_backend: Some(Backend::Database), .. }
            | Self::Clear { backend: Backend::Database, .. }
            | Self::Silence { backend: Backend::Database, .. } => FeatureLevel::DATABASE_BACKEND,
            Self::PatchConfig { patch, .. }
                if matches!(patch.compression_enabled, Some(true))
                    || matches!(patch.encryption_enabled, Some(true))
                    || matches!(patch.strategy, Some(Strategy::WriteThrough | Strategy::WriteBehind)) =>
            {
                FeatureLevel::STORAGE_OPTIONS
            }
            Self::Form { .. }
            | Self::Register { .. }
            | Self::NodeStart { .. }
            | Self::SetPlan { .. }
            | Self::Handover { .. }
            | Self::CreateNamespace { .. }
            | Self::RemoveNamespace { .. }
            | Self::Clear { .. }
            | Self::PutConfig { .. }
            | Self::PatchConfig { .. }
            | Self::AddPending { .. }
            | Self::CancelPending { .. }
            | Self::Promote { .. }
            | Self::Removed { .. }
            | Self::NodeDown { .. }
            | Self::Reset { .. }
            | Self::PatchSettings { .. }
            | Self::Drain { .. }
            | Self::RemoveNode { .. }
            | Self::SetWeight { .. }
            | Self::Silence { .. }
            | Self::CancelMoves
            | Self::EndSilence { .. } => FeatureLevel::BASELINE,
            Self::Access(command) => command.level(),
            Self::NoteValueKeys { .. } => FeatureLevel::SEALED_VALUES,
            Self::SetQuota { .. } => FeatureLevel::QUOTAS,
            // An audited command needs the level of the command that it wraps, and at least level 1, which introduced
            // the audit log.
            Self::Audited { command, .. } => match command.get().level() {
                FeatureLevel::BASELINE => FeatureLevel::AUDIT_LOG,
                level => level,
            },
            Self::SetQuotaAndReservation { .. } => FeatureLevel::RESERVATIONS,
            Self::SetNotifications { .. } => FeatureLevel::CHANGE_FEED,
            Self::Exclude { .. } => FeatureLevel::MEMBER_EXCLUSION,
            Self::NodeResume { .. } => FeatureLevel::WARM_RESTARTS,
            Self::Configure { purpose: Purpose::Post(..) | Purpose::Setting(..), .. } => FeatureLevel::COVERING_FIELDS,
            Self::Configure { purpose: Purpose::ClusterSettings, .. } => FeatureLevel::AUDITED_SETTINGS,
            Self::Configure { edits, .. } => level_of_edits(edits),
            Self::Guarded { command, .. } => higher(FeatureLevel::GUARDED_COMMANDS, command.get().level()),
            Self::NoteStart { .. } => FeatureLevel::START_TOKENS,
            Self::SetMaintenance { .. } | Self::CountMaintenance { .. } | Self::NoteSaving { .. } => {
                FeatureLevel::MAINTENANCE
            }
            Self::ForgetLoss { .. } => FeatureLevel::RECENT_LOSSES,
            Self::NoteBackendUse { .. } => FeatureLevel::BACKEND_USES,
            Self::NodeReturn { .. } => FeatureLevel::STANDBYS,
            Self::NoteSettings { .. } => FeatureLevel::NODE_SETTINGS,
            Self::RemoveReplaced { .. } => FeatureLevel::AUTOMATIC_REMOVAL,
            // `RaiseLevel` must be allowed at level 0, or a cluster could never leave that level. This is safe, because
            // the leader proposes it only when all nodes can decode it.
            Self::RaiseLevel { .. } => FeatureLevel::BASELINE,
        }
    }
}

/// Returns the level of the newest field that the edits name.
const fn level_of_edits(edits: &Edits) -> FeatureLevel {
    let (mut level, mut owners) = (FeatureLevel::CONFIG_FIELDS, edits.as_slice());
    while let [(owner, values), other_owners @ ..] = owners {
        let mut values = values.as_slice();
        while let [(field, _), other_values @ ..] = values {
            let is_covering = field.covers_backends() && matches!(owner, Owner::Namespace(_));
            let needed = if is_covering { FeatureLevel::COVERING_FIELDS } else { field.level() };
            (level, values) = (higher(level, needed), other_values);
        }
        owners = other_owners;
    }
    level
}

const fn higher(one: FeatureLevel, other: FeatureLevel) -> FeatureLevel {
    if one.0 > other.0 { one } else { other }
}

impl Strategy {
    /// Returns the feature level that introduced this strategy.
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::Auto => FeatureLevel::AUTO_STRATEGY,
            Self::Gdsf => FeatureLevel::GDSF_STRATEGY,
            Self::WriteThrough | Self::WriteBehind => FeatureLevel::WRITE_STRATEGIES,
            Self::Lru | Self::Lfu | Self::Fifo | Self::Ttl | Self::S3Fifo | Self::WTinyLfu | Self::Sieve => {
                FeatureLevel::BASELINE
            }
        }
    }

    /// Returns the strategy that a router at feature level `level` is shown instead of this one. Older routers cannot
    /// decode `auto`, and they treat all eviction policies alike.
    pub const fn for_level(self, level: FeatureLevel) -> Self {
        if matches!(self, Self::Auto) && level.0 < self.level().0 { Self::Lru } else { self }
    }
}

impl Reply {
    /// Returns this result in a form that a router at feature level `level` can decode.
    pub fn for_level(mut self, level: FeatureLevel) -> Self {
        if let Self::Config(config, _) = &mut self {
            config.strategy = config.strategy.for_level(level);
        }
        self
    }
}

impl ClusterState {
    /// Returns this state with only those strategies that a router at feature level `level` can decode.
    pub(crate) fn with_strategies_of(&self, level: FeatureLevel) -> Cow<'_, Self> {
        let mut state = Cow::Borrowed(self);
        if self.configs.values().any(|record| record.config.strategy.for_level(level) != record.config.strategy) {
            for record in state.to_mut().configs.values_mut() {
                record.config.strategy = record.config.strategy.for_level(level);
            }
        }
        state
    }

    /// Returns whether an unreachable replica stays a member of its range until it holds up a request (rule L9). This
    /// is so from the feature level at which all nodes can decode `Exclude`, the command that then removes the replica.
    pub fn keeps_members(&self) -> bool {
        self.level >= Command::Exclude { changes: Vec::new() }.level()
    }
}

impl AccessCommand {
    const fn level(&self) -> FeatureLevel {
        match self {
            Self::Put { .. } | Self::Rotate { .. } | Self::Revoke { .. } | Self::NoteUses { .. } => {
                FeatureLevel::BASELINE
            }
            Self::PutLimited { .. } => FeatureLevel::RATE_LIMITS,
            Self::Restore { .. } => FeatureLevel::BACKUPS,
        }
    }
}

#[cfg(test)]
mod tests;
