//! How much code there is to know, without what tests it: run by hand, to compare two states of the project.

use std::{env, fs, path::PathBuf};

use super::{files::files, root};

/// Not of the product: the model checker and the benchmarks.
const BESIDE: [&str; 2] = ["checker", "benches"];

/// `RINGHOLD_TREE` names another checkout.
#[test]
#[ignore = "prints figures; nothing can fail"]
fn size() {
    let tree = env::var_os("RINGHOLD_TREE").map_or_else(root, PathBuf::from);
    let is_product = |path: &PathBuf| {
        let inside = path.strip_prefix(&tree).unwrap_or(path);
        let is_test = |part: &str| part == "tests" || part == "tests.rs" || part.ends_with("_tests.rs");
        !inside.iter().filter_map(|part| part.to_str()).any(|part| is_test(part) || BESIDE.contains(&part))
    };
    let mut lines: Vec<usize> = files(&tree, &["rs"])
        .iter()
        .filter(|path| is_product(path))
        .map(|path| code_lines(&fs::read_to_string(path).unwrap()))
        .collect();
    lines.sort_unstable();
    println!(
        "{} lines in {} files, the median file {}",
        lines.iter().sum::<usize>(),
        lines.len(),
        lines[lines.len() / 2]
    );
}

/// Lines without the items that are there for tests alone.
fn code_lines(text: &str) -> usize {
    let (mut count, mut lines) = (0, text.lines());
    while let Some(line) = lines.next() {
        if line != "#[cfg(test)]" {
            count += 1;
            continue;
        }
        // An item at the left margin ends there too, or on its first line.
        lines.by_ref().find(|line| line.starts_with('}') || (line.ends_with(';') && !line.starts_with([' ', '#'])));
    }
    count
}

#[test]
fn what_is_there_for_tests_alone_is_not_counted() {
    let text = "use a;\n#[cfg(test)]\nmod tests;\n\nfn f() {}\n#[cfg(test)]\nmod more {\n    use b;\n}\nfn g() {}\n";
    assert_eq!(code_lines(text), 4);
}
