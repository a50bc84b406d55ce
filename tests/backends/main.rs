//! Tests the external backends against real servers that the tests start: each driver alone, and through whole
//! clusters.
//!
//! This suite needs Linux, because it pauses servers through /proc, and uses the proxies and disk faults of the fault
//! tests.
#![cfg(target_os = "linux")]
#![expect(unreachable_pub, reason = "a test binary exports nothing, so `pub` only shares helpers between its modules")]

mod behind;
mod changes;
mod cluster;
mod conformance;
mod evictions;
mod files;
mod first_use;
mod hostile;
mod load;
mod local;
mod losses;
mod memcached;
mod names;
mod namespaces;
mod outages;
mod random;
mod rebuilds;
mod redis;
mod restarts;
mod sealing;
mod states;
mod structures;
mod tiers;
mod transactions;
mod urls;
mod warming;
