//! Nodes stay within a container of 512 MiB while the sizes of the items shift and a few old items stay in use.

use redis::Connection;
use ringhold_harness::{fleet::Fleet, redis_library::connect, wait::until};

use crate::churn::{mib, resident};

const CONTAINER: u64 = 512 << 20;
const LIMIT: u64 = CONTAINER / 10 * 7;
/// One in this many items stays in use.
const KEPT_EVERY: usize = 20;
/// The approximate charge of the items in one pipeline.
const BATCH_BYTES: usize = 512 << 10;

/// A kind of item, with the size of its value or of each member.
#[derive(Clone, Copy, Debug)]
enum Shape {
    Text(usize),
    Hash(usize),
    Set(usize),
}

impl Shape {
    const MEMBERS: usize = 10;

    /// Returns the command that writes such an item, and its arguments after the key.
    fn command(self) -> (&'static str, Vec<String>) {
        let members = 0..Self::MEMBERS;
        match self {
            Self::Text(size) => ("SET", vec!["v".repeat(size)]),
            Self::Hash(size) => ("HSET", members.flat_map(|n| [n.to_string(), "v".repeat(size)]).collect()),
            Self::Set(size) => ("SADD", members.map(|n| n.to_string().repeat(size)).collect()),
        }
    }

    /// Returns an item's approximate charge.
    const fn bytes(self) -> usize {
        match self {
            Self::Text(size) => size + 114,
            Self::Hash(size) | Self::Set(size) => Self::MEMBERS * (size + 100),
        }
    }
}

#[tokio::test]
async fn after_values_grow_primaries_and_replicas_stay_near_the_limit() {
    stays_near_the_limit(2, &[900, 3_900, 30_000].map(Shape::Text)).await;
}

#[tokio::test]
async fn after_tiny_items_give_way_to_large_ones_their_slots_are_freed() {
    stays_near_the_limit(1, &[10, 100_000, 3_900].map(Shape::Text)).await;
}

#[tokio::test]
async fn hashes_and_sets_are_compacted_too() {
    stays_near_the_limit(1, &[Shape::Set(600), Shape::Hash(1_900), Shape::Hash(3_900)]).await;
}

async fn stays_near_the_limit(nodes: usize, shapes: &[Shape]) {
    let mut fleet =
        Fleet::prepare(nodes).with_flags(&["--cache-max-memory", &LIMIT.to_string(), "--cache-max-items", "0"]);
    for member in &mut fleet.members {
        member.environment.push(("RINGHOLD_TEST_MEMORY".into(), CONTAINER.to_string()));
    }
    fleet.start_nodes(&Vec::from_iter(0..nodes));
    fleet.start_router_with(&[], &[("RINGHOLD_REDIS_PORT", "0"), ("CACHE_REQUEST_TIMEOUT_MS", "30000")]).await;
    fleet.wait_settled().await;
    let (mut client, mut kept) = (connect(fleet.router().redis()), Vec::new());
    let largest = || (0..nodes).map(|node| resident(fleet.process(node))).max().unwrap_or(0);
    for (phase, shape) in shapes.iter().enumerate() {
        let (mut peak, (command, arguments)) = (0, shape.command());
        for quarter in 0..4 {
            let keys: Vec<_> =
                (0..LIMIT as usize / 4 / shape.bytes()).map(|n| format!("{phase}:{quarter}:{n:07}")).collect();
            for batch in keys.chunks(BATCH_BYTES / shape.bytes()) {
                let mut pipeline = redis::pipe();
                batch.iter().for_each(|key| _ = pipeline.cmd(command).arg(key).arg(&arguments));
                pipeline.exec(&mut client).expect("every write succeeds");
                peak = peak.max(largest());
            }
            kept.extend(keys.into_iter().step_by(KEPT_EVERY).map(|key| (key, *shape)));
            read(&mut client, &kept);
            // Only strings of one size are known to fill their pages densely.
            if matches!((phase, quarter, shape), (0, 2, Shape::Text(_))) {
                let metrics = fleet.get_from_node(0, "/metrics").await.expect("the node runs").text;
                assert!(metrics.contains("compacted_size_bytes_total 0\n"), "dense pages are left alone");
            }
        }
        println!("{shape:?}: {} MiB resident, {} MiB at the peak", mib(largest()), mib(peak));
        assert!(peak < CONTAINER, "{shape:?}: {} MiB", mib(peak));
        until("the memory to be near the limit", async || (largest() <= LIMIT * 13 / 10).then_some(())).await;
    }
}

/// Uses the items, and checks that they are intact.
fn read(client: &mut Connection, kept: &[(String, Shape)]) {
    for batch in kept.chunks(200) {
        let (mut pipeline, mut expected) = (redis::pipe(), Vec::new());
        for (key, shape) in batch {
            let (command, member, length) = match *shape {
                Shape::Text(size) => ("GET", None, size),
                Shape::Hash(size) => ("HGET", Some(7), size),
                Shape::Set(size) => ("SRANDMEMBER", None, size),
            };
            pipeline.cmd(command).arg(key).arg(member);
            expected.push(Some(length));
        }
        let values: Vec<Option<String>> = pipeline.query(client).expect("every read succeeds");
        assert_eq!(Vec::from_iter(values.iter().map(|value| value.as_ref().map(String::len))), expected);
    }
}
