//! One connection's subscriptions to keyspace notifications.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::join_all;
use ringhold_commands::{Error, glob::prefix_of};
use ringhold_model::{key::key_text, wire::Topic};
use ringhold_router_core::cache::{Caller, Failure, Permission, Reach, Scope};

use super::{audiences::Viewpoint, listener::Listener};
use crate::context::Context;

/// The prefixes of the two kinds of notification channels. The database number follows them.
const CHANNEL_PREFIXES: [&[u8]; 2] = [b"__keyspace@", b"__keyevent@"];

/// The databases whose keyspace notifications a connection may receive. The connection stays registered with their
/// change feed listeners until its last subscription ends.
#[derive(Debug)]
pub(crate) struct Notifications {
    id: u64,
    listeners: BTreeMap<Viewpoint, Arc<Listener>>,
}

impl Notifications {
    pub(crate) const fn new(id: u64) -> Self {
        Self { id, listeners: BTreeMap::new() }
    }

    /// Registers the connection for the keyspace notifications of each database that the topics (channels or patterns)
    /// may match. Waits until the change feeds of those databases have started.
    ///
    /// # Errors
    /// Notifications are on, but the change feed has not started by the deadline.
    pub(crate) async fn subscribe(cx: &mut Context<'_>, topics: &[Topic]) -> Result<(), Error> {
        let (mut joined, session) = (Vec::new(), &*cx.session);
        for database in 0..session.databases() {
            let namespace = session.namespace_of(database).unwrap_or_default();
            let Some(is_named) = topics.iter().filter_map(|topic| concerns(topic, database)).max() else { continue };
            // A pattern such as `__key*__:*` is treated as naming the selected database.
            let is_meant =
                database == session.database() && topics.iter().any(|topic| topic.name.starts_with(b"__key"));
            if session.caller.check(Permission::Granted(Scope::Read, Reach::Keys), Some(namespace)).is_ok() {
                joined.push((
                    (topics[0].namespace.clone(), database),
                    cx.front.listeners.get_or_create(namespace),
                    is_named || is_meant,
                ));
            }
        }
        // If the client has named the database, start its change feed even while notifications are off, so that no
        // change is missed when they are switched on later.
        let awaited = joined.iter().filter(|(_, listener, is_named)| *is_named || listener.state.flags().is_on());
        let deadline = cx.deadline;
        let has_started =
            async |listener: &Listener| listener.state.ready(deadline).await || !listener.state.flags().is_on();
        let waits: Vec<_> = awaited.map(|(_, listener, _)| has_started(listener)).collect();
        if join_all(waits).await.contains(&false) {
            return Err(Error::coded(
                "LOADING",
                "keyspace notifications need all primaries, and one cannot be reached; try again",
            ));
        }
        let Some(own) = cx.session.subscriptions.as_mut().map(|own| &mut own.notifications) else { return Ok(()) };
        for (viewpoint, listener, _) in joined {
            listener.state.audiences.lock().add(viewpoint.clone(), own.id, &cx.session.caller);
            own.listeners.insert(viewpoint, listener);
        }
        Ok(())
    }

    /// Applies the permissions of a renewed credential. Returns false if its databases differ from those of the former
    /// credential.
    pub(crate) fn renew(&self, former: &Caller, caller: &Caller) -> bool {
        for (viewpoint, listener) in &self.listeners {
            listener.state.audiences.lock().add(viewpoint.clone(), self.id, caller);
        }
        self.listeners.is_empty()
            || former.grant().map(|grant| &grant.namespaces) == caller.grant().map(|grant| &grant.namespaces)
    }
}

impl Drop for Notifications {
    fn drop(&mut self) {
        self.listeners
            .iter()
            .for_each(|(viewpoint, listener)| listener.state.audiences.lock().remove(viewpoint, self.id));
    }
}

/// Returns `None` if a topic cannot match the notifications of a database, and otherwise whether it names that database
/// explicitly.
fn concerns(topic: &Topic, database: usize) -> Option<bool> {
    let literal = if topic.pattern.is_some() { prefix_of(&topic.name) } else { &topic.name };
    if !literal.starts_with(b"_") && !literal.is_empty() {
        return None;
    }
    let starts = CHANNEL_PREFIXES.map(|prefix| [prefix, format!("{database}__:").as_bytes()].concat());
    let is_named = starts.iter().any(|start| literal.starts_with(start));
    (is_named || (topic.pattern.is_some() && starts.iter().any(|start| start.starts_with(literal)))).then_some(is_named)
}

/// Checks a subscription to a notification or invalidation channel. The caller's key patterns apply to the key that the
/// channel is about, not to the channel's name. Returns `None` for an ordinary channel.
pub(crate) fn check_notification_channel(caller: &Caller, channel: &[u8]) -> Option<Result<(), Failure>> {
    if channel == b"__redis__:invalidate" {
        return Some(Ok(()));
    }
    let rest = CHANNEL_PREFIXES.iter().find_map(|prefix| channel.strip_prefix(*prefix))?;
    let subject = rest[rest.iter().take_while(|byte| byte.is_ascii_digit()).count()..].strip_prefix(b"__:")?;
    Some(if channel.starts_with(CHANNEL_PREFIXES[0]) { caller.check_key(&key_text(subject)) } else { Ok(()) })
}
