//! A subscriber to a pub/sub channel and to keyspace notifications, which must miss nothing and must never be
//! disconnected.

use std::{collections::BTreeMap, net::SocketAddr};

use futures_util::StreamExt as _;
use redis::aio::{MultiplexedConnection, PubSubStream};
use ringhold_harness::wait::TIMEOUT;

const NEWS: &str = "news";
const SETS: &str = "__keyevent@2__:set";

pub(super) struct Listener {
    messages: PubSubStream,
    /// The latest round of each client that was published on [`NEWS`].
    published: BTreeMap<String, u64>,
}

impl Listener {
    /// Subscribes to both channels, and switches `writer` to a database that only this workload uses.
    pub(super) async fn subscribe(router: SocketAddr, writer: &mut MultiplexedConnection) -> Self {
        let mut setup = redis::pipe();
        setup.cmd("SELECT").arg(2).cmd("CONFIG").arg("SET").arg("notify-keyspace-events").arg("E$");
        setup.exec_async(writer).await.expect("notifications can be enabled");
        let client = redis::Client::open(format!("redis://{router}")).expect("a URL");
        let mut subscriber = client.get_async_pubsub().await.expect("the router accepts Redis clients");
        for channel in [NEWS, SETS] {
            subscriber.subscribe(channel).await.expect("the router accepts subscribers");
        }
        Self { messages: subscriber.into_on_message(), published: BTreeMap::new() }
    }

    /// Publishes a message and sets a key, and waits for both to arrive. The messages of all clients must arrive
    /// without gaps or repeats.
    pub(super) async fn round(&mut self, writer: &mut MultiplexedConnection, client: usize, round: u64) {
        let name = format!("{client}:{round}");
        let sent = redis::pipe().publish(NEWS, &name).set(&name, round).exec_async(writer).await;
        sent.unwrap_or_else(|error| panic!("listener {client}, round {round}: {error}"));
        let mut missing = vec![NEWS, SETS];
        while !missing.is_empty() {
            let message = tokio::time::timeout(TIMEOUT, self.messages.next()).await;
            let message = message.unwrap_or_else(|_| panic!("{name} did not arrive on {missing:?}"));
            let message = message.unwrap_or_else(|| panic!("listener {client} was disconnected in round {round}"));
            let (channel, payload) = (message.get_channel_name(), message.get_payload::<String>().expect("a text"));
            missing.retain(|awaited| *awaited != channel || payload != name);
            if channel == NEWS {
                self.check_order(&payload);
            }
        }
    }

    fn check_order(&mut self, payload: &str) {
        let (sender, round) = payload.split_once(':').expect("a client and its round");
        let round = round.parse().expect("a number");
        if let Some(previous) = self.published.insert(sender.to_owned(), round) {
            assert_eq!(round, previous + 1, "a message of client {sender} was lost or repeated");
        }
    }
}
