//! Scans a space's records for the largest ones.

use std::{cmp::Reverse, ops::ControlFlow};

use ringhold_model::wire::{Fault, LargeKey, LargestKeysReply, LargestKeysRequest};

use super::selection::{Stop, WalkLimits};
use crate::table::{Commit, Engine, Now};

/// The most keys that one scan returns.
const KEYS_MAX: usize = 1_000;

impl Engine {
    /// Returns the largest of the records that the walk sees before it is stopped, and the commit to wait for before
    /// responding. If that commit reports a lost range, the result is invalid.
    pub fn largest_keys(
        &self,
        request: &LargestKeysRequest<'_>,
        now: Now,
        stop: Stop<'_>,
    ) -> Result<(LargestKeysReply, Option<Commit>), Fault> {
        let keys_max = (request.keys_max as usize).clamp(1, KEYS_MAX);
        let keep_largest = |keys: &mut Vec<LargeKey>| {
            keys.sort_by_key(|key| Reverse(key.bytes));
            keys.truncate(keys_max);
        };
        let mut selected = self.select(&request.selection, WalkLimits::whole(stop))?;
        let (reply, done, commit) = self.repeat_until_stable(&mut selected, |selected| {
            let (mut reply, mut bytes_to_beat) = (LargestKeysReply::default(), 0);
            self.walk(selected, 0, now, &mut |shard, _, found, _| {
                for slot in found.iter().map(|at| shard.slots.get(*at)) {
                    let (block, bytes) = (slot.block(), (self.shared.charge)(slot.block()));
                    if bytes > bytes_to_beat {
                        let (ttl_ms, reads) = (slot.ttl_ms(now.mono_ms), slot.access_count.into());
                        reply.keys.push(LargeKey {
                            key: block.key().into(),
                            bytes,
                            kind: block.data_type(),
                            ttl_ms,
                            reads,
                        });
                    }
                }
                reply.looked_at += found.len() as u64;
                if reply.keys.len() >= 2 * keys_max {
                    keep_largest(&mut reply.keys);
                    bytes_to_beat = reply.keys[keys_max - 1].bytes;
                }
                ControlFlow::Continue(())
            });
            keep_largest(&mut reply.keys);
            LargestKeysReply { is_sample: selected.stopped_at.is_some(), ..reply }
        });
        Ok((LargestKeysReply { done, ..reply }, commit))
    }
}
