//! The RPC layer between Ringhold processes: framing, the handshake, connections and deadlines.
//!
//! ```text
//!  Caller ──► Link (calls, queued frames) ──► connection task ══ TCP ══► session task ──► Service
//!    ▲                                        one write per batch        one write per batch
//!    └─────────── response: a slice of the read buffer ◄───────────────────────┘
//! ```
//!
//! One connection carries many concurrent calls, whose responses may arrive in any order. On each side one task owns
//! the connection. It decodes all frames that have arrived, handles them, and sends all frames that are ready in one
//! write.
//!
//! - Every call has a deadline, and the server does not start a request whose deadline has passed.
//! - A call is never retried here, because only the caller knows whether that is safe. [`CallError`] tells the caller
//!   whether a failed call may have been executed.
//! - The meaning of each call is defined elsewhere, in `ringhold_model::wire`.
//!
//! Reading order: `deadline` → `error` → `frame` → `hello` → `names` → `transport` → `caller` → `link` → `overload` →
//! `connection` → `pool` → `probes` → `serve` → `opening` → `session` → `later` → `listen` → `tls` → `trace` →
//! `memory` → `fair` → `placement` → `socket`.

mod alarm;
mod backoff;
mod caller;
mod calls;
mod connection;
mod cpu_time;
mod deadline;
mod error;
pub mod fair;
mod frame;
mod hello;
mod later;
mod link;
mod listen;
mod lock;
pub mod log_drops;
pub mod memory;
pub mod metrics;
pub mod names;
mod opening;
pub mod overload;
mod pace;
mod pipe;
mod placement;
mod pool;
mod probes;
mod serve;
mod session;
mod silence;
mod socket;
mod splice;
mod ticks;
pub mod tls;
pub mod trace;
mod transport;

pub use backoff::Backoff;
pub use caller::{Caller, CallerOptions};
pub use cpu_time::{cpu_part_ns, process_times, thread_cpu_time};
pub use deadline::Deadline;
pub use error::CallError;
pub use frame::FRAME_BYTES_MAX;
pub use hello::{Hello, Refusal, Welcome, accept_hello};
pub use link::{PendingCall, Progress};
pub use listen::{Listener, ServeOptions, serve_listener};
pub use lock::Lock;
pub use opening::Opening;
pub use overload::SMALL_REQUEST_BYTES;
pub use pace::Pace;
pub use placement::Placement;
pub use pool::{Callers, CallersOptions};
pub use probes::Probes;
pub use serve::{
    Call, Handled, LaterReply, ReplyBuffer, ServeLimits, Service, for_role, not_for_routers, serve_connection,
};
pub use splice::Splices;
pub use ticks::Ticks;
pub use transport::{BoxedStream, Connector, Stream, TcpConnector, configure_socket};
