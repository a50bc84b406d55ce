//! Applies a new cluster state to the engine.

use std::sync::{
    Arc,
    atomic::Ordering::{Relaxed, Release, SeqCst},
};

use ringhold_model::{NodeId, cluster::ClusterState, key::range_of};

use super::{
    eviction::Switcher,
    table::{Engine, Now, SpaceInfo, Wakeups},
};

/// The most records that are moved between eviction lists while one cluster state is applied. Requests that need
/// the new state wait meanwhile.
const MOVED_AT_ONCE: u64 = if cfg!(test) { 2 } else { 10_000 };
/// A reset discards a range's stored results. For this long afterwards, a retry without a stored result fails with
/// `Unknown`, because its first attempt may have been applied. No write is retried for this long.
const UNSURE_MS: u64 = 60_000;

impl Engine {
    /// Applies a cluster state: the roles and epochs of ranges, and the namespaces, configurations, limits and
    /// generations. A state that is older than the current one is ignored.
    ///
    /// Records that the state clears or removes are invisible when this returns, and [`Engine::step`] frees their
    /// memory later. The state must already include this incarnation of the node; otherwise its roles for `me` would be
    /// those of an earlier process.
    pub fn apply_view(&self, state: &ClusterState, me: NodeId, now: Now) {
        let mut registry = self.registry.lock();
        let old = self.view.load_full();
        if !state.is_formed() || state.applied < old.index || u32::from(state.range_bits) != self.shared.range_bits {
            return;
        }
        self.shared.dirty.set_time(now.mono_ms);
        self.shared.relisting.sample_ticks(&self.shared.ticks, now.wall_ms);
        // From here on, outgoing messages may reflect the new state, so they must carry its index.
        self.applying_index.fetch_max(state.applied, SeqCst);
        let new = registry.next_view(state, me, &old, &self.shared);
        let is_removed = |info: &&Arc<SpaceInfo>| new.space(info.namespace, info.backend).is_none();
        let removed: Vec<_> = old.spaces.iter().filter(is_removed).cloned().collect();
        for info in &removed {
            info.is_removed.store(true, Relaxed);
            info.sealing.dictionary.iter().for_each(|current| current.retire());
        }
        if self.shared.ranges.feed.begin_state(state, me, now.mono_ms) && self.shared.ranges.feed.is_recording() {
            self.report_clears(state, &old.spaces);
        }
        let mut may_move = MOVED_AT_ONCE;
        self.apply_ranges(state, me, now);
        self.shared.ranges.has_proposals.store(true, Relaxed);
        for info in &new.spaces {
            if let Some(known) = old.space(info.namespace, info.backend) {
                self.apply_space(known, info, now, &mut may_move);
            }
        }
        for info in removed {
            for shard in &self.shards {
                shard.lock().clear(&self.shared, info.number, info.generation, now.mono_ms);
            }
            registry.retiring.push(info);
        }
        if new.spaces.iter().any(|info| info.config.strategy.is_in_tiers()) {
            self.shared.has_tiers.store(true, Relaxed);
        }
        self.shared.local.has_deferred.fetch_or(!state.memory_acks.is_empty(), Relaxed);
        self.view.store(Arc::new(new));
        self.shared.ranges.feed.finish_state(state, me);
        self.applied.store(state.applied, Release);
        self.greet_peers(state, me);
        if self.has_early_promise.swap(false, Relaxed) {
            self.nudge();
        }
    }

    /// Reports the spaces that `state` clears or removes to the change feed. The events are published once the state
    /// has been applied.
    fn report_clears(&self, state: &ClusterState, spaces: &[Arc<SpaceInfo>]) {
        for info in spaces {
            let generation = state.generation(info.namespace, info.backend);
            if !state.namespaces.contains_key(&info.namespace) {
                self.report_clear(info, state.barrier_at);
            } else if generation != info.generation {
                self.report_clear(info, generation.0);
            }
        }
    }

