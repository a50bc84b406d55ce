//! The version of this build.

/// The version that `--version` prints. Release builds add their commit, which comes from `build.rs` or from
/// `RINGHOLD_VERSION` in the build environment.
pub(crate) const VERSION: &str = match option_env!("RINGHOLD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};
