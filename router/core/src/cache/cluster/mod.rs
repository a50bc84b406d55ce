//! The calls that follow the cluster state, change it or concern the whole cluster.
//!
//! The view only moves forward, but may lag behind the nodes. Code that concludes that a namespace does not exist must
//! therefore catch up first.
//!
//! Reading order: `crate::view` → `state_poll` (keeping the view current) → `level` → `proposals` →
//! `namespace` → `backup`.

mod backup;
mod level;
mod namespace;
mod proposals;
mod state_poll;

pub use state_poll::poll_state;
