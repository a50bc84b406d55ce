//! What callers and tenants may spend, and who did what.

mod audit;
mod limits;
mod quotas;
mod reservations;

use std::net::IpAddr;

use crate::harness::client::Api;

/// A client of the router at `base` that comes from an address of its own.
fn from_address(base: &str, last: u8) -> Api {
    let _ = ringhold_rpc::tls::crypto_provider().install_default();
    let builder = reqwest::Client::builder().tls_certs_only([]).local_address(IpAddr::from([127, 0, 0, last]));
    Api::through(base, builder.build().expect("a client"))
}
