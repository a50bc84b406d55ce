//! Handles stop signals: the first one starts a graceful shutdown, and a second SIGINT or SIGTERM ends the process at
//! once.
//!
//! SIGHUP starts a graceful shutdown too, but never counts towards the two signals. A closing terminal sends it more
//! than once, and a closing session sends it together with SIGTERM. Neither means that the user wants to lose the data.

use std::{io, mem, process, ptr, thread};

use anyhow::Context;
use tokio::{
    runtime,
    signal::unix::{Signal, SignalKind, signal},
};
use tokio_util::sync::CancellationToken;

/// The exit code after the second signal: 128 plus the number of SIGINT, as shells expect.
const INTERRUPTED: i32 = 130;
const HANGUP: &str = "SIGHUP";

/// Returns a token that is cancelled by the first SIGINT, SIGTERM or SIGHUP. `on_stop` runs just before that.
///
/// The signal thread has its own runtime, so that a second signal works however busy the other threads are. It lives as
/// long as the process and is never joined.
pub(crate) fn cancel_on_signal(on_stop: impl FnOnce() + Send + 'static) -> anyhow::Result<CancellationToken> {
    let cancel = CancellationToken::new();
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("the runtime for signal handling cannot be started")?;
    let mut signals = {
        let _entered = runtime.enter();
        Signals::install().context("the signal handlers cannot be installed")?
    };
    let token = cancel.clone();
    let wait = move || {
        let first = runtime.block_on(signals.next());
        // The log comes first, because the process may exit as soon as the token is cancelled.
        let advice = if first == HANGUP { "" } else { "; a second signal stops at once" };
        tracing::info!("{first} received: draining{advice}");
        on_stop();
        token.cancel();
        if first == HANGUP {
            let name = runtime.block_on(signals.next_except_hangup());
            tracing::info!("{name} received: still draining; a second signal stops at once");
        }
        let name = runtime.block_on(signals.next_except_hangup());
        tracing::warn!("{name} received again: stopping at once");
        process::exit(INTERRUPTED)
    };
    thread::Builder::new().name("signals".to_owned()).spawn(wait).context("the signal thread cannot be started")?;
    Ok(cancel)
}

/// The handlers of the signals that ask a process to stop.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// `None` if the process was started with SIGHUP ignored, as `nohup` does.
    hangup: Option<Signal>,
}

impl Signals {
    /// Installs the handlers. Must be called within a Tokio runtime.
    pub(crate) fn install() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: (!is_ignored(SignalKind::hangup())).then(|| signal(SignalKind::hangup())).transpose()?,
        })
    }

    /// Waits for any of the signals, and returns its name.
    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
            Some(()) = async { self.hangup.as_mut()?.recv().await } => HANGUP,
        }
    }

    /// Waits for SIGINT or SIGTERM, and returns its name.
    pub(crate) async fn next_except_hangup(&mut self) -> &'static str {
        tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
        }
    }
}

/// Returns whether the process ignores a signal.
#[expect(unsafe_code, reason = "no safe interface reads a signal's disposition on every Unix")]
fn is_ignored(kind: SignalKind) -> bool {
    // SAFETY: All zeros are a valid `sigaction`. Without a new action, the call only writes to `current`.
    unsafe {
        let mut current: libc::sigaction = mem::zeroed();
        libc::sigaction(kind.as_raw_value(), ptr::null(), &raw mut current) == 0
            && current.sa_sigaction == libc::SIG_IGN
    }
}
