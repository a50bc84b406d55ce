//! Client connection handling that all front ends share: listeners, TLS, connection limits, timeouts, graceful shutdown
//! and the access log.
//!
//! Reading order: `listen` → `accept` → `listen_queue` → `connection_limiter`, `table`, `census` and `activity` →
//! `socket` → `timed_io` → `tls` → `proxies` → `logged_key` → `access_log`.

mod accept;
mod access_log;
mod activity;
mod census;
mod connection_limiter;
mod listen;
mod listen_queue;
mod logged_key;
mod open_files;
mod proxies;
mod socket;
mod table;
mod timed_io;
mod tls;

pub use accept::{Front, REFUSAL_PAUSE, ServeOptions, Stream, serve};
pub use access_log::{AccessLog, Noted, NotedPath};
pub use activity::{Activity, Answering, Peer, Phase};
pub use connection_limiter::ConnectionLimiter;
pub use listen::{listen, listen_beside};
pub use logged_key::KeyHash;
pub use open_files::OpenFiles;
pub use proxies::{InvalidProxy, Proxies, TrustedProxy};
pub use timed_io::{BUFFER_BYTES, TimedIo};
pub use tls::Tls;
pub use tls::TlsFault;
pub use tls::TlsFiles;
