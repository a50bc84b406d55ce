//! The REST client that the command-line commands use.
//!
//! Reading order: this file → `origin` → `response` → `unverified` → `explain` (error messages) → `retry` → `tls`.

mod explain;
mod origin;
mod response;
mod retry;
mod tls;
mod unverified;

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{
    Method, RequestBuilder, Response, StatusCode,
    header::{CONTENT_TYPE, HeaderValue},
};
use ringhold_router::Secret;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

pub(crate) use self::{
    explain::{http_error, reason, root_cause, without_password},
    origin::{JSON, NDJSON, SendError, has_health_checks, has_request_id},
    response::{ApiResponse, gap},
    retry::{AttemptError, Retrying},
    tls::{handshake_failure, health_client, http_client, local_settings},
    unverified::{Unverified, foreign},
};
use crate::{
    cli::{Global, Output},
    failure::Failure,
    output::{describe, print_line},
};

/// A client of one router's REST API.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    http: reqwest::Client,
    base: String,
    namespace: Option<String>,
    /// The API key header, marked as sensitive so that it never appears in debug output.
    api_key: Option<HeaderValue>,
    /// Whether requests reach a router, once that had to be asked. The clones of a client share it.
    reaches_router: Arc<OnceCell<bool>>,
    /// The timeout for a response.
    pub(crate) timeout: Duration,
    /// The format in which responses are printed.
    pub(crate) output: Output,
}

/// The characters to percent-encode in a path segment or query value: all but RFC 3986's unreserved ones.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

impl Client {
    /// Creates a client from the global options, without connecting yet.
    pub(crate) fn new(global: &Global) -> Result<Self, Failure> {
        let timeout = Duration::from_secs(global.timeout);
        let http = http_client(global, global.url.starts_with("https:"))?;
        // An empty `CACHE_API_KEY` is treated as unset.
        let api_key = global.api_key.as_ref().filter(|key| !key.0.is_empty()).map(header).transpose()?;
        let (base, namespace, output) = (global.url.clone(), global.namespace.clone(), global.output);
        Ok(Self { http, base, namespace, api_key, reaches_router: Arc::default(), timeout, output })
    }

    /// Returns the namespace that `--namespace` names.
    pub(crate) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Returns a client for `namespace`, whatever `--namespace` names.
    pub(crate) fn in_namespace(&self, namespace: &str) -> Self {
        Self { namespace: Some(namespace.to_owned()), ..self.clone() }
    }

    /// Returns a client that ignores `--namespace`.
    pub(crate) fn without_namespace(&self) -> Self {
        Self { namespace: None, ..self.clone() }
    }

    /// Creates a plain HTTP client for a router that runs in this process.
    pub(crate) fn of_own_router(address: SocketAddr, api_key: Secret) -> Result<Self, Failure> {
        Self::new(&Global {
            url: format!("http://{address}"),
            api_key: Some(api_key),
            ca_file: None,
            client_cert_file: None,
            namespace: None,
            output: Output::Table,
            timeout: 30,
            env_file: None,
        })
    }

    /// Prints a response: its raw JSON with `--output json`, and otherwise the result of `text`.
    pub(crate) fn show(
        &self,
        response: &ApiResponse,
        text: impl FnOnce() -> Result<String, Failure>,
    ) -> Result<(), Failure> {
        match self.output {
            Output::Json => print_line(response.text()),
            Output::Table => print_line(&text()?),
        }
    }

    /// Like [`Self::show`], but returns `failure`, if there is one, instead of printing the text. JSON output is
    /// printed in either case.
    pub(crate) fn show_or(
        &self,
        response: &ApiResponse,
        failure: Option<Failure>,
        text: impl FnOnce() -> Result<String, Failure>,
    ) -> Result<(), Failure> {
        let Some(failure) = failure else { return self.show(response, text) };
        if self.output == Output::Json {
            print_line(response.text())?;
        }
        Err(failure)
    }

    /// Prints all fields of a response except its envelope fields, such as `success`.
    pub(crate) fn show_all(&self, response: &ApiResponse) -> Result<(), Failure> {
        self.show(response, || {
            response.warn_if_incomplete();
            Ok(describe(&response.payload()))
        })
    }

    /// Calls the API and reads the whole response. An HTTP error status becomes a [`Failure`].
    pub(crate) async fn call(&self, method: Method, path: &Path) -> Result<ApiResponse, Failure> {
        self.send_and_read(self.request(method, path).timeout(self.timeout)).await
    }

    /// Like [`Self::call`], but returns `None` if the router is of a release that lacks the route.
    pub(crate) async fn call_if_known(&self, method: Method, path: &Path) -> Result<Option<ApiResponse>, Failure> {
        self.send_if_known(self.request(method, path)).await
    }

    /// Like [`Self::call_if_known`], for a request with a body.
    pub(crate) async fn send_if_known(&self, request: RequestBuilder) -> Result<Option<ApiResponse>, Failure> {
        match self.open(request.timeout(self.timeout), &[JSON]).await {
            Err(SendError::Rejected(error)) if error.status == StatusCode::NOT_FOUND && error.is_from_router() => {
                Ok(None)
            }
            opened => self.read(opened?).await.map(Some),
        }
    }

