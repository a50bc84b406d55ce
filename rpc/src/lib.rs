//! The one way a Ringhold process calls another: framing, connections, deadlines, retry.
//!
//! ```text
//!  Caller ──► Link (calls, queued frames) ──► connection task ══ TCP ══► session task ──► Service
//!    ▲                                        one write a batch          one write a batch
//!    └────────────── reply: a slice of the read buffer ◄──────────────────────┘
//! ```
//!
//! One connection carries any number of calls in any order. On each side one task owns it: it decodes everything that has
//! arrived, handles it, and writes everything that became ready in one go. What a call's failure says about its execution is
//! in [`CallError`]. Deliberately absent: what the calls mean (`ringhold_model::wire`) and any repetition of a call: only
//! the caller knows whether a repetition is safe.
//!
//! Reading order: `deadline` → `error` → `frame` → `hello` → `transport` → `caller` → `link` → `connection` → `pool` →
//! `serve` → `session` → `later` → `listen` → `tls` → `trace` → `memory`.

mod alarm;
mod backoff;
mod caller;
mod calls;
mod connection;
mod cpu_time;
mod deadline;
mod error;
mod frame;
mod hello;
mod later;
mod link;
mod listen;
mod lock;
pub mod memory;
mod pace;
mod pipe;
mod pool;
mod serve;
mod session;
mod silence;
mod ticks;
pub mod tls;
pub mod trace;
mod transport;

pub use backoff::Backoff;
pub use caller::{Caller, CallerOptions};
pub use cpu_time::thread_cpu_time;
pub use deadline::Deadline;
pub use error::CallError;
pub use frame::FRAME_BYTES_MAX;
pub use hello::{Hello, Refusal, Welcome, accept_hello};
pub use link::{PendingCall, Progress};
pub use listen::{Listener, ServeOptions, serve_listener};
pub use lock::Lock;
pub use pace::Pace;
pub use pool::{Callers, CallersOptions};
pub use serve::{
    Call, Handled, LaterReply, ReplyBuffer, ServeLimits, Service, for_role, not_for_routers, serve_connection,
};
pub use ticks::Ticks;
pub use transport::{BoxedStream, Connector, Stream, TcpConnector};
