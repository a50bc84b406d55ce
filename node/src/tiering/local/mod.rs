//! Rows on this node's own disk: each node keeps there the values of all that it holds, as primary or copy.
//!
//! A record comes into the engine's table whole, and copies answer as soon as it is there: that is what they promise. Its row is
//! written right after, and a stub takes the value's place; the range's primary does that before it answers the client. What the
//! disk does not take stays in memory, within the same limits, and is tried again.
//!
//! A write or removal is answered when the disks of all copies have it, too (`copies`). So when all nodes are restarted, the last member
//! of each range has on its own disk all that was acknowledged, and puts it back (`leftovers`) before anybody is answered. Rows of
//! earlier memberships do not count (`ledger`); nobody names them, and they are swept.
//!
//! Rows of one key are written, looked for a second time and swept under its lock.

mod copies;
mod fill;
mod heal;
mod key;
mod ledger;
mod leftover_rows;
mod sweep;
mod write;

pub(super) use self::sweep::{sweep_named, sweep_rows};
pub(crate) use self::{
    copies::{Copies, ready, serve, settled},
    heal::value_elsewhere,
    key::LocalKey,
    ledger::{Disks, note_tiers},
    leftover_rows::LeftoverRows,
    write::{row_of, write},
};
use crate::rpc::Node;

/// Writes rows that nobody waits for, and reads those that copies are to be sent.
pub(super) async fn run(node: &Node) {
    if node.stores.disks().next().is_some() {
        tokio::join!(write::run(node), fill::run(node));
    }
}
