//! What a connection remembers from one command to the next.

use std::net::SocketAddr;

use bytes::Bytes;
use ringhold_model::{
    key::{DEFAULT_NAMESPACE, key_text},
    wire::Topic,
};

use super::{pubsub::Subscriptions, refusal::Refusal, reply::Protocol, request::Request, watch::Watched};
use crate::cache::{Cache, Caller, Need, Reach, Scope};

/// The namespaces of the databases, by number.
const NAMESPACES: [&str; 16] = [
    DEFAULT_NAMESPACE,
    "db1",
    "db2",
    "db3",
    "db4",
    "db5",
    "db6",
    "db7",
    "db8",
    "db9",
    "db10",
    "db11",
    "db12",
    "db13",
    "db14",
    "db15",
];

/// One connection.
#[derive(Debug)]
pub(super) struct Session {
    /// Its number; no other connection to this router has had it.
    pub(super) id: u64,
    /// Where it comes from.
    pub(super) peer: SocketAddr,
    /// Who it is.
    pub(super) caller: Caller,
    /// Requests that were charged to the rate limit but not answered yet, because their values did not fit into one response.
    pub(super) prepaid: usize,
    /// Of the databases, the one that is selected.
    database: usize,
    /// How replies are written.
    pub(super) protocol: Protocol,
    /// What it calls itself.
    pub(super) name: Bytes,
    /// The name of the client's library, and its version.
    pub(super) library: [Bytes; 2],
    /// Commands that wait for EXEC; `None`: there was no MULTI.
    pub(super) queue: Option<Queue>,
    /// Keys that must not have changed then.
    pub(super) watched: Vec<Watched>,
    /// What it has subscribed to; `None`: nothing.
    pub(super) subscriptions: Option<Subscriptions>,
    /// It is to be closed after the replies so far.
    pub(super) is_over: bool,
}

/// A transaction before its EXEC.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// In their order.
    pub(super) requests: Vec<Request>,
    /// What they take.
    pub(super) bytes: usize,
    /// One of them could not be taken, so none will be done.
    pub(super) is_broken: bool,
}

impl Session {
    /// A client that has said nothing yet.
    pub(super) async fn begin(id: u64, peer: SocketAddr, cache: &Cache) -> Self {
        Self {
            id,
            peer,
            caller: cache.identify(None, peer.ip()).await,
            prepaid: 0,
            database: 0,
            protocol: Protocol::default(),
            name: Bytes::new(),
            library: Default::default(),
            queue: None,
            watched: Vec::new(),
            subscriptions: None,
            is_over: false,
        }
    }

    /// Takes a key or a token as the client's. Subscriptions end, unless it is the same key or a renewed token that still allows them.
    ///
    /// # Errors
    /// It is not good; the client stays who it was.
    pub(super) async fn log_in(&mut self, credential: &[u8], cache: &Cache) -> Result<(), Refusal> {
        let credential = std::str::from_utf8(credential).map_err(|_| Refusal::WRONG_PASS)?;
        let caller = cache.identify(Some(credential), self.peer.ip()).await;
        caller.check(Need::Known, None).map_err(|failure| match Refusal::from(failure) {
            refusal if refusal == Refusal::NO_AUTH => Refusal::WRONG_PASS,
            other => other,
        })?;
        let former = std::mem::replace(&mut self.caller, caller);
        if former.payer() != self.caller.payer() || !self.may_keep_subscriptions() {
            self.subscriptions = None;
        }
        if self.database >= self.databases() {
            self.database = 0;
        }
        Ok(())
    }

    fn may_keep_subscriptions(&self) -> bool {
        let is_allowed = |topic: &Topic| {
            let reach = if topic.pattern.is_some() { Reach::Namespace } else { Reach::Keys };
            self.namespace_of(0) == Some(&topic.namespace)
                && self.caller.check(Need::Granted(Scope::Read, reach), Some(&topic.namespace)).is_ok()
                && self.caller.check_key(&key_text(&topic.name)).is_ok()
        };
        self.subscriptions.iter().flat_map(|own| &own.topics).all(is_allowed)
    }

    /// The namespace of the selected database. Who logs in with a key that is bound to namespaces has those, in their order.
    pub(super) fn namespace(&self) -> &str {
        self.namespace_of(self.database).unwrap_or(NAMESPACES[0])
    }

    /// The namespace of a database.
    pub(super) fn namespace_of(&self, database: usize) -> Option<&str> {
        match self.own() {
            Some(own) => own.get(database).map(String::as_str),
            None => NAMESPACES.get(database).copied(),
        }
    }

    /// How many databases the client has.
    pub(super) fn databases(&self) -> usize {
        self.own().map_or(NAMESPACES.len(), <[String]>::len)
    }

    /// The number of the selected database.
    pub(super) const fn database(&self) -> usize {
        self.database
    }

    /// Selects a database.
    pub(super) fn select(&mut self, database: i64) -> Result<(), Refusal> {
        let database = usize::try_from(database).ok().filter(|database| *database < self.databases());
        self.database = database.ok_or_else(|| Refusal::error("DB index is out of range"))?;
        Ok(())
    }

    fn own(&self) -> Option<&[String]> {
        self.caller.grant()?.namespaces.as_deref()
    }
}
