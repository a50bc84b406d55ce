//! TLS: certificates from files that are followed while the process runs, and the internal protocol over TLS 1.3 with
//! certificates on both sides.
//!
//! Whom a certificate is for stands in a URI name of its own, `spiffe://CLUSTER/node` or `spiffe://CLUSTER/router`:
//!
//! | who checks | what |
//! | --- | --- |
//! | both | the authority, the time, and that the other belongs to the same cluster |
//! | the caller | that the certificate is a node's, and good for the host that was called |
//! | the node | that whoever calls as a node brings a node's certificate, good for the host at which that node is known |
//!
//! A session is never resumed, so that every connection is checked anew, and nothing is sent before the handshake is over, so
//! that nothing can be replayed.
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
