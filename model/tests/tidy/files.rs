//! Limits the length of Rust files. Only code counts, so that the limit does not reward terse comments.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::root;

/// The maximum number of code lines in one file, including its tests.
const LINES_MAX: usize = 400;

/// Folders with generated or third-party files.
const SKIPPED: &[&str] = &["target", ".git", "ringhold-data", "node_modules", "snapshots"];

#[test]
fn no_file_has_more_than_400_lines_of_code() {
    let files = files(&root(), &["rs"]);
    assert!(files.len() > 20, "the walk found only {files:?}");
    let too_long: Vec<String> = files
        .iter()
        .map(|path| (path, code_lines(&fs::read_to_string(path).unwrap_or_default())))
        .filter(|(_, lines)| *lines > LINES_MAX)
        .map(|(path, lines)| format!("{} has {lines}", path.strip_prefix(root()).unwrap_or(path).display()))
        .collect();
    assert!(too_long.is_empty(), "at most {LINES_MAX} lines of code per file; split by job:\n{}", too_long.join("\n"));
}

#[test]
fn comments_and_blank_lines_are_not_code() {
    assert_eq!(code_lines("//! Module.\n\n/// Item.\nfn f() {\n    // Reason.\n    g(); // Note.\n}\n"), 3);
}

/// Lists the files below `tree` that have one of the extensions.
pub(super) fn files(tree: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let mut files = Vec::new();
    collect(tree, extensions, &mut files);
    files
}

fn collect(folder: &Path, extensions: &[&str], files: &mut Vec<PathBuf>) {
    // Editors and other tests may delete a folder during the walk.
    let Ok(entries) = fs::read_dir(folder) else { return };
    for entry in entries.flatten() {
        let path = entry.path();
        let name = entry.file_name();
        let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let is_wanted =
            || path.extension().is_some_and(|extension| extensions.iter().any(|wanted| extension == *wanted));
        if is_folder && !SKIPPED.iter().any(|skipped| name == *skipped) {
            collect(&path, extensions, files);
        } else if !is_folder && is_wanted() {
            files.push(path);
        }
    }
}

fn code_lines(text: &str) -> usize {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//")).count()
}
