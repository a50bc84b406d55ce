//! A router on loopback through which `ringhold dev` prepares and saves its own cluster.
//!
//! It needs none of the user's credentials or certificates and has no rate limit, and no client can reach it.

use std::{
    net::{Ipv4Addr, SocketAddr},
    thread,
};

use ringhold_router::{Authentication, Options, Router, Secret};
use tokio_util::sync::CancellationToken;

use crate::{
    client::{Client, Retrying},
    failure::Failure,
};

/// Starts a private router for the same nodes as the `public` one, runs `work` against it, and stops it.
pub(super) fn with_router<T>(
    public: &Options,
    work: impl AsyncFnOnce(&Retrying) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let secret = Secret(format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>()));
    let Options { nodes, limits, request_timeout, inside, .. } = public.clone();
    let router = Router::build(Options {
        address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        authentication: Some(Authentication { api_key: Some(secret.clone()), ..Authentication::default() }),
        workers: 1,
        access_log: false,
        nodes,
        limits,
        request_timeout,
        inside,
        ..Options::default()
    });
    let router = router.map_err(anyhow::Error::new)?;
    let api = Retrying::new(Client::of_own_router(router.address(), secret)?);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(anyhow::Error::new)?;
    let stop = CancellationToken::new();
    thread::scope(|scope| {
        let _stop_router = stop.clone().drop_guard();
        scope.spawn(|| router.run(stop.clone()));
        let outcome = runtime.block_on(work(&api));
        // Close the client's connections, because the router would wait for them before it stops.
        drop((api, runtime));
        outcome
    })
}
