//! Finds the data that only earlier releases have stored.

use std::path::{Component, Path, PathBuf};

use percent_encoding::percent_decode_str;

/// Returns the SQLite file that an earlier release created instead of `file`, if only that one exists. Those releases opened
/// it by a URL, in which `..` ignores symbolic links. The first one also did not escape a `%`, which was then decoded.
pub(crate) fn misplaced_sqlite_file(file: &Path) -> Option<PathBuf> {
    let mut normalised = PathBuf::new();
    for component in file.components() {
        match component {
            Component::ParentDir => _ = normalised.pop(),
            component => normalised.push(component),
        }
    }
    let decoded = percent_decode_str(normalised.to_str()?).decode_utf8_lossy().into_owned();
    [normalised, decoded.into()].into_iter().find(|other| !file.exists() && other.exists())
}

#[test]
fn an_sqlite_file_behind_a_link_and_its_parent_is_found() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    std::fs::create_dir_all(path("far/away")).unwrap();
    std::os::unix::fs::symlink(path("far/away"), path("link")).unwrap();
    assert_eq!(misplaced_sqlite_file(&path("link/../rows.db")), None);
    std::fs::write(path("rows.db"), "").unwrap();
    assert_eq!(misplaced_sqlite_file(&path("link/../rows.db")), Some(path("rows.db")));
}
