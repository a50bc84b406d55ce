//! `ringhold backup`, `ringhold restore` and `ringhold dev --persist`, run as the real binary. `kinds::backup` covers
//! every kind of item.

mod access;
mod commands;
mod configs;
mod encryption;
mod faults;
mod full_disk;
mod gate;
mod persist;
mod refusals;
mod unreadable;
mod whole;

use std::path::PathBuf;

use ringhold_harness::{client::Api, cluster::Options, machine::fast_folder, process::Process, wait};
use ringhold_model::config::Backend;
use ringhold_node::backend::Settings;
use serde_json::{Value, json};
use tempfile::TempDir;

/// An operator's shell: a working folder and an API key.
pub(crate) struct Shell {
    folder: TempDir,
    api_key: String,
}

impl Shell {
    pub(crate) fn new() -> Self {
        Self { folder: fast_folder(), api_key: String::new() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Starts `ringhold` with the words of `line`, against the router at `url`.
    pub(crate) fn start(&self, url: &str, line: &str) -> Process {
        let (name, words) = (format!("run-{}", rand::random::<u32>()), line.split_whitespace().collect::<Vec<_>>());
        let environment = [("RINGHOLD_URL", url), ("CACHE_API_KEY", &self.api_key)];
        Process::start_with(&name, self.folder.path(), &words, &environment)
    }

    /// Runs a command that must exit with `code`, and returns its output.
    pub(crate) async fn run(&self, api: &Api, line: &str, code: i32) -> String {
        finish(self.start(api.base(), line), code).await
    }
}

pub(crate) async fn finish(mut process: Process, code: i32) -> String {
    wait::until("the command to end", || std::future::ready((!process.is_running()).then_some(()))).await;
    let said = process.printed() + &process.logged();
    assert_eq!(process.wait().code(), Some(code), "{said}");
    said
}

#[track_caller]
pub(crate) fn assert_says(said: &str, parts: &[&str]) {
    for part in parts {
        assert!(said.contains(part), "{part:?} is not in:\n{said}");
    }
}

/// Returns the options for a cluster with the `file` backend, which is also its write-through store.
fn with_files(nodes: usize) -> Options {
    let backends = Settings { file: Some("files".into()), write_store: Backend::File, ..Settings::default() };
    Options { nodes, backends, ..Options::for_faults() }
}

fn one_node() -> Options {
    Options { nodes: 1, ..Options::default() }
}

/// Stores the items `k0`, `k1` and so on, each with its number as its value.
pub(crate) async fn fill(api: &Api, count: usize) {
    let items: Vec<Value> = (0..count).map(|number| json!({"key": format!("k{number}"), "value": number})).collect();
    assert_eq!(api.post("/api/cache/import", &json!(items)).await.ok()["successful_count"], count);
}

/// Checks that the namespace holds exactly the items of [`fill`].
async fn assert_filled(api: &Api, count: usize) {
    let export = api.get("/api/cache/export?backend=memory").await.ok();
    assert_eq!((&export["total_items"], &export["complete"]), (&json!(count), &json!(true)));
    (0..count).for_each(|number| assert_eq!(export["data"][format!("k{number}")]["value"], number));
}

async fn set_quota(api: &Api, namespace: &str, quota: Value) {
    let request = api.request(reqwest::Method::PUT, &format!("/api/namespaces/{namespace}/quota"));
    api.send(request.json(&quota)).await.ok();
}
