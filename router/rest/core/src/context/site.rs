//! Protection against cross-site request forgery (CSRF) and DNS rebinding.
//!
//! A browser sends a CORS preflight before it posts JSON to another site, but not before it posts a form. A malicious
//! page could therefore clear a cache that only its visitor can reach. Browsers put the page's site in `Origin`, and
//! other clients omit that header.
//!
//! With DNS rebinding, a page points its own host name at the visitor's machine after it has loaded. The browser then
//! treats its requests as same-origin and lets it read the responses. Only the name in `Host` reveals such requests.

use std::net::IpAddr;

use axum::extract::Request;
use http::{HeaderMap, HeaderName, Method, Version, header, uri::Authority};

use super::{host::is_valid_host, state::ApiState};
use crate::error::ApiError;

/// The maximum number of characters of a host name that an error message repeats.
const SHOWN_MAX: usize = 100;
const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const X_REQUESTED_WITH: HeaderName = HeaderName::from_static("x-requested-with");
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// Headers that only browsers send, and that a page's scripts cannot remove. `Sec-Fetch-Mode` is not among them, because
/// Node's `fetch` sends it too.
const BROWSER_HEADERS: [HeaderName; 3] = [header::ORIGIN, SEC_FETCH_SITE, HeaderName::from_static("sec-fetch-dest")];

/// Rejects a request whose `Host` header is invalid or repeated, or is missing in HTTP/1.1 (RFC 9112, section 3.2).
pub fn check_host_field(request: &Request) -> Result<(), ApiError> {
    let mut fields = request.headers().get_all(header::HOST).iter();
    match (fields.next(), fields.next()) {
        (Some(host), None) if is_valid_host(host.as_bytes()) => Ok(()),
        (Some(_), None) => Err(ApiError::BadRequest("The header Host must be a host with an optional port".into())),
        (None, _) if request.version() < Version::HTTP_11 => Ok(()),
        (None, _) => Err(ApiError::BadRequest("HTTP/1.1 needs the header Host".into())),
        (Some(_), Some(_)) => Err(ApiError::BadRequest("The header Host may be there only once".into())),
    }
}

/// Rejects a request for a host name that does not belong to this router.
///
/// With `strict_hosts`, the check applies to all clients. Otherwise it applies only to browsers, and only if allowed
/// hosts are configured or authentication is off.
pub(super) fn check_host(api: &ApiState, target: Option<&Authority>, headers: &HeaderMap) -> Result<(), ApiError> {
    let options = api.options();
    // A page that the operator has listed by name is not foreign, and no other page can send its origin.
    let is_listed_page = || {
        let origin = headers.get(header::ORIGIN).filter(|origin| *origin != "*");
        origin.is_some_and(|origin| options.allowed_origins.iter().any(|site| origin == site))
    };
    if !options.strict_hosts && options.allowed_hosts.is_empty() && (api.shared.admission.is_on || is_listed_page()) {
        return Ok(());
    }
    // A host in the request target takes precedence over the `Host` header (RFC 9112, section 3.2.2).
    let field = || headers.get(header::HOST).map(|host| String::from_utf8_lossy(host.as_bytes()));
    let Some(host) = target.map(|host| host.as_str().into()).or_else(field) else { return Ok(()) };
    if is_known(&host, &options.allowed_hosts) || !(options.strict_hosts || is_browser(headers)) {
        return Ok(());
    }
    let host: String = name_in(&host).chars().take(SHOWN_MAX).collect();
    Err(ApiError::Forbidden(format!(
        "`{host}` is not an allowed host name of this router; add it to ALLOWED_HOSTS if it should be"
    )))
}

/// Returns the host name without its port.
fn name_in(host: &str) -> &str {
    let name = match host.strip_prefix('[') {
        Some(address) => address.split(']').next(),
        None => host.split(':').next(),
    };
    name.unwrap_or_default()
}

/// Returns whether `host` is allowed. IP addresses, `localhost` and the empty host always are, because DNS cannot
/// rebind them.
fn is_known(host: &str, allowed: &[String]) -> bool {
    let name = name_in(host);
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_localhost = || name.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost"));
    host.is_empty()
        || name.parse::<IpAddr>().is_ok()
        || is_localhost()
        || allowed.iter().any(|known| covers(known, name))
}

/// Returns whether an entry of `ALLOWED_HOSTS` covers a host name. One such as `.example.com` covers that domain and all
/// names in it.
fn covers(entry: &str, name: &str) -> bool {
    let Some(domain) = entry.strip_prefix('.') else { return entry.eq_ignore_ascii_case(name) };
    let end = name.len().checked_sub(entry.len()).and_then(|start| name.get(start..));
    domain.eq_ignore_ascii_case(name) || end.is_some_and(|end| end.eq_ignore_ascii_case(entry))
}

fn is_browser(headers: &HeaderMap) -> bool {
    // A page's GET to its own site over plain HTTP has none of these headers. PowerShell's agent begins like a browser's.
    let agent = headers.get(header::USER_AGENT).map(|agent| String::from_utf8_lossy(agent.as_bytes()));
    BROWSER_HEADERS.iter().any(|name| headers.contains_key(name))
        || agent.is_some_and(|agent| agent.starts_with("Mozilla") && !agent.contains("PowerShell/"))
}

