//! Computes the TTL of an imported item.

use ringhold_model::wire::Ttl;

use crate::{parse::body, respond::splice::seconds};

/// The longest TTL that a node can store, in seconds (about 34 years). Redis clients can set TTLs up to this limit.
pub(super) const SECONDS_MAX: u64 = (1_u64 << 40).div_ceil(1_000);

/// Refines `ttl` with the item's `ttl_ms`. Unlike in `set`, a `ttl` of null means no expiry.
///
/// `ttl_ms` is ignored if `ttl` differs from it by more than rounding, so that editing `ttl` in an export has the
/// expected effect.
pub(super) fn exact(ttl: Ttl, raw_ttl: Option<&str>, ttl_ms: Option<u64>) -> Ttl {
    if raw_ttl.is_some_and(|raw| !body::is_given(raw)) {
        return Ttl::Never;
    }
    match ttl_ms.filter(|ms| raw_ttl.is_none_or(|raw| raw.parse() == Ok(seconds(*ms)))) {
        Some(ms) if ttl.stale_ms() > 0 => Ttl::ThenStale { ttl_ms: Some(ms), stale_ms: ttl.stale_ms() },
        Some(ms) => Ttl::Millis(ms),
        None => ttl,
    }
}

/// Returns the TTL that remains after `age_ms`, or `None` if the item has expired.
pub(super) fn aged(ttl: Ttl, age_ms: u64) -> Option<Ttl> {
    let left = |ms: u64| ms.checked_sub(age_ms).filter(|left| *left > 0);
    Some(match ttl {
        Ttl::Millis(ms) => Ttl::Millis(left(ms)?),
        Ttl::ThenStale { ttl_ms: Some(ms), stale_ms } => Ttl::ThenStale { ttl_ms: Some(left(ms)?), stale_ms },
        other => other,
    })
}
