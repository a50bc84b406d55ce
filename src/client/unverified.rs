//! Explains a response that is not a router's success: a router's error, or whatever a proxy has sent in its place.

use std::{fmt, time::Duration};

use reqwest::{
    Response, StatusCode,
    header::{LOCATION, RETRY_AFTER},
};

use super::explain::http_error;
use crate::{failure::Failure, fields::Fields, output::escaped};

/// The maximum number of characters shown of a body that does not come from a router.
const FOREIGN_CHARS_MAX: usize = 200;

/// A response that has been read to its end, and may come from any server.
#[derive(Debug)]
pub(crate) struct Unverified {
    pub(crate) status: StatusCode,
    pub(super) retry_after_s: Option<u64>,
    /// The target of a redirect, without its login and query, which may hold secrets.
    location: Option<String>,
    body: String,
}

impl Unverified {
    /// Reads a response. A body that does not arrive within `timeout` counts as empty.
    pub(crate) async fn read(response: Response, timeout: Duration) -> Self {
        let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        let retry_after_s = header(RETRY_AFTER).and_then(|seconds| seconds.parse().ok());
        let location = header(LOCATION).and_then(|location| response.url().join(location).ok());
        let location = location.map(|url| format!("{}{}", url.origin().ascii_serialization(), url.path()));
        let status = response.status();
        let body = tokio::time::timeout(timeout, response.text()).await;
        Self { status, retry_after_s, location, body: body.ok().and_then(Result::ok).unwrap_or_default() }
    }

    pub(crate) fn body(&self) -> &str {
        &self.body
    }

    /// Returns whether the body is a router's error. Other frameworks have some of its fields too.
    pub(crate) fn is_from_router(&self) -> bool {
        let fields: Fields<'_> = serde_json::from_str(&self.body).unwrap_or_default();
        ["detail", "code", "request_id"].iter().all(|name| fields.get(name).is_some())
    }

    /// Explains the response to the user.
    pub(crate) fn failure(&self) -> Failure {
        match &self.location {
            _ if self.is_from_router() => http_error(self.status, &self.body),
            Some(location) if self.status.is_redirection() => redirect(self.status, location),
            _ => foreign(self.status, &self.body),
        }
    }
}

/// The error for a response that does not come from Ringhold.
#[derive(Debug)]
struct Foreign(String);

impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Foreign {}

impl Failure {
    /// Returns whether a proxy or another server has responded in place of the router. Repeating the command is then of no
    /// use until that server is changed.
    pub(crate) fn is_foreign(&self) -> bool {
        matches!(self, Self::Failed(error) if error.is::<Foreign>())
    }
}

fn redirect(status: StatusCode, target: &str) -> Failure {
    let message = format!(
        "a proxy redirected the request to {target} (HTTP {status}). Redirects are not followed, so that the API key goes to no other \
         server. If that is a sign-in page, exempt the API from it; if the routers have moved there, use that address"
    );
    Failure::Failed(Foreign(message).into())
}

/// Explains a response that does not come from Ringhold.
pub(crate) fn foreign(status: StatusCode, body: &str) -> Failure {
    const REFUSED: &str = "a proxy in front of the router refused the request";
    let (what, advice) = match status.as_u16() {
        401 | 407 => (REFUSED, "it asks for credentials of its own, which the URL can hold as user:password@host"),
        403 => (REFUSED, "its access rules must allow this client and this path"),
        413 => (REFUSED, "raise its limit on the size of a request, which is client_max_body_size in nginx"),
        429 => (REFUSED, "its rate limit is too low for this command"),
        // A router's HTTP server sends these without a body.
        400 | 414 | 431 => ("a proxy or the router could not read the request", "its URL or headers may be too long"),
        502..=504 => (
            "a proxy got no response from a router",
            "the request's outcome is unknown, and the proxy's log says whether its routers are down or too slow",
        ),
        _ => (
            "the response does not come from Ringhold, but from a proxy or another server",
            "check that the URL leads to a router, and that a proxy passes this request on and leaves the response unchanged",
        ),
    };
    Failure::Failed(Foreign(format!("{what} (HTTP {status}{}); {advice}", excerpt(body))).into())
}

/// Returns the start of a body as a clause of an error message. Of an HTML page, it takes only the title.
fn excerpt(body: &str) -> String {
    let title = || body.split_once("<title>")?.1.split_once("</title>").map(|(title, _)| title);
    let text = if body.trim_start().starts_with('<') { title().unwrap_or_default() } else { body };
    let shown: String = text.trim().chars().take(FOREIGN_CHARS_MAX).collect();
    if shown.is_empty() { shown } else { format!(", saying: {}", escaped(&shown)) }
}
