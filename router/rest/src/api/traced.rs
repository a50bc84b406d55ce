//! The span of a request: a part of the trace that the client names in `traceparent`, or the beginning of one.

use http::{HeaderMap, Method, StatusCode};
use ringhold_model::FeatureLevel;
use ringhold_rpc::trace::{self, Kind, Span, TraceContext, Value};

use super::Api;

impl Api {
    /// A span for a request that begins, if it is a call of the API and the span is kept.
    pub(super) fn span(&self, method: &Method, path: &str, headers: &HeaderMap) -> Option<Span> {
        if !trace::is_kept() {
            return None;
        }
        // By its route: what is behind that names keys.
        let route = self.state.shared.metrics.route_of(path).filter(|route| route.starts_with("/api/"))?;
        let parent = headers.get("traceparent").and_then(|value| TraceContext::from_header(value.as_bytes()));
        let method = known(method);
        let mut span = Span::begin(Kind::Server, format!("{method} {route}"), parent)?;
        span.note("http.request.method", Value::Text(method.into()));
        span.note("http.route", Value::Text(route.into()));
        Some(span)
    }

    /// Answers a request for its span.
    pub(super) async fn answer_for<A>(
        &self,
        mut span: Span,
        answering: impl Future<Output = A>,
        status: impl Fn(&A) -> StatusCode,
    ) -> A {
        // Nodes of the release before could not read what belongs to a trace.
        let answer = if self.state.shared.view.load().state.level > FeatureLevel::V0 {
            span.run(answering).await
        } else {
            answering.await
        };
        let status = status(&answer);
        span.note("http.response.status_code", Value::Number(status.as_u16().into()));
        if status.is_server_error() {
            span.fail(status);
        }
        answer
    }
}

/// The method as OpenTelemetry wants it: a client may send any word, of any length.
fn known(method: &Method) -> &'static str {
    let standard = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "CONNECT"];
    standard.into_iter().find(|known| method == known).unwrap_or("_OTHER")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_of_clients_that_are_no_methods_are_not_kept() {
        assert_eq!(known(&Method::PATCH), "PATCH");
        assert_eq!(known(&Method::from_bytes(&[b'A'; 20_000]).unwrap()), "_OTHER");
    }
}
