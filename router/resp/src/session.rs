//! What a connection remembers from one command to the next.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
};

use bytes::Bytes;
use ringhold_commands::{Error, Protocol};
use ringhold_model::{
    Version,
    key::{DEFAULT_NAMESPACE, key_text},
    wire::Topic,
};
use ringhold_router_core::cache::{Cache, Caller, Permission, Reach, Scope};

use super::{pubsub::Subscriptions, request::Request};
use crate::{
    blocking::Blocked,
    changes::{Mailbox, Tracking, check_notification_channel},
    errors,
};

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
    /// The state of the next requests, as far as they have been in a batch.
    pub(super) backlog: VecDeque<Backlog>,
    /// The last command, if it is a blocking one that has yet to wait for its reply.
    pub(super) blocked: Option<Box<Blocked>>,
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
    /// The watched keys by namespace and text, with the versions that they must still have then.
    pub(super) watched: BTreeMap<(String, String), Option<Version>>,
    /// What it has subscribed to; `None`: nothing.
    pub(super) subscriptions: Option<Subscriptions>,
    /// Its `CLIENT TRACKING`; `None`: that is off.
    pub(super) tracking: Option<Box<Tracking>>,
    /// The invalidations for it, its own or those that other connections redirect to it.
    pub(super) mailbox: Arc<Mailbox>,
    /// It is to be closed after the replies so far.
    pub(super) is_over: bool,
}

/// A command that has been sent in a batch and counted against the rate limit, but whose reply has not been appended yet.
#[derive(Debug)]
pub(super) enum Backlog {
    /// It has this reply, which waits for those of earlier commands.
    Answered(Vec<u8>),
    /// It was not executed, and can go with the next batch.
    Together,
    /// It was not executed, and has to run by itself.
    Alone,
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
            backlog: VecDeque::new(),
            blocked: None,
            database: 0,
            protocol: Protocol::default(),
            name: Bytes::new(),
            library: Default::default(),
            queue: None,
            watched: BTreeMap::new(),
            subscriptions: None,
            tracking: None,
            mailbox: Arc::default(),
            is_over: false,
        }
    }

    /// Takes a key or a token as the client's. Subscriptions end, unless it is the same key or a renewed token that still allows them.
    ///
    /// # Errors
    /// It is not good; the client stays who it was.
    pub(super) async fn log_in(&mut self, credential: &[u8], cache: &Cache) -> Result<(), Error> {
        let credential = std::str::from_utf8(credential).map_err(|_| errors::WRONG_PASS)?;
        let caller = cache.identify(Some(credential), self.peer.ip()).await;
        caller.check(Permission::Known, None).map_err(|failure| match Error::from(failure) {
            error if error == errors::NO_AUTH => errors::WRONG_PASS,
            other => other,
        })?;
        let is_same = caller.payer() == self.caller.payer();
        if let Some(tracking) = &mut self.tracking {
            // If tracking simply ended, the client would go on keeping copies.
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
            // Other connections may redirect the keys of the former caller to it.
            std::mem::take(&mut self.mailbox).close();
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

    /// Whether the client waits for messages or invalidations, so that the connection is in use however long it is silent.
    pub(super) const fn is_listening(&self) -> bool {
        self.subscriptions.is_some() || self.tracking.is_some()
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
