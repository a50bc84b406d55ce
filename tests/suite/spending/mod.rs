//! Tests rate limits, quotas, reservations and the audit log.

mod audit;
mod limits;
mod quotas;
mod reservations;

use std::net::IpAddr;

use ringhold_harness::client::{self, Api};

/// Returns a client for the router at `base` that connects from `127.0.0.<last>`, so that it counts as a separate
/// caller.
fn from_address(base: &str, last: u8) -> Api {
    let builder = client::builder().local_address(IpAddr::from([127, 0, 0, last]));
    Api::through(base, builder.build().expect("a client"))
}
