//! The state that a connection keeps between commands.

use std::{collections::VecDeque, net::SocketAddr, sync::Arc};

use bytes::Bytes;
use ringhold_commands::{Error, Protocol};
use ringhold_model::{
    key::{DEFAULT_NAMESPACE, key_text},
    wire::Topic,
};
use ringhold_router_core::{
    cache::{Cache, Caller, Permission, Reach, Scope},
    usage::Reservation,
};

use super::{request::Request, subscriptions::Subscriptions};
use crate::{
    blocking::Blocked,
    changes::{InvalidationQueue, Tracking, check_notification_channel},
    clients::Flags,
    errors,
    watches::Watches,
};

/// The namespace of each Redis database, indexed by database number.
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

/// The state of one connection.
#[derive(Debug)]
pub(super) struct Session {
    /// The connection id, which this router never reuses.
    pub(super) id: u64,
    /// The client's address.
    pub(super) peer: SocketAddr,
    /// The client's identity and permissions.
    pub(super) caller: Caller,
    /// The reply or retry state of each upcoming request that has already been sent in a batch, in request order.
    pub(super) backlog: VecDeque<Backlog>,
    /// The blocking command that the connection must wait for next, if any.
    pub(super) blocked: Option<Box<Blocked>>,
    /// The number of the selected database.
    database: usize,
    /// The protocol version for replies: RESP2 or RESP3.
    pub(super) protocol: Protocol,
    /// The name set with `CLIENT SETNAME`.
    pub(super) name: Bytes,
    /// The name and version of the client library.
    pub(super) library: [Bytes; 2],
    /// The commands queued since `MULTI`, or `None` outside a transaction.
    pub(super) queue: Option<Queue>,
    /// The keys of `WATCH`.
    pub(super) watched: Watches,
    /// The pub/sub subscriptions, or `None` if there are none.
    pub(super) subscriptions: Option<Subscriptions>,
    /// The `CLIENT TRACKING` state, or `None` if tracking is off.
    pub(super) tracking: Option<Box<Tracking>>,
    /// The pending invalidations for this connection, including those that other connections redirect to it.
    pub(super) invalidations: Arc<InvalidationQueue>,
    /// The flags that listings of clients show for this connection.
    pub(super) listed_flags: Flags,
    /// Whether the connection must be closed once the buffered replies are sent.
    pub(super) is_closing: bool,
}

/// The state of a command that has been part of a batch and counted against the rate limit, but whose reply has not
/// been appended yet.
#[derive(Debug)]
pub(super) enum Backlog {
    /// The command has finished with this reply, which waits for the replies of earlier commands.
    Finished(Vec<u8>),
    /// The command's reply is this bulk string, which is a part of a node's response and must be sent or copied at once.
    LargeValue(Bytes),
    /// The command was not executed, and can be retried in the next batch.
    RetryInBatch,
    /// The command was not executed, and must be retried outside a batch.
    RetryAlone,
}

/// The commands of a transaction between `MULTI` and `EXEC`.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The queued commands, in order.
    pub(super) requests: Vec<Request>,
    /// The memory of the queued commands.
    pub(super) memory: Reservation,
    /// Whether a command was rejected while being queued, so that `EXEC` will abort.
    pub(super) is_broken: bool,
}

impl Session {
    /// Creates the session of a new connection, which has no credential yet.
    pub(super) async fn begin(id: u64, peer: SocketAddr, cache: &Cache) -> Self {
        Self {
            id,
            peer,
            caller: cache.identify(None, peer.ip()).await,
            backlog: VecDeque::new(),
            blocked: None,
            database: 0,
            protocol: Protocol::default(),
            name: Bytes::new(),
            library: Default::default(),
            queue: None,
            watched: Watches::default(),
            subscriptions: None,
            tracking: None,
            invalidations: Arc::default(),
            listed_flags: Flags::default(),
            is_closing: false,
        }
    }

