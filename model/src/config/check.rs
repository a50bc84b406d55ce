//! Validation of cache configurations. The state machine, the router and the settings loader share this code, so they
//! always agree on what is valid.

use thiserror::Error;

use super::CacheConfig;

/// The maximum cleanup interval, in seconds: one day.
pub const CLEANUP_INTERVAL_MAX_SECONDS: u64 = 86_400;
/// The maximum default TTL, in seconds: ten years, which is also the default of `CACHE_MAX_TTL`.
pub const DEFAULT_TTL_MAX_SECONDS: u64 = 315_360_000;

/// An invalid field of a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{field}: {message}")]
pub struct ConfigFault {
    /// The field's name in the REST API.
    pub field: &'static str,
    /// A message that states the allowed values.
    pub message: String,
}

/// Returns all invalid fields of `config`, in field order. The list is empty if it is valid.
pub fn config_faults(config: &CacheConfig) -> Vec<ConfigFault> {
    let mut faults = Vec::new();
    let mut fault = |field, message| faults.push(ConfigFault { field, message });
    if config.default_ttl > DEFAULT_TTL_MAX_SECONDS {
        fault("default_ttl", format!("must be 0 (never) to {DEFAULT_TTL_MAX_SECONDS} seconds (CACHE_DEFAULT_TTL)"));
    }
    if !(1..=CLEANUP_INTERVAL_MAX_SECONDS).contains(&config.cleanup_interval) {
        let message = format!("must be 1 to {CLEANUP_INTERVAL_MAX_SECONDS} seconds (CACHE_CLEANUP_INTERVAL)");
        fault("cleanup_interval", message);
    }
    faults
}

/// Validates `config`. The error is one message that lists every invalid field.
pub fn check_config(config: &CacheConfig) -> Result<(), String> {
    let faults = config_faults(config);
    if faults.is_empty() {
        return Ok(());
    }
    Err(faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(config: &CacheConfig) -> Vec<&'static str> {
        config_faults(config).iter().map(|fault| fault.field).collect()
    }

    #[test]
    fn the_default_config_is_allowed() {
        assert_eq!(check_config(&CacheConfig::default()), Ok(()));
    }

    #[test]
    fn bounds_are_inclusive() {
        let base = CacheConfig::default();
        for (cleanup_interval, default_ttl, expected) in [
            (1, 0, vec![]),
            (86_400, 315_360_000, vec![]),
            (0, 315_360_001, vec!["default_ttl", "cleanup_interval"]),
            (86_401, 0, vec!["cleanup_interval"]),
            (u64::MAX, u64::MAX, vec!["default_ttl", "cleanup_interval"]),
        ] {
            let config = CacheConfig { cleanup_interval, default_ttl, ..base.clone() };
            assert_eq!(fields(&config), expected, "{cleanup_interval} {default_ttl}");
        }
    }
}
