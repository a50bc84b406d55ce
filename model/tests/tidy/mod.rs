//! Checks the structure of the workspace: the dependencies between crates and modules, the length of files, the
//! names of feature gates, and the manual's links.

mod builds;
mod files;
mod gates;
mod imports;
mod layers;
mod manual;
mod modules;
mod source;

use std::path::{Path, PathBuf};

/// Returns the root folder of the workspace.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package lives in a folder of the workspace").to_owned()
}
