//! Checks that tests see the behaviour that releases have, and that CI leaves none out.

use std::{fs, path::Path};

use super::{files::files, root, source::product_code};

#[test]
fn only_fail_points_depend_on_debug_assertions() {
    let sources = product_code(&root());
    let dependent = sources.iter().filter(|(_, code)| code.contains("debug_assertions")).map(|(path, _)| path);
    assert_eq!(dependent.collect::<Vec<_>>(), [Path::new("model/src/fail_point.rs")]);
}

#[test]
fn ci_runs_every_ignored_test() {
    /// The folders whose ignored tests `cargo test-large` or `.ci/release` runs. The simulation starts its own.
    const COVERED: [&str; 10] = [
        "checker",
        "node/engine/src",
        "tests/backends/random",
        "tests/backends/states",
        "tests/containers",
        "tests/faults",
        "tests/memory",
        "tests/process",
        "tests/simulation/main.rs",
        "tests/suite",
    ];
    let mut ignoring = files(&root(), &["rs"]);
    ignoring
        .retain(|path| fs::read_to_string(path).unwrap().lines().any(|line| line.trim_start().starts_with("#[ignore")));
    assert!(!ignoring.is_empty(), "the walk found no ignored test");
    for path in ignoring {
        assert!(
            COVERED.iter().any(|folder| path.starts_with(root().join(folder))),
            "nothing runs the ignored tests of {path:?}"
        );
    }
}
