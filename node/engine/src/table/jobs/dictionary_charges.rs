//! The room that each namespace's dictionaries have taken. `compression/charges.rs` evicts for them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;
use ringhold_model::{NamespaceId, config::Backend};

use crate::{
    policy::Pool,
    table::{quota::Allowance, shard::Shared, view::View},
};

/// The charges of all namespaces. Only the maintenance step changes them.
#[derive(Debug, Default)]
pub(crate) struct DictionaryCharges(Mutex<BTreeMap<NamespaceId, DictionaryCharge>>);

/// The room that one namespace's dictionaries have taken.
#[derive(Debug)]
pub(crate) struct DictionaryCharge {
    pub pool: Arc<Pool>,
    pub bytes: u64,
    /// The namespace's quota, with the bytes that are counted against it.
    pub quota: Option<(Arc<Allowance>, u64)>,
}

impl DictionaryCharges {
    /// Brings the charges of `namespaces` in line with their dictionaries, and releases all other charges. `reserve`
    /// takes at most the given bytes in a pool, and returns how many it got.
    pub(crate) fn update(
        &self,
        shared: &Shared,
        view: &View,
        namespaces: &BTreeSet<NamespaceId>,
        mut reserve: impl FnMut(&Arc<Pool>, u64) -> u64,
    ) {
        let mut charges = self.0.lock();
        charges.retain(|namespace, charge| {
            let space = view.space(*namespace, Backend::Memory).filter(|_| namespaces.contains(namespace));
            let stays = space.is_some_and(|info| Arc::ptr_eq(&info.pool, &charge.pool));
            if !stays {
                charge.pool.release(&shared.total, 0, charge.bytes);
                charge.quota.iter().for_each(|(allowance, bytes)| allowance.led.release(0, *bytes));
            }
            stays
        });
        for info in namespaces.iter().filter_map(|namespace| view.space(*namespace, Backend::Memory)) {
            let new = || DictionaryCharge { pool: info.pool.clone(), bytes: 0, quota: None };
            let charge = charges.entry(info.namespace).or_insert_with(new);
            let bytes = info.dictionary_bytes(&shared.dictionaries);
            if charge.bytes > bytes {
                charge.pool.release(&shared.total, 0, std::mem::replace(&mut charge.bytes, bytes) - bytes);
            }
            charge.bytes += reserve(&charge.pool, bytes - charge.bytes);
            let quota = info.allowance.clone().map(|allowance| (allowance, view.led_part_of(bytes)));
            quota.iter().for_each(|(allowance, bytes)| allowance.led.admit(0, *bytes));
            if let Some((allowance, bytes)) = std::mem::replace(&mut charge.quota, quota) {
                allowance.led.release(0, bytes);
            }
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.lock().values().map(|charge| charge.bytes).sum()
    }

    pub(crate) fn for_each(&self, visit: impl FnMut(&DictionaryCharge)) {
        self.0.lock().values().for_each(visit);
    }
}
