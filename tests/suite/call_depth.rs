//! Counts the round trips between a router and a node that each request takes, and holds the manual's table to them.
//!
//! A proxy gives each call a depth: one more than the deepest response that it has passed on before. Concurrent calls
//! thus count once. Background calls or a preempted router can only raise a count, so the lowest one is the true one.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, LazyLock},
    time::Duration,
};

use parking_lot::Mutex;
use reqwest::Method as Verb;
use ringhold_harness::{
    client::Api,
    cluster::{Cluster, Options},
    process::free_address,
    resp::Client,
};
use ringhold_model::wire::Method;
use ringhold_raft::Formation;
use serde_json::{Value, json};
use tokio::{
    io::{self, AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until},
};

/// The latency of the link, within which a router sends all calls of one round trip.
const LATENCY: Duration = Duration::from_millis(20);
/// The measurements of one request, of which one must be undisturbed.
const ATTEMPTS: usize = 30;
/// The sizes of the two messages of the handshake.
const HELLO_BYTES: usize = 36;
const WELCOME_BYTES: usize = 28;

static ADVERTISED: LazyLock<SocketAddr> = LazyLock::new(free_address);

#[derive(Default)]
struct Depths {
    /// The depth of each call in flight, by its connection and its id.
    calls: HashMap<(usize, [u8; 8]), usize>,
    deepest_response: usize,
}

async fn read_frame(from: &mut OwnedReadHalf) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await?;
    let mut frame = [&length.to_be_bytes()[..], &vec![0; length as usize]].concat();
    from.read_exact(&mut frame[4..]).await?;
    Ok(frame)
}

fn call_id(frame: &[u8]) -> [u8; 8] {
    frame[4..12].try_into().unwrap_or_default()
}

async fn pass_on(bytes: usize, from: &mut OwnedReadHalf, to: &mut OwnedWriteHalf) -> io::Result<()> {
    io::copy(&mut from.take(bytes as u64), to).await.map(drop)
}

async fn relay(number: usize, router: TcpStream, node: SocketAddr, depths: Arc<Mutex<Depths>>) -> io::Result<()> {
    let node = TcpStream::connect(node).await?;
    [&router, &node].into_iter().try_for_each(|stream| stream.set_nodelay(true))?;
    let ((mut from_router, mut to_router), (mut from_node, mut to_node)) = (router.into_split(), node.into_split());
    pass_on(HELLO_BYTES, &mut from_router, &mut to_node).await?;
    pass_on(WELCOME_BYTES, &mut from_node, &mut to_router).await?;
    let (link, mut arrivals) = mpsc::channel(1_024);
    let requests = async {
        loop {
            let frame = read_frame(&mut from_router).await?;
            let method = Method::from_u8(frame[12]);
            if !matches!(method, None | Some(Method::Watch | Method::Probe | Method::Relay)) {
                let mut depths = depths.lock();
                let depth = depths.deepest_response + 1;
                depths.calls.insert((number, call_id(&frame)), depth);
            }
            to_node.write_all(&frame).await?;
        }
    };
    let departures = async {
        loop {
            let frame = read_frame(&mut from_node).await?;
            link.send((Instant::now() + LATENCY, frame)).await.map_err(io::Error::other)?;
        }
    };
    let responses = async {
        while let Some((due, frame)) = arrivals.recv().await {
            sleep_until(due).await;
            // The statuses from 2 on are notices.
            if frame[12] < 2 {
                let mut depths = depths.lock();
                let depth = depths.calls.remove(&(number, call_id(&frame))).unwrap_or(0);
                depths.deepest_response = depths.deepest_response.max(depth);
            }
            to_router.write_all(&frame).await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = requests => ended,
        ended = departures => ended,
        ended = responses => ended,
    }
}

async fn proxy(listener: TcpListener, node: SocketAddr, depths: Arc<Mutex<Depths>>) {
    let mut connections = JoinSet::new();
    while let Ok((router, _)) = listener.accept().await {
        connections.spawn(relay(connections.len(), router, node, depths.clone()));
    }
}

/// Returns the rows of the manual's table: each request with the most round trips that it takes.
fn documented() -> Vec<(&'static str, usize)> {
    let page = include_str!("../../docs/reference/network.md");
    let section =
        page.split("\n## ").find(|section| section.starts_with("Round trips per request")).expect("the page has it");
    let row = |line: &'static str| {
        let (request, count) = line.strip_prefix("| ")?.strip_suffix(" |")?.split_once(" | ")?;
        Some((request, count.parse().ok()?))
    };
    section.lines().filter_map(row).collect()
}

