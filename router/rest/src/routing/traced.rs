//! Creates a tracing span for each request. The span joins the trace in the client's `traceparent` header, or starts a
//! new trace.

use http::{HeaderMap, Method, StatusCode};
use ringhold_rpc::trace::{self, Kind, Span, TraceContext, Value};

use super::Api;

impl Api {
    /// Starts a span for a request under `/api/`. Returns `None` if tracing is off or the request is not sampled.
    pub(super) fn span(&self, method: &Method, path: &str, headers: &HeaderMap) -> Option<Span> {
        if !trace::is_kept() {
            return None;
        }
        // The span is named after the route, because the rest of the path contains cache keys.
        let route = self.state.shared.metrics.route_of(path).filter(|route| route.starts_with("/api/"))?;
        let parent = headers.get("traceparent").and_then(|value| TraceContext::from_header(value.as_bytes()));
        let method = method_name(method);
        let mut span = Span::begin(Kind::Server, format!("{method} {route}"), parent)?;
        span.note("http.request.method", Value::Text(method.into()));
        span.note("http.route", Value::Text(route.into()));
        Some(span)
    }

    /// Runs a request's future in `span`, and records the response status.
    pub(super) async fn in_span<A>(
        &self,
        mut span: Span,
        handler: impl Future<Output = A>,
        status: impl Fn(&A) -> StatusCode,
    ) -> A {
        let response = span.run(handler).await;
        let status = status(&response);
        span.note("http.response.status_code", Value::Number(status.as_u16().into()));
        if status.is_server_error() {
            span.fail(status);
        }
        response
    }
}

/// Returns the method name for spans and accounts. OpenTelemetry requires `_OTHER` for non-standard methods, because a client may
/// send any word.
pub(super) fn method_name(method: &Method) -> &'static str {
    let standard = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "CONNECT"];
    standard.into_iter().find(|known| method == known).unwrap_or("_OTHER")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_standard_methods_are_not_recorded() {
        assert_eq!(method_name(&Method::PATCH), "PATCH");
        assert_eq!(method_name(&Method::from_bytes(&[b'A'; 20_000]).unwrap()), "_OTHER");
    }
}
