//! Format versions 3 to 6: version 7 without its last fields.
//!
//! Postcard writes a struct as its fields in order, so each of these versions is a prefix of the next. The golden tests
//! fail if that stops being true.

/// Returns the number of fields that version 7 has after those of `version`, or `None` if that is not one of these versions.
/// They are all collections or options, and an empty one is encoded as one zero byte.
pub(super) const fn missing_fields(version: u8) -> Option<usize> {
    match version {
        // Feature levels 1 and 2. The state ends before `reservations`.
        3 => Some(16),
        // Feature level 3. The state ends before `nearest_reads`.
        4 => Some(13),
        // Feature level 4. The state ends before `starts`.
        5 => Some(10),
        // Feature levels 5 and 6. The state ends before `unused_backends`.
        6 => Some(5),
        _ => None,
    }
}
