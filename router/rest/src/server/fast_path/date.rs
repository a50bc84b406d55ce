//! The `Date` header, which is formatted once per second and cached.

use std::{
    cell::RefCell,
    time::{Duration, SystemTime},
};

use http::header::DATE;
use ringhold_rest_core::respond::HeaderSink;
use tokio::time::Instant;

thread_local! {
    /// The formatted date, and the instant at which it becomes outdated.
    static KNOWN: RefCell<Option<(String, Instant)>> = const { RefCell::new(None) };
}

/// Writes the `Date` header of a response that is sent at `now`.
pub(super) fn put(now: Instant, head: &mut impl HeaderSink) {
    KNOWN.with_borrow_mut(|known| {
        if known.as_ref().is_none_or(|(_, end)| *end <= now) {
            let time = SystemTime::now();
            let nanos = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().subsec_nanos();
            let rest = Duration::from_secs(1) - Duration::from_nanos(nanos.into());
            *known = Some((httpdate::fmt_http_date(time), now + rest));
        }
        if let Some((text, _)) = known {
            head.put(DATE, text.as_bytes());
        }
    });
}
