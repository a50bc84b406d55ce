//! The engine's interface for explaining misses to operators.

use ringhold_model::{
    NamespaceId, RangeId, RouterId,
    config::Backend,
    key::is_internal,
    wire::{Attribution, MissCause, MissCounts, RECENT_MINUTES, SpaceReads, WhyReply, WhyRequest},
};

use super::{
    eviction::cause::Cause,
    table::{Engine, Now, misses::LOSS_KEPT_MS},
};

impl Engine {
    /// Remembers the client behind a request's operations, in case they remove keys. Call it before executing them.
    pub fn attribute(&self, router: RouterId, attribution: &Attribution<'_>) {
        self.shared.actors.register_commands(router, attribution);
    }

    /// Explains why a key is missing. Returns `None` if this node is not an in-sync replica of the key's range.
    pub fn why_missing(&self, request: &WhyRequest<'_>, now: Now) -> Option<WhyReply> {
        let view = self.view.load();
        let shard = self.shard_of(request.hash).lock();
        let part = &shard.parts[shard.part_index(&self.shared, request.hash)];
        let (last, reach_ms) = match view.space(request.namespace, request.backend) {
            _ if !part.range.is_in_sync() => return None,
            Some(info) => shard.explain_miss(&self.shared, (info, request.hash), request.key.as_bytes(), now.mono_ms),
            None => (None, part.in_sync_since_ms),
        };
        let mut reply = WhyReply { remembers_since_ms: wall_time(reach_ms, now), ..WhyReply::default() };
        let Some(last) = last else { return Some(reply) };
        (reply.cause, reply.at_ms) = (last.cause, Some(wall_time(last.at_ms, now)));
        match last.cause {
            MissCause::Evicted => reply.limit = Cause::name_of_detail(last.detail).map(str::to_owned),
            MissCause::Deleted | MissCause::Invalidated => reply.actor = self.shared.actors.actor(last.detail),
            MissCause::Cleared => reply.clear_index = (last.detail != 0).then_some(last.detail.into()),
            MissCause::Expired | MissCause::Lost | MissCause::Unknown => {}
        }
        Some(reply)
    }

    /// Returns the ranges that were reset in the last hour, each with the Unix time of its last reset in milliseconds.
    pub fn losses(&self, now: Now) -> Vec<(RangeId, u64)> {
        let mut losses = Vec::new();
        for shard in &self.shards {
            for part in &shard.lock().parts {
                let at_ms = part.lost_at_ms.filter(|at_ms| now.mono_ms < at_ms + LOSS_KEPT_MS);
                losses.extend(at_ms.map(|at_ms| (part.range.id(), wall_time(at_ms, now))));
            }
        }
        losses
    }

    /// Returns the misses of one space, by cause.
    pub fn misses_by_cause(&self, namespace: NamespaceId, backend: Backend) -> MissCounts {
        let mut misses = MissCounts::default();
        let view = self.view.load();
        let Some(info) = view.space(namespace, backend) else { return misses };
        for shard in &self.shards {
            shard.lock().space_at(info.number).into_iter().for_each(|space| misses.add(&space.misses));
        }
        misses
    }

    /// Returns the reads of the spaces of one namespace, or of all. Spaces without reads are left out.
    pub fn space_reads(&self, namespace: Option<NamespaceId>, now: Now) -> Vec<SpaceReads> {
        let view = self.view.load();
        let is_wanted = |own: NamespaceId| namespace.map_or(!is_internal(own), |wanted| own == wanted);
        let times = self.jobs.usage_history.up_to_date(&self.view, &self.shards, now);
        let mut spaces = Vec::new();
        for (namespace, backend) in view.spaces.iter().map(|info| info.key()).filter(|key| is_wanted(key.0)) {
            let (mut recent, mut earlier) = ((0, 0), (0, 0));
            for minute in times.lines.minutes((namespace, backend), now) {
                let sum =
                    if minute.minute + RECENT_MINUTES > now.wall_ms / 60_000 { &mut recent } else { &mut earlier };
                *sum = (sum.0 + minute.hits, sum.1 + minute.misses);
            }
            let misses = self.misses_by_cause(namespace, backend);
            if (misses, recent, earlier) != Default::default() {
                spaces.push(SpaceReads { namespace, backend, misses, recent, earlier });
            }
        }
        spaces
    }
}

/// Converts a past monotonic time into a Unix time.
fn wall_time(mono_ms: u64, now: Now) -> u64 {
    now.wall_ms.saturating_sub(now.mono_ms.saturating_sub(mono_ms))
}
