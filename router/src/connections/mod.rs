//! What all fronts have in common below their protocols: listeners, TLS, bounds on connections and on the patience with them, drain at the
//! end, and the access log.
//!
//! Reading order: `listen` → `accept` → `connection_limiter`, `places` and `activity` → `timed_io` → `tls` → `access_log`.

mod accept;
mod access_log;
mod activity;
mod census;
mod connection_limiter;
mod listen;
mod places;
mod timed_io;
mod tls;

pub(crate) use accept::{Front, REFUSAL_PAUSE, ServeOptions, Stream, serve};
pub(crate) use access_log::{AccessLog, Noted};
pub(crate) use activity::{Activity, Answering, Peer, Phase};
pub(crate) use connection_limiter::ConnectionLimiter;
pub(crate) use listen::{listen, listen_beside};
pub(crate) use timed_io::{BUFFER_BYTES, TimedIo};
pub(crate) use tls::Tls;
pub use tls::{TlsFault, TlsFiles};
