//! Tests the configuration document, its history, inheritance and conditional changes.

mod commands;
mod conditions;
mod defaults;
mod documents;
mod failures;
mod fields;
mod inheritance;

use ringhold_harness::{
    client::{Api, Response},
    cluster::{Cluster, Options},
};
use serde_json::{Value, json};

async fn one_node() -> Cluster {
    Cluster::start_with(Options { nodes: 1, ..Options::default() }).await
}

/// Returns a document that sets these fields for a namespace in memory.
fn in_memory(namespace: &str, fields: &str) -> String {
    format!("namespaces:\n  {namespace}:\n    backends:\n      memory: {{{fields}}}\n")
}

async fn apply(api: &Api, document: &str) -> Response {
    api.post("/api/config/apply", &json!({"document": document})).await
}

async fn export(api: &Api) -> String {
    api.get("/api/config").await.ok()["document"].as_str().expect("a text").to_owned()
}

async fn revisions(api: &Api) -> Vec<Value> {
    api.get("/api/config/history?limit=1000").await.ok()["revisions"].as_array().expect("a list").clone()
}

async fn config(api: &Api, namespace: &str) -> Value {
    api.in_namespace(namespace).get("/api/cache/config").await.ok()["config"].take()
}
