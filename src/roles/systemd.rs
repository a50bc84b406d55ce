//! Tells systemd how long a stop may take, so that the unit file need not repeat `RINGHOLD_STOP_TIMEOUT`.

use std::{env, os::unix::net::UnixDatagram, time::Duration};

/// Asks systemd to wait at least `timeout` from now before it kills the process (`sd_notify(3)`). Does nothing unless
/// the unit has `NotifyAccess`.
pub(super) fn extend_stop(timeout: Duration) {
    let Some(path) = env::var_os("NOTIFY_SOCKET") else { return };
    let send = |socket: UnixDatagram| {
        socket.set_nonblocking(true)?;
        socket.send_to(format!("EXTEND_TIMEOUT_USEC={}", timeout.as_micros()).as_bytes(), path)
    };
    if let Err(error) = UnixDatagram::unbound().and_then(send) {
        tracing::warn!(%error, "cannot ask systemd to wait for RINGHOLD_STOP_TIMEOUT, so the unit's TimeoutStopSec limits this stop");
    }
}
