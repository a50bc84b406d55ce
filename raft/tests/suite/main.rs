//! Integration tests with clusters of real nodes in one process, using loopback TCP, temporary folders and real clocks.
//!
//! Set `RUST_LOG=ringhold_raft=debug,openraft=warn` to see the nodes' logs.

#![expect(clippy::unwrap_used, reason = "a test that cannot set up its cluster fails")]

mod cluster;
mod crashes;
mod data;
mod formation;
mod handovers;
mod idle;
mod interrupted_install;
mod leadership;
mod leases;
mod log;
mod recovery;
mod removals;
mod restart;
mod voters;
