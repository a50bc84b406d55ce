//! Tests the commands against a mock HTTP server that records requests and sends canned responses.

use std::{
    ffi::OsString,
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    thread::{self, JoinHandle},
};

use super::*;
use crate::cli::parse;

/// A mock server that sends its canned responses in order, one per connection.
struct Canned {
    url: String,
    /// The server thread, which returns the head and body of each request.
    seen: JoinHandle<Vec<String>>,
}

impl Canned {
    fn responding(responses: &[(u16, &str)]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let responses: Vec<_> = responses.iter().map(|(status, body)| (*status, (*body).to_owned())).collect();
        let seen =
            thread::spawn(move || responses.iter().map(|(status, body)| serve(&listener, *status, body)).collect());
        Self { url, seen }
    }

    /// Runs a command line against the server. Returns the command's result and the requests that it made.
    fn run(self, line: &[&str]) -> (Result<(), Failure>, Vec<String>) {
        let ended = run_at(&self.url, line);
        (ended, self.seen.join().unwrap())
    }
}

fn run_at(url: &str, line: &[&str]) -> Result<(), Failure> {
    let words = ["ringhold", "--url", url].into_iter().chain(line.iter().copied()).map(OsString::from);
    let cli = parse(&words.collect::<Vec<_>>()).unwrap();
    run(cli.command.unwrap(), &cli.global)
}

fn serve(listener: &TcpListener, status: u16, body: &str) -> String {
    let (mut stream, _) = listener.accept().unwrap();
    let request = read_request(&stream);
    let body = &with_envelope(status, body);
    // A body ending in `<cut>` simulates a truncated response by announcing one byte too many.
    let length = body.len() + if body.ends_with("<cut>") { 1 } else { 0 };
    let kind = match body {
        _ if body.starts_with("{\"ranges\"") => super::walk::PROGRESS,
        _ if body.trim_start().starts_with("{\"key\"") => crate::client::NDJSON,
        _ => crate::client::JSON,
    };
    write!(
        stream,
        "HTTP/1.1 {status} X\r\nx-request-id: r1\r\ncontent-type: {kind}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
    )
    .unwrap();
    request
}

/// Adds the fields that all of a router's responses have to a body that is one JSON object.
fn with_envelope(status: u16, body: &str) -> String {
    let Ok(serde_json::Value::Object(mut fields)) = serde_json::from_str(body) else { return body.to_owned() };
    if status == 200 {
        fields.insert("success".into(), true.into());
    } else {
        for (name, value) in [("detail", "no"), ("code", "unavailable"), ("request_id", "r1")] {
            fields.entry(name).or_insert(value.into());
        }
    }
    serde_json::Value::Object(fields).to_string()
}

fn read_request(stream: &TcpStream) -> String {
    let mut reader = BufReader::new(stream);
    let mut text = String::new();
    while !text.ends_with("\r\n\r\n") {
        assert!(reader.read_line(&mut text).unwrap() > 0, "the request ends in its head: {text}");
    }
    let head = text.to_lowercase();
    if let Some((_, rest)) = head.split_once("content-length: ") {
        let length = rest.split("\r\n").next().unwrap().parse().unwrap();
        let mut body = vec![0; length];
        reader.read_exact(&mut body).unwrap();
        text.push_str(&String::from_utf8(body).unwrap());
    } else if head.contains("transfer-encoding: chunked") {
        while !text.ends_with("\r\n0\r\n\r\n") {
            assert!(reader.read_line(&mut text).unwrap() > 0, "the request ends in its body: {text}");
        }
    }
    text
}

fn message(ended: Result<(), Failure>) -> String {
    match ended.expect_err("a failure") {
        Failure::Usage(error) | Failure::Failed(error) => format!("{error:#}"),
        Failure::NotFound(text) | Failure::Negative(text) | Failure::Omissions(text) => text,
        Failure::BrokenPipe => "reader gone".to_owned(),
        Failure::Drift => "drift".to_owned(),
    }
}

const HIT: &str =
    r#"{"success": true, "found": true, "cache_item": {"key": "a/b", "value": {"n": 1.50}, "ttl": null}}"#;
const MISS: &str = r#"{"success": true, "found": false, "message": "no", "key": "a"}"#;

