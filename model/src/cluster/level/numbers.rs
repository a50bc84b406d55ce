//! The numbered levels, one per release. `features` lists what each of them adds.

use crate::ids::FeatureLevel;

impl FeatureLevel {
    /// Level 0, the level of builds that predate feature levels.
    pub const V0: Self = Self(0);
    /// Level 1, the level of commit 1168c6a.
    pub const V1: Self = Self(1);
    /// Level 2, the level of commit 1f45d4b.
    pub const V2: Self = Self(2);
    /// Level 3, the level of release 0.2.0.
    pub const V3: Self = Self(3);
    /// Level 4, the level of release 0.3.0.
    pub const V4: Self = Self(4);
    /// Level 5, the level of release 0.4.0.
    pub const V5: Self = Self(5);
    /// Level 6, the level of release 0.5.0.
    pub const V6: Self = Self(6);
    /// Level 7, the level of release 0.6.0.
    pub const V7: Self = Self(7);
    /// Level 8, the level of release 0.7.0.
    pub const V8: Self = Self(8);
    /// The level that this build supports and announces to its peers. It changes with each release, so a feature gate
    /// must compare with the level that introduced the feature, never with this constant.
    pub const CURRENT: Self = Self::V8;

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
