//! Charges each namespace for its dictionaries.
//!
//! A dictionary is accepted at once, because writes wait for it. Its room is taken afterwards, as a write would take it, so
//! no limit is ever exceeded.

use std::sync::Arc;

use ringhold_model::config::Backend;

use crate::{
    records::Margin,
    table::{DictionaryCharge, Engine, Now, SpaceInfo, View},
};

/// Room is reserved in pieces of this size, because clients' writes take whatever stays free for a moment.
const PIECE_BYTES: u64 = 4 << 10;
/// The most evictions for dictionaries in one step.
const EVICTIONS_MAX: u32 = 1_024;

impl Engine {
    /// Frees unused dictionaries, and brings the charges in line with the others.
    pub(crate) fn charge_dictionaries(&self, now: Now) {
        let namespaces = self.shared.dictionaries.forget_unused(now.mono_ms);
        let (view, mut charges) = (self.view.load_full(), self.dictionary_charges.lock());
        charges.retain(|namespace, charge| {
            let space = view.space(*namespace, Backend::Memory).filter(|_| namespaces.contains(namespace));
            let stays = space.is_some_and(|info| Arc::ptr_eq(&info.pool, &charge.pool));
            if !stays {
                charge.pool.release(&self.shared.total, 0, charge.bytes);
                charge.quota.iter().for_each(|(allowance, bytes)| allowance.led.release(0, *bytes));
            }
            stays
        });
        let mut evictions = EVICTIONS_MAX;
        for info in namespaces.iter().filter_map(|namespace| view.space(*namespace, Backend::Memory)) {
            let new = || DictionaryCharge { pool: info.pool.clone(), bytes: 0, quota: None };
            self.update_charge((&view, info), charges.entry(info.namespace).or_insert_with(new), &mut evictions, now);
        }
    }

    fn update_charge(
        &self,
        (view, info): (&View, &SpaceInfo),
        charge: &mut DictionaryCharge,
        evictions: &mut u32,
        now: Now,
    ) {
        let bytes = info.dictionary_bytes(&self.shared.dictionaries);
        if charge.bytes > bytes {
            charge.pool.release(&self.shared.total, 0, std::mem::replace(&mut charge.bytes, bytes) - bytes);
        }
        while charge.bytes < bytes {
            let piece = (bytes - charge.bytes).min(PIECE_BYTES);
            match self.reserve(&charge.pool, 0, piece, Margin::None) {
                Ok(()) => charge.bytes += piece,
                Err(short) if *evictions > 0 && self.make_room(&charge.pool, short, None, now) => *evictions -= 1,
                Err(_) => break,
            }
        }
        let quota = info.allowance.clone().map(|allowance| (allowance, view.led_part_of(bytes)));
        quota.iter().for_each(|(allowance, bytes)| allowance.led.admit(0, *bytes));
        if let Some((allowance, bytes)) = std::mem::replace(&mut charge.quota, quota) {
            allowance.led.release(0, bytes);
        }
    }

    /// Returns the bytes that are charged for the dictionaries of all namespaces.
    pub fn dictionary_bytes(&self) -> u64 {
        self.dictionary_charges.lock().values().map(|charge| charge.bytes).sum()
    }
}
