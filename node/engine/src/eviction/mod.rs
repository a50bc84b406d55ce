//! Room is made. Who needs some takes the list that holds most, in it the shard with the lowest rank, and looks at that shard's first item
//! under its lock; the policy gives it up or spares it. So every policy is exact for the node when one thread asks, and off by what is in
//! flight when many do. A record is never evicted to make room for its own write.
//!
//! The lists hold the records whose end this node orders (`listing`), under the policies of their configs (`switch`). Both may concern
//! millions of records at once: only some move before a state is applied, or a lease would end meanwhile. Others follow when they are
//! used, when room is needed, or in the background.

pub(super) mod cause;
pub(super) mod give_way;
pub(super) mod large;
pub(super) mod listing;
pub(super) mod reserved;
pub(super) mod room;
pub(super) mod structures;
pub(super) mod switch;
pub(super) mod victim;

pub(crate) use self::{
    cause::Cause,
    large::{LargeInUse, headroom},
    room::Short,
    victim::{compares, in_giving_order, most_over_its_share},
};
