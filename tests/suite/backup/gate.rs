//! A proxy in front of a router that holds one request back, so that a test can act in the middle of a command.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use axum::{
    body::{Body, to_bytes},
    extract::Request,
    response::Response,
};
use ringhold_harness::{
    client::{Api, builder},
    wait::TIMEOUT,
};
use serde_json::{Map, Value};
use tokio::{net::TcpListener, task::JoinSet};
use tokio_util::sync::CancellationToken;

/// A rule that selects the requests to hold, and says how they are released.
#[derive(Clone, Copy)]
pub(super) struct Hold {
    pub(super) path: &'static str,
    /// The first and last request to hold, counted from 1 among the requests with this path.
    pub(super) numbers: (usize, usize),
    pub(super) then: Then,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Then {
    Forward,
    /// Forwards the request and drops the last lines of its response.
    CutResponse,
    /// Forwards an export request, and removes from the response the fields that the first release (`1168c6a`) does not
    /// write.
    AsFirstRelease,
    /// Responds with 429 to simulate a rate limit. Waiting for a real limit's window would make the test take a minute.
    RateLimit,
}

pub(super) struct Gate {
    pub(super) url: String,
    reached: CancellationToken,
    opened: CancellationToken,
    _server: JoinSet<std::io::Result<()>>,
}

impl Gate {
    pub(super) async fn start(api: &Api, hold: Hold) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let (reached, opened) = (CancellationToken::new(), CancellationToken::new());
        let (base, seen) = (api.base().to_owned(), Arc::new(AtomicUsize::new(0)));
        let (http, tokens) = (builder().build().expect("a client"), (reached.clone(), opened.clone()));
        let forward = move |request: Request| async move {
            let (head, body) = request.into_parts();
            let body = to_bytes(body, usize::MAX).await.expect("the client sends its body");
            let is_held = head.uri.path() == hold.path
                && (hold.numbers.0..=hold.numbers.1).contains(&(seen.fetch_add(1, SeqCst) + 1));
            if is_held {
                tokens.0.cancel();
                tokens.1.cancelled().await;
            }
            if is_held && hold.then == Then::RateLimit {
                let response = Response::builder().status(429).header("Retry-After", "1");
                return response.body(Body::from(r#"{"code": "rate_limited"}"#)).expect("a valid response");
            }
            let request = http.request(head.method, format!("{base}{}", head.uri)).headers(head.headers).body(body);
            let response = request.send().await.expect("the router responds");
            let (status, mut body) = (response.status(), response.bytes().await.unwrap_or_default());
            if is_held && hold.then == Then::CutResponse {
                body.truncate(body.len() - 2_000);
            }
            if is_held && hold.then == Then::AsFirstRelease {
                body = as_first_release(&body).into();
            }
            Response::builder().status(status).body(Body::from(body)).expect("a valid response")
        };
        let mut server = JoinSet::new();
        server.spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());
        Self { url, reached, opened, _server: server }
    }

    pub(super) async fn reached(&self) {
        tokio::time::timeout(TIMEOUT, self.reached.cancelled()).await.expect("the request arrives");
    }

    pub(super) fn open(&self) {
        self.opened.cancel();
    }
}

fn as_first_release(export: &[u8]) -> String {
    let lines = serde_json::Deserializer::from_slice(export).into_iter::<Map<String, Value>>();
    let older = lines.map(|line| {
        let mut line = line.expect("an export");
        if line.contains_key("key") {
            line.retain(|name, _| name != "exported_at" && name != "ttl_ms");
        }
        Value::Object(line).to_string() + "\n"
    });
    older.collect()
}
