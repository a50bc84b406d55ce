//! Checks that the budgets equal the charges of what the engine holds.

use std::{collections::BTreeMap, ptr};

use crate::{
    policy::Pool,
    records::{Budget, charge},
    table::{Engine, Shard, Stubs, View},
};

/// A number of items, and their bytes.
type Usage = (u64, u64);

/// The usage that each budget should have, by the budget's address.
struct Recount<'a> {
    total: &'a Budget,
    usage: BTreeMap<*const Budget, Usage>,
}

impl Engine {
    /// Returns how often more room was released than a limit or a quota had counted. The limits are then too lax.
    pub fn accounting_underflows(&self) -> u64 {
        self.budgets(&self.view.load()).map(|(_, budget)| budget.underflows()).sum()
    }

    /// Recounts all records and reservations, and describes each budget that differs. It is meant for tests, because no
    /// other thread may use the engine meanwhile.
    pub fn accounting_mismatches(&self) -> Vec<String> {
        let mut recount = Recount { total: &self.shared.total, usage: BTreeMap::new() };
        self.jobs.dictionary_charges.for_each(|charge| {
            recount.add_to_pool(&charge.pool, (0, charge.bytes));
            charge.quota.iter().for_each(|(allowance, bytes)| recount.add(&allowance.led, (0, *bytes)));
        });
        self.shards.iter().for_each(|shard| self.recount_shard(&shard.lock(), &mut recount));
        let mismatch = |(name, budget): (&str, &Budget)| {
            let (counted, underflows) = ((budget.items(), budget.bytes()), budget.underflows());
            let charged = recount.usage.get(&ptr::from_ref(budget)).copied().unwrap_or_default();
            (counted != charged || underflows > 0).then(|| {
                format!("{name} counts {counted:?} items and bytes for {charged:?}, after {underflows} underflows")
            })
        };
        let stubs = self.shards.iter().filter_map(|shard| stub_mismatch(&shard.lock()));
        self.budgets(&self.view.load()).filter_map(mismatch).chain(stubs).collect()
    }

    fn budgets<'a>(&'a self, view: &'a View) -> impl Iterator<Item = (&'static str, &'a Budget)> {
        let pools = view.pools.iter().chain(&view.external).filter_map(|pool| Some(("a pool", pool.budget.as_ref()?)));
        let namespaces = view.spaces.chunk_by(|one, other| one.namespace == other.namespace);
        let quotas = namespaces.filter_map(|spaces| Some(("a quota", &spaces[0].allowance.as_ref()?.led)));
        [("the node", &self.shared.total)].into_iter().chain(pools).chain(quotas)
    }

    fn recount_shard(&self, shard: &Shard, recount: &mut Recount<'_>) {
        for space in shard.spaces.iter().flatten() {
            for slot in space.index.all(&shard.slots).map(|at| shard.slots.get(at)) {
                let bytes = (self.shared.charge)(slot.block());
                recount.add_to_pool(space.pool_of(slot), (charge::items(slot.block()), bytes));
                if !shard.is_cleared(slot) {
                    let part = shard.part_index(&self.shared, slot.hash);
                    shard.count_led(part, slot.space, |led| recount.add(led, (1, bytes)));
                }
            }
            space.prefixes.iter().for_each(|index| recount.add_to_pool(&index.pool, (0, index.charged)));
        }
        for (pool, items, bytes) in shard.parts.iter().flat_map(|part| &part.chunk_room.pools) {
            recount.add_to_pool(pool, (*items, *bytes));
        }
        let held = shard.holds.iter().filter_map(|(_, hold)| hold.reserved.as_ref());
        for overwrite in shard.holds.overwrites.values() {
            overwrite.allowance.iter().for_each(|allowance| recount.add(&allowance.led, (0, overwrite.room.bytes)));
        }
        for reserved in held.chain(shard.holds.overwrites.values().map(|overwrite| &overwrite.room)) {
            recount.add_to_pool(&reserved.pool, (reserved.items, reserved.bytes));
            reserved
                .allowance
                .iter()
                .for_each(|allowance| recount.add(&allowance.led, (reserved.items, reserved.bytes)));
        }
    }
}

fn stub_mismatch(shard: &Shard) -> Option<String> {
    let mut stubs = Stubs::default();
    for space in shard.spaces.iter().flatten() {
        space.index.all(&shard.slots).for_each(|at| stubs.add(space.backend, shard.slots.get(at).block()));
    }
    (stubs != shard.stubs).then(|| format!("a shard counts {:?} for {stubs:?}", shard.stubs))
}

impl Recount<'_> {
    fn add(&mut self, budget: &Budget, (items, bytes): Usage) {
        let usage = self.usage.entry(budget).or_default();
        *usage = (usage.0 + items, usage.1 + bytes);
    }

    fn add_to_pool(&mut self, pool: &Pool, usage: Usage) {
        for budget in pool.budget.iter().chain(pool.is_in_total.then_some(self.total)) {
            self.add(budget, usage);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Engine, Options, records::Margin};

    #[test]
    fn a_leak_and_an_underflow_are_reported_and_nothing_wraps() {
        let engine = Engine::new(Options::new(1));
        let total = &engine.shared.total;
        assert!(total.reserve(1, 10, Margin::None));
        assert_eq!((engine.accounting_mismatches().len(), engine.accounting_underflows()), (1, 0));
        total.release(1, 11);
        assert_eq!((total.items(), total.bytes()), (0, 0));
        assert_eq!((engine.accounting_mismatches().len(), engine.accounting_underflows()), (1, 1));
    }
}
