//! `ringhold set --raw` and `ringhold get --raw`.

use std::{
    fs::{self, File},
    process::{Output, Stdio},
};

use ringhold_harness::process::command;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{OCTET_STREAM, Store, noise};

#[tokio::test]
async fn the_command_line_stores_and_reads_bytes() {
    let (store, folder, value) = (Store::shared(), TempDir::new().expect("a folder"), noise(300_000));
    let file = folder.path().join("logo.png");
    fs::write(&file, &value).expect("it is written");
    let run = |line: &str, code: i32| {
        let words: Vec<&str> = ["-n", &store.namespace].into_iter().chain(line.split(' ')).collect();
        let input = Stdio::from(File::open(&file).expect("it opens"));
        let output = command(folder.path(), &words).env("RINGHOLD_URL", store.api.base()).stdin(input).output();
        let Output { status, stdout, stderr } = output.expect("the binary starts");
        assert_eq!(status.code(), Some(code), "{line}: {}", String::from_utf8_lossy(&stderr));
        stdout
    };

    assert_eq!(run("get a/b?c --raw", 3), b"");
    let stored = run("-o json set a/b?c --raw --file logo.png --content-type image/png --ttl 10m --tag x --tag y&z", 0);
    let stored: Value = serde_json::from_slice(&stored).expect("JSON");
    assert!(run("get a/b?c --raw", 0) == value);
    let item = store.json().get("/api/cache/get/a/b%3Fc").await.ok()["cache_item"].clone();
    assert_eq!(item["metadata"], json!({"content_type": "image/png", "tags": ["x", "y&z"]}));
    assert!(matches!(item["ttl"].as_u64(), Some(1..=600)) && item["version"] == stored["version"], "{stored}");

    run("set a/b?c other --raw --if-absent", 1);
    run("set a/b?c other --raw --if-version 1-1", 1);
    run(&format!("set a/b?c 1.50 --raw --if-version {}", stored["version"].as_str().expect("a version")), 0);
    assert_eq!(run("get a/b?c --raw", 0), b"1.50");
    run("set piped - --raw", 0);
    assert!(store.read("piped").await == (OCTET_STREAM.to_owned(), value));
    run("set .. v --raw", 2);
}
