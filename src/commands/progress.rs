//! Progress bars on standard error. They are hidden if that is not a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

pub(super) fn bar(length: Option<u64>, template: &str) -> ProgressBar {
    // This draw target hides the bar if standard error is not a terminal.
    let bar = ProgressBar::with_draw_target(length, ProgressDrawTarget::stderr());
    bar.set_style(ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}

/// Creates a progress bar for `size` bytes, or a spinner with a byte count if the size is unknown.
pub(super) fn bytes(verb: &'static str, size: Option<u64>) -> ProgressBar {
    let template = match size {
        Some(_) => "{prefix} {wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta} left",
        None => "{spinner} {prefix} {bytes} {bytes_per_sec} {elapsed} {msg}",
    };
    bar(size, template).with_prefix(verb)
}

/// Creates a progress bar for about `total` items.
pub(super) fn items(verb: &'static str, total: u64) -> ProgressBar {
    bar(Some(total), "{prefix} {wide_bar} {human_pos}/{human_len} items, {eta} left").with_prefix(verb)
}
