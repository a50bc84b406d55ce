//! Tracks each namespace's quota usage, which covers only the ranges that this node leads.

use std::sync::Arc;

use super::{shard::Shard, space::SpaceInfo};
use crate::records::Budget;

impl Shard {
    /// Applies `count` to the namespace's quota usage, if the namespace has a quota and this node leads the range.
    pub(crate) fn count_led(&self, part: usize, space: u16, count: impl FnOnce(&Budget)) {
        let space = self.spaces[usize::from(space)].as_ref();
        if let Some(allowance) = space.and_then(|space| space.allowance.as_ref())
            && self.parts[part].range.is_primary()
        {
            count(&allowance.led);
        }
    }

    /// Adds a range's records to the quota usage when this node becomes its primary, or subtracts them when it stops
    /// being the primary.
    pub(crate) fn lead_changed(&self, part: usize) {
        let range = &self.parts[part];
        for (number, space) in self.spaces.iter().enumerate() {
            let Some(allowance) = space.as_ref().and_then(|space| space.allowance.as_ref()) else { continue };
            let held = range.sums.of(number as u16);
            match range.range.is_primary() {
                true => allowance.led.admit(held.items, held.bytes),
                false => allowance.led.release(held.items, held.bytes),
            }
        }
    }

    /// Updates the quota usage after a space has gained or lost its quota.
    pub(crate) fn change_allowance(&mut self, info: &Arc<SpaceInfo>) {
        let Some(space) = self.space_to_change(info) else { return };
        let before = std::mem::replace(&mut space.allowance, info.allowance.clone());
        for part in self.parts.iter().filter(|part| part.range.is_primary()) {
            let held = part.sums.of(info.number);
            if let Some(before) = &before {
                before.led.release(held.items, held.bytes);
            }
            if let Some(now) = &info.allowance {
                now.led.admit(held.items, held.bytes);
            }
        }
    }
}
