//! Tests what a new operator meets first: warnings about ignored settings, reported versions and capacity, and error
//! messages that name their cause.

mod bench;
mod figures;
mod messages;
mod settings;

use std::path::Path;

use ringhold_harness::process::command;

/// The result of a command.
#[derive(Debug)]
struct Ran {
    code: Option<i32>,
    /// Standard output, followed by standard error.
    text: String,
}

/// Runs the binary in `folder`, as a client of the router at `url`.
fn run(folder: &Path, url: &str, arguments: &[&str]) -> Ran {
    let output = command(folder, arguments).env("RINGHOLD_URL", url).output().expect("the binary starts");
    Ran { code: output.status.code(), text: String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into() }
}
