//! Limits the length of Rust files. Only code counts, so that the limit does not reward terse comments.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::root;

/// The maximum number of code lines in one file, including its tests.
const LINES_MAX: usize = 400;

/// The repository's top-level folders. A clone may have others, such as `vendor` or `.venv`.
const OURS: &str =
    ".cargo .ci .github benches checker clients commands deploy docs model node raft router rpc src tests";

/// Folders inside those with generated or third-party files. Hidden folders are skipped too.
const SKIPPED: &[&str] = &["target", "ringhold-data", "node_modules", "snapshots", "venv"];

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
fn every_crate_is_in_a_folder_that_is_checked() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let folders = manifest.split("path = \"").skip(1).filter_map(|path| path.split(['/', '"']).next());
    let unchecked: Vec<_> = folders.filter(|folder| !OURS.split(' ').any(|ours| ours == *folder)).collect();
    assert_eq!(unchecked, [""; 0]);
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
        let is_ours = || match folder == root() {
            true => OURS.split(' ').any(|ours| name == ours),
            false => !name.as_encoded_bytes().starts_with(b".") && !SKIPPED.iter().any(|skipped| name == *skipped),
        };
        if is_folder && is_ours() {
            collect(&path, extensions, files);
        } else if !is_folder && is_wanted() {
            files.push(path);
        }
    }
}

fn code_lines(text: &str) -> usize {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//")).count()
}
