//! The `Date` header, which is formatted once per second and cached.

use std::{cell::RefCell, time::Duration};

use http::header::DATE;
use ringhold_rest_core::respond::HeaderSink;
use time::OffsetDateTime;
use tokio::time::Instant;

thread_local! {
    /// The formatted date, and the instant at which it becomes outdated.
    static KNOWN: RefCell<Option<(String, Instant)>> = const { RefCell::new(None) };
}

/// Writes the `Date` header of a response that is sent at `now`.
pub(super) fn put(now: Instant, head: &mut impl HeaderSink) {
    KNOWN.with_borrow_mut(|known| {
        if known.as_ref().is_none_or(|(_, end)| *end <= now) {
            let time = OffsetDateTime::now_utc();
            let rest = Duration::from_secs(1) - Duration::from_nanos(time.nanosecond().into());
            *known = Some((text(time), now + rest));
        }
        if let Some((text, _)) = known {
            head.put(DATE, text.as_bytes());
        }
    });
}

/// Formats a time as an HTTP date (RFC 9110, section 5.6.7).
fn text(time: OffsetDateTime) -> String {
    let (weekday, month) = (time.weekday().to_string(), time.month().to_string());
    let (hour, minute, second) = time.to_hms();
    format!(
        "{}, {:02} {} {:04} {hour:02}:{minute:02}:{second:02} GMT",
        &weekday[..3],
        time.day(),
        &month[..3],
        time.year()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_follow_rfc_9110() {
        let time = OffsetDateTime::from_unix_timestamp(784_111_777).unwrap();
        assert_eq!(text(time), "Sun, 06 Nov 1994 08:49:37 GMT");
    }
}
