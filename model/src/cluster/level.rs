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
//!   A message whose fields change gets a new [`Method`](crate::wire::Method), and the old method stays for one
//!   release.
//! - **A `Fault`** is converted to the closest variant that the caller knows
//!   ([`Fault::for_level`](crate::wire::Fault::for_level)).
//! - `PROTOCOL_VERSION` covers only the framing and the handshake, and peers with different versions cannot connect.
//!   Changes to messages do not raise it.
//! - [`FeatureLevel::CURRENT`] rises once per release, with the first change that needs it. The new level gets its own
//!   constant.

use std::borrow::Cow;

use super::{AccessCommand, ClusterState, Command, Reply};
use crate::{
    config::{Backend, CacheConfig, ConfigPatch, Strategy},
    ids::FeatureLevel,
};

impl FeatureLevel {
    /// Level 0, the level of builds that predate feature levels.
    pub const V0: Self = Self(0);
    /// Level 1 (since commit 1168c6a), which adds quotas, the audit log, sealed values, write-through and write-behind.
    pub const V1: Self = Self(1);
    /// Level 2 (since commit 1f45d4b), which adds typed values, binary keys, structures, claims on missing values, and
    /// pub/sub.
    pub const V2: Self = Self(2);
    /// Level 3 (release 0.2.0), which adds reservations, lists, the change feed, and Redis commands that run on a key's
    /// primary.
    pub const V3: Self = Self(3);
    /// Level 4 (release 0.3.0). It adds fences around clears and invalidations. Also, nodes report whether a held key
    /// has a staged write, and a full audit log drops the entries of the busiest tenant first. Single-key calls may
    /// carry options, and a router may wait for any number of keys at a node. A node can resume the ranges that it
    /// has saved, replicas tell each other about reads, and a namespace can be read from the nearest replica. The
    /// fields of a hash can have TTLs, the strategy can be `auto`, and nodes report simulated hit ratios.
    /// Requests that may remove keys name their client, and nodes explain misses and relay queries between routers.
    /// Namespaces inherit single fields, and the configuration has a history and conditional changes.
    pub const V4: Self = Self(4);
    /// The level that this build supports and announces to its peers. It changes with each release, so a feature gate
    /// must compare with the level that introduced the feature, never with this constant.
    pub const CURRENT: Self = Self::V4;

    /// The former name of [`Self::V0`].
    #[deprecated(since = "0.2.0", note = "use `FeatureLevel::V0`")]
    pub const FIRST: Self = Self::V0;
    /// The former name of [`Self::V1`].
    #[deprecated(since = "0.2.0", note = "use `FeatureLevel::V1`")]
    pub const SECOND: Self = Self::V1;
    /// The former name of [`Self::CURRENT`].
    #[deprecated(since = "0.2.0", note = "use `FeatureLevel::CURRENT`, or in a gate the level of its feature")]
    pub const NEWEST: Self = Self::CURRENT;
}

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
                if strategy.level().0 > FeatureLevel::V1.0 =>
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
                FeatureLevel::V1
            }
            Self::PatchConfig { backend: Backend::Database, .. }
            | Self::PatchConfig { default_backend: Some(Backend::Database), .. }
            | Self::Clear { backend: Backend::Database, .. }
            | Self::Silence { backend: Backend::Database, .. } => FeatureLevel::V1,
            Self::PatchConfig { patch, .. }
                if matches!(patch.compression_enabled, Some(true))
                    || matches!(patch.encryption_enabled, Some(true))
                    || matches!(patch.strategy, Some(Strategy::WriteThrough | Strategy::WriteBehind)) =>
            {
                FeatureLevel::V1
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
            | Self::EndSilence { .. } => FeatureLevel::V0,
            Self::Access(command) => command.level(),
            Self::NoteValueKeys { .. } | Self::SetQuota { .. } => FeatureLevel::V1,
            // An audited command needs the level of the command that it wraps, and at least level 1, which introduced
            // the audit log.
            Self::Audited { command, .. } => match command.get().level() {
                FeatureLevel::V0 => FeatureLevel::V1,
                level => level,
            },
            Self::SetQuotaAndReservation { .. } | Self::SetNotifications { .. } => FeatureLevel::V3,
            Self::Exclude { .. } => FeatureLevel::V2,
            Self::NodeResume { .. } | Self::Configure { .. } | Self::Guarded { .. } => FeatureLevel::V4,
            // `RaiseLevel` must be allowed at level 0, or a cluster could never leave that level. This is safe, because
            // the leader proposes it only when all nodes can decode it.
            Self::RaiseLevel { .. } => FeatureLevel::V0,
        }
    }
}

impl Strategy {
    /// Returns the feature level that introduced this strategy.
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::Auto => FeatureLevel::V4,
            Self::Gdsf => FeatureLevel::V2,
            Self::WriteThrough | Self::WriteBehind => FeatureLevel::V1,
            Self::Lru | Self::Lfu | Self::Fifo | Self::Ttl | Self::S3Fifo | Self::WTinyLfu | Self::Sieve => {
                FeatureLevel::V0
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
            Self::Put { .. } | Self::Rotate { .. } | Self::Revoke { .. } | Self::NoteUses { .. } => FeatureLevel::V0,
            Self::PutLimited { .. } => FeatureLevel::V1,
            Self::Restore { .. } => FeatureLevel::V3,
        }
    }
}

#[cfg(test)]
mod tests;
