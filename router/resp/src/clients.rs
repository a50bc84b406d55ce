//! The connections of a router, as `CLIENT LIST` tells of them.

use std::{collections::BTreeMap, fmt::Write, sync::Arc};

use parking_lot::Mutex;
use ringhold_commands::Protocol;
use tokio::time::Instant;

use super::{changes::Mailbox, session::Session};

/// Ids start below this, so that they fit into 31 bits for a billion connections.
const FIRST_ID_MAX: u64 = 1 << 30;

/// All that are open, of all workers.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// Taken when a connection begins, ends, or says something of itself.
    places: Mutex<Places>,
}

#[derive(Debug, Default)]
struct Places {
    /// How many there have been.
    count: u64,
    /// A random number from which ids count up, so that the id of another router's connection is not taken for one of this router.
    first_id: Option<u64>,
    open: BTreeMap<u64, Client>,
}

#[derive(Debug)]
struct Client {
    since: Instant,
    /// Whose it is.
    holder: String,
    text: String,
    mailbox: Option<Arc<Mailbox>>,
}

/// A connection that counts until this is dropped.
pub(super) struct Place<'c> {
    clients: &'c Clients,
    /// Its number.
    pub(super) id: u64,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let client = self.clients.places.lock().open.remove(&self.id);
        client.and_then(|client| client.mailbox).into_iter().for_each(|mailbox| mailbox.close());
    }
}

impl Clients {
    /// Notes a connection.
    pub(super) fn enter(&self) -> Place<'_> {
        let mut places = self.places.lock();
        places.count += 1;
        let id = *places.first_id.get_or_insert_with(|| rand::random_range(0..FIRST_ID_MAX)) + places.count;
        places
            .open
            .insert(id, Client { since: Instant::now(), holder: String::new(), text: String::new(), mailbox: None });
        Place { clients: self, id }
    }

    /// Notes what a connection says of itself.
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

    /// The mailbox of a connection, if it is open and, where callers are told apart, belongs to `holder`.
    pub(super) fn mailbox(&self, id: u64, holder: Option<&str>) -> Option<Arc<Mailbox>> {
        let places = self.places.lock();
        places.open.get(&id).filter(|client| holder.is_none_or(|holder| holder == client.holder))?.mailbox.clone()
    }

    /// How many are open, and how many there have been.
    pub(super) fn counts(&self) -> (usize, u64) {
        let places = self.places.lock();
        (places.open.len(), places.count)
    }

    /// A line for each that `is_wanted`, by number and holder.
    pub(super) fn lines(&self, is_wanted: impl Fn(u64, &str) -> bool) -> String {
        let mut lines = String::new();
        for (id, client) in self.places.lock().open.iter().filter(|(id, client)| is_wanted(**id, &client.holder)) {
            let _ = writeln!(lines, "id={id} age={} flags=N {}", client.since.elapsed().as_secs(), client.text);
        }
        lines
    }
}