#[test]
fn get_asks_for_the_escaped_key_in_the_namespace() {
    let (ended, seen) = Canned::responding(&[(200, HIT)]).run(&["-n", "shop", "get", "a/b ü", "-b", "memory"]);
    ended.unwrap();
    assert!(seen[0].starts_with("GET /api/cache/get/a%2Fb%20%C3%BC?backend=memory HTTP/1.1\r\n"), "{seen:?}");
    assert!(seen[0].to_lowercase().contains("x-cache-namespace: shop"), "{seen:?}");
}

#[test]
fn a_miss_ends_with_3() {
    let (ended, _) = Canned::responding(&[(200, MISS)]).run(&["get", "a"]);
    let failure = ended.unwrap_err();
    assert_eq!(failure.code(), 3);
    assert!(matches!(failure, Failure::NotFound(_)));
}

#[test]
fn dot_keys_are_sent_outside_the_url_path() {
    let batch =
        r#"{"results": [{"key": "..", "success": true, "result": {"found": true, "cache_item": {"value": 1}}}]}"#;
    let (ended, seen) = Canned::responding(&[(200, batch)]).run(&["get", ".."]);
    ended.unwrap();
    assert!(seen[0].starts_with("POST /api/cache/get-batch ") && seen[0].ends_with(r#"[".."]"#), "{seen:?}");

    let (ended, seen) = Canned::responding(&[(200, r#"{"deleted_count": 1}"#)]).run(&["delete", "."]);
    ended.unwrap();
    assert!(seen[0].starts_with("POST /api/cache/clear?pattern=. "), "{seen:?}");
}

#[test]
fn set_sends_what_was_given_and_nothing_else() {
    let line = ["set", "k", "1.50", "--ttl", "0", "--tag", "a"];
    let (ended, seen) = Canned::responding(&[(200, r#"{"success": true, "message": "ok"}"#)]).run(&line);
    ended.unwrap();
    assert!(seen[0].ends_with(r#"{"key":"k","value":1.50,"ttl":0,"metadata":{"tags":["a"]}}"#), "{seen:?}");
}

#[test]
fn a_refusal_ends_with_1_and_says_what_is_wrong() {
    let body = r#"{"detail": [{"loc": ["body", "ttl"], "msg": "too large"}], "code": "validation"}"#;
    let (ended, _) = Canned::responding(&[(422, body)]).run(&["set", "k", "1"]);
    assert_eq!(ended.as_ref().unwrap_err().code(), 1);
    assert_eq!(message(ended), "body.ttl: too large (HTTP 422, validation) [request r1]");
}

#[test]
fn an_unreachable_router_is_reported() {
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let text = message(run_at(&format!("http://127.0.0.1:{port}"), &["stats"]));
    assert!(text.contains("is a router running? --url or RINGHOLD_URL"), "{text}");
}

#[test]
fn a_connection_that_closes_without_a_response_suggests_tls() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = thread::spawn(move || read_request(&listener.accept().unwrap().0));
    let text = message(run_at(&url, &["stats"]));
    server.join().unwrap();
    assert!(text.contains("https://") && !text.contains("write"), "{text}");
}

#[test]
fn all_keys_are_listed_by_following_the_cursor() {
    let pages = [
        (200, r#"{"keys": [{"key": "a"}], "next_cursor": "c/1", "total_keys": 2}"#),
        (200, r#"{"keys": [{"key": "b"}], "next_cursor": null, "total_keys": null}"#),
    ];
    let (ended, seen) = Canned::responding(&pages).run(&["keys", "*", "--all"]);
    ended.unwrap();
    assert!(seen[0].starts_with("GET /api/cache/keys?pattern=%2A&limit=1000&cursor=&include_total=false "), "{seen:?}");
    assert!(
        seen[1].starts_with("GET /api/cache/keys?pattern=%2A&limit=1000&cursor=c%2F1&include_total=false "),
        "{seen:?}"
    );
}

#[test]
fn an_export_gets_its_name_only_when_it_is_complete() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("out.ndjson");
    let name = path.to_str().unwrap();
    let whole = "{\"key\":\"a\", \"value\": 1}\n{\"coverage\": \"3/3\"}\n";

    let (ended, _) = Canned::responding(&[(200, "{\"key\":\"a\", \"value\": 1}\n<cut>")]).run(&["export", name]);
    assert_eq!(ended.unwrap_err().code(), 1);
    assert!(!path.exists());

    let (ended, seen) = Canned::responding(&[(200, whole)]).run(&["export", name, "-p", "a*"]);
    ended.unwrap();
    assert!(seen[0].starts_with("GET /api/cache/export?format=ndjson&pattern=a%2A "), "{seen:?}");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), whole);
}

#[test]
fn an_export_may_begin_with_the_spaces_of_a_slow_search() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("out.ndjson");
    let whole = "  {\"key\":\"a\", \"value\": 1}\n{\"coverage\": \"3/3\"}\n";
    Canned::responding(&[(200, whole)]).run(&["export", path.to_str().unwrap()]).0.unwrap();
    assert_eq!(std::fs::read_to_string(&path).unwrap().trim_start(), whole.trim_start());
}

#[test]
fn an_import_streams_the_file_and_reports_what_failed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("in.ndjson");
    std::fs::write(&path, "{\"key\": \"a\", \"value\": 1}\n").unwrap();
    let response = (200, r#"{"success": true, "imported_count": 0, "failed_count": 1}"#);
    let (ended, seen) =
        Canned::responding(&[response]).run(&["import", path.to_str().unwrap(), "--on-conflict", "skip"]);
    assert!(message(ended).contains("1 items could not be imported"));
    assert!(seen[0].starts_with("POST /api/cache/import?on_conflict=skip&on_full=refuse "), "{seen:?}");
    assert!(seen[0].contains("application/x-ndjson") && seen[0].contains("{\"key\": \"a\", \"value\": 1}"), "{seen:?}");
}

#[test]
fn a_router_that_stays_silent_is_given_up() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("in.ndjson");
    std::fs::write(&path, "{}").unwrap();
    let path = path.to_str().unwrap();
    for line in [&["get", "a"][..], &["export", "-"], &["import", path]] {
        let text = message(run_at(&url, &[line, &["--timeout", "1"]].concat()));
        assert!(text.contains("did not answer in time"), "{line:?}: {text}");
    }
}

#[test]
fn a_missing_file_is_named() {
    let text = message(run_at("http://127.0.0.1:9", &["import", "/nowhere/at/all"]));
    assert!(text.contains("/nowhere/at/all"), "{text}");
}

#[test]
fn the_configuration_is_patched_and_shown() {
    let response = (200, r#"{"success": true, "config": {"backend": "memory", "max_items": 5}}"#);
    let (ended, seen) = Canned::responding(&[response]).run(&["config", "set", "max_items=5"]);
    ended.unwrap();
    assert!(seen[0].starts_with("PATCH /api/cache/config ") && seen[0].ends_with(r#"{"max_items":5}"#), "{seen:?}");

    let (ended, _) = Canned::responding(&[response]).run(&["config", "get", "max_item"]);
    assert_eq!(ended.unwrap_err().code(), 2);
}

#[test]
fn every_other_command_asks_its_endpoint() {
    let list = r#"{"success": true, "found": true, "statistics": {}, "capacity": {}, "nodes": [], "namespaces": [],
        "keys": [], "config": {}, "entries": []}"#;
    for (line, request) in [
        (&["stats"][..], "GET /api/cache/stats "),
        (&["analytics", "hot-keys", "--limit", "5"], "GET /api/cache/analytics/hot-keys?limit=5 "),
        (&["analytics", "memory", "--pattern", "a"], "GET /api/cache/analytics/memory?pattern=a "),
        (&["analytics", "ttl"], "GET /api/cache/analytics/ttl "),
        (&["keys", "--offset", "5"], "GET /api/cache/keys?limit=100&offset=5 "),
        (&["clear", "--all", "-b", "file"], "POST /api/cache/clear?backend=file "),
        (&["clear", "--all"], "POST /api/cache/clear "),
        (&["clear", "t:*"], "POST /api/cache/clear?pattern=t%3A%2A "),
        (&["invalidate", "--tag", "a"], "POST /api/cache/invalidate "),
        (&["delete", "a"], "DELETE /api/cache/delete/a "),
        (&["cluster", "nodes"], "GET /api/cluster "),
        (&["config", "get"], "GET /api/cache/config "),
        (&["cluster", "namespaces"], "GET /api/namespaces?include_activity=true "),
        (&["cluster", "namespaces", "--remove", "shop"], "DELETE /api/namespaces/shop "),
        (&["audit", "--limit", "5"], "GET /api/audit?limit=5 "),
    ] {
        let (ended, seen) = Canned::responding(&[(200, list)]).run(line);
        ended.unwrap_or_else(|failure| panic!("{line:?}: {failure:?}"));
        assert!(seen[0].starts_with(request), "{line:?}: {seen:?}");
    }
}

#[test]
fn what_was_not_there_ends_with_3() {
    let (none, one) =
        (r#"{"found": false, "deleted_count": 0, "replayed_count": 0}"#, r#"{"found": true, "message": "x"}"#);
    let (ended, seen) = Canned::responding(&[(200, none), (200, one)]).run(&["delete", "nobody", "somebody"]);
    assert_eq!((ended.as_ref().unwrap_err().code(), seen.len()), (3, 2), "the others are removed");
    assert_eq!(message(ended), "\"nobody\" is not in the cache");
    for line in [
        &["write-behind", "drop", "nobody"][..],
        &["write-behind", "replay", "nobody"],
        &["cluster", "namespaces", "--remove", "nobody"],
    ] {
        let (ended, _) = Canned::responding(&[(200, none)]).run(line);
        assert_eq!(ended.unwrap_err().code(), 3, "{line:?}");
    }
    Canned::responding(&[(200, none)]).run(&["write-behind", "replay"]).0.unwrap();
}

#[test]
fn every_operator_command_asks_its_endpoint() {
    use super::cluster::samples::{PLAN, STATUS};
    let safe = r#"{"node": 3, "safe": true, "reasons": [], "primary_ranges": 3, "single_copy_writes": 1,
        "ranges_that_would_lose_last_copy": 0, "ranges_below_min_in_sync": 0}"#;
    for (line, response, request, body) in [
        (&["cluster", "status"][..], STATUS, "GET /api/cluster ", ""),
        (&["cluster", "plan"], PLAN, "POST /api/cluster/plan ", "{}"),
        (&["cluster", "plan", "--drain", "3"], PLAN, "POST /api/cluster/plan ", r#"{"drain":[3]}"#),
        (&["cluster", "pause"], PLAN, "POST /api/cluster/pause ", ""),
        (&["cluster", "resume"], PLAN, "POST /api/cluster/resume ", ""),
        (&["cluster", "cancel"], PLAN, "POST /api/cluster/cancel ", ""),
        (&["cluster", "drain", "3"], PLAN, "POST /api/cluster/nodes/3/drain ", r#"{"cancel":false}"#),
        (&["cluster", "drain", "3", "--cancel"], PLAN, "POST /api/cluster/nodes/3/drain ", r#"{"cancel":true}"#),
        (&["cluster", "remove", "3", "--force"], PLAN, "POST /api/cluster/nodes/3/remove ", r#"{"force":true}"#),
        (&["cluster", "weight", "3", "200"], PLAN, "PATCH /api/cluster/nodes/3 ", r#"{"weight":200}"#),
        (&["cluster", "weight", "3", "default"], PLAN, "PATCH /api/cluster/nodes/3 ", r#"{"weight":null}"#),
        (&["cluster", "safe-to-stop", "3"], safe, "GET /api/cluster/nodes/3/safe-to-stop ", ""),
    ] {
        for output in ["table", "json"] {
            let (ended, seen) = Canned::responding(&[(200, response)]).run(&[line, &["-o", output]].concat());
            ended.unwrap_or_else(|failure| panic!("{line:?}: {failure:?}"));
            assert!(seen[0].starts_with(request) && seen[0].ends_with(body), "{line:?}: {seen:?}");
        }
    }
}

#[test]
fn a_node_that_should_not_be_stopped_ends_with_1_and_the_reasons() {
    let unsafe_ = r#"{"node": 2, "safe": false, "reasons": ["a", "b"], "primary_ranges": 3, "single_copy_writes": null,
        "ranges_that_would_lose_last_copy": 0, "ranges_below_min_in_sync": 0}"#;
    let (ended, _) = Canned::responding(&[(200, unsafe_)]).run(&["cluster", "safe-to-stop", "2"]);
    assert_eq!(ended.as_ref().unwrap_err().code(), 1);
    assert_eq!(message(ended), "node 2 should not be stopped now:\n  a\n  b");
    let unknown = r#"{"detail": "The cluster has no node 2", "code": "unknown_node"}"#;
    let (ended, _) = Canned::responding(&[(404, unknown)]).run(&["cluster", "safe-to-stop", "2"]);
    assert_eq!(ended.unwrap_err().code(), 3);
}

#[test]
fn a_drain_is_waited_for_until_the_node_holds_nothing() {
    use super::cluster::samples::{PLAN, STATUS};
    let empty = STATUS.replace(r#""pending_ranges": 1, "ranges": 7"#, r#""pending_ranges": 0, "ranges": 0"#);
    let responses = [(200, PLAN), (200, STATUS), (503, "{}"), (200, empty.as_str())];
    let (ended, seen) = Canned::responding(&responses).run(&["cluster", "drain", "2", "--wait"]);
    ended.unwrap();
    assert!(seen[1..].iter().all(|request| request.starts_with("GET /api/cluster ")) && seen.len() == 4, "{seen:?}");
    let cancelled = STATUS.replace(r#""membership": "leaving""#, r#""membership": "active""#);
    let (ended, _) = Canned::responding(&[(200, PLAN), (200, &cancelled)]).run(&["cluster", "drain", "2", "--wait"]);
    assert!(message(ended).contains("was cancelled"));
}

#[test]
fn a_drain_is_not_waited_for_while_moves_are_paused() {
    use super::cluster::samples::{PLAN, STATUS};
    let paused = STATUS.replace(r#""moves_paused": false"#, r#""moves_paused": true"#);
    let (ended, _) = Canned::responding(&[(200, PLAN), (200, &paused)]).run(&["cluster", "drain", "2", "--wait"]);
    assert!(message(ended).contains("moves are paused"));
}

#[test]
fn a_watched_cluster_is_shown_until_the_router_is_gone_for_a_while() {
    use super::cluster::samples::STATUS;
    let responses = [(200, STATUS), (503, "{}"), (200, STATUS)];
    let (ended, seen) = Canned::responding(&responses).run(&["cluster", "status", "--watch", "--every", "0.1"]);
    assert!(message(ended).contains("is a router running?"));
    assert_eq!(seen.len(), 3);
}

#[test]
fn a_removal_with_progress_succeeds_only_if_its_last_lines_say_so() {
    let run = |end: &str| {
        let body = format!("{{\"ranges\":1,\"ranges_total\":4,\"deleted_count\":2}}\n{end}");
        let (ended, seen) = Canned::responding(&[(200, &body)]).run(&["clear", "*:a"]);
        assert!(seen[0].contains(super::walk::PROGRESS), "{seen:?}");
        ended
    };
    run("{\"status\":200}\n{\"success\":true,\"deleted_count\":7}\n").unwrap();
    assert!(message(run("{\"status\":503}\n{\"detail\":\"No node responded\"}\n")).contains("No node responded"));
    assert!(message(run("{\"status\":200}\n")).contains("broke off"));
}

#[test]
fn an_api_key_is_found_by_its_name_unless_that_is_ambiguous() {
    let keys = r#"{"keys": [{"id": "a1", "name": "shop"}, {"id": "b1", "name": "job"}, {"id": "b2", "name": "job"}]}"#;
    for (command, request) in [("revoke", "DELETE /api/keys/a1 "), ("rotate", "POST /api/keys/a1/rotate ")] {
        let (ended, seen) = Canned::responding(&[(200, keys), (200, HIT)]).run(&["apikeys", command, "shop"]);
        assert!(ended.is_ok() && seen[1].starts_with(request), "{seen:?}");
    }
    let revoke = |name| Canned::responding(&[(200, keys)]).run(&["apikeys", "revoke", name]).0;
    assert!(message(revoke("job")).ends_with("b1, b2"));
    assert_eq!(revoke("blog").unwrap_err().code(), 3);
}

#[test]
fn bench_retries_shed_requests_but_no_other_failure() {
    let at_router = r#"{"detail": "This namespace sends more requests than the router can serve; try again shortly"}"#;
    let at_node =
        r#"{"failed_count": 1, "results": [{"error": {"detail": "The node that owns the key is overloaded"}}]}"#;
    let server =
        Canned::responding(&[(503, at_router), (200, at_node), (503, r#"{"detail": "no leader"}"#), (200, "{}")]);
    let text = message(run_at(&server.url, &["-n", "shop", "bench", "--keys", "1"]));
    assert!(text.contains("no leader"), "{text}");
}
