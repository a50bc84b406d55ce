//! Turns failed API calls into error messages that tell the user what to do next.

use anyhow::anyhow;
use reqwest::{StatusCode, Url};
use serde_json::value::RawValue;

use super::tls::handshake_failure;
use crate::{failure::Failure, fields::Fields, output::cell};

/// The cause that is shown when a request in plain HTTP has reached a TLS port.
const MAY_USE_TLS: &str = "it may use TLS; try https:// instead of http://";

/// Explains a transport error: a TLS failure, an unreachable router, a timeout or a broken connection.
pub(super) fn transport(error: &reqwest::Error, base: &str) -> Failure {
    let (cause, base) = (root_cause(error), without_password(base));
    Failure::Failed(if let Some(cause) = handshake_failure(error) {
        anyhow!("the TLS connection to {base} failed: {cause}")
    } else if error.is_connect() && !error.is_timeout() {
        let advice = "is a router running? --url or RINGHOLD_URL names another address";
        anyhow!("cannot reach {base} ({cause}); {advice}{}", ignored_proxy(&base))
    } else if error.is_connect() {
        anyhow!("cannot connect to {base} in time; it may be overloaded, or behind a firewall{}", ignored_proxy(&base))
    } else if error.is_timeout() {
        return timed_out(&base);
    } else if cause == MAY_USE_TLS {
        anyhow!("{base} did not respond with HTTP; {cause}")
    } else {
        // A load balancer that expects TLS closes the connection without a response.
        let is_plain = error.is_request() && base.starts_with("http:");
        let advice = if is_plain { ", and if that port uses TLS, with an https:// URL in --url" } else { "" };
        anyhow!("the connection to {base} broke ({cause}), so the request's outcome is unknown; try again{advice}")
    })
}

/// Returns a remark if the environment names a forward proxy for this URL, which may be the only way to the router.
fn ignored_proxy(base: &str) -> String {
    let own = if base.starts_with("https:") { "https_proxy" } else { "http_proxy" };
    let mut names = [own, "all_proxy"].into_iter().flat_map(|name| [name.to_owned(), name.to_ascii_uppercase()]);
    let set = names.find(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()));
    set.map(|name| format!(". The command line connects directly, and ignores {name}")).unwrap_or_default()
}

/// Returns the error for a request that timed out.
pub(super) fn timed_out(base: &str) -> Failure {
    let base = without_password(base);
    Failure::failed(format!(
        "{base} did not answer in time; see `ringhold cluster status`, or wait longer with --timeout"
    ))
}

/// Returns a URL for display, with its password masked.
pub(crate) fn without_password(address: &str) -> String {
    let Some(mut url) = Url::parse(address).ok().filter(|url| url.password().is_some()) else {
        return address.to_owned();
    };
    // This fails only for a URL without a host, which cannot have had a password.
    let _ = url.set_password(Some("****"));
    url.as_str().trim_end_matches('/').to_owned()
}

/// Returns the message of the innermost cause of an error, which is the most specific one.
pub(crate) fn root_cause(error: &reqwest::Error) -> String {
    let mut deepest: &dyn std::error::Error = error;
    while let Some(source) = deepest.source() {
        deepest = source;
    }
    match deepest.to_string() {
        // The response to plain HTTP on a TLS port is a TLS alert. hyper has no method to tell this error from others.
        cause if cause == "invalid HTTP version parsed" => MAY_USE_TLS.to_owned(),
        cause => cause,
    }
}

/// Explains a router's response with an HTTP error status.
pub(crate) fn http_error(status: StatusCode, body: &str) -> Failure {
    let fields: Fields<'_> = serde_json::from_str(body).unwrap_or_default();
    let detail = fields.get("detail").map_or_else(|| body.to_owned(), |detail| format_detail(detail, 0));
    match fields.text("code").as_deref() {
        Some("unknown_node") => return Failure::NotFound(format!("{detail}; `ringhold cluster nodes` lists them")),
        Some("unknown_key") => return Failure::NotFound(format!("{detail}; `ringhold apikeys list` lists them")),
        _ => {}
    }
    let code = fields.text("code").map(|code| format!(", {code}")).unwrap_or_default();
    let id = fields.text("request_id").map(|id| format!(" [request {id}]")).unwrap_or_default();
    let hint = hint(status, fields.text("outcome").as_deref());
    let version = fields.text("version").map(|version| format!("; its version is {version}")).unwrap_or_default();
    Failure::failed(format!("{detail}{version} (HTTP {}{code}){id}{hint}", status.as_u16()))
}

