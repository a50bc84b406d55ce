//! Finds the key in a request's path, for the access log. A request to a wrong route carries a key too, so no route has to match.

use percent_encoding::percent_decode_str;
use ringhold_model::key::key_bytes;
use ringhold_router_core::connections::{KeyHash, NotedPath};

/// The segments after `/api/cache/` that are followed by something other than a key.
const KEYLESS: [&str; 6] = ["analytics", "clear", "import", "invalidate", "warm", "write-behind"];

pub(super) fn noted_path(text: &str) -> NotedPath<'_> {
    let hash = |key: &str| KeyHash::of(&key_bytes(&percent_decode_str(key).decode_utf8_lossy()));
    NotedPath { text, key: key_in(text).map(|key| (text.len() - key.len(), hash(key))) }
}

/// Returns the end of the path that is a key, still percent-encoded.
fn key_in(path: &str) -> Option<&str> {
    let (route, rest) = path.split_once("/cache/").and_then(|(_, rest)| rest.split_once('/')).unwrap_or_default();
    // No route has a colon, so a segment with one begins a key.
    let has_colon = |text: &str| percent_decode_str(text).any(|byte| byte == b':');
    if rest.is_empty() || KEYLESS.contains(&route) || has_colon(route) {
        let start: usize = path.split_inclusive('/').take_while(|segment| !has_colon(segment)).map(str::len).sum();
        return Some(&path[start..]).filter(|key| !key.is_empty());
    }
    Some(if route == "raw" { rest.split_once('/').map_or(rest, |(_namespace, key)| key) } else { rest })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_is_found_in_right_and_wrong_routes() {
        for (path, key) in [
            ("/api/cache/get/a/b", Some("a/b")),
            ("/api/cache/raw/shop/a/b", Some("a/b")),
            ("/v1/api/cache/exists/a", Some("a")),
            ("/api/cache/a:b/c", Some("a:b/c")),
            ("/get/a%3Ab", Some("a%3Ab")),
            ("/api/cache/set", None),
            ("/api/cache/get/", None),
            ("/api/cache/analytics/ttl", None),
            ("/api/keys/7/rotate", None),
        ] {
            assert_eq!(key_in(path), key, "{path}");
        }
    }
}
