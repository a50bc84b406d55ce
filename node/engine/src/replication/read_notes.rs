//! Exchanges notes about reads with the other replicas. `table::accesses` decides which reads get one.

use ringhold_model::wire::{NotedRead, ReadNote};

use crate::{
    simulation::EventKind,
    table::{Engine, Now, Shard, View},
};

impl Engine {
    /// Removes the notes about recent reads from all shards, and passes each to `take`.
    pub fn take_read_notes(&self, mut take: impl FnMut(ReadNote)) {
        for shard in &self.shards {
            shard.lock().read_notes.drain().for_each(&mut take);
        }
    }

    /// Applies another replica's notes. A note about an item that this node does not have is ignored.
    pub fn apply_read_notes(&self, notes: &[ReadNote], now: Now) {
        let view = self.view.load();
        for notes in notes.chunk_by(|one, other| self.shard_number(one.hash) == self.shard_number(other.hash)) {
            let mut shard = self.shard_of(notes[0].hash).lock();
            notes.iter().for_each(|note| self.apply_read_note(&view, &mut shard, note, now));
        }
    }

    fn apply_read_note(&self, view: &View, shard: &mut Shard, note: &ReadNote, now: Now) {
        let Some(info) = view.space(note.namespace, note.backend) else { return };
        let found = shard.at_hash(info.number, note.hash).find(|at| !shard.is_cleared(shard.slots.get(*at)));
        let part = shard.part_index(&self.shared, note.hash);
        let is_listed = shard.parts[part].is_listed;
        let live = found.filter(|at| !shard.slots.get(*at).is_due(now.mono_ms));
        let kind = match (note.read, live) {
            (NotedRead::Hit, Some(_)) => Some(EventKind::Hit),
            (NotedRead::Miss, Some(_)) => Some(EventKind::LateMiss),
            (NotedRead::Miss, None) => Some(EventKind::Miss),
            (NotedRead::Hit, None) | (NotedRead::Count(_), _) => None,
        };
        if let Some(kind) = kind.filter(|_| is_listed) {
            shard.sample_read(&self.shared, (info, note.hash), kind, live, now.mono_ms);
        }
        if shard.parts[part].range.is_primary() && !matches!(note.read, NotedRead::Count(_)) {
            let block = found.map(|at| shard.slots.get(at).block().clone());
            let stats = &mut shard.space(&self.shared, info).key_stats;
            match block {
                Some(block) => stats.note_use(note.hash, block.key_bytes()),
                None => stats.note_nameless_use(note.hash),
            }
        }
        let Some(at) = found else { return };
        let access_count = match note.read {
            NotedRead::Miss => return,
            NotedRead::Hit if is_listed => {
                return shard.access_at_primary((info, part), at, self.shared.tick(), now.wall_ms);
            }
            NotedRead::Hit => shard.slots.get(at).access_count.saturating_add(1),
            NotedRead::Count(count) => count.max(shard.slots.get(at).access_count),
        };
        if is_listed {
            // The note comes from the former primary.
            shard.touch(at, self.shared.tick());
        }
        let slot = shard.slots.get_mut(at);
        slot.access_count = access_count;
        slot.set_accessed_at_ms(now.wall_ms);
    }
}
