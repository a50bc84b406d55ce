//! How nodes of two releases share one log: nobody writes what another could not read.
//!
//! A cluster is upgraded one process after the other, nodes first or routers first. The cluster's [`level`](super::ClusterState::level) is
//! what *all* nodes can do. It rises when the last of them was upgraded, and never falls. Until then nobody writes what the last release
//! cannot read:
//!
//! - **A new command** goes to the end of [`Command`], and here, with the level of the next release. The leader refuses it until the cluster is
//!   there. The same goes for a command that the last release reads but decides otherwise: replicas that apply one entry differently are no
//!   replicas. A leader of the last release appends those all the same, so the rule book refuses them too
//!   ([`Command::is_refused_below_its_level`]).
//! - **Types inside commands never change**, because a log outlives releases; a golden test keeps their bytes. What needs one more field is
//!   another command, or another variant.
//! - **A new field of the state** needs a new format version with golden bytes of its own. Snapshots are written without it until the level
//!   rises, and states for older routers always. A *type* of the state that changes is copied to the older format's file as it was.
//! - **A message to a node** may have new variants and forms only when the level of the view allows it. An **answer** has the form that was
//!   asked for; where that does not say it, `call.hello.level` tells what the caller can do. A message whose fields change gets a new
//!   [`Method`](crate::wire::Method); the old one stays for a release.
//! - **Faults** are told in the nearest words that the caller knows ([`Fault::for_level`](crate::wire::Fault::for_level)).
//! - `PROTOCOL_VERSION` is that of the frames: with another one, two nodes do not speak at all. It does not change for messages.
//! - [`FeatureLevel::CURRENT`] goes up once per release, with the first change that needs it. The new level gets a name of its own.

use super::{AccessCommand, ClusterState, Command};
use crate::{
    config::{Backend, CacheConfig, ConfigPatch, Strategy},
    ids::FeatureLevel,
};

impl FeatureLevel {
    /// Programs from before there were levels.
    pub const V0: Self = Self(0);
    /// Commit 1168c6a: quotas, the audit log, sealed values, write-through and write-behind.
    pub const V1: Self = Self(1);
    /// Commit 1f45d4b: typed values, binary keys, structures, leases on misses and pub/sub.
    pub const V2: Self = Self(2);
    /// Release 0.2.0: reservations, commands at their owners, lists and the change feed.
    pub const V3: Self = Self(3);
    /// Release 0.3.0: fences around clears and invalidations, holds that report staged writes, and an audit log that callers share fairly.
    pub const V4: Self = Self(4);
    /// The level of this program, as it announces it to its peers. A gate never compares with this constant, which moves with each
    /// release: it names the level that introduced its feature.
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
    /// Whether a program of the first level read this, and refused what it did not know in it.
    pub(super) const fn is_refused_below_its_level(&self) -> bool {
        matches!(self, Self::PutConfig { .. } | Self::PatchConfig { .. } | Self::Clear { .. } | Self::Silence { .. })
    }

    /// The cluster's level from which on this may be proposed.
    pub const fn level(&self) -> FeatureLevel {
        match self {
            Self::PutConfig { config: CacheConfig { strategy, .. }, .. }
            | Self::PatchConfig { patch: ConfigPatch { strategy: Some(strategy), .. }, .. }
                if strategy.level().0 > FeatureLevel::V1.0 =>
            {
                strategy.level()
            }
            // Programs of the first level refuse them.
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
            // A node that cannot read the inner command cannot read the entry.
            Self::Audited { command, .. } => match command.get() {
                Self::SetQuotaAndReservation { .. }
                | Self::SetNotifications { .. }
                | Self::Access(AccessCommand::Restore { .. }) => FeatureLevel::V3,
                _ => FeatureLevel::V1,
            },
            Self::SetQuotaAndReservation { .. } | Self::SetNotifications { .. } => FeatureLevel::V3,
            Self::Exclude { .. } => FeatureLevel::V2,
            // Proposed only when all nodes can read it.
            Self::RaiseLevel { .. } => FeatureLevel::V0,
        }
    }
}

impl Strategy {
    /// The cluster's level from which on all nodes know it.
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::Gdsf => FeatureLevel::V2,
            Self::WriteThrough | Self::WriteBehind => FeatureLevel::V1,
            Self::Lru | Self::Lfu | Self::Fifo | Self::Ttl | Self::S3Fifo | Self::WTinyLfu | Self::Sieve => {
                FeatureLevel::V0
            }
        }
    }
}

impl ClusterState {
    /// Whether a member that is away stays one until something waits for it (rule L9): all nodes can read `Exclude`.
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
