//! The Redis connections of a router, as `CLIENT TRACKING … REDIRECT` looks them up and `CLIENT LIST` describes them.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use ringhold_commands::Protocol;
use ringhold_router_core::usage::{self, ClientReport};

use super::{changes::InvalidationQueue, session::Session};

/// The invalidation queue of each open connection, with the name of the credential that the connection uses. It is locked
/// when a connection opens, closes or changes its details, but not for data commands.
#[derive(Debug, Default)]
pub(crate) struct Clients(Mutex<BTreeMap<u64, (String, Arc<InvalidationQueue>)>>);

/// A connection's entry in [`Clients`]. Dropping it removes the entry.
pub(super) struct Entry<'c>(&'c Clients, u64);

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let entry = self.0.0.lock().remove(&self.1);
        entry.into_iter().for_each(|(_, invalidations)| invalidations.close());
    }
}

impl Clients {
    /// Adds a new connection.
    pub(super) fn add(&self, session: &Session) -> Entry<'_> {
        self.update(session);
        Entry(self, session.id)
    }

    /// Updates the current connection's name, database, protocol, credential and invalidation queue.
    pub(super) fn update(&self, session: &Session) {
        let lossy = String::from_utf8_lossy;
        let [library, version] = &session.library;
        let details = format!(
            "db={} resp={} lib-name={} lib-ver={}",
            session.database(),
            if session.protocol == Protocol::Resp3 { 3 } else { 2 },
            lossy(library),
            lossy(version),
        );
        usage::assign(session.namespace(), &session.caller);
        usage::describe_client(lossy(&session.name).into_owned(), details);
        let entry = (session.caller.payer().to_string(), session.invalidations.clone());
        let former = self.0.lock().insert(session.id, entry).map(|(_, former)| former);
        former
            .filter(|former| !Arc::ptr_eq(former, &session.invalidations))
            .into_iter()
            .for_each(|former| former.close());
    }

    /// Returns the invalidation queue of an open connection. If `credential` is given, the connection must use it.
    pub(super) fn invalidations(&self, id: u64, credential: Option<&str>) -> Option<Arc<InvalidationQueue>> {
        let clients = self.0.lock();
        let (own, invalidations) = clients.get(&id)?;
        credential.is_none_or(|credential| credential == own).then(|| invalidations.clone())
    }
}

/// Returns a connection's line in `CLIENT LIST`.
pub(super) fn line(client: &ClientReport, router: &str, has_users: bool) -> String {
    let ClientReport { id, age_seconds, address, name, details, idle_seconds, requests, received, sent, .. } = client;
    let user = if has_users { client.caller_as_word() } else { "default".to_owned() };
    let command = if client.last_command.is_empty() { "NULL" } else { &client.last_command };
    format!(
        "id={id} age={age_seconds} flags=N addr={address} name={name} {details} user={user} idle={idle_seconds} cmd={command} \
         tot-cmds={requests} tot-net-in={received} tot-net-out={sent} router={router}\n"
    )
}
