//! Checks that each feature gate names its feature, and that only migrations know the levels below the oldest one.

use std::path::Path;

use super::{root, source::product_code};

/// The file that defines the levels at which this release runs, and assigns one to each feature.
const FEATURES: &str = "model/src/cluster/level/features.rs";

#[test]
fn only_migrations_name_a_numbered_feature_level() {
    let is_migration = |path: &Path| path.with_extension("").iter().any(|part| part == "migrations");
    let mut wrong = Vec::new();
    for (path, code) in
        product_code(&root()).iter().filter(|(path, _)| path != Path::new(FEATURES) && !is_migration(path))
    {
        let numbered = code.lines().zip(1..).filter(|(line, _)| has_numbered_level(line));
        wrong.extend(numbered.map(|(_, number)| format!("{}:{number}", path.display())));
    }
    assert!(wrong.is_empty(), "use a constant from {FEATURES} in:\n{}", wrong.join("\n"));
}

#[test]
fn no_constant_has_a_level_below_the_oldest() {
    let files = product_code(&root());
    let (_, code) = files.iter().find(|(path, _)| path == Path::new(FEATURES)).expect("the walk finds the file");
    let levels = code.split("Self(").skip(1).filter_map(|rest| rest.split(')').next()?.parse().ok());
    assert_eq!(levels.min(), Some(ringhold_model::FeatureLevel::OLDEST.0));
}

#[test]
fn numbered_constants_and_literals_are_recognised() {
    assert!(has_numbered_level("level >= FeatureLevel::V4"));
    assert!(has_numbered_level("level >= FeatureLevel(4)"));
    assert!(has_numbered_level("state.level.0 < 4"));
    assert!(!has_numbered_level("level >= FeatureLevel::VALUE_SIZES"));
    assert!(!has_numbered_level("FeatureLevel(flags >> 2)"));
}

fn has_numbered_level(line: &str) -> bool {
    let starts =
        ["FeatureLevel::V", "FeatureLevel(", "level.0 < ", "level.0 <= ", "level.0 > ", "level.0 >= ", "level.0 == "];
    let mut rests = starts.into_iter().flat_map(|start| line.split(start).skip(1));
    rests.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}
