//! Tests values as plain HTTP resources, at `/api/cache/raw`.

mod access;
mod build_cache;
mod command_line;
mod limits;
mod resources;
mod same_item;

use reqwest::{Method, RequestBuilder};
use ringhold_harness::client::{Api, Response};

use crate::shared;

/// The raw route of one namespace.
pub(crate) struct Store {
    api: Api,
    namespace: String,
}

impl Store {
    pub(crate) fn new(api: Api, namespace: &str) -> Self {
        Self { api, namespace: namespace.to_owned() }
    }

    /// Returns a new namespace of the shared cluster.
    fn shared() -> Self {
        Self::new(shared::calm().api(), &shared::namespace())
    }

    /// Returns a client for the other routes of the same namespace.
    fn json(&self) -> Api {
        self.api.in_namespace(&self.namespace)
    }

    /// Returns the path of a key, which may be followed by a query string.
    fn path(&self, key: &str) -> String {
        format!("/api/cache/raw/{}/{key}", self.namespace)
    }

    fn request(&self, method: Method, key: &str) -> RequestBuilder {
        self.api.request(method, &self.path(key))
    }

    /// Sends a request with these headers and this body.
    pub(crate) async fn call(&self, method: Method, key: &str, headers: &[(&str, &str)], body: &[u8]) -> Response {
        let request =
            headers.iter().fold(self.request(method, key), |request, (name, value)| request.header(*name, *value));
        self.api.send(request.body(body.to_vec())).await
    }

    async fn get(&self, key: &str) -> Response {
        self.call(Method::GET, key, &[], b"").await
    }

    /// Stores a value, and returns its entity tag.
    pub(crate) async fn put(&self, key: &str, content_type: Option<&str>, value: &[u8]) -> String {
        let headers = content_type.map(|content_type| ("Content-Type", content_type));
        let response = self.call(Method::PUT, key, headers.as_slice(), value).await;
        assert_eq!(response.status, 204, "{}", response.text);
        response.header("etag").expect("an entity tag").to_owned()
    }

    /// Returns the type and the bytes of a value that must exist.
    async fn read(&self, key: &str) -> (String, Vec<u8>) {
        let response = self.request(Method::GET, key).send().await.expect("the router responds");
        assert_eq!(response.status(), 200, "{key}");
        let content_type = response.headers()["content-type"].to_str().expect("text").to_owned();
        (content_type, response.bytes().await.expect("the whole body").into())
    }
}

const OCTET_STREAM: &str = "application/octet-stream";

/// Returns bytes that are not UTF-8, and in which a shifted or repeated part would show.
fn noise(length: usize) -> Vec<u8> {
    (0..length).map(|at| if at == 0 { 0xff } else { (at % 251 + at / 1_000) as u8 }).collect()
}
