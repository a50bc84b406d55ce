//! The TTL that a write asks for.

use serde::{Deserialize, Serialize};

/// How long a record lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ttl {
    /// As the config says.
    Default,
    /// Until it is removed or evicted.
    Never,
    /// This many milliseconds from now on.
    Millis(u64),
    /// Until this moment of the owner's wall clock, in milliseconds since 1970. Since level 2.
    Until(u64),
    /// For a while, and then stale: shown only to those who ask for that. Since level 2.
    ThenStale {
        /// How long it is fresh, in milliseconds; `None`: as the config says.
        ttl_ms: Option<u64>,
        /// How long it is stale, in milliseconds.
        stale_ms: u64,
    },
    /// The expiry of a record that is copied from another node. It keeps the exact moment if the two wall clocks agree, and the remaining
    /// time otherwise. Since level 3.
    Copied {
        /// The moment by the wall clock of the source, in milliseconds since 1970.
        until_ms: u64,
        /// The milliseconds that remained when the source was read.
        ttl_ms: u64,
    },
    /// The exact deadline and the stale window of the record that is replaced. The fields are for a missing key; [`Ttl::or_keep`] fills
    /// them in. They are plain numbers so that this variant does not enlarge every operation. Since level 3.
    Keep {
        /// How long a new record is fresh, in milliseconds; 0: as the config says; `u64::MAX`: for ever.
        ttl_ms: u64,
        /// How long a new record is stale, in milliseconds.
        stale_ms: u64,
    },
}

impl Ttl {
    /// Keeps the TTL of an existing record, and applies this one only if the key is missing. A moment cannot be such a fallback, and is
    /// returned unchanged.
    #[must_use]
    pub fn or_keep(self) -> Self {
        let ttl_ms = match self {
            Self::Default | Self::ThenStale { ttl_ms: None, .. } => 0,
            Self::Never => u64::MAX,
            Self::Millis(ttl_ms) | Self::ThenStale { ttl_ms: Some(ttl_ms), .. } => ttl_ms.clamp(1, u64::MAX - 1),
            Self::Until(_) | Self::Copied { .. } | Self::Keep { .. } => return self,
        };
        Self::Keep { ttl_ms, stale_ms: self.stale_ms() }
    }

    /// The TTL that applies if the key is missing. It is never [`Ttl::Keep`].
    #[must_use]
    pub fn for_new_item(self) -> Self {
        match self {
            Self::Keep { ttl_ms: u64::MAX, .. } => Self::Never,
            Self::Keep { ttl_ms: 0, stale_ms: 0 } => Self::Default,
            Self::Keep { ttl_ms, stale_ms: 0 } => Self::Millis(ttl_ms),
            Self::Keep { ttl_ms, stale_ms } => Self::ThenStale { ttl_ms: (ttl_ms > 0).then_some(ttl_ms), stale_ms },
            other => other,
        }
    }

    /// Whether it depends on the record that is replaced.
    pub const fn is_kept(self) -> bool {
        matches!(self, Self::Keep { .. })
    }

    /// How long the record is stale before it goes, in milliseconds.
    pub const fn stale_ms(self) -> u64 {
        if let Self::ThenStale { stale_ms, .. } = self { stale_ms } else { 0 }
    }
}
