//! Background traffic for tests that change the cluster.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

use ringhold_harness::{client::Api, wait};
use serde_json::json;
use tokio::task::JoinSet;

/// Clients that continuously write and read their own keys, and record every failure.
pub(super) struct Traffic {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicUsize>,
    tasks: JoinSet<Vec<String>>,
}

impl Traffic {
    pub(super) fn start(api: &Api) -> Self {
        let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let mut tasks = JoinSet::new();
        for client in 0..4 {
            tasks.spawn(keep_going(api.clone(), client, stop.clone(), done.clone()));
        }
        Self { stop, done, tasks }
    }

    /// Waits until `more` further requests have completed.
    pub(super) async fn progress(&self, more: usize) {
        let wanted = self.done.load(Relaxed) + more;
        wait::until("traffic", async || (self.done.load(Relaxed) >= wanted).then_some(())).await;
    }

    /// Stops the clients and returns their failures.
    pub(super) async fn end(mut self) -> Vec<String> {
        self.stop.store(true, Relaxed);
        let mut faults = Vec::new();
        while let Some(ended) = self.tasks.join_next().await {
            faults.extend(ended.expect("a client ends by itself"));
        }
        faults
    }
}

async fn keep_going(api: Api, client: usize, stop: Arc<AtomicBool>, done: Arc<AtomicUsize>) -> Vec<String> {
    let mut faults = Vec::new();
    let mut n = 0;
    while !stop.load(Relaxed) {
        let key = format!("traffic-{client}-{}", n % 50);
        let response = api.post("/api/cache/set", &json!({"key": key, "value": n})).await;
        if response.status != 200 {
            faults.push(format!("set {key}: {} {}", response.status, response.text));
        }
        let response = api.get(&format!("/api/cache/get/{key}")).await;
        if response.status != 200 {
            faults.push(format!("get {key}: {} {}", response.status, response.text));
        } else if faults.is_empty() && response.json()["cache_item"]["value"] != n {
            faults.push(format!("get {key} after {n}: {}", response.text));
        }
        n += 1;
        done.fetch_add(1, Relaxed);
    }
    faults
}
