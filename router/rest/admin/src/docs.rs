//! Serves the Swagger UI and Redoc pages, and the embedded files that they load.

use axum::{body::Body, response::Response};
use http::{
    HeaderMap, HeaderName, HeaderValue,
    header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE},
};

use crate::assets::{REDOC_JS, SWAGGER_CSS, SWAGGER_JS};

/// The content security policy, which allows only the pages' own files and the data that their scripts generate.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; \
    font-src 'self' data:; connect-src 'self'; worker-src 'self' blob:; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'self'";

const DOCS_HTML: &str = include_str!("../assets/docs.html");
const DOCS_START: &str = include_str!("../assets/docs.js");
const REDOC_HTML: &str = include_str!("../assets/redoc.html");
const REDOC_START: &str = include_str!("../assets/redoc.js");

/// Returns the response for a documentation page or one of its files, or `None` for any other path.
pub(crate) fn page(path: &str, headers: &HeaderMap) -> Option<Response> {
    Some(match path {
        "/docs" => html(DOCS_HTML),
        "/docs/start.js" => script(DOCS_START),
        "/docs/swagger-ui-bundle.js" => SWAGGER_JS.response(headers),
        "/docs/swagger-ui.css" => SWAGGER_CSS.response(headers),
        "/redoc" => html(REDOC_HTML),
        "/redoc/start.js" => script(REDOC_START),
        "/redoc/redoc.standalone.js" => REDOC_JS.response(headers),
        _ => return None,
    })
}

fn html(text: &'static str) -> Response {
    let mut response = text_response("text/html; charset=utf-8", text);
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(HeaderName::from_static("x-content-type-options"), HeaderValue::from_static("nosniff"));
    response
}

fn script(text: &'static str) -> Response {
    text_response("text/javascript; charset=utf-8", text)
}

fn text_response(content_type: &'static str, text: &'static str) -> Response {
    let mut response = Response::new(Body::from(text));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_name_no_other_site() {
        for text in [DOCS_HTML, DOCS_START, REDOC_HTML, REDOC_START, POLICY] {
            assert!(!text.contains("://") && !text.contains("\"//"), "{text}");
        }
    }
}
