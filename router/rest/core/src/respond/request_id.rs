//! Request ids: the client's `X-Request-Id` if it is valid, and otherwise a generated one.

use std::sync::atomic::{AtomicU64, Ordering};

use http::{HeaderMap, HeaderName, HeaderValue};

/// The header that carries the id in requests and responses.
pub const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// The maximum length of a client's request id, in bytes.
const BYTES_MAX: usize = 128;

/// Generates request ids from a random prefix per worker and a counter.
#[derive(Debug)]
pub struct RequestIds {
    /// The prefix as 16 hexadecimal digits, followed by 8 placeholder digits for the counter.
    prefix: [u8; 24],
    next: AtomicU64,
}

/// The id of one request.
#[derive(Clone, Debug)]
pub enum RequestId {
    /// An id that the client sent.
    Given(HeaderValue),
    /// An id that the router generated.
    Made([u8; 24]),
}

impl RequestId {
    /// Returns the id as the bytes of a header value.
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Given(value) => value.as_bytes(),
            Self::Made(digits) => digits,
        }
    }

    /// Returns the id as text, for error bodies and logs.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(self.as_bytes()).unwrap_or_default()
    }
}

impl RequestIds {
    /// Creates a generator. `prefix` should be random, so that workers generate different ids.
    pub fn new(prefix: u64) -> Self {
        let mut text = [b'0'; 24];
        hex(prefix, &mut text[..16]);
        Self { prefix: text, next: AtomicU64::new(0) }
    }

    /// Returns the client's request id, if it has 1 to 128 characters from `[A-Za-z0-9._:/+=-]`.
    pub fn given(headers: &HeaderMap) -> Option<&HeaderValue> {
        headers.get(X_REQUEST_ID).filter(|value| is_sane(value.as_bytes()))
    }

    /// Returns the `given` id, or generates one if there is none.
    pub fn choose(&self, given: Option<&HeaderValue>) -> RequestId {
        given.map_or_else(|| self.fresh(), |value| RequestId::Given(value.clone()))
    }

    fn fresh(&self) -> RequestId {
        let n = self.next.fetch_add(1, Ordering::Relaxed);
        let mut text = self.prefix;
        hex(n, &mut text[16..]);
        RequestId::Made(text)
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
