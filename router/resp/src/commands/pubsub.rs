//! The pub/sub commands, which work across all routers. Messages are delivered at most once and are not stored.

use std::collections::BTreeMap;

use bytes::Bytes;
use ringhold_commands::{Error, Reply, glob::pattern_of};
use ringhold_model::{
    key::{KEY_BYTES_LIMIT, key_text},
    pattern::Pattern,
    wire::{Message, Topic},
};
use ringhold_router_core::cache::{Permission, Reach, Scope};

use super::table::{Command, NO_KEYS, READ, WRITE, command};
use crate::{
    changes::{Notifications, check_notification_channel},
    context::Context,
    subscriptions::Subscriptions,
};

/// The command table rows of this module.
pub(super) const COMMANDS: &[Command] = &[
    command("psubscribe", -2, Permission::Granted(Scope::Read, Reach::Namespace), NO_KEYS),
    command("publish", 3, WRITE, NO_KEYS),
    command("pubsub", -2, Permission::Granted(Scope::Read, Reach::Namespace), NO_KEYS),
    command("punsubscribe", -1, Permission::Known, NO_KEYS),
    command("subscribe", -2, READ, NO_KEYS),
    command("unsubscribe", -1, Permission::Known, NO_KEYS),
];

/// Returns whether a RESP2 client may send this command while it is subscribed.
pub(crate) fn may_follow_subscribe(name: &str) -> bool {
    matches!(name, "subscribe" | "psubscribe" | "unsubscribe" | "punsubscribe" | "ping" | "quit" | "reset")
}

/// The maximum number of channels and patterns that one connection may subscribe to.
const TOPICS_MAX: usize = 100_000;

/// Runs one of this module's [`COMMANDS`].
pub(super) async fn run(cx: &mut Context<'_>, name: &str, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    match (name, args) {
        ("subscribe" | "psubscribe", _) => {
            let subscribed = subscribe(cx, name, args, reply).await;
            cx.session.subscriptions.take_if(|own| own.topics.is_empty());
            subscribed
        }
        ("unsubscribe" | "punsubscribe", _) => {
            unsubscribe(cx, name, args, reply).await;
            Ok(())
        }
        ("publish", [channel, payload]) => {
            check_channel(cx, channel)?;
            reply.integer(publish(cx, &[(channel, payload)]).await?[0] as i64);
            Ok(())
        }
        _ => introspect(cx, args, reply).await,
    }
}

/// Publishes messages in their order, each given by its checked channel and its payload. Returns the number of clients
/// that receive each.
pub(crate) async fn publish(cx: &Context<'_>, messages: &[(&Bytes, &Bytes)]) -> Result<Vec<u64>, Error> {
    let namespace = channel_namespace(cx);
    let bytes = messages.iter().map(|(channel, payload)| channel.len() + payload.len()).sum();
    let admitted = tokio::time::timeout(cx.deadline.remaining(), cx.front.throttle.admit(&namespace, bytes)).await;
    let _in_flight = admitted.map_err(|_| {
        Error::coded("LOADING", "this namespace publishes faster than its messages are delivered; try again")
    })?;
    let messages = messages.iter().map(|(channel, payload)| Message {
        namespace: namespace.as_str().into(),
        channel: (&channel[..]).into(),
        payload: (&payload[..]).into(),
    });
    let messages = messages.collect();
    Ok(cx.front.cache.publish(messages, cx.deadline).await?)
}

/// Returns the namespace of the caller's channels. As in Redis, all databases share their channels, so it is that of
/// database 0.
fn channel_namespace(cx: &Context<'_>) -> String {
    cx.session.namespace_of(0).unwrap_or_default().to_owned()
}

/// Rejects a channel name that is too long or outside the caller's key patterns.
pub(crate) fn check_channel(cx: &Context<'_>, name: &[u8]) -> Result<(), Error> {
    if name.len() > KEY_BYTES_LIMIT {
        let text = format!("the channel name is {} bytes long; at most {KEY_BYTES_LIMIT} are allowed", name.len());
        return Err(Error::new(text));
    }
    Ok(cx.session.caller.check_key(&key_text(name))?)
}

fn topic(cx: &Context<'_>, name: &Bytes, is_pattern: bool) -> Result<Topic, Error> {
    let pattern = is_pattern.then(|| Pattern::parse(&pattern_of(name))).transpose();
    let pattern = pattern.map_err(|error| Error::new(error.to_string()))?;
    Ok(Topic {
        namespace: channel_namespace(cx),
        name: name.to_vec(),
        pattern: pattern.map(|pattern| pattern.as_str().to_owned()),
    })
}

