//! The cryptography behind every TLS connection.

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

/// The algorithms of the `ring` crate, which also encrypts values.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but the alternative adds a large C library to every build"
)]
pub fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}
