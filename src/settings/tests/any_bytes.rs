//! Tests settings files with arbitrary content.

use std::io::Write;

use crate::{
    replay,
    settings::{Given, build},
};

/// A fake password, which must never appear in an error message.
const CANARY: &str = "canary-5f1c";

/// Parses `input` as a settings file, and checks that this neither panics nor leaks the password in an error message.
fn settings(input: &[u8]) {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    let written = file.write_all(format!("REDIS_PASSWORD={CANARY}\n").as_bytes()).and_then(|()| file.write_all(input));
    written.expect("there is room");
    let mut given = Given::default();
    let outcome = given.add_file(file.path()).and_then(|()| build(&given).map(drop));
    if let Err(errors) = outcome {
        let shown = errors.to_string();
        assert!(!shown.contains(CANARY), "{shown}");
    }
}

#[test]
fn no_settings_file_causes_a_panic_or_leaks_a_secret() {
    replay::replay("settings", settings);
}
