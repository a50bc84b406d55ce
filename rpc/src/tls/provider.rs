//! The cryptography provider of every TLS connection.

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

/// Returns rustls' provider for the `ring` crate, which Ringhold also uses to encrypt values.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but the alternative adds a large C library to every build"
)]
pub fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}
