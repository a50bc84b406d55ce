//! Gives each address of a name its own attempt to connect, staggered as in RFC 8305.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::time::{Instant, sleep_until};

use super::{
    record::{Accept, SLOW},
    resolver::Resolver,
};

/// The time that an attempt has before the next address is tried too, and the name is looked up again.
const HEAD_START: Duration = Duration::from_millis(250);

pub(super) async fn first_success<T, F: Future<Output = io::Result<T>>>(
    resolver: &Arc<Resolver>,
    address: &str,
    accept: Accept,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    // This wait is shorter than the callers' timeouts, so that they get the error that names DNS.
    resolver.resolve(address, accept, SLOW).await?;
    let name = resolver.refresh(address, Duration::MAX);
    let rank = |target, works| name.send_modify(|record| record.rank(target, works));
    let (mut changes, mut attempts, mut tried) = (name.subscribe(), FuturesUnordered::new(), Vec::new());
    let (mut failure, mut may_start, mut next_at) = (None, true, Instant::now());
    loop {
        let untried = changes.borrow_and_update().addresses(accept).iter().copied().find(|at| !tried.contains(at));
        if let Some(target) = untried.filter(|_| may_start) {
            tried.push(target);
            attempts.push(attempt(target).map(move |result| (target, result)));
            (may_start, next_at) = (false, Instant::now() + HEAD_START);
        }
        if attempts.is_empty() {
            return Err(failure.unwrap_or_else(|| io::ErrorKind::AddrNotAvailable.into()));
        }
        tokio::select! {
            biased;
            Some((target, result)) = attempts.next() => {
                rank(target, result.is_ok());
                let Err(error) = result else { return result };
                (failure, may_start) = (failure.filter(is_from_peer).or(Some(error)), true);
            }
            () = sleep_until(next_at) => {
                // The caller may give up before all addresses were tried. Its next call then begins with the others.
                tried.last().into_iter().for_each(|target| rank(*target, false));
                resolver.refresh(address, HEAD_START / 2);
                (may_start, next_at) = (true, Instant::now() + HEAD_START);
            }
            _ = changes.changed() => {}
        }
    }
}

/// Returns whether the error comes from a handshake, and so says more than that of an address where nothing listens.
fn is_from_peer(error: &io::Error) -> bool {
    error.get_ref().is_some() && error.kind() != io::ErrorKind::TimedOut
}
