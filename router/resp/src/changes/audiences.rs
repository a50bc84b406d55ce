//! One worker's subscribers to the keyspace notifications of one namespace.

use std::collections::BTreeMap;

use ringhold_model::{
    events::{EventName, NotifyFlags},
    key::key_bytes,
    wire::{ChangeEvent, Message},
};
use ringhold_router_core::cache::Caller;

use crate::pubsub::Hub;

/// The names under which a subscriber receives a namespace's notifications: the namespace of its pub/sub channels, and
/// the database number in channel names such as `__keyspace@0__`. Both depend on the subscriber's credential.
pub(super) type Viewpoint = (String, usize);

/// The subscribers to one namespace's keyspace notifications, by [`Viewpoint`] (channel namespace and database number)
/// and then by connection id.
#[derive(Debug, Default)]
pub(super) struct Audiences(BTreeMap<Viewpoint, BTreeMap<u64, Caller>>);

impl Audiences {
    pub(super) fn add(&mut self, viewpoint: Viewpoint, id: u64, caller: &Caller) {
        self.0.entry(viewpoint).or_default().insert(id, caller.clone());
    }

    pub(super) fn remove(&mut self, viewpoint: &Viewpoint, id: u64) {
        self.0.get_mut(viewpoint).into_iter().for_each(|subscribers| _ = subscribers.remove(&id));
        self.0.retain(|_, subscribers| !subscribers.is_empty());
    }

    /// Publishes the notifications of a change to the subscribers that may read its key.
    pub(super) fn notify(&self, hub: &Hub, flags: NotifyFlags, change: &ChangeEvent) {
        let names = change.is_new.then_some(EventName::New).into_iter().chain(change.names.iter());
        let key = key_bytes(&change.key);
        for name in names.filter(|name| flags.has(name.class())) {
            let name = name.as_str().as_bytes();
            for ((namespace, database), subscribers) in &self.0 {
                let may_read = |id| subscribers.get(&id).is_some_and(|caller| caller.check_key(&change.key).is_ok());
                for (flag, kind, subject, payload) in [('K', "keyspace", &*key, name), ('E', "keyevent", name, &*key)] {
                    if flags.has(flag) {
                        let channel = [format!("__{kind}@{database}__:").as_bytes(), subject].concat();
                        let message =
                            Message { namespace: namespace.into(), channel: channel.into(), payload: payload.into() };
                        hub.deliver_to(&message, may_read);
                    }
                }
            }
        }
    }

    /// Disconnects all subscribers, which is how pub/sub says that messages may have been missed.
    pub(super) fn disconnect(&self, hub: &Hub) {
        for ((namespace, _), subscribers) in &self.0 {
            subscribers.keys().for_each(|id| hub.disconnect(namespace, *id));
        }
    }
}