fn items() -> Value {
    (0..20).map(|n| json!({"key": format!("user:{n}"), "value": n, "metadata": {"tags": ["user"]}})).collect()
}

enum Request {
    Rest(Verb, &'static str, Value),
    Pipeline(String),
}

/// Returns the requests that a row of the table names.
fn requests(row: &str) -> Vec<Request> {
    let get = |path| Request::Rest(Verb::GET, path, Value::Null);
    let post = |path, body| Request::Rest(Verb::POST, path, body);
    let pipeline = |count, commands: &str| {
        let numbered: Vec<_> = (0..count).map(|n| commands.replace('#', &n.to_string())).collect();
        vec![Request::Pipeline(numbered.join("\n"))]
    };
    match row {
        "`set`, `get` and `delete`" => vec![
            post("set", items()[0].clone()),
            get("get/user:1"),
            Request::Rest(Verb::DELETE, "delete/user:1", Value::Null),
        ],
        "`warm`, which also counts the evictions" => vec![post("warm", json!({"user:1": 1, "new": 2}))],
        "`set-batch` and `get-batch`" => {
            vec![post("set-batch", items()), post("get-batch", json!(["user:1", "user:2"]))]
        }
        "`invalidate` by tag or prefix, and `clear` by prefix" => vec![
            post("invalidate", json!({"tags": ["user"]})),
            post("invalidate", json!({"pattern": "user:*"})),
            post("clear?pattern=user:*", Value::Null),
        ],
        "`clear` of all items" => vec![post("clear", Value::Null)],
        "`keys`" => vec![get("keys?pattern=user:*&limit=100&offset=0")],
        "`stats`" => vec![get("stats")],
        "reading `config`" => vec![get("config")],
        "changing `config`" => vec![post("config", json!({"default_ttl": 600}))],
        "`export` of one page" => vec![get("export?format=json")],
        "30 pairs of `INCR` and `EXPIRE`" => pipeline(30, "INCR c#\nEXPIRE c# 99"),
        "30 pairs of `INCR` and `TTL`" => pipeline(30, "INCR c#\nTTL c#"),
        "30 times `GET`, `SET` and `GET`" => pipeline(30, "GET g#\nSET g# 1\nGET g#"),
        "500 `SET`s of 1 kB" => pipeline(500, &format!("SET s# {}", "v".repeat(1_000))),
        "30 `PUBLISH`" => pipeline(30, "PUBLISH c# x"),
        other => panic!("the test does not know the row {other}"),
    }
}

async fn send(request: &Request, api: &Api, redis: &mut Client) {
    match request {
        Request::Rest(verb, path, body) => {
            let request = api.request(verb.clone(), &format!("/api/cache/{path}"));
            api.send(if body.is_null() { request } else { request.json(body) }).await.ok();
        }
        Request::Pipeline(commands) => {
            let replies = redis.pipeline(commands).await;
            assert!(!replies.iter().any(|reply| reply.starts_with(['-', 'E', 'L'])), "{replies:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_request_takes_more_round_trips_than_the_manual_says() {
    let (listener, depths) = (TcpListener::bind(*ADVERTISED).await.unwrap(), Arc::<Mutex<Depths>>::default());
    let node = |node: &mut ringhold_node::Options| {
        (node.advertise, node.formation) =
            (Some(ADVERTISED.to_string()), Formation::Seeds(vec![ADVERTISED.to_string()]));
    };
    let (cluster, mut tasks) =
        (Cluster::build(Options { nodes: 1, range_bits: 10, node, ..Options::default() }), JoinSet::new());
    tasks.spawn(proxy(listener, cluster.nodes[0].rpc, depths.clone()));
    cluster.wait_healthy().await;
    let (api, mut redis) = (cluster.api(), Client::connect(cluster.redis_addresses()[0]).await);
    let (rows, mut excessive) = (documented(), Vec::new());
    assert!(rows.len() > 10, "{rows:?}");
    for (row, most) in rows {
        for (at, request) in requests(row).iter().enumerate() {
            let mut fewest = usize::MAX;
            for _ in 0..ATTEMPTS {
                api.post("/api/cache/set-batch", &items()).await.ok();
                *depths.lock() = Depths::default();
                send(request, &api, &mut redis).await;
                fewest = fewest.min(depths.lock().deepest_response);
                if fewest <= most {
                    break;
                }
            }
            println!("{row} ({at}): {fewest}");
            assert!(fewest > 0 || most == 0, "the proxy has seen no call for {row}");
            excessive.extend((fewest > most).then(|| format!("{row} ({at}): {fewest} instead of {most}")));
        }
    }
    assert!(excessive.is_empty(), "{excessive:#?}");
}
