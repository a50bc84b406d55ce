//! An abstraction over response headers, so that the same code writes them for hyper and for the fast path.

use http::{HeaderMap, HeaderName, HeaderValue};

/// A destination for response headers. Each header must be written at most once.
pub trait HeaderSink {
    /// Writes one header. `value` must be printable ASCII.
    fn put(&mut self, name: HeaderName, value: &[u8]);
}

impl HeaderSink for HeaderMap {
    fn put(&mut self, name: HeaderName, value: &[u8]) {
        self.insert(name, HeaderValue::from_bytes(value).expect("our own fields are visible text"));
    }
}

/// Writes headers as HTTP/1.1 header lines.
impl HeaderSink for Vec<u8> {
    // Inlined, so that header names are copied as compile-time constants.
    #[inline(always)]
    fn put(&mut self, name: HeaderName, value: &[u8]) {
        self.extend_from_slice(name.as_str().as_bytes());
        self.extend_from_slice(b": ");
        self.extend_from_slice(value);
        self.extend_from_slice(b"\r\n");
    }
}
