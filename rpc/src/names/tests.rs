//! Tests of the resolver and the race, with a name server that the test controls.

use std::{
    future::pending,
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};
use tokio::time::timeout;

use super::{
    Accept,
    race::first_success,
    resolver::{Resolver, THREADS_MAX},
};

const NAME: &str = "node:7400";
const TIMEOUT: Duration = Duration::from_secs(60);

/// Responds with the hosts that were set. Lookups hang while there is no list.
#[derive(Default)]
struct NameServer {
    hosts: Mutex<Option<Vec<u8>>>,
    changed: Condvar,
    lookups: AtomicUsize,
    running: AtomicUsize,
    running_max: AtomicUsize,
}

impl NameServer {
    fn start() -> (Arc<Self>, Arc<Resolver>) {
        let server = Arc::new(Self::default());
        (server.clone(), Resolver::new(move |_| Ok(server.look_up())))
    }

    fn look_up(&self) -> Vec<SocketAddr> {
        self.lookups.fetch_add(1, SeqCst);
        self.running_max.fetch_max(self.running.fetch_add(1, SeqCst) + 1, SeqCst);
        let mut hosts = self.hosts.lock();
        self.changed.wait_while(&mut hosts, |hosts| hosts.is_none());
        self.running.fetch_sub(1, SeqCst);
        hosts.iter().flatten().copied().map(host).collect()
    }

    fn set(&self, hosts: Option<&[u8]>) {
        *self.hosts.lock() = hosts.map(<[u8]>::to_vec);
        self.changed.notify_all();
    }
}

fn host(number: u8) -> SocketAddr {
    ([192, 0, 2, number], 7400).into()
}

async fn lookups_ended(resolver: &Resolver, address: &str) {
    let mut name = resolver.known(address).unwrap().subscribe();
    timeout(TIMEOUT, name.wait_for(|record| record.running.is_empty())).await.unwrap().unwrap();
}

async fn resolved_to(hosts: &[u8]) -> (Arc<NameServer>, Arc<Resolver>) {
    let (server, resolver) = NameServer::start();
    server.set(Some(hosts));
    resolver.resolve(NAME, Accept::Current, TIMEOUT).await.unwrap();
    (server, resolver)
}

#[tokio::test]
async fn a_late_result_serves_later_calls_while_the_name_server_is_silent() {
    let (server, resolver) = NameServer::start();
    let error = resolver.resolve(NAME, Accept::Current, Duration::from_millis(1)).await.unwrap_err();
    assert_eq!(error.to_string(), "the DNS lookup of node:7400 is slow");
    server.set(Some(&[1]));
    lookups_ended(&resolver, NAME).await;
    server.set(None);
    let found = timeout(TIMEOUT, resolver.resolve(NAME, Accept::Current, 2 * TIMEOUT)).await;
    assert_eq!(found.unwrap().unwrap(), [host(1)]);
}

#[tokio::test]
async fn after_a_failed_lookup_only_callers_that_verify_their_peer_get_the_old_address() {
    let (server, resolver) = resolved_to(&[1]).await;
    server.set(Some(&[]));
    resolver.refresh(NAME, Duration::ZERO);
    lookups_ended(&resolver, NAME).await;
    assert_eq!(resolver.resolve(NAME, Accept::LastGood, TIMEOUT).await.unwrap(), [host(1)]);
    let error = resolver.resolve(NAME, Accept::Current, TIMEOUT).await.unwrap_err();
    assert_eq!(error.to_string(), "the DNS lookup of node:7400 fails (the name has no address)");
}

#[tokio::test]
async fn lookups_are_shared_and_bounded() {
    let (server, resolver) = NameServer::start();
    let names: Vec<_> = (0..4 * THREADS_MAX).map(|number| format!("node-{number}:7400")).collect();
    names.iter().cycle().take(3 * names.len()).for_each(|name| drop(resolver.refresh(name, Duration::ZERO)));
    server.set(Some(&[1]));
    for name in &names {
        lookups_ended(&resolver, name).await;
    }
    assert_eq!(server.lookups.load(SeqCst), names.len());
    assert!(server.running_max.load(SeqCst) <= THREADS_MAX);
}

#[tokio::test]
async fn every_address_is_tried_and_the_one_that_works_is_remembered() {
    let (_server, resolver) = resolved_to(&[1, 2, 3]).await;
    let tried = Mutex::new(Vec::new());
    let attempt = async |target| {
        tried.lock().push(target);
        match target {
            _ if target == host(1) => pending().await,
            _ if target == host(2) => Err(io::Error::other("another node answers at this address")),
            _ => Ok(()),
        }
    };
    for _ in 0..2 {
        timeout(TIMEOUT, first_success(&resolver, NAME, Accept::LastGood, &attempt)).await.unwrap().unwrap();
    }
    assert_eq!(*tried.lock(), [1, 2, 3, 3].map(host));
}

#[tokio::test]
async fn a_new_address_is_found_while_the_attempt_at_the_old_one_hangs() {
    let (server, resolver) = resolved_to(&[1]).await;
    let attempt = async |target| {
        server.set(Some(&[2]));
        if target == host(1) { pending().await } else { Ok(target) }
    };
    let reached = timeout(TIMEOUT, first_success(&resolver, NAME, Accept::LastGood, &attempt)).await;
    assert_eq!(reached.unwrap().unwrap(), host(2));
}

#[test]
fn a_backend_keeps_its_address_through_an_outage_but_not_once_its_name_is_deleted() {
    let (failure, unknown) = ("Temporary failure in name resolution", "Name or service not known");
    for (error, seconds, expected) in [(failure, 0, 1), (unknown, 5, 1), (unknown, 0, 0)] {
        let mut record = super::record::Record::default();
        record.finish(Instant::now() - Duration::from_secs(10), Ok(vec![host(1)]));
        record.finish(Instant::now() - Duration::from_secs(seconds), Err(io::Error::other(error)));
        assert_eq!(record.addresses(Accept::UnlessDeleted).len(), expected, "{error} after {seconds} s");
    }
}
