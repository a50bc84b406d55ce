//! Checks that each feature gate names its feature, because one numbered level stands for many features.

use std::path::Path;

use super::{root, source::product_code};

/// The file that defines the numbered levels.
const NUMBERS: &str = "model/src/cluster/level/numbers.rs";
/// The file that assigns a level to each feature.
const FEATURES: &str = "model/src/cluster/level/features.rs";

#[test]
fn product_code_names_no_numbered_feature_level() {
    let files = product_code(&root());
    assert!(files.iter().any(|(path, _)| path == Path::new(FEATURES)), "the walk did not find {FEATURES}");
    let mut wrong = Vec::new();
    for (path, code) in files.iter().filter(|(path, _)| path != Path::new(NUMBERS) && path != Path::new(FEATURES)) {
        let numbered = code.lines().zip(1..).filter(|(line, _)| has_numbered_level(line));
        wrong.extend(numbered.map(|(_, number)| format!("{}:{number}", path.display())));
    }
    assert!(wrong.is_empty(), "use a constant from {FEATURES} in:\n{}", wrong.join("\n"));
}

#[test]
fn numbered_constants_and_literals_are_recognised() {
    assert!(has_numbered_level("level >= FeatureLevel::V4"));
    assert!(has_numbered_level("level >= FeatureLevel(4)"));
    assert!(!has_numbered_level("level >= FeatureLevel::VALUE_SIZES"));
    assert!(!has_numbered_level("FeatureLevel(flags >> 2)"));
}

fn has_numbered_level(line: &str) -> bool {
    let mut rests = ["FeatureLevel::V", "FeatureLevel("].into_iter().flat_map(|start| line.split(start).skip(1));
    rests.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}
