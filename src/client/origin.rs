//! Tells the responses of Ringhold from foreign ones, such as a gateway's sign-in page or a proxy's error page.
//!
//! The evidence is in the body wherever possible, because proxies add, replace and hide headers.

use reqwest::{
    Method, RequestBuilder, Response,
    header::{CONTENT_TYPE, HeaderMap},
};
use serde_json::Value;

use super::{Client, Path, unverified::Unverified};
use crate::failure::Failure;

/// The media type of most responses.
pub(crate) const JSON: &str = "application/json";
/// The media type for one JSON value per line.
pub(crate) const NDJSON: &str = "application/x-ndjson";

/// The reason why a request has no successful response from a router.
#[derive(Debug)]
pub(crate) enum SendError {
    /// No response has arrived.
    Transport(Failure),
    /// The response is an error, or foreign.
    Rejected(Unverified),
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Transport(failure) => failure,
            SendError::Rejected(response) => response.failure(),
        }
    }
}

impl Client {
    /// Sends a request, and returns the response if it is successful, comes from a router, and has none but these media
    /// types.
    pub(crate) async fn open(&self, request: RequestBuilder, media_types: &[&str]) -> Result<Response, SendError> {
        let response = self.send(request).await.map_err(SendError::Transport)?;
        let media_type = response.headers().get(CONTENT_TYPE).map(|value| value.to_str().unwrap_or_default());
        let is_expected = media_type.is_none_or(|given| media_types.iter().any(|known| given.starts_with(known)));
        if response.status().is_success() && is_expected {
            let has_headers = has_request_id(response.headers()) && media_type.is_some();
            if has_headers || self.reaches_router().await.map_err(SendError::Transport)? {
                return Ok(response);
            }
        }
        Err(SendError::Rejected(Unverified::read(response, self.timeout).await))
    }

    /// Sends a request, and returns any response, whoever has sent it.
    pub(crate) async fn send(&self, request: RequestBuilder) -> Result<Response, Failure> {
        request.send().await.map_err(|error| self.explain(&error))
    }

    /// Returns whether requests reach a router, for a response that lacks a router's headers. It asks only once.
    pub(crate) async fn reaches_router(&self) -> Result<bool, Failure> {
        let ask = async || {
            let response =
                self.send(self.request(Method::GET, &Path::new("/api/whoami")).timeout(self.timeout)).await?;
            let response = Unverified::read(response, self.timeout).await;
            let body: Value = serde_json::from_str(response.body()).unwrap_or_default();
            match response.status.is_server_error() && !response.is_from_router() {
                true => Err(response.failure()),
                false => Ok(body["is_authentication_on"].is_boolean() || response.is_from_router()),
            }
        };
        self.reaches_router.get_or_try_init(ask).await.copied()
    }
}

/// Returns whether a response has the header that a router adds to each. Many other servers send it too.
pub(crate) fn has_request_id(headers: &HeaderMap) -> bool {
    headers.contains_key("x-request-id")
}

/// Returns whether a body has the health checks of a router or node, as those of `/health` and `/readyz?verbose` do.
pub(crate) fn has_health_checks(body: &str) -> bool {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let first = &body.get("checks").unwrap_or(&body)[0];
    first["name"].is_string() && first["ok"].is_boolean() && first["detail"].is_string()
}
