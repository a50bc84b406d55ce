//! Fault tests: real processes under load go through kills, pauses, partitions, range moves and restarts, while the
//! harness's oracle checks every response.
//!
//! Tests that judge availability run one at a time ([`ground`]), so that their timings are meaningful. `RINGHOLD_LONG=1`
//! selects the long version, with larger loads and longer faults.
//!
//! This suite needs Linux, because its proxies find a socket's process through netlink and /proc.
#![cfg(target_os = "linux")]

mod ground;

mod backlogs;
mod calm;
mod catches_linear;
mod catches_oracle;
mod catches_proxy;
mod commits;
mod crowds;
mod disks;
mod exactly_once;
mod fills;
mod full_stop;
mod grey;
mod kills;
mod large_cluster;
mod links;
mod mirrors;
mod names;
mod nearest;
mod orchestrator;
mod partitions;
mod pauses;
mod recipes;
mod restarts;
mod rolling;
mod scans;
mod scripts;
mod transactions;
mod upgrades;
mod zones;
