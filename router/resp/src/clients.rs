//! The Redis connections of a router, as `CLIENT TRACKING … REDIRECT` looks them up and `CLIENT LIST` describes them.

use std::{collections::BTreeMap, mem, sync::Arc};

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
        usage::assign(session.namespace(), &session.caller);
        describe(session);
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

/// The states of a connection that `CLIENT LIST` shows as its flags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Flags([bool; 4]);

impl Flags {
    /// Redis' letter for each state, in Redis' order.
    const LETTERS: [char; 4] = ['P', 'x', 'b', 't'];

    #[inline]
    const fn of(session: &Session) -> Self {
        let Session { subscriptions, queue, blocked, tracking, .. } = session;
        Self([subscriptions.is_some(), queue.is_some(), blocked.is_some(), tracking.is_some()])
    }

    fn letters(self) -> String {
        Self::LETTERS.into_iter().zip(self.0).filter_map(|(letter, is_set)| is_set.then_some(letter)).collect()
    }
}

/// Updates the current connection's flags in listings, if they have changed.
#[inline]
pub(super) fn update_flags(session: &mut Session) {
    let flags = Flags::of(session);
    if mem::replace(&mut session.listed_flags, flags) != flags {
        describe(session);
    }
}

/// Publishes the current connection's name and details. The details begin with the flags, if any are set.
fn describe(session: &Session) {
    let lossy = String::from_utf8_lossy;
    let [library, version] = &session.library;
    let letters = session.listed_flags.letters();
    let details = format!(
        "{}db={} resp={} lib-name={} lib-ver={}",
        if letters.is_empty() { letters } else { format!("flags={letters} ") },
        session.database(),
        if session.protocol == Protocol::Resp3 { 3 } else { 2 },
        lossy(library),
        lossy(version),
    );
    usage::describe_client(lossy(&session.name).into_owned(), details);
}

/// Returns a connection's line in `CLIENT LIST`, or without a `router` in `CLIENT INFO`. Some libraries fail that command
/// on a field that Redis does not have.
pub(super) fn line(client: &ClientReport, router: Option<&str>, has_users: bool) -> String {
    let ClientReport { id, age_seconds, address, name, details, idle_seconds, requests, received, sent, .. } = client;
    let (flags, details) =
        details.strip_prefix("flags=").and_then(|rest| rest.split_once(' ')).unwrap_or(("N", details));
    let user = if has_users { client.caller_as_word() } else { "default".to_owned() };
    let command = if client.last_command.is_empty() { "NULL" } else { &client.last_command };
    let router = router.map(|router| format!(" router={router}")).unwrap_or_default();
    format!(
        "id={id} age={age_seconds} flags={flags} addr={address} name={name} {details} user={user} idle={idle_seconds} \
         cmd={command} tot-cmds={requests} tot-net-in={received} tot-net-out={sent}{router}\n"
    )
}