    /// Authenticates the client with an API key or a token. Its subscriptions end, unless the credential is the same
    /// key or a renewed token that still allows them.
    ///
    /// # Errors
    /// The credential is invalid, or the switch would end `CLIENT TRACKING`. The client keeps its previous identity.
    pub(super) async fn log_in(&mut self, credential: &[u8], cache: &Cache) -> Result<(), Error> {
        let credential = std::str::from_utf8(credential).map_err(|_| errors::WRONG_PASS)?;
        let caller = cache.identify(Some(credential), self.peer.ip()).await;
        caller.check(Permission::Known, None).map_err(|failure| match (Error::from(failure), caller.refusal()) {
            (error, _) if error != errors::NO_AUTH => error,
            (_, Some(refusal)) if refusal.is_retryable() => Error::coded("LOADING", refusal.text()),
            (_, Some(refusal)) => Error::coded("WRONGPASS", refusal.text()),
            (_, None) => errors::WRONG_PASS,
        })?;
        let is_same = caller.payer() == self.caller.payer();
        if let Some(tracking) = &mut self.tracking {
            // Reject the login instead of silently ending tracking, which would leave the client serving stale values
            // from its cache.
            if !is_same || !tracking.is_allowed_for(&caller) {
                return Err(Error::of("ERR turn CLIENT TRACKING off before logging in with another credential"));
            }
            tracking.update(&caller, tracking.options().clone());
        }
        let former = std::mem::replace(&mut self.caller, caller);
        if !is_same || !self.may_keep_subscriptions(&former) {
            self.subscriptions = None;
        }
        if !is_same {
            // Other connections of the former caller may still redirect their invalidations here, and the new caller
            // must not see those keys.
            std::mem::take(&mut self.invalidations).close();
        }
        if self.database >= self.databases() {
            self.database = 0;
        }
        Ok(())
    }

    fn may_keep_subscriptions(&self, former: &Caller) -> bool {
        let is_allowed = |topic: &Topic| {
            let reach = if topic.pattern.is_some() { Reach::Namespace } else { Reach::Keys };
            self.namespace_of(0) == Some(&topic.namespace)
                && self.caller.check(Permission::Granted(Scope::Read, reach), Some(&topic.namespace)).is_ok()
                && check_notification_channel(&self.caller, &topic.name)
                    .unwrap_or_else(|| self.caller.check_key(&key_text(&topic.name)))
                    .is_ok()
        };
        self.subscriptions
            .iter()
            .all(|own| own.topics.iter().all(is_allowed) && own.notifications.renew(former, &self.caller))
    }

    /// Returns whether the client waits for messages or invalidations. Such a connection is never idle, however long it
    /// is silent.
    pub(super) const fn is_listening(&self) -> bool {
        self.subscriptions.is_some() || self.tracking.is_some()
    }

    /// Returns the namespace of the selected database. If the credential is restricted to a list of namespaces, the
    /// database number is an index into that list.
    pub(super) fn namespace(&self) -> &str {
        self.namespace_of(self.database).unwrap_or(NAMESPACES[0])
    }

    /// Returns the namespace of a database, or `None` if the number is out of range.
    pub(super) fn namespace_of(&self, database: usize) -> Option<&str> {
        match self.own() {
            Some(own) => own.get(database).map(String::as_str),
            None => NAMESPACES.get(database).copied(),
        }
    }

    /// Returns the number of databases that the client can select.
    pub(super) fn databases(&self) -> usize {
        self.own().map_or(NAMESPACES.len(), <[String]>::len)
    }

    /// Returns the number of the selected database.
    pub(super) const fn database(&self) -> usize {
        self.database
    }

    /// Selects a database.
    pub(super) fn select(&mut self, database: i64) -> Result<(), Error> {
        let database = usize::try_from(database).ok().filter(|database| *database < self.databases());
        self.database = database.ok_or_else(|| Error::new("DB index is out of range"))?;
        Ok(())
    }

    /// Sets the database and the protocol, and returns the previous ones.
    pub(super) const fn replace_settings(&mut self, database: usize, protocol: Protocol) -> (usize, Protocol) {
        (std::mem::replace(&mut self.database, database), std::mem::replace(&mut self.protocol, protocol))
    }

    fn own(&self) -> Option<&[String]> {
        self.caller.grant()?.namespaces.as_deref()
    }
}