/// Rejects a state-changing request from a web page whose origin is neither this router nor in `ALLOWED_ORIGINS`.
pub(super) fn check_site(api: &ApiState, method: &Method, headers: &HeaderMap) -> Result<(), ApiError> {
    let Some(origin) = headers.get(header::ORIGIN) else { return Ok(()) };
    let is_safe_method = matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS);
    if is_safe_method
        || is_own(origin.as_bytes(), headers)
        || is_listed(origin.as_bytes(), &api.options().allowed_origins)
    {
        return Ok(());
    }
    Err(ApiError::Forbidden("Pages of this site may not call the API from browsers; see ALLOWED_ORIGINS".into()))
}

fn is_listed(origin: &[u8], allowed: &[String]) -> bool {
    allowed.iter().any(|site| site == "*" || site.as_bytes() == origin)
}

/// Returns whether the page at `origin` was served by this router.
///
/// A proxy may have rewritten `Host`, so three other proofs are accepted: a matching `X-Forwarded-Host`,
/// `Sec-Fetch-Site: same-origin`, and `X-Requested-With`, which a cross-origin page cannot send without a preflight.
fn is_own(origin: &[u8], headers: &HeaderMap) -> bool {
    let site = [&b"http://"[..], b"https://"].iter().find_map(|scheme| origin.strip_prefix(*scheme));
    let is_called = |name: &HeaderName| {
        let called = headers.get(name).map(|host| host.as_bytes()).filter(|host| !host.is_empty());
        called.is_some() && called == site
    };
    is_called(&header::HOST)
        || is_called(&X_FORWARDED_HOST)
        || headers.get(SEC_FETCH_SITE).is_some_and(|site| site == "same-origin")
        || headers.contains_key(X_REQUESTED_WITH)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))).collect()
    }

    #[test]
    fn only_own_and_listed_pages_may_change_something() {
        let allowed = ["http://localhost:3000".to_owned()];
        for (origin, host, expected) in [
            ("http://localhost:3000", "cache:8000", true),
            ("http://cache:8000", "cache:8000", true),
            ("https://cache", "cache", true),
            ("http://evil.example", "cache:8000", false),
            ("http://cache:8000.evil.example", "cache:8000", false),
            ("null", "cache:8000", false),
            ("http://", "", false),
        ] {
            let found =
                is_own(origin.as_bytes(), &headers(&[("host", host)])) || is_listed(origin.as_bytes(), &allowed);
            assert_eq!(found, expected, "{origin}");
        }
        assert!(is_listed(b"http://evil.example", &["*".to_owned()]));
    }

    #[test]
    fn a_page_of_this_site_is_known_behind_a_proxy_that_changes_the_name() {
        let behind = ("host", "127.0.0.1:8000");
        for (header, expected) in [
            (("x-forwarded-host", "intranet"), true),
            (("x-forwarded-host", "other"), false),
            (("sec-fetch-site", "same-origin"), true),
            (("sec-fetch-site", "same-site"), false),
            (("sec-fetch-site", "cross-site"), false),
            (("x-requested-with", "docs"), true),
            (("accept", "*/*"), false),
        ] {
            assert_eq!(is_own(b"http://intranet", &headers(&[behind, header])), expected, "{header:?}");
        }
    }

    #[test]
    fn addresses_localhost_and_listed_names_are_names_of_this_router() {
        let allowed = ["cache.example".to_owned()];
        for known in [
            "127.0.0.1:8000",
            "10.1.2.3",
            "[::1]:8000",
            "[2001:db8::1]",
            "localhost",
            "LocalHost:8000",
            "localhost.",
            "app.localhost:80",
            "cache.example",
            "Cache.Example.:8000",
            "",
        ] {
            assert!(is_known(known, &allowed), "{known}");
        }
        for strange in [
            "evil.example",
            "localhost.evil.example",
            "notlocalhost",
            "cache.example.evil",
            "127.0.0.1.evil.example",
            "a.cache.example",
            "[evil.example]",
            ":8000",
            ".",
            "evil.example:127.0.0.1",
        ] {
            assert!(!is_known(strange, &allowed), "{strange}");
        }
    }

    #[test]
    fn browsers_are_recognised_by_their_mandatory_headers() {
        for header in [
            ("origin", "null"),
            ("sec-fetch-site", "none"),
            ("sec-fetch-dest", "empty"),
            ("user-agent", "Mozilla/5.0 (X11; Linux x86_64)"),
        ] {
            assert!(is_browser(&headers(&[("host", "x"), header])), "{header:?}");
        }
        for header in [
            ("user-agent", "curl/8.5.0"),
            ("user-agent", "python-requests/2.32"),
            ("sec-fetch-mode", "cors"),
            ("user-agent", "Mozilla/5.0 (Linux; en-US) PowerShell/7.4.1"),
        ] {
            assert!(!is_browser(&headers(&[("host", "x"), header])), "{header:?}");
        }
    }
}
