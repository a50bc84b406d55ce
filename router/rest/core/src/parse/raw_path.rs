//! The path of the raw route, which names the namespace as well as the key, because build tools cannot add headers.

/// The route at which a value is a plain HTTP resource.
pub(crate) const ROUTE: &str = "/api/cache/raw/{namespace}/{*key}";
/// The part of the path that precedes the namespace.
pub const PREFIX: &str = "/api/cache/raw/";

/// Returns the namespace and the key, both still percent-encoded, or `None` if the path is not of the raw route.
pub fn split(path: &str) -> Option<(&str, &str)> {
    path.strip_prefix(PREFIX)?.split_once('/').filter(|(namespace, _)| !namespace.is_empty())
}
