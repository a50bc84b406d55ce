//! Where the fields of an answer's head go: the rules name them once, whoever sends the answer.

use http::{HeaderMap, HeaderName, HeaderValue};

/// Takes the fields of a head, each name once.
pub(crate) trait Fields {
    /// Takes one. A value is visible text.
    fn put(&mut self, name: HeaderName, value: &[u8]);
}

impl Fields for HeaderMap {
    fn put(&mut self, name: HeaderName, value: &[u8]) {
        self.insert(name, HeaderValue::from_bytes(value).expect("our own fields are visible text"));
    }
}

/// The lines of a head of HTTP/1.1.
impl Fields for Vec<u8> {
    // So that names are copied as the constants that they are.
    #[inline(always)]
    fn put(&mut self, name: HeaderName, value: &[u8]) {
        self.extend_from_slice(name.as_str().as_bytes());
        self.extend_from_slice(b": ");
        self.extend_from_slice(value);
        self.extend_from_slice(b"\r\n");
    }
}