    fn apply_ranges(&self, state: &ClusterState, me: NodeId, now: Now) {
        let owners = state.plan.as_ref().map_or(&[][..], |plan| &plan.owners);
        let incarnation = state.nodes.get(&me).and_then(|node| node.incarnation).map(|incarnation| incarnation.0);
        let is_absent = state.plan.as_ref().is_some_and(|plan| plan.absent.contains(&me));
        let (mut outputs, is_first) = (Vec::new(), self.view.load().hosted_ranges == 0);
        for shard in &self.shards {
            let count = shard.lock().parts.len();
            for at in 0..count {
                let mut wakeups = Wakeups::default();
                let mut shard = shard.lock();
                let part = &mut shard.parts[at];
                let id = part.range.id();
                let Some(record) = state.replicated_layout(id, me) else { continue };
                let owners = owners.get(usize::from(id.0)).map_or(&[][..], Vec::as_slice);
                // Surplus replicas are not retired while moves are paused.
                let wanted = if state.settings.moves_paused { &[][..] } else { owners };
                part.wants_replicas = owners.len() > 1;
                let (member, resets) = (part.range.member(), part.range.resets());
                let (epoch, is_led) = (part.range.epoch(), part.range.is_primary());
                let was_in_sync = part.range.is_in_sync();
                let is_expected_back = is_absent || owners.contains(&me);
                part.range.allow_retention(is_expected_back);
                part.range.set_record(&record, wanted, me, &mut outputs);
                if part.range.has_retained() {
                    self.shared.ranges.has_retained.store(true, Relaxed);
                }
                if !was_in_sync || part.range.member() != member || record.resets != resets {
                    part.in_sync_since_ms = now.mono_ms;
                }
                if part.range.is_in_sync() && (!was_in_sync || is_first) {
                    self.shared.recent_commits.note_join(now.mono_ms);
                }
                // In the first state, all earlier resets look new. Only one by this node's own start is known to be.
                let is_reset_by_start = record.primary == Some(me) && Some(record.epoch.0) == incarnation;
                if record.resets != resets && (epoch.0 != 0 || is_reset_by_start) {
                    part.lost_at_ms = Some(now.mono_ms);
                }
                if part.range.epoch() != epoch {
                    part.led_before = is_led;
                    part.unreported
                        .iter_mut()
                        .for_each(|unreported| unreported.note_new_epoch(&self.shared.ranges.feed));
                }
                if record.resets != resets && epoch.0 != 0 {
                    // A reset has lost the range's items. Their keys are unknown, so no events can report the loss, and
                    // the listeners must be reset instead (rule F3).
                    self.shared.ranges.feed.break_logs();
                }
                let has_changed = part.range.is_primary() != is_led;
                let is_new = part.range.member() != member || record.resets != resets;
                if is_new || part.range.epoch() != epoch {
                    let range_bits = self.shared.range_bits as u8;
                    shard.claims.end_all(|(_, hash)| range_of(hash, range_bits) == id);
                    shard.key_waits.wake_all(|hash| range_of(hash, range_bits) == id);
                    let (first, last) = shard.hashes_of(&self.shared, at);
                    shard.holds.end(&self.shared.total, first..=last, u64::MAX);
                    shard.holds.closed.remove(&at);
                }
                let part = &mut shard.parts[at];
                if is_new && record.resets > 0 {
                    part.unsure_until_ms = now.mono_ms + UNSURE_MS;
                }
                part.fills.retain(|node| record.pending.is_some_and(|member| member.node == node));
                part.apply_outputs(&self.shared.ranges, &mut outputs, &mut wakeups);
                if has_changed {
                    shard.lead_changed(at);
                }
                shard.relist(&self.shared, at);
                drop(shard);
                wakeups.wake();
            }
        }
    }

    fn apply_space(&self, known: &SpaceInfo, info: &Arc<SpaceInfo>, now: Now, may_move: &mut u64) {
        let (clears, moves) = (known.generation != info.generation, !Arc::ptr_eq(&known.pool, &info.pool));
        // A space keeps the same allowance for as long as it has a quota, so only gaining or losing one matters.
        let is_allotted = known.allowance.is_some() != info.allowance.is_some();
        if clears || moves || is_allotted {
            for shard in &self.shards {
                let mut shard = shard.lock();
                if clears {
                    // The shard's space is created if necessary. Otherwise a read that still uses the old view could
                    // create it with the old generation.
                    shard.space(&self.shared, info);
                    shard.clear(&self.shared, info.number, info.generation, now.mono_ms);
                }
                if moves {
                    shard.change_pool(info);
                }
                if is_allotted {
                    shard.change_allowance(info);
                }
            }
        }
        let order = |info: &SpaceInfo| (info.config.strategy, info.config.lfu_aging);
        if moves || order(known) != order(info) {
            let aging_changed = known.config.lfu_aging != info.config.lfu_aging;
            Switcher { engine: self, info, aging_changed }.start(may_move);
        }
    }
}
