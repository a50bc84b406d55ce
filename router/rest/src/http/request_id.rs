//! The name of a request: the caller's, if it is sane, else a new one.

use std::sync::atomic::{AtomicU64, Ordering};

use http::{HeaderMap, HeaderName, HeaderValue};

/// The header that carries it, both ways.
pub(crate) const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Longest name taken from a caller, in bytes.
const BYTES_MAX: usize = 128;

/// Hands out names: a random prefix of the worker and a count.
#[derive(Debug)]
pub(crate) struct RequestIds {
    /// With room for the count.
    prefix: [u8; 24],
    next: AtomicU64,
}

/// The name of one request.
#[derive(Clone, Debug)]
pub(crate) enum RequestTag {
    /// The caller's.
    Given(HeaderValue),
    /// One of ours.
    Made([u8; 24]),
}

impl RequestTag {
    /// As it stands in heads.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Given(value) => value.as_bytes(),
            Self::Made(digits) => digits,
        }
    }

    /// As text for bodies and logs.
    pub(crate) fn as_str(&self) -> &str {
        std::str::from_utf8(self.as_bytes()).unwrap_or_default()
    }
}

impl RequestIds {
    /// `prefix` is a random number.
    pub(crate) fn new(prefix: u64) -> Self {
        let mut text = [b'0'; 24];
        hex(prefix, &mut text[..16]);
        Self { prefix: text, next: AtomicU64::new(0) }
    }

    /// The caller's name, if it is 1 to 128 characters of `[A-Za-z0-9._:/+=-]`.
    pub(crate) fn given(headers: &HeaderMap) -> Option<&HeaderValue> {
        headers.get(X_REQUEST_ID).filter(|value| is_sane(value.as_bytes()))
    }

    /// That name, else a new one.
    pub(crate) fn choose(&self, given: Option<&HeaderValue>) -> RequestTag {
        given.map_or_else(|| self.fresh(), |value| RequestTag::Given(value.clone()))
    }

    fn fresh(&self) -> RequestTag {
        let n = self.next.fetch_add(1, Ordering::Relaxed);
        let mut text = self.prefix;
        hex(n, &mut text[16..]);
        RequestTag::Made(text)
    }
}

fn hex(mut value: u64, digits: &mut [u8]) {
    for digit in digits.iter_mut().rev() {
        *digit = b"0123456789abcdef"[(value & 15) as usize];
        value >>= 4;
    }
}

fn is_sane(name: &[u8]) -> bool {
    (1..=BYTES_MAX).contains(&name.len())
        && name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"._:/+=-".contains(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sane_name_is_kept_and_others_are_replaced() {
        let ids = RequestIds::new(0xabc);
        let mut headers = HeaderMap::new();
        headers.insert(X_REQUEST_ID, HeaderValue::from_static("order-17"));
        let of = |headers: &HeaderMap| ids.choose(RequestIds::given(headers)).as_str().to_owned();
        assert_eq!(of(&headers), "order-17");
        headers.insert(X_REQUEST_ID, HeaderValue::from_static("has space"));
        assert_eq!(of(&headers), "0000000000000abc00000000");
        assert_eq!(of(&HeaderMap::new()), "0000000000000abc00000001");
    }
}
