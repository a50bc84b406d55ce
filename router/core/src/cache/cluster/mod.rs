//! The router's view of the cluster state, and the calls that change that state or concern the whole cluster.
//!
//! The view only moves forward, but may lag behind the nodes. Code that concludes that a namespace does not exist must
//! therefore catch up first.
//!
//! Reading order: `view` → `state_poll` and `node_troubles` (keeping the view current) → `level` → `proposals` →
//! `namespace` → `backup`.

mod backup;
mod level;
mod namespace;
mod node_troubles;
mod proposals;
mod state_poll;
mod view;

pub use state_poll::poll_state;
pub use view::ViewCell;
pub(super) use view::{Route, View};