    /// Like [`Self::call`], with a JSON body.
    pub(crate) async fn call_with(&self, method: Method, path: &Path, body: String) -> Result<ApiResponse, Failure> {
        let request = self.request(method, path).header(CONTENT_TYPE, JSON).body(body);
        self.send_and_read(request.timeout(self.timeout)).await
    }

    /// Like [`Self::open`], but the timeout bounds only the wait for the start of the response.
    pub(crate) async fn open_stream(&self, request: RequestBuilder, media_types: &[&str]) -> Result<Response, Failure> {
        self.with_stall_timeout(|| 0, async { Ok(self.open(request, media_types).await?) }).await
    }

    /// Awaits a long `call`, and times out only if `progress` does not change for a whole timeout period. reqwest's own
    /// read timeout is not used, because it includes the time spent sending and would abort a long upload.
    pub(crate) async fn with_stall_timeout<T>(
        &self,
        progress: impl Fn() -> u64,
        call: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let mut call = pin!(call);
        loop {
            let before = progress();
            match tokio::time::timeout(self.timeout, &mut call).await {
                Ok(ended) => return ended,
                Err(_) if progress() != before => {}
                Err(_) => return Err(explain::timed_out(&self.base)),
            }
        }
    }

    /// Returns the next chunk of a streaming response, or `None` at its end.
    pub(crate) async fn next_chunk(
        &self,
        response: &mut Response,
    ) -> Result<Option<impl AsRef<[u8]> + use<>>, Failure> {
        self.with_stall_timeout(|| 0, async { response.chunk().await.map_err(|error| self.explain(&error)) }).await
    }

    /// Starts building a request, with the API key and namespace headers set.
    pub(crate) fn request(&self, method: Method, path: &Path) -> RequestBuilder {
        let mut request = self.http.request(method, format!("{}{}", self.base, path.0));
        if let Some(key) = &self.api_key {
            request = request.header("X-API-Key", key);
        }
        match &self.namespace {
            Some(namespace) => request.header("X-Cache-Namespace", namespace.as_bytes()),
            None => request,
        }
    }

    /// Converts a transport error into a message for the user.
    pub(crate) fn explain(&self, error: &reqwest::Error) -> Failure {
        explain::transport(error, &self.base)
    }

    /// Sends a request and reads the whole response, without adding a timeout.
    pub(crate) async fn send_and_read(&self, request: RequestBuilder) -> Result<ApiResponse, Failure> {
        self.read(self.open(request, &[JSON]).await?).await
    }

    /// Reads the whole body of a successful response.
    pub(crate) async fn read(&self, response: Response) -> Result<ApiResponse, Failure> {
        ApiResponse::new(response.text().await.map_err(|error| self.explain(&error))?)
    }
}

/// Serialises a request body without its null and empty fields, so that the API's defaults apply.
pub(crate) fn given(mut body: Value) -> String {
    let is_given = |value: &Value| !matches!(value, Value::Null) && *value != json!([]) && *value != json!({});
    if let Value::Object(fields) = &mut body {
        fields.retain(|_, value| is_given(value));
    }
    body.to_string()
}

fn header(key: &Secret) -> Result<HeaderValue, Failure> {
    let mut value = HeaderValue::from_bytes(key.0.as_bytes())
        .map_err(|_| Failure::usage("the API key (--api-key, CACHE_API_KEY) contains invalid characters"))?;
    value.set_sensitive(true);
    Ok(value)
}

/// A builder for the path and query string of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Path(String);

impl Path {
    /// Starts with a literal path, which is not escaped.
    pub(crate) fn new(path: &str) -> Self {
        Self(path.to_owned())
    }

    /// Appends a path segment, percent-encoding it.
    pub(crate) fn segment(mut self, segment: &str) -> Self {
        self.0.push('/');
        self.0.extend(utf8_percent_encode(segment, PLAIN));
        self
    }

    /// Appends a namespace as a path segment. URLs cannot contain the segments `.` and `..`, so the API expects those
    /// with a tilde in front.
    pub(crate) fn namespace(self, name: &str) -> Self {
        if matches!(name, "." | "..") { self.segment(&format!("~{name}")) } else { self.segment(name) }
    }

    /// Appends a query parameter, unless its value is `None`.
    pub(crate) fn query<V: ToString>(mut self, name: &str, value: Option<V>) -> Self {
        if let Some(value) = value {
            self.0.push(if self.0.contains('?') { '&' } else { '?' });
            self.0.push_str(name);
            self.0.push('=');
            self.0.extend(utf8_percent_encode(&value.to_string(), PLAIN));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_query_values_are_escaped() {
        let path = Path::new("/get")
            .segment("a/b %ü?#")
            .query("backend", Some("m&m"))
            .query("x", None::<&str>)
            .query("y", Some(1));
        assert_eq!(path.0, "/get/a%2Fb%20%25%C3%BC%3F%23?backend=m%26m&y=1");
    }
}
