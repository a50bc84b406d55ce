//! Checks a settings file.

use std::path::Path;

use crate::settings::{Given, build};

/// Returns the errors in `file`, or its warnings if it has no errors.
pub(super) fn check(file: &Path) -> Vec<String> {
    let mut given = Given::default();
    match given.add_file(file).and_then(|()| build(&given)) {
        Ok(settings) => settings.warnings,
        Err(errors) => errors.0.iter().map(ToString::to_string).collect(),
    }
}
