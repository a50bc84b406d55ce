//! Charges each namespace for its dictionaries.
//!
//! A dictionary is accepted at once, because writes wait for it. Its room is taken afterwards, as a write would take it, so
//! no limit is ever exceeded.

use crate::{
    records::Margin,
    table::{Engine, Now},
};

/// Room is reserved in pieces of this size, because clients' writes take whatever stays free for a moment.
const PIECE_BYTES: u64 = 4 << 10;
/// The most evictions for dictionaries in one step.
const EVICTIONS_MAX: u32 = 1_024;

impl Engine {
    /// Returns the bytes that are charged for the dictionaries of all namespaces.
    pub fn dictionary_bytes(&self) -> u64 {
        self.jobs.dictionary_charges.bytes()
    }
}

/// Frees unused dictionaries, and brings the charges in line with the others.
pub(crate) fn charge_dictionaries(engine: &Engine, now: Now) {
    let namespaces = engine.shared.dictionaries.forget_unused(now.mono_ms);
    let mut evictions = EVICTIONS_MAX;
    engine.jobs.dictionary_charges.update(&engine.shared, &engine.view.load_full(), &namespaces, |pool, wanted| {
        let mut reserved = 0;
        while reserved < wanted {
            let piece = (wanted - reserved).min(PIECE_BYTES);
            match engine.reserve(pool, 0, piece, Margin::None) {
                Ok(()) => reserved += piece,
                Err(short) if evictions > 0 && engine.make_room(pool, short, None, now) => evictions -= 1,
                Err(_) => break,
            }
        }
        reserved
    });
}
