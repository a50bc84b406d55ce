//! Prints the logs of nodes and routers with simulated timestamps, for debugging a single run. `RUST_LOG` enables it.

use std::{env, fmt, io};

use tracing_subscriber::{
    EnvFilter,
    fmt::{format::Writer, time::FormatTime},
};

use crate::{determinism::now_ms, hosts::current_host};

/// Installs the log subscriber if `RUST_LOG` is set.
pub(crate) fn show() {
    if env::var(EnvFilter::DEFAULT_ENV).is_ok() {
        let filter = EnvFilter::from_default_env();
        let shown = tracing_subscriber::fmt().with_env_filter(filter).with_timer(Clock).with_writer(io::stdout);
        // A subscriber is already installed if several runs share a process.
        drop(shown.with_ansi(false).try_init());
    }
}

/// Formats a log line's timestamp as the simulated time and the running host.
struct Clock;

impl FormatTime for Clock {
    fn format_time(&self, to: &mut Writer<'_>) -> fmt::Result {
        write!(to, "{:>6} {:?}", now_ms(), current_host())
    }
}