/// Returns whether an error body says that the requested backend is not configured.
pub(super) fn is_unconfigured(body: &str) -> bool {
    let fields: Fields<'_> = serde_json::from_str(body).unwrap_or_default();
    let details = fields.get("detail").and_then(|detail| serde_json::from_str::<Vec<Fields<'_>>>(detail.get()).ok());
    details.is_some_and(|details| details.iter().any(|entry| entry.text("type").as_deref() == Some("not_available")))
}

/// Returns the error message for one failed item of a batch.
pub(crate) fn reason(error: &RawValue) -> String {
    let detail = Fields::of(error).and_then(|error| error.get("detail"));
    // Skip the first two parts of the location, which identify the item. The caller prints its key.
    detail.map_or_else(|| cell(error), |detail| format_detail(detail, 2))
}

/// Formats an error's `detail`, which is either a string or a list of validation errors. The first `known` parts of
/// each error's location are omitted.
fn format_detail(detail: &RawValue, known: usize) -> String {
    let Ok(details) = serde_json::from_str::<Vec<Fields<'_>>>(detail.get()) else { return cell(detail) };
    let details = details.iter().map(|entry| {
        let location = entry.get("loc").map(|loc| location(loc, known)).unwrap_or_default();
        let text = entry.get("msg").map_or_else(|| "not valid".to_owned(), cell);
        if location.is_empty() { text } else { format!("{location}: {text}") }
    });
    details.collect::<Vec<_>>().join("; ")
}

/// Formats an error location such as `["body", "ttl"]` as `body.ttl`.
fn location(loc: &RawValue, known: usize) -> String {
    let parts: Vec<&RawValue> = serde_json::from_str(loc.get()).unwrap_or_default();
    parts.into_iter().skip(known).map(cell).collect::<Vec<_>>().join(".")
}

fn hint(status: StatusCode, outcome: Option<&str>) -> &'static str {
    match (status.as_u16(), outcome) {
        (503 | 504, Some("not_applied")) => {
            "; nothing was changed, so try again; `ringhold cluster status` says what is missing"
        }
        (503 | 504, Some(_)) => "; it may have been applied; `ringhold cluster status` says what is missing",
        (503 | 504, None) => "; try again; `ringhold cluster status` says what is missing",
        (401, _) => "; give one with --api-key or CACHE_API_KEY",
        (403, _) => "; `ringhold whoami` shows what this API key grants access to",
        (404, _) => "; this router has no such endpoint: is it of the same version?",
        (413, _) => "; the limits are CACHE_MAX_VALUE_SIZE, CACHE_MAX_BATCH_SIZE and CACHE_MAX_BODY_SIZE of the router",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message_for(status: u16, body: &str) -> String {
        match http_error(StatusCode::from_u16(status).unwrap(), body) {
            Failure::Failed(error) => format!("{error:#}"),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_fault_of_a_refusal_is_said_with_its_place() {
        let body = r#"{"detail": [{"loc": ["body", "ttl"], "msg": "too large"}, {"loc": ["body", 0, "key"], "msg": "empty"}],
            "code": "validation", "request_id": "r1"}"#;
        assert_eq!(
            message_for(422, body),
            "body.ttl: too large; body.0.key: empty (HTTP 422, validation) [request r1]"
        );
    }

    #[test]
    fn an_address_is_shown_without_its_password() {
        assert_eq!(without_password("https://me:hunter2@cache:8000"), "https://me:****@cache:8000");
        assert_eq!(without_password("http://localhost:8000"), "http://localhost:8000");
    }

    #[test]
    fn the_reason_of_an_item_names_its_field() {
        let raw = |text: &str| RawValue::from_string(text.to_owned()).unwrap();
        let error = r#"{"detail": [{"loc": ["body", 7, "ttl"], "msg": "no integer"}], "code": "validation_error"}"#;
        assert_eq!(reason(&raw(error)), "ttl: no integer");
        assert_eq!(reason(&raw(r#"{"detail": "too large", "code": "too_large"}"#)), "too large");
    }

    #[test]
    fn an_unavailable_cluster_says_whether_to_try_again() {
        assert!(
            message_for(503, r#"{"detail": "no owner", "outcome": "not_applied"}"#)
                .contains("nothing was changed, so try again")
        );
        assert!(message_for(504, r#"{"detail": "late", "outcome": "unknown"}"#).contains("may have been applied"));
    }

    #[test]
    fn a_condition_that_is_not_met_says_which_version_is_there() {
        let body = r#"{"detail": "no", "code": "condition_not_met", "version": "1-2", "request_id": "r1"}"#;
        assert_eq!(message_for(409, body), "no; its version is 1-2 (HTTP 409, condition_not_met) [request r1]");
        let body = r#"{"detail": "no", "code": "condition_not_met", "version": null}"#;
        assert_eq!(message_for(409, body), "no (HTTP 409, condition_not_met)");
    }

    #[test]
    fn a_node_that_is_not_there_is_not_found() {
        let body = r#"{"detail": "The cluster has no node 9", "code": "unknown_node", "request_id": "r1"}"#;
        let failure = http_error(StatusCode::NOT_FOUND, body);
        assert_eq!(failure.code(), 3);
        assert!(matches!(failure, Failure::NotFound(text) if text.contains("no node 9")));
    }
}
