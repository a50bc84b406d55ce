//! The registry of a router's Redis connections, for `CLIENT LIST` and `CLIENT TRACKING … REDIRECT`.

use std::{collections::BTreeMap, fmt::Write, sync::Arc};

use parking_lot::Mutex;
use ringhold_commands::Protocol;
use tokio::time::Instant;

use super::{changes::InvalidationQueue, session::Session};

/// The upper bound of the first connection id, chosen so that ids fit into 31 bits for a billion connections.
const FIRST_ID_MAX: u64 = 1 << 30;

/// The open connections of all workers.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// Locked when a connection opens, closes or changes its details, but not for data commands.
    registry: Mutex<Registry>,
}

#[derive(Debug, Default)]
struct Registry {
    /// The number of connections accepted so far.
    count: u64,
    /// The random base from which ids count up, so that a connection id from another router is not mistaken for a local
    /// one.
    first_id: Option<u64>,
    open: BTreeMap<u64, Client>,
}

#[derive(Debug)]
struct Client {
    since: Instant,
    /// The name of the credential that the connection uses.
    credential: String,
    text: String,
    invalidations: Option<Arc<InvalidationQueue>>,
}

/// A connection's entry in the registry. Dropping it removes the entry.
pub(super) struct Registration<'c> {
    clients: &'c Clients,
    /// The connection id.
    pub(super) id: u64,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let client = self.clients.registry.lock().open.remove(&self.id);
        client.and_then(|client| client.invalidations).into_iter().for_each(|invalidations| invalidations.close());
    }
}

impl Clients {
    /// Registers a new connection and assigns its id.
    pub(super) fn register(&self) -> Registration<'_> {
        let mut registry = self.registry.lock();
        registry.count += 1;
        let id = *registry.first_id.get_or_insert_with(|| rand::random_range(0..FIRST_ID_MAX)) + registry.count;
        registry.open.insert(
            id,
            Client { since: Instant::now(), credential: String::new(), text: String::new(), invalidations: None },
        );
        Registration { clients: self, id }
    }

    /// Updates a connection's entry with its current name, database, protocol, credential and invalidation queue.
    pub(super) fn update(&self, session: &Session) {
        let lossy = String::from_utf8_lossy;
        let [library, version] = &session.library;
        let text = format!(
            "addr={} name={} db={} resp={} lib-name={} lib-ver={}",
            session.peer,
            lossy(&session.name),
            session.database(),
            if session.protocol == Protocol::Resp3 { 3 } else { 2 },
            lossy(library),
            lossy(version),
        );
        if let Some(client) = self.registry.lock().open.get_mut(&session.id) {
            (client.credential, client.text) = (session.caller.payer().to_string(), text);
            let former = client.invalidations.replace(session.invalidations.clone());
            former
                .filter(|former| !Arc::ptr_eq(former, &session.invalidations))
                .into_iter()
                .for_each(|former| former.close());
        }
    }

    /// Returns the invalidation queue of an open connection. If `credential` is given, the connection must use it.
    pub(super) fn invalidations(&self, id: u64, credential: Option<&str>) -> Option<Arc<InvalidationQueue>> {
        let registry = self.registry.lock();
        registry
            .open
            .get(&id)
            .filter(|client| credential.is_none_or(|credential| credential == client.credential))?
            .invalidations
            .clone()
    }

    /// Returns the number of open connections and the number accepted so far.
    pub(super) fn counts(&self) -> (usize, u64) {
        let registry = self.registry.lock();
        (registry.open.len(), registry.count)
    }

    /// Returns the `CLIENT LIST` lines of the connections for which `is_wanted(id, credential)` is true.
    pub(super) fn lines(&self, is_wanted: impl Fn(u64, &str) -> bool) -> String {
        let mut lines = String::new();
        for (id, client) in self.registry.lock().open.iter().filter(|(id, client)| is_wanted(**id, &client.credential))
        {
            let _ = writeln!(lines, "id={id} age={} flags=N {}", client.since.elapsed().as_secs(), client.text);
        }
        lines
    }
}