async fn subscribe(cx: &mut Context<'_>, name: &str, names: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let mut topics = Vec::with_capacity(names.len());
    for given in names {
        match check_notification_channel(&cx.session.caller, given).filter(|_| given.len() <= KEY_BYTES_LIMIT) {
            Some(checked) => checked?,
            None => check_channel(cx, given)?,
        }
        topics.push(topic(cx, given, name == "psubscribe")?);
    }
    let (hub, id, namespace) = (&cx.front.hub, cx.session.id, channel_namespace(cx));
    let own = cx.session.subscriptions.get_or_insert_with(|| Subscriptions::new(hub.clone(), id));
    if own.topics.len() + topics.len() > TOPICS_MAX {
        return Err(Error::new(format!("a connection may have {TOPICS_MAX} subscriptions")));
    }
    hub.check_limits(&namespace, topics.iter().filter(|topic| !own.topics.contains(topic)))?;
    Box::pin(Notifications::subscribe(cx, &topics)).await?;
    let own = cx.session.subscriptions.get_or_insert_with(|| Subscriptions::new(hub.clone(), id));
    let (mut new, mut counts) = (Vec::new(), Vec::with_capacity(names.len()));
    for topic in topics {
        if own.add(&topic) {
            new.push(topic);
        }
        counts.push(own.topics.len());
    }
    if !own.confirmed(cx.deadline).await {
        new.iter().for_each(|topic| _ = own.remove(topic));
        return Err(Error::coded("LOADING", "no node that serves could be reached; try again"));
    }
    names.iter().zip(counts).for_each(|(given, count)| confirm(name, Some(given), count, reply));
    Ok(())
}

/// Unsubscribes from the named channels or patterns, or from all if none is named. If the nodes do not confirm this by
/// the deadline, `PUBLISH` may briefly still count the client as a receiver.
async fn unsubscribe(cx: &mut Context<'_>, name: &str, names: &[Bytes], reply: &mut Reply) {
    let is_pattern = name == "punsubscribe";
    let deadline = cx.deadline;
    // A pattern that does not parse was never subscribed to.
    let mut topics: Vec<_> = names.iter().map(|given| (given.clone(), topic(cx, given, is_pattern).ok())).collect();
    let Some(own) = &mut cx.session.subscriptions else {
        if names.is_empty() {
            return confirm(name, None, 0, reply);
        }
        return names.iter().for_each(|given| confirm(name, Some(given), 0, reply));
    };
    if names.is_empty() {
        let all = own.topics.iter().filter(|topic| topic.pattern.is_some() == is_pattern);
        topics.extend(all.map(|topic| (Bytes::copy_from_slice(&topic.name), Some(topic.clone()))));
    }
    if topics.is_empty() {
        return confirm(name, None, own.topics.len(), reply);
    }
    for (given, topic) in &topics {
        topic.iter().for_each(|topic| _ = own.remove(topic));
        confirm(name, Some(given), own.topics.len(), reply);
    }
    own.confirmed(deadline).await;
    if own.topics.is_empty() {
        cx.session.subscriptions = None;
    }
}

fn confirm(name: &str, given: Option<&Bytes>, count: usize, reply: &mut Reply) {
    reply.push(3);
    reply.bulk(name.as_bytes());
    match given {
        Some(given) => reply.bulk(given),
        None => reply.null(),
    }
    reply.integer(count as i64);
}

async fn introspect(cx: &Context<'_>, args: &[Bytes], reply: &mut Reply) -> Result<(), Error> {
    let subcommand = args[0].to_ascii_lowercase();
    let mut topics: BTreeMap<Topic, u64> = BTreeMap::new();
    if matches!(&subcommand[..], b"channels" | b"numsub" | b"numpat") {
        for (topic, clients) in cx.front.cache.topics(&channel_namespace(cx), cx.deadline).await? {
            *topics.entry(topic).or_default() += clients;
        }
    }
    match (&subcommand[..], &args[1..]) {
        (b"channels", patterns @ ([] | [_])) => {
            let pattern = patterns.first().map(|glob| topic(cx, glob, true)).transpose()?;
            let pattern = pattern.and_then(|topic| Pattern::parse(&topic.pattern?).ok());
            let is_wanted = |topic: &&Topic| {
                topic.pattern.is_none()
                    && pattern.as_ref().is_none_or(|pattern| pattern.matches(&key_text(&topic.name)))
            };
            let channels: Vec<&Topic> = topics.keys().filter(is_wanted).collect();
            reply.array(channels.len());
            channels.iter().for_each(|topic| reply.bulk(&topic.name));
        }
        (b"numsub", names) => {
            reply.array(2 * names.len());
            for name in names {
                let clients = topics.get(&topic(cx, name, false)?).copied().unwrap_or_default();
                reply.bulk(name);
                reply.integer(clients as i64);
            }
        }
        (b"numpat", []) => reply.integer(topics.keys().filter(|topic| topic.pattern.is_some()).count() as i64),
        (b"shardchannels", _) => reply.array(0),
        (b"channels" | b"numpat", _) => {
            return Err(Error::arity(&format!("pubsub|{}", String::from_utf8_lossy(&subcommand))));
        }
        _ => return Err(Error::unknown_subcommand("pubsub", &args[0])),
    }
    Ok(())
}
