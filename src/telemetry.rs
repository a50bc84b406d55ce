//! Sets up logging to standard error, as text or as JSON lines. Panics are logged in the same format.

mod thread_exit;

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::{self, IsTerminal},
    panic::{self, PanicHookInfo},
    time::Duration,
};

use anyhow::{Context, anyhow};
use tracing_subscriber::{EnvFilter, layer::SubscriberExt as _, util::SubscriberInitExt as _};

use self::thread_exit::UntilThreadExit;
use crate::{
    log_queue,
    settings::{LogFormat, LogSettings, Role},
};

/// The longest time for which a panic waits until its message is written. It may abort the process, which flushes nothing.
const PANIC_WAIT: Duration = Duration::from_millis(200);

/// Installs the global logger and the panic hook. May be called only once.
pub(crate) fn init(settings: &LogSettings, role: Role) -> anyhow::Result<()> {
    let filter = EnvFilter::builder()
        .parse(quieted(settings, role))
        .context("RUST_LOG is invalid; give a level such as `info`")?;
    log_queue::start().context("logging cannot be started")?;
    let is_terminal = io::stderr().is_terminal();
    let builder =
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(thread_exit::stderr).with_ansi(is_terminal);
    // Do not report failed log writes: the logger would use `eprintln!`, which panics if standard error is a closed
    // pipe.
    let builder = builder.log_internal_errors(false);
    let opened = match resolved(settings.format, role, is_terminal) {
        LogFormat::Json => {
            builder.json().flatten_event(true).with_current_span(false).finish().with(UntilThreadExit).try_init()
        }
        LogFormat::Auto | LogFormat::Text => builder.compact().finish().with(UntilThreadExit).try_init(),
    };
    opened.map_err(|error| anyhow!("logging cannot be started: {error}"))?;
    panic::set_hook(Box::new(log_panic));
    Ok(())
}

/// Returns the effective log filter. The levels `info`, `warn` and `error` are extended to silence libraries that are
/// verbose or report harmless events. In `ringhold dev` the default shows little more than warnings, unless the user has
/// set `info` explicitly. Any other filter is used unchanged.
fn quieted(settings: &LogSettings, role: Role) -> &str {
    match settings.filter.as_str() {
        "info" if role == Role::Dev && !settings.is_given => "warn,ringhold::signals=info,openraft=off",
        "info" => "info,openraft=off,sled=warn",
        "warn" => "warn,openraft=off",
        "error" => "error,openraft=off",
        given => given,
    }
}

/// Resolves the format `auto`: text on a terminal and for `dev`, and otherwise JSON for log collectors.
fn resolved(format: LogFormat, role: Role, is_terminal: bool) -> LogFormat {
    match format {
        LogFormat::Auto if is_terminal || role == Role::Dev => LogFormat::Text,
        LogFormat::Auto => LogFormat::Json,
        given => given,
    }
}

fn log_panic(panic: &PanicHookInfo<'_>) {
    let place = panic.location().map(ToString::to_string).unwrap_or_default();
    let message = panic.payload();
    let message = message.downcast_ref::<&str>().copied().or(message.downcast_ref::<String>().map(String::as_str));
    let message = message.unwrap_or("no message");
    let thread = std::thread::current();
    let thread = thread.name().unwrap_or("unnamed");
    // The backtrace is captured only if `RUST_BACKTRACE` is set.
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        tracing::error!(thread, place, %backtrace, "a thread panicked: {message}");
    } else {
        tracing::error!(thread, place, "a thread panicked: {message}; RUST_BACKTRACE=1 shows where from");
    }
    log_queue::flush(PANIC_WAIT);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_level_warn_hides_what_info_hides() {
        let filter = |filter: &str, is_given, role| {
            let settings = LogSettings { filter: filter.to_owned(), is_given, format: LogFormat::Auto };
            let quieted = quieted(&settings, role).to_owned();
            assert!(EnvFilter::builder().parse(&quieted).is_ok());
            quieted
        };
        assert!(filter("info", false, Role::Dev).starts_with("warn,"));
        assert!(filter("info", true, Role::Dev).starts_with("info,"));
        assert!(filter("info", false, Role::Node).starts_with("info,"));
        for level in ["info", "warn", "error"] {
            assert!(filter(level, true, Role::Node).starts_with(&format!("{level},openraft=off")));
        }
        assert_eq!(filter("debug", true, Role::Dev), "debug");
    }

    #[test]
    fn the_format_follows_who_reads() {
        assert_eq!(resolved(LogFormat::Auto, Role::Node, true), LogFormat::Text);
        assert_eq!(resolved(LogFormat::Auto, Role::Node, false), LogFormat::Json);
        assert_eq!(resolved(LogFormat::Auto, Role::Dev, false), LogFormat::Text);
        assert_eq!(resolved(LogFormat::Json, Role::Dev, true), LogFormat::Json);
    }
}
