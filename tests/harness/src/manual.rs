//! Keeps the generated pages of the manual current.

use std::{env, fs, path::Path};

const MARKER: &str = "<!-- The rest is generated. To update it, run the tests with RINGHOLD_UPDATE_DOCS=1. -->\n";

/// Checks that a page ends with `generated`, after its marker. With `RINGHOLD_UPDATE_DOCS`, it rewrites that part instead.
#[track_caller]
pub fn assert_generated(page: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page);
    let text = fs::read_to_string(&path).expect("the page can be read");
    let (introduction, rest) = text.split_once(MARKER).unwrap_or_else(|| panic!("{page} lacks the line {MARKER}"));
    if env::var_os("RINGHOLD_UPDATE_DOCS").is_some() {
        fs::write(&path, [introduction, MARKER, generated].concat()).expect("the page can be written");
    } else if rest != generated {
        let line = generated.lines().find(|line| !rest.contains(line)).unwrap_or("a line was removed or moved");
        panic!("{page} is outdated; run this test with RINGHOLD_UPDATE_DOCS=1. The first difference:\n{line}");
    }
}
