//! Gives the Redis client the last good addresses of its servers, so that it can reconnect while DNS is slow or down.

use std::{io, net::SocketAddr, time::Duration};

use redis::{RedisFuture, io::AsyncDNSResolver};
use ringhold_rpc::names;

/// The wait for a name's first lookup. It is below the timeouts for connecting, so that the error names DNS.
const FIRST_LOOKUP_WAIT: Duration = Duration::from_millis(900);

pub(super) struct Resolver;

impl AsyncDNSResolver for Resolver {
    fn resolve<'a, 'b: 'a>(
        &'a self,
        host: &'b str,
        port: u16,
    ) -> RedisFuture<'a, Box<dyn Iterator<Item = SocketAddr> + Send + 'a>> {
        Box::pin(
            async move { Ok(Box::new(addresses(host, port).await?.into_iter()) as Box<dyn Iterator<Item = _> + Send>) },
        )
    }
}

pub(super) async fn addresses(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    names::resolve(&names::host_and_port(host, port), FIRST_LOOKUP_WAIT).await
}
