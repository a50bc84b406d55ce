//! The command line reads, exports, imports and deletes every kind of item, and prints none of them raw on a terminal.

use std::{
    ffi::CStr,
    fs::{self, File},
    io::Read,
    os::fd::{AsRawFd, OwnedFd},
    process::Output,
};

use ringhold_harness::{client::Api, process::command};
use rustix::{
    fs::{Mode, OFlags, open},
    io::Errno,
    termios::{Winsize, tcsetwinsize},
};
use serde_json::{Value, json};

use super::stock::{Clients, STALE, Stock};
use crate::shared;

fn run(api: &Api, arguments: &[&str]) -> Output {
    command(&std::env::temp_dir(), arguments).env("RINGHOLD_URL", api.base()).output().expect("the binary starts")
}

/// Returns the output of a command that must succeed.
fn printed(api: &Api, arguments: &[&str]) -> String {
    let output = run(api, arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Opens a pseudo-terminal, and returns its controlling end and the end for a command.
#[expect(unsafe_code, reason = "with rustix's feature `pty`, the tests would compile rustix and clap a second time")]
fn open_terminal() -> (OwnedFd, OwnedFd) {
    static NAME_BUFFER: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let open =
        |name: &CStr| open(name, OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC, Mode::empty()).expect("it opens");
    let (controller, _guard) = (open(c"/dev/ptmx"), NAME_BUFFER.lock());
    let number = controller.as_raw_fd();
    // SAFETY: The descriptor is open. `ptsname` returns null or its static buffer, which the lock protects.
    let name = unsafe {
        assert_eq!([libc::grantpt(number), libc::unlockpt(number)], [0, 0], "the terminal can be unlocked");
        let name = libc::ptsname(number);
        assert!(!name.is_null(), "the terminal has a name");
        CStr::from_ptr(name)
    };
    (controller, open(name))
}

/// Returns everything that a command writes to a pseudo-terminal, without the carriage returns that the terminal adds.
fn on_terminal(api: &Api, arguments: &[&str]) -> String {
    let (controller, input) = open_terminal();
    let terminal = || input.try_clone().expect("it can be shared");
    let (output, errors) = (terminal(), terminal());
    tcsetwinsize(&input, Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 }).expect("it has a size");
    let mut child = command(&std::env::temp_dir(), arguments)
        .env("RINGHOLD_URL", api.base())
        .stdin(input)
        .stdout(output)
        .stderr(errors)
        .spawn()
        .expect("the binary starts");
    let mut output = Vec::new();
    // Linux reports the end of a terminal's output as an I/O error.
    if let Err(error) = File::from(controller).read_to_end(&mut output) {
        assert_eq!(Errno::from_io_error(&error), Some(Errno::IO), "{error}");
    }
    child.wait().expect("the binary ends");
    String::from_utf8(output).expect("UTF-8").replace("\r\n", "\n")
}

#[tokio::test]
async fn the_cli_reads_exports_imports_and_deletes_every_kind() {
    let stock = Stock::start(1).await;
    let api = &stock.clients.api;
    for item in &stock.items {
        assert_eq!(printed(api, &["-o", "json", "get", &item.key]).trim_end(), item.sample.json, "{item:?}");
    }
    assert_eq!(run(api, &["get", STALE]).status.code(), Some(3));

    let folder = tempfile::TempDir::new().expect("a temporary folder");
    for (database, format) in [(1, "json"), (2, "ndjson")] {
        let file = folder.path().join(format).to_string_lossy().into_owned();
        printed(api, &["export", &file, "--format", format]);
        printed(api, &["--namespace", &format!("db{database}"), "import", &file]);
        Clients::connect(&stock.cluster, database).await.check(&stock.items).await;
    }

    let listed = printed(api, &["keys", "--all"]);
    printed(api, &["delete"].into_iter().chain(listed.lines()).collect::<Vec<_>>());
    stock.clients.check(&[]).await;
}

#[tokio::test]
async fn stored_text_never_steers_a_terminal() {
    // This text sets the window title, clears the screen with an 8-bit control, returns to the line's start and
    // reverses the text direction.
    const STEERING: &str = "\u{1b}]0;steered\u{7}\u{9b}2J\r\u{7f}\u{202e}";
    let namespace = shared::namespace();
    let api = shared::calm().api().in_namespace(&namespace);
    let value = json!({STEERING: [{STEERING: STEERING}]});
    let metadata = json!({STEERING: 1, "tags": [STEERING]});
    api.post("/api/cache/set", &json!({"key": "object", "value": value, "metadata": metadata})).await.ok();
    api.set("text", json!(STEERING)).await;
    api.set("\u{10}%1Bsteered", json!(1)).await;
    api.set("\u{202e}steered:1", json!(1)).await;
    let folder = tempfile::TempDir::new().expect("a temporary folder");
    let file = folder.path().join("refused.json");
    fs::write(&file, json!({STEERING: 1}).to_string()).expect("the file can be written");
    let file = file.to_string_lossy();

    let piped = printed(&api, &["--namespace", &namespace, "get", "text"]);
    assert_eq!(piped, format!("{STEERING}\n"), "programs get the value as it is stored");
    let as_json = on_terminal(&api, &["--namespace", &namespace, "-o", "json", "get", "object"]);
    assert_eq!(serde_json::from_str::<Value>(&as_json).ok(), Some(value), "escaped JSON is still the same JSON");
    let commands: [&[&str]; 12] = [
        &["get", "text"],
        &["get", "text", "--full"],
        &["get", "object"],
        &["get", "object", "--full"],
        &["getset", "text", STEERING],
        &["keys"],
        &["keys", "--all"],
        &["analytics", "memory"],
        &["export", "-"],
        &["export", "-", "--format", "json"],
        &["import", &file],
        &["warm", &file],
    ];
    for arguments in commands {
        for output in ["table", "json"] {
            let seen = on_terminal(&api, &[&["--namespace", &namespace, "-o", output], arguments].concat());
            // Progress bars emit their own escape sequences, so check only for the stored ones.
            let passed =
                ["\u{1b}]", "\u{7}", "\u{9b}", "J\r", "\u{7f}", "\u{202e}", "\u{10}"].map(|raw| seen.contains(raw));
            assert!(seen.contains("steered") && passed == [false; 7], "{arguments:?} as {output}: {seen:?}");
        }
    }
}

#[tokio::test]
async fn tables_fit_a_terminal_and_keep_their_lines_in_a_pipe() {
    let stock = Stock::start(1).await;
    let api = &stock.clients.api;
    printed(
        api,
        &["config", "set", "quota.max_memory=1gb", "quota.max_items=100000", "quota.max_operations_per_second=100000"],
    );
    let health = format!("health {}", api.base());
    for line in
        ["analytics backends", "analytics timeline", "cluster namespaces", "cluster nodes", "top --once", &health]
    {
        let shown = on_terminal(api, &line.split(' ').collect::<Vec<_>>());
        assert!(shown.starts_with(' ') || shown.contains(":\n "), "{line} shows no table:\n{shown}");
        assert!(shown.lines().all(|line| line.chars().count() <= 80), "{line}:\n{shown}");
    }
    assert_eq!(printed(api, &["cluster", "nodes"]).lines().count(), 2);
    assert!(printed(api, &["analytics", "backends"]).contains("\n OPERATION  COUNT  MEAN_US"));
    assert!(printed(api, &["health", api.base()]).starts_with('{'));
}

#[tokio::test]
async fn a_loader_whose_value_is_refused_releases_its_lease() {
    let namespace = shared::namespace();
    let api = shared::calm().api().in_namespace(&namespace);
    let too_large = "head -c 1100000 /dev/zero | tr '\\0' x";
    let value = printed(&api, &["--namespace", &namespace, "get", "report", "--or-run", too_large, "--lease", "600"]);
    assert_eq!(value.len(), 1_100_001);
    assert!(api.get("/api/cache/get/report?lease=1").await.ok()["token"].is_string(), "the next caller may load");
}
