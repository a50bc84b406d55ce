//! Runs the examples in the manual unchanged.

mod first_steps;

use std::{
    fs,
    path::Path,
    process::{Command, Output, Stdio},
};

use reqwest::Method;
use ringhold_harness::wait;
use serde_json::json;

use crate::dev::Dev;

/// Returns the code blocks of a page in one language.
fn blocks<'a>(page: &'a str, language: &'a str) -> impl Iterator<Item = &'a str> {
    page.split("```").skip(1).step_by(2).filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

#[tokio::test]
async fn the_calls_that_the_manual_shows_are_answered() {
    let dev = Dev::start(&["--nodes", "1"]).await;
    for page in [include_str!("../../docs/reference/api.md"), include_str!("../../docs/reference/recipes.md")] {
        let script: String =
            blocks(page, "sh").filter(|block| block.contains("url=") || block.contains("$url")).collect();
        assert!(script.matches("curl ").count() > 5, "{script}");
        let script = script.replace("http://localhost:8000", &dev.url);
        let output = Command::new("bash").args(["-euo", "pipefail", "-c", &script]).output().expect("bash is there");
        let printed = String::from_utf8_lossy(&output.stdout);
        // Every error response contains a `code` field.
        assert!(output.status.success() && !printed.contains(r#""code":"#), "{script}\n{printed}");
    }
}

/// The test program for the Python helper. In each language's program, the loader takes a second. With the argument
/// `fail` it fails, and with `large` it returns a value that is too large for the cache.
const PYTHON: &str = r#"
import sys, time
def load():
    print("python", file=open("loads", "a"))
    time.sleep(1)
    if "large" in sys.argv:
        return {"by": "x" * 1100000}
    return 1 / 0 if "fail" in sys.argv else {"by": "python"}
print(json.dumps(get_or_load("page: 1/ä", 600, load)))
"#;
const JAVASCRIPT: &str = r#"
import { appendFileSync } from 'node:fs';
const load = async () => {
    appendFileSync('loads', 'javascript\n');
    await new Promise(done => setTimeout(done, 1000));
    if (process.argv[2] === 'large') return { by: 'x'.repeat(1100000) };
    if (process.argv[2] === 'fail') throw new Error('as asked');
    return { by: 'javascript' };
};
console.log(JSON.stringify(await getOrLoad('page: 1/ä', 600, load)));
"#;
const GO: &str = r#"package main

import ("encoding/json"; "errors"; "os"; "strings"; "time")

func main() {
	value, err := GetOrLoad("page: 1/ä", 600, func() (map[string]string, error) {
		file, _ := os.OpenFile("loads", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		file.WriteString("go\n")
		time.Sleep(time.Second)
		if len(os.Args) > 1 && os.Args[1] == "large" { return map[string]string{"by": strings.Repeat("x", 1100000)}, nil }
		if len(os.Args) > 1 { return nil, errors.New("as asked") }
		return map[string]string{"by": "go"}, nil
	})
	if err != nil { panic(err) }
	json.NewEncoder(os.Stdout).Encode(value)
}
"#;

/// Writes the helper functions in `docs/recipes` as programs, and returns the commands that run them.
fn helpers(folder: &Path, url: &str) -> [Vec<&'static str>; 3] {
    let helper = |text: &str| text.replace("http://localhost:8000", url);
    let write = |name: &str, text: String| fs::write(folder.join(name), text).expect("the file can be written");
    write("load.py", helper(include_str!("../../docs/recipes/get_or_load.py")) + PYTHON);
    write("load.mjs", helper(include_str!("../../docs/recipes/get_or_load.js")) + JAVASCRIPT);
    let go = helper(include_str!("../../docs/recipes/get_or_load.go"));
    write("helper.go", go.replace("package cache", "package main"));
    write("main.go", GO.to_owned());
    let build = ["build", "-o", "load", "main.go", "helper.go"];
    assert!(Command::new("go").args(build).current_dir(folder).status().expect("Go is installed").success());
    [vec!["python3", "load.py"], vec!["node", "load.mjs"], vec!["./load"]]
}

#[tokio::test]
#[cfg_attr(not(all(has_node, has_go)), ignore = "Node.js or Go is not installed")]
async fn the_helpers_of_the_manual_cause_one_load() {
    let dev = Dev::start(&["--nodes", "1"]).await;
    let folder = dev.folder.path();
    let programs = helpers(folder, &dev.url);
    let start = |program: &[&str]| {
        let mut command = Command::new(program[0]);
        command.args(&program[1..]).current_dir(folder).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().expect("the language is installed")
    };
    let fail = |program: &[&str]| start(&[program, &["fail"]].concat()).wait_with_output().expect("it ends");
    let loads = || fs::read_to_string(folder.join("loads")).expect("something was loaded");
    let value = |output: &Output| {
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice::<serde_json::Value>(&output.stdout).expect("it prints the value")
    };

    let assert_released = async |program: &[&str]| {
        let next = dev.api().get("/api/cache/get/page: 1%2Fä?lease=30").await.ok();
        assert!(next["token"].is_string(), "{program:?} kept its lease");
        let own = dev.api().request(Method::DELETE, "/api/cache/delete/page: 1%2Fä");
        dev.api().send(own.header("If-Match", next["token"].to_string())).await.ok();
    };

    // A loader that fails releases its claim immediately.
    for program in &programs {
        assert!(!fail(program).status.success());
        assert_released(program).await;
    }
    assert_eq!(loads(), "python\njavascript\ngo\n");

    // A loader whose value the cache rejects still returns the value, and releases its claim.
    for program in &programs {
        let output = start(&[program, &["large"][..]].concat()).wait_with_output().expect("it ends");
        assert_eq!(value(&output)["by"].as_str().map(str::len), Some(1_100_000));
        assert_released(program).await;
    }

    // Of many concurrent callers, only one runs its loader.
    let crowd: Vec<_> = programs.iter().cycle().take(12).map(|program| start(program)).collect();
    let told: Vec<_> = crowd.into_iter().map(|one| value(&one.wait_with_output().expect("it ends"))).collect();
    assert_eq!(loads().lines().count(), 7);
    assert!(told.iter().all(|value| *value == json!({"by": loads().lines().last()})), "{told:?}");

    // If the loader fails, the helpers return the stale value.
    let item = json!({"key": "page: 1/ä", "value": {"by": "nobody"}, "ttl": 1, "stale_ttl": 600});
    dev.api().post("/api/cache/set", &item).await.ok();
    wait::until("its time to end", async || dev.api().value("page: 1%2Fä").await.is_none().then_some(())).await;
    assert!(programs.iter().all(|program| value(&fail(program)) == item["value"]));
    assert_eq!(loads().lines().count(), 8, "the others leave the item to who has the lease");
}
