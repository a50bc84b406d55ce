//! The registry of a router's Redis connections, for `CLIENT LIST` and `CLIENT TRACKING … REDIRECT`.

use std::{collections::BTreeMap, fmt::Write, sync::Arc};

use parking_lot::Mutex;
use ringhold_commands::Protocol;
use tokio::time::Instant;

use super::{changes::Mailbox, session::Session};

/// The upper bound of the first connection id, chosen so that ids fit into 31 bits for a billion connections.
const FIRST_ID_MAX: u64 = 1 << 30;

/// The open connections of all workers.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// Locked when a connection opens, closes or changes its details, but not for data commands.
    places: Mutex<Places>,
}

#[derive(Debug, Default)]
struct Places {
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
    holder: String,
    text: String,
    mailbox: Option<Arc<Mailbox>>,
}

/// A connection's entry in the registry. Dropping it removes the entry.
pub(super) struct Place<'c> {
    clients: &'c Clients,
    /// The connection id.
    pub(super) id: u64,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let client = self.clients.places.lock().open.remove(&self.id);
        client.and_then(|client| client.mailbox).into_iter().for_each(|mailbox| mailbox.close());
    }
}

impl Clients {
    /// Registers a new connection and assigns its id.
    pub(super) fn enter(&self) -> Place<'_> {
        let mut places = self.places.lock();
        places.count += 1;
        let id = *places.first_id.get_or_insert_with(|| rand::random_range(0..FIRST_ID_MAX)) + places.count;
        places
            .open
            .insert(id, Client { since: Instant::now(), holder: String::new(), text: String::new(), mailbox: None });
        Place { clients: self, id }
    }

    /// Updates a connection's entry with its current name, database, protocol, credential and mailbox.
    pub(super) fn note(&self, session: &Session) {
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
        if let Some(client) = self.places.lock().open.get_mut(&session.id) {
            (client.holder, client.text) = (session.caller.payer().to_string(), text);
            let former = client.mailbox.replace(session.mailbox.clone());
            former
                .filter(|former| !Arc::ptr_eq(former, &session.mailbox))
                .into_iter()
                .for_each(|former| former.close());
        }
    }

    /// Returns the mailbox of an open connection. If `holder` is given, the connection must belong to that credential.
    pub(super) fn mailbox(&self, id: u64, holder: Option<&str>) -> Option<Arc<Mailbox>> {
        let places = self.places.lock();
        places.open.get(&id).filter(|client| holder.is_none_or(|holder| holder == client.holder))?.mailbox.clone()
    }

    /// Returns the number of open connections and the number accepted so far.
    pub(super) fn counts(&self) -> (usize, u64) {
        let places = self.places.lock();
        (places.open.len(), places.count)
    }

    /// Returns the `CLIENT LIST` lines of the connections for which `is_wanted(id, credential)` is true.
    pub(super) fn lines(&self, is_wanted: impl Fn(u64, &str) -> bool) -> String {
        let mut lines = String::new();
        for (id, client) in self.places.lock().open.iter().filter(|(id, client)| is_wanted(**id, &client.holder)) {
            let _ = writeln!(lines, "id={id} age={} flags=N {}", client.since.elapsed().as_secs(), client.text);
        }
        lines
    }
}
