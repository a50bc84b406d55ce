//! Mutual TLS 1.3 for the internal protocol, and certificates that are reloaded when their files change.
//!
//! A certificate names its holder's cluster and role in a URI subject alternative name, `spiffe://CLUSTER/node` or
//! `spiffe://CLUSTER/router`.
//!
//! | side | checks that |
//! | --- | --- |
//! | both | the peer's certificate is from a trusted CA, is within its validity period, and names the same cluster |
//! | the caller | the server has a node certificate that is valid for the host that was called |
//! | the node | a caller that claims to be a node has a node certificate that is valid for that node's known host |
//!
//! Sessions are never resumed, so every connection is verified anew. No data is sent before the handshake is complete,
//! so none can be replayed.
//!
//! Reading order: `files` → `pem` → `followed` → `identity` → `inside` → `stream` → `connector`.

mod connector;
mod files;
mod followed;
mod identity;
mod inside;
mod pem;
mod provider;
mod stream;

pub use connector::{connector, speaks_only_tls};
pub use files::{Fault, Files};
pub use followed::{Followed, certificate_ends, certificate_warnings};
pub use identity::{Identity, Role};
pub use inside::{Peer, Tls, greet};
pub use pem::{PemFile, Unfit};
pub use provider::crypto_provider;
pub use stream::{ParkedStream, ServerStream};
