//! A proxy that lets `testcontainers` work with older container engines. The library prefixes every path with the
//! newest API version, which older engines reject. The proxy strips the prefix, so that the engine uses its own
//! version.

use std::{path::PathBuf, sync::OnceLock, thread};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::State,
    http::{HeaderMap, Method, Response, StatusCode, Uri},
    response::IntoResponse,
};
use reqwest::Client;
use ringhold_harness::client;

/// Starts the proxy and returns its socket's path. The proxy runs until the process exits.
pub(crate) fn open(engine: PathBuf) -> PathBuf {
    static FOLDER: OnceLock<tempfile::TempDir> = OnceLock::new();
    // The temporary folder is private to its owner, because access to the engine's socket is privileged.
    let folder = FOLDER.get_or_init(|| tempfile::TempDir::new().expect("a temporary folder"));
    let socket = folder.path().join("engine.sock");
    let listener = std::os::unix::net::UnixListener::bind(&socket).expect("the socket can be made");
    listener.set_nonblocking(true).expect("the socket can be set");
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let client = client::builder().unix_socket(engine).build().expect("a client");
            let listener = tokio::net::UnixListener::from_std(listener).expect("the socket works here");
            axum::serve(listener, Router::new().fallback(forward).with_state(client)).await.expect("it is served");
        });
    });
    socket
}

async fn forward(
    State(engine): State<Client>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response<Body> {
    let path = without_version(uri.path_and_query().map_or("/", |path| path.as_str()));
    match engine.request(method, format!("http://engine{path}")).headers(headers).body(body).send().await {
        Ok(answer) => Response::<reqwest::Body>::from(answer).map(Body::new),
        Err(error) => {
            (StatusCode::BAD_GATEWAY, format!("the container engine does not answer: {error}")).into_response()
        }
    }
}

/// Strips the API version from a path: `/v1.53/containers/json` becomes `/containers/json`.
fn without_version(path: &str) -> &str {
    path.strip_prefix("/v1.").and_then(|rest| rest.find('/').map(|end| &rest[end..])).unwrap_or(path)
}
