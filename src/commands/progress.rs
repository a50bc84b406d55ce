//! Progress of long work, on standard error; nothing when that is no terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

pub(super) fn bar(length: Option<u64>, template: &str) -> ProgressBar {
    // The target hides itself when standard error is no terminal.
    let bar = ProgressBar::with_draw_target(length, ProgressDrawTarget::stderr());
    bar.set_style(ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}

/// A bar to 100 % when the size is known, else a count of bytes.
pub(super) fn bytes(verb: &'static str, size: Option<u64>) -> ProgressBar {
    let template = match size {
        Some(_) => "{prefix} {wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta} left",
        None => "{spinner} {prefix} {bytes} {bytes_per_sec} {elapsed} {msg}",
    };
    bar(size, template).with_prefix(verb)
}

/// A bar that counts items, of which about `total` are expected.
pub(super) fn items(verb: &'static str, total: u64) -> ProgressBar {
    bar(Some(total), "{prefix} {wide_bar} {human_pos}/{human_len} items, {eta} left").with_prefix(verb)
}
