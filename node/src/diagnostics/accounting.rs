//! Reports that the engine's accounting of memory has gone wrong.

use ringhold_engine::Engine;

/// Returns the warning for the log and for `doctor`, if a counter would have fallen below zero.
pub(crate) fn accounting_warning(engine: &Engine) -> Option<String> {
    (engine.accounting_underflows() > 0).then(|| {
        "accounting mismatch: this node has freed more memory than it had counted, so it may exceed its limits and quotas. \
         Restart it, and report this as a bug"
            .into()
    })
}
