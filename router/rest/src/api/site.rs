//! Calls that a foreign web page makes through its visitor's browser.
//!
//! A browser asks first (CORS) before it sends JSON to another site, but not before it sends a form. So a page could clear a cache
//! that only its visitor can reach. Browsers name the page's site in `Origin`; programs send none.
//!
//! And a page can have its own name lead to the visitor's machine after it was loaded (DNS rebinding): its calls are calls to its
//! own site then, and the browser lets it read the answers. Only the name in `Host` tells them apart.

use std::net::IpAddr;

use axum::extract::Request;
use http::{HeaderMap, HeaderName, Method, Version, header, uri::Authority};

use super::state::ApiState;
use crate::{http::is_valid_host, rest::ApiError};

/// Longest name of a host that is shown in an error, in characters.
const SHOWN_MAX: usize = 100;
const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const X_REQUESTED_WITH: HeaderName = HeaderName::from_static("x-requested-with");
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// What browsers alone send, and pages cannot take away.
const OF_BROWSERS: [HeaderName; 4] = [
    header::ORIGIN,
    SEC_FETCH_SITE,
    HeaderName::from_static("sec-fetch-mode"),
    HeaderName::from_static("sec-fetch-dest"),
];

/// Refuses HTTP/1.1 that does not say exactly once whom it calls (RFC 9112, section 3.2).
pub(super) fn check_host_field(request: &Request) -> Result<(), ApiError> {
    let mut fields = request.headers().get_all(header::HOST).iter();
    match (fields.next(), fields.next()) {
        (Some(host), None) if is_valid_host(host.as_bytes()) => Ok(()),
        (Some(_), None) => Err(ApiError::BadRequest("The header Host must be a host with an optional port".into())),
        (None, _) if request.version() < Version::HTTP_11 => Ok(()),
        (None, _) => Err(ApiError::BadRequest("HTTP/1.1 needs the header Host".into())),
        (Some(_), Some(_)) => Err(ApiError::BadRequest("The header Host may be there only once".into())),
    }
}

/// Refuses a call by a name that is not this router's, from those who are held to its names: browsers where the network alone
/// guards the cache or names are listed, and everybody if the settings say so.
pub(super) fn check_host(api: &ApiState, target: Option<&Authority>, headers: &HeaderMap) -> Result<(), ApiError> {
    let options = api.options();
    let is_open = !api.shared.admission.is_on && options.address.ip().is_loopback();
    if !is_open && !options.strict_hosts && options.allowed_hosts.is_empty() {
        return Ok(());
    }
    // The target counts where it names a host (RFC 9112, section 3.2.2).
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

/// Without the port.
fn name_in(host: &str) -> &str {
    let name = match host.strip_prefix('[') {
        Some(address) => address.split(']').next(),
        None => host.split(':').next(),
    };
    name.unwrap_or_default()
}

/// Nobody can have an address lead elsewhere, and no resolver asks the network for `localhost`. No name at all names nobody else.
fn is_known(host: &str, allowed: &[String]) -> bool {
    let name = name_in(host);
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_localhost = || name.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost"));
    host.is_empty()
        || name.parse::<IpAddr>().is_ok()
        || is_localhost()
        || allowed.iter().any(|known| known.eq_ignore_ascii_case(name))
}

fn is_browser(headers: &HeaderMap) -> bool {
    OF_BROWSERS.iter().any(|name| headers.contains_key(name))
        || headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla"))
}

/// Refuses a call that changes something and comes from a page of a site that is neither this one nor among the allowed.
pub(super) fn check_site(api: &ApiState, method: &Method, headers: &HeaderMap) -> Result<(), ApiError> {
    let Some(origin) = headers.get(header::ORIGIN) else { return Ok(()) };
    let is_look = matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS);
    if is_look || is_own(origin.as_bytes(), headers) || is_listed(origin.as_bytes(), &api.options().allowed_origins) {
        return Ok(());
    }
    Err(ApiError::Forbidden("Pages of this site may not call the API from browsers; see ALLOWED_ORIGINS".into()))
}

fn is_listed(origin: &[u8], allowed: &[String]) -> bool {
    allowed.iter().any(|site| site == "*" || site.as_bytes() == origin)
}

/// Whether the page came from here. A proxy may have put another name into `Host`; then the name that it was called by tells, or
/// the browser itself, or a header for which the browser would have asked first had the page come from elsewhere.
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
    fn browsers_are_known_by_what_they_cannot_leave_out() {
        for header in [
            ("origin", "null"),
            ("sec-fetch-site", "none"),
            ("sec-fetch-mode", "cors"),
            ("user-agent", "Mozilla/5.0 (X11; Linux x86_64)"),
        ] {
            assert!(is_browser(&headers(&[("host", "x"), header])), "{header:?}");
        }
        for header in [("user-agent", "curl/8.5.0"), ("user-agent", "python-requests/2.32"), ("accept", "*/*")] {
            assert!(!is_browser(&headers(&[("host", "x"), header])), "{header:?}");
        }
    }
}
