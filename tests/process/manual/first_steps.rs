//! Runs the examples of the README and of `docs/start` on free ports. `.ci/release` repeats them with the unoptimised binary of
//! `cargo run`, beside a busy core. CI has separate steps for the blocks that build, test, start containers or set up frameworks.

use std::{fs, process::Command};

use ringhold_harness::process::{binary, free_address};
use serde_json::Value;

use super::blocks;
use crate::dev::Dev;

const README: &str = include_str!("../../../README.md");
const REST: &str = include_str!("../../../docs/start/rest.md");
const REDIS: &str = include_str!("../../../docs/start/redis.md");

/// Bash that ends a script's background jobs when it exits, and makes a loop with `sleep` give up after two minutes.
const GUARD: &str = r#"
trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT
sleep() { ((SECONDS < 120)) || exit 1; command sleep "$@"; }
"#;

/// A user's second terminal, beside the local cluster.
struct Terminal {
    dev: Dev,
    redis: String,
}

impl Terminal {
    async fn open() -> Self {
        let dev = Dev::start(&["--redis-port", "0", "--node-port", "0"]).await;
        let banner = dev.process.printed();
        let redis = banner.split_whitespace().find(|word| word.starts_with("redis://")).expect("the Redis URL");
        let built = dev.folder.path().join("target/debug");
        fs::create_dir_all(&built).expect("the folder can be created");
        std::os::unix::fs::symlink(binary(), built.join("ringhold")).expect("the link can be created");
        Self { redis: redis.replace("localhost", "127.0.0.1"), dev }
    }

    /// Runs a script after the README's line that sets the path, and returns its standard output.
    fn run(&self, script: &str) -> String {
        let path = README.lines().find(|line| line.starts_with("export PATH")).expect("the README sets the path");
        let script = format!("{path}{GUARD}{script}")
            .replace("localhost:8000", self.dev.url.trim_start_matches("http://"))
            .replace("redis-cli", &format!("redis-cli -u {}", self.redis));
        let (mut bash, folder) = (Command::new("bash"), self.dev.folder.path());
        bash.args(["-euo", "pipefail", "-c", &script]).current_dir(folder).env("TMPDIR", folder);
        let output = bash.env("RINGHOLD_URL", &self.dev.url).output().expect("bash is installed");
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        // Every error response contains a `code` field.
        let has_worked = output.status.success() && !printed.contains(r#""code":"#);
        assert!(has_worked, "{script}\n{printed}\n{}", String::from_utf8_lossy(&output.stderr));
        printed
    }
}

/// Returns the shell block of a page that contains these words.
fn example<'a>(page: &'a str, words: &str) -> &'a str {
    blocks(page, "sh").find(|block| block.contains(words)).expect("the page has that example")
}

/// Checks a response against the shortened one that a page shows.
fn assert_as_shown(response: &Value, page: &str) {
    let shown = blocks(page, "json").next().expect("a response is shown").replace(", …", "");
    let shown: Value = serde_json::from_str(&shown).expect("it is JSON");
    for field in ["/success", "/found", "/cache_item/key", "/cache_item/value"] {
        assert_eq!(response.pointer(field), Some(shown.pointer(field).expect("it is shown")), "{field}");
    }
    for field in shown["cache_item"].as_object().expect("an object").keys() {
        assert!(!response["cache_item"][field].is_null(), "{field}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_commands_of_the_readme_work_and_print_what_it_shows() {
    let terminal = Terminal::open().await;
    let printed = terminal.run(example(README, "export PATH"));
    assert_eq!(printed.matches("Ann").count(), 3, "the command line, Redis and REST each return the item: {printed}");
    assert_as_shown(&serde_json::from_str(printed.lines().last().unwrap_or_default()).expect("a response"), README);

    let addresses = terminal.dev.api().get("/api/cluster").await.ok()["nodes"][0]["addresses"].take();
    let failover = example(README, "--join")
        .replace("127.0.0.1:7400", addresses["rpc"].as_str().expect("a node has an address"))
        .replace("127.0.0.1:7410", &free_address().to_string())
        .replace("127.0.0.1:7490", &free_address().to_string());
    let printed = terminal.run(&failover);
    let of_fourth = printed.lines().find_map(|line| line.strip_prefix(" 4 ")?.split_whitespace().nth(2)?.parse().ok());
    assert!(of_fourth > Some(150), "the killed node was the primary of many items: {printed}");
    assert!(printed.lines().any(|line| line.trim() == "1000"), "{printed}");
    assert!(printed.contains("no range lost its last replica"), "{printed}");
    let repeated = terminal.run(&failover);
    assert!(repeated.lines().any(|line| line.trim() == "1000") && repeated.contains("no range lost"), "{repeated}");

    let quoted = README.split("```").step_by(2).flat_map(|text| text.split('`').skip(1).step_by(2));
    let commands: Vec<_> = quoted.filter(|text| text.starts_with("ringhold ")).collect();
    assert!(commands.contains(&"ringhold bench"), "{commands:?}");
    let notes = terminal.run(&format!("exec 2>&1 >/dev/null\n{}", commands.join("\n")));
    for text in [notes, terminal.dev.process.printed()] {
        assert_eq!(text.matches("unoptimised").count(), usize::from(binary().ends_with("/debug/ringhold")), "{text}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_redis), ignore = "Redis 7 is not installed")]
async fn the_shell_examples_of_the_guides_work() {
    let terminal = Terminal::open().await;
    // The responses of the raw route are not JSON.
    let raw = example(REST, "/raw/");
    let script: String = blocks(REST, "sh").filter(|block| *block != raw).collect();
    let printed = terminal.run(&script);
    let responses: Vec<Value> =
        serde_json::Deserializer::from_str(&printed).into_iter().map_while(Result::ok).collect();
    assert_eq!(responses.len(), script.matches("curl ").count(), "{printed}");
    assert_as_shown(&responses[1], REST);
    let printed = terminal.run(&format!("{}{raw}", example(REST, "url=")));
    assert!(printed.contains("211   P   N   G\n"), "{printed}");

    let (_start, commands) = example(REDIS, "redis-cli").split_once('\n').expect("its first line starts the cluster");
    assert_eq!(terminal.run(commands), "OK\nhello\n");
}

#[tokio::test]
#[ignore = "needs Node.js and Python packages: see .ci/run"]
async fn the_programs_of_the_rest_guide_work() {
    let terminal = Terminal::open().await;
    for (language, interpreter, expected) in [
        ("python", "${RINGHOLD_PYTHON:-python3}", "{'total': 99.5}\norder:42 = {'total': 99.5}\n"),
        ("javascript", "node --input-type=module", "{ user: 'ann' }\n"),
    ] {
        let program: String = blocks(REST, language).collect();
        assert_eq!(terminal.run(&format!("{interpreter} <<'END'\n{program}END")), expected);
    }
}
