//! The safety margins for clocks that run at different rates (rule L1). The node and the leader each allow 2 %.

/// Returns the duration for which a node uses a lease of `lease_ms`.
pub(super) const fn holder_duration_ms(lease_ms: u64) -> u64 {
    lease_ms * 98 / 100
}

/// Returns the duration for which the leader must assume that a lease of `lease_ms` is in use.
pub(super) const fn leader_duration_ms(lease_ms: u64) -> u64 {
    (lease_ms * 102).div_ceil(100)
}
