//! Tests the commands `doctor` and `bench`.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    thread,
};

use ringhold_harness::{process::command, wait};
use serde_json::Value;

use super::{Cli, succeeded};

pub(super) async fn doctor(cli: &Cli<'_>) {
    wait::until("a cluster with nothing to change", async || cli.run(&["doctor"]).status.success().then_some(())).await;
    // `CACHE_API_KEY` is the client's credential here, so `doctor` must not report it as a local server setting.
    let output = command(cli.folder, &["doctor"]).env("RINGHOLD_URL", cli.url).env("CACHE_API_KEY", "k").output();
    let told = succeeded(&["doctor"], &output.expect("the binary starts"));
    let looked_at = [cli.url, "node 1 at 127.0.0.1:", "node 2 at", "node 3 at", "the cluster"];
    assert_eq!(told.lines().filter(|line| !line.contains("round trip")).count(), looked_at.len(), "{told}");
    for (line, name) in told.lines().zip(looked_at) {
        assert!(line.starts_with(&format!("ok      {name}")), "{name}: {told}");
    }

    fs::write(cli.folder.join("wrong.env"), "CACHE_MAX_ITEMS=many\n").expect("written");
    cli.ok(&["config", "set", "max_memory=1125899906842624"]);
    let output = cli.run(&["-o", "json", "doctor", &router_of_old(), "http://127.0.0.1:1", "--env-file", "wrong.env"]);
    cli.ok(&["config", "set", "max_memory=104857600"]);
    assert_eq!(output.status.code(), Some(1));
    let told: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let changes: Vec<_> =
        told["places"].as_array().expect("a list").iter().map(|place| place["changes"].to_string()).collect();
    let expected = [
        "[]",
        "disk: it is full",
        "cannot be reached from here",
        "max_memory (CACHE_MAX_MEMORY) = 1125899906842624",
        "(CACHE_MAX_MEMORY)",
        "(CACHE_MAX_MEMORY)",
        "versions differ: 0.0.1, ",
        "CACHE_MAX_ITEMS",
    ];
    assert_eq!(changes.len(), expected.len(), "{told}");
    changes.iter().zip(expected).for_each(|(changes, part)| assert!(changes.contains(part), "{part}: {told}"));
    assert!(changes[1].contains(" s behind the one here"), "{told}");
}

/// Starts a mock that responds once, like a router of another version with a wrong clock. Returns its URL.
fn router_of_old() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("it is asked");
        let head = BufReader::new(&stream).lines().take_while(|line| line.as_ref().is_ok_and(|line| !line.is_empty()));
        assert!(head.count() > 0);
        let body = r#"{"version": "0.0.1", "checks": [{"name": "disk", "ok": false, "detail": "it is full"}]}"#;
        let date = "date: Thu, 01 Jan 1970 00:00:00 GMT\r\nconnection: close";
        write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n{date}\r\n\r\n{body}", body.len())
            .expect("it listens");
    });
    url
}

pub(super) fn bench(cli: &Cli<'_>) {
    let keys = || cli.json(&["keys"])["total_keys"].clone();
    let before = keys();
    let told = cli.json(&["bench", "--seconds", "1", "--callers", "4", "--keys", "25", "--batch", "10"]);
    let requests = told["results"].as_array().expect("a list").iter().map(|result| {
        let figure = |name: &str| result[name].as_f64().expect("a number");
        let per_request =
            if result["request"].as_str().is_some_and(|name| name.ends_with("batch")) { 10.0 } else { 1.0 };
        // Compute a lower bound for the throughput. The benchmark ran for one second plus its last request, and another
        // half second is allowed as a margin.
        let least = figure("requests") * per_request / (1.5 + figure("max_us") / 1e6);
        assert!(figure("items_per_second") >= least.floor(), "{told}");
        // Check that the maximum latency is plausible. Four callers were busy for a second each, so the latencies add
        // up to about four seconds, and the maximum times the number of requests must be at least that sum.
        assert!(figure("max_us") * figure("requests") > 3_900_000.0, "{told}");
        assert!(
            figure("p50_us") > 0.0 && figure("p50_us") <= figure("p99_us") && figure("p99_us") <= figure("max_us"),
            "{told}"
        );
        result["request"].as_str().expect("a name")
    });
    assert_eq!(requests.collect::<Vec<_>>(), ["set", "get", "set-batch", "get-batch"]);
    assert_eq!(keys(), before, "it removes what it stored");
    assert!(cli.fails(1, &["bench", "--backend", "redis"]).contains("redis"));
}

/// Checks that the tables in a pipe are rounded, and fit the width in `COLUMNS`.
pub(super) fn tables(cli: &Cli<'_>) {
    let topics =
        ["backends", "hot-keys", "access-patterns", "memory", "timeline"].map(|topic| format!("analytics {topic}"));
    for line in topics.iter().map(String::as_str).chain(["stats", "top", "cluster namespaces", "cluster nodes", "keys"])
    {
        let words: Vec<_> = line.split(' ').collect();
        let output = command(cli.folder, &words).env("RINGHOLD_URL", cli.url).env("COLUMNS", "100").output();
        let text = succeeded(&words, &output.expect("the binary starts"));
        assert!(text.lines().all(|line| line.chars().count() <= 100), "{line}:\n{text}");
        let numbers = text.split_whitespace().filter(|word| word.parse::<f64>().is_ok());
        assert!(numbers.filter_map(|number| number.split_once('.')).all(|(_, digits)| digits.len() <= 2), "{text}");
    }
    let backends = cli.ok(&["analytics", "backends"]);
    assert!(backends.lines().all(|line| line.split_whitespace().count() <= 8), "{backends}");
}
