//! Tests pub/sub.

use ::redis::{Value, cmd};
use ringhold_harness::{cluster::Cluster, redis_library::connect_async, resp::Client, wait};

use crate::raw::Raw;

/// Reads `lines` lines from a subscriber's connection, and returns them without the RESP length headers.
async fn heard(raw: &mut Raw, lines: usize) -> Vec<String> {
    let text = raw.until(|text| text.matches("\r\n").count() >= lines).await;
    text.split("\r\n").filter(|line| !line.is_empty() && !line.starts_with(['$', '*'])).map(str::to_owned).collect()
}

#[tokio::test]
async fn messages_reach_subscribers_at_every_router_until_they_may_have_missed_some() {
    let mut cluster = Cluster::start_for_faults().await;
    cluster.start_router().await;
    let addresses = cluster.redis_addresses().to_vec();
    let mut subscribers = Vec::new();
    for address in &addresses {
        let mut raw = Raw::connect(*address).await;
        raw.send("SUBSCRIBE news other\r\nPSUBSCRIBE n?w*\r\n").await;
        assert_eq!(heard(&mut raw, 18).await.len(), 9);
        subscribers.push(raw);
    }
    for (n, address) in addresses.iter().enumerate() {
        let mut publisher = connect_async(*address, 0).await;
        let receivers: i64 = cmd("PUBLISH").arg("news").arg(n).query_async(&mut publisher).await.unwrap();
        assert_eq!(receivers, 4, "two ways to each of two clients");
        let nobody: i64 = cmd("PUBLISH").arg("nothing").arg(n).query_async(&mut publisher).await.unwrap();
        assert_eq!(nobody, 0);
        for raw in &mut subscribers {
            let parts = heard(raw, 16).await;
            let payload = n.to_string();
            assert_eq!(parts, ["message", "news", &payload, "pmessage", "n?w*", "news", &payload]);
        }
    }
    // Kill all nodes, which is sure to include those that hold the subscribers' mailboxes.
    for node in &mut cluster.nodes {
        node.kill();
    }
    for raw in &mut subscribers {
        raw.until_closed().await;
    }
}

#[tokio::test]
async fn who_unsubscribes_hears_no_more_and_may_ask_again() {
    let address = crate::shared::calm().redis_addresses()[0];
    let mut raw = Raw::connect(address).await;
    raw.send("SUBSCRIBE gone\r\nGET a\r\nPING\r\nUNSUBSCRIBE\r\nUNSUBSCRIBE\r\nPING\r\n").await;
    let said = raw.until(|text| text.ends_with("+PONG\r\n")).await;
    let expected = "*3\r\n$9\r\nsubscribe\r\n$4\r\ngone\r\n:1\r\n\
        -ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context\r\n\
        *2\r\n$4\r\npong\r\n$0\r\n\r\n\
        *3\r\n$11\r\nunsubscribe\r\n$4\r\ngone\r\n:0\r\n\
        *3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n\
        +PONG\r\n";
    assert_eq!(said, expected);
    let mut publisher = connect_async(address, 0).await;
    let receivers: Value = cmd("PUBLISH").arg("gone").arg("x").query_async(&mut publisher).await.unwrap();
    assert_eq!(receivers, Value::Int(0));
    wait::until("nobody to be listed", async || {
        let mut publisher = publisher.clone();
        let channels: Vec<String> =
            cmd("PUBSUB").arg("CHANNELS").arg("gone").query_async(&mut publisher).await.unwrap();
        channels.is_empty().then_some(())
    })
    .await;
}

#[tokio::test]
async fn pipelined_messages_keep_their_order_across_channels() {
    let cluster = Cluster::start().await;
    let address = cluster.redis_addresses()[0];
    let (mut subscriber, mut publisher) = (Client::connect(address).await, Client::connect(address).await);
    subscriber.pipeline("SUBSCRIBE c0\nSUBSCRIBE c1").await;
    let long_channel = format!("PUBLISH {} x", "c".repeat(100_000));
    let commands: Vec<_> = (0..300).map(|n| format!("PUBLISH c{} {n}", n % 3)).collect();
    let commands = [&commands[..20], &[long_channel], &commands[20..]].concat();
    let mut replies = publisher.pipeline(&commands.join("\n")).await;
    assert!(replies.remove(20).contains("the channel name is 100000 bytes long"));
    assert!(replies.iter().eq(["1", "1", "0"].iter().cycle().take(300)), "{replies:?}");
    for n in (0..300).filter(|n| n % 3 < 2) {
        let message = subscriber.reply().await;
        assert!(message.trim_end_matches(']').ends_with(&format!("c{} {n}", n % 3)), "{message} instead of {n}");
    }
}
