//! Reads the product's Rust code. It relies on the layout that rustfmt produces.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::files::files;

/// Returns the code of each Rust file below `tree` without comments and tests, by its path relative to `tree`.
pub(super) fn product_code(tree: &Path) -> Vec<(PathBuf, String)> {
    let read = |file: PathBuf| {
        let path = file.strip_prefix(tree).ok()?.to_owned();
        let is_test =
            path.with_extension("").iter().any(|part| part == "tests" || part.to_string_lossy().ends_with("_tests"));
        (!is_test).then(|| (path, without_comments_and_tests(&fs::read_to_string(&file).expect("files are text"))))
    };
    files(tree, &["rs"]).into_iter().filter_map(read).collect()
}

fn without_comments_and_tests(text: &str) -> String {
    let text = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    text.lines().map(|line| line.split("//").next().unwrap_or_default()).collect::<Vec<_>>().join("\n")
}

#[test]
fn code_after_the_declaration_of_a_test_file_is_read() {
    let text = "mod a;\n#[cfg(test)]\nmod tests;\nuse b;// Note.\n#[cfg(test)]\nmod tests {\n    use c;\n}\n";
    assert_eq!(without_comments_and_tests(text), "mod a;\n#[cfg(test)]\nmod tests;\nuse b;");
}
