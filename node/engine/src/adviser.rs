//! Connects the simulations to the engine: tells them the node's limits, ranges and clears, reports their results, and
//! applies their choice for `strategy=auto`.

use std::sync::Arc;

use ringhold_model::{config::Strategy, key::range_of, wire::SimulationsReply};

use super::{
    simulation::{Conditions, ReadTotals, Simulations, Size},
    table::{AdviserState, Engine, Now, SpaceInfo, View},
};

impl Engine {
    /// Starts to sample the traffic and to simulate other policies and sizes. Without this call, `auto` keeps its first
    /// policy.
    pub fn enable_adviser(&self) {
        self.jobs.adviser.enable();
    }

    /// Returns the results of the simulations, including the reads up to now.
    pub fn simulations(&self, now: Now) -> SimulationsReply {
        self.jobs.adviser.with_state(|adviser| {
            let counts = adviser.map(|adviser| {
                // The first pass may only finish a batch that is in progress.
                for _ in 0..2 {
                    while Simulator::new(self).simulate_some(adviser, now) {}
                }
                adviser.simulations.counts()
            });
            let (items, bytes) = self.occupancy();
            let (is_enabled, auto_policy) = (counts.is_some(), self.shared.auto_policy.get());
            SimulationsReply { is_enabled, auto_policy, items, bytes, counts: counts.unwrap_or_default() }
        })
    }
}

/// Advances the simulations, and applies their choice of policy.
pub(crate) struct Simulator<'a> {
    engine: &'a Engine,
}

impl<'a> Simulator<'a> {
    pub(crate) const fn new(engine: &'a Engine) -> Self {
        Self { engine }
    }

    /// Does a bounded step of the simulations, unless another thread is at it. Returns whether more events are waiting.
    pub(crate) fn step(&self, now: Now) -> bool {
        self.engine.jobs.adviser.try_with_state(|adviser| self.simulate_some(adviser, now)).unwrap_or(false)
    }

    fn simulate_some(&self, adviser: &mut AdviserState, now: Now) -> bool {
        let (simulations, sampler) = (&mut adviser.simulations, &self.engine.shared.sampler);
        if !simulations.is_busy() {
            simulations.begin_batch(sampler, self.read_totals(), now.mono_ms);
        }
        simulations.step(sampler);
        if simulations.choice() != self.engine.shared.auto_policy.get() {
            self.set_auto_policy(simulations.choice());
        }
        if simulations.is_busy() {
            return true;
        }
        // The view is loaded after the batch, so that it is at least as new as the batch's events.
        let view = self.engine.view.load_full();
        if std::mem::replace(&mut adviser.view_index, view.index) != view.index {
            self.forget_foreign_keys(simulations, &view);
        }
        if let Some(conditions) = self.conditions(&view) {
            simulations.set_conditions(sampler, conditions, now.mono_ms);
        }
        false
    }

    fn read_totals(&self) -> ReadTotals {
        self.engine.shards.iter().map(|shard| shard.lock().read_totals).fold(ReadTotals::default(), |sum, totals| {
            ReadTotals { reads: sum.reads + totals.reads, misses: sum.misses + totals.misses }
        })
    }

    /// Removes the sampled keys that were cleared, or whose range or space is no longer simulated here.
    fn forget_foreign_keys(&self, simulations: &mut Simulations, view: &View) {
        let sampled = view.spaces.iter().filter(|info| info.is_sampled);
        let mut spaces: Vec<_> = sampled.map(|info| (info.number, info.generation.0 as u32)).collect();
        spaces.sort_unstable();
        let is_led = |hash| view.is_led[usize::from(range_of(hash, self.engine.shared.range_bits as u8).0)];
        simulations
            .retain(|hash, space, generation| is_led(hash) && spaces.binary_search(&(space, generation)).is_ok());
    }

    /// Describes the real cache. A node evicts only from the ranges that it leads, so those get their share of its
    /// limits, after the namespaces that are not simulated.
    fn conditions(&self, view: &View) -> Option<Conditions> {
        let (config, total) = (&view.default_space()?.config, &self.engine.shared.total);
        let limit = |max: u64| if max == 0 { f64::INFINITY } else { max as f64 };
        let limits = Size { items: limit(config.max_items), bytes: limit(total.max_bytes()) };
        let others = view.spaces.iter().filter(|info| !info.is_sampled && info.pool.is_in_total);
        let others = others.filter_map(|info| info.pool.budget.as_ref());
        let (items, bytes) = others.fold((0, 0), |(items, bytes), own| (items + own.items(), bytes + own.bytes()));
        let left =
            Size { items: (limits.items - items as f64).max(0.0), bytes: (limits.bytes - bytes as f64).max(0.0) };
        let led = view.is_led.iter().filter(|is_led| **is_led).count();
        let share = led.max(1) as f64 / view.hosted_ranges.max(1) as f64;
        Some(Conditions {
            limits,
            size: left.times(share),
            items: total.items().saturating_sub(items) as f64 * share,
            strategy: config.strategy,
            aging: config.lfu_aging,
        })
    }

    /// Changes the policy of all spaces whose strategy is `auto`. [`Engine::finish_switches`] moves their records.
    fn set_auto_policy(&self, policy: Strategy) {
        // The registry's lock keeps a cluster state from changing the strategies meanwhile.
        let _registry = self.engine.registry.lock();
        self.engine.shared.auto_policy.set(policy);
        let view = self.engine.view.load();
        let is_auto = |info: &&Arc<SpaceInfo>| info.config.strategy == Strategy::Auto;
        for info in view.spaces.iter().filter(is_auto) {
            info.pool.configure(&info.config, policy);
            let mut is_used = false;
            for shard in &self.engine.shards {
                // A part of the space that is created later reads the new policy.
                if let Some(Some(space)) = shard.lock().spaces.get_mut(usize::from(info.number)) {
                    (space.strategy, is_used) = (policy, true);
                }
            }
            if is_used {
                self.engine.jobs.switches.push_if_absent(info);
            }
        }
    }
}
