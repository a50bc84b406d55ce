//! The version of this build, and whether it is optimised.

/// The version that `--version` prints. Release builds add their commit, which comes from `build.rs` or from
/// `RINGHOLD_VERSION` in the build environment.
pub(crate) const VERSION: &str = match option_env!("RINGHOLD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// The line with which an unoptimised build warns of its speed.
pub(crate) const UNOPTIMISED: Option<&str> = match cfg!(unoptimised) {
    true => Some("This build is unoptimised and slow; build with --release for real use and for measuring."),
    false => None,
};
