//! Measures how well-behaved clients are affected by thousands of slow clients, and by a greedy tenant.
//!
//! These are long runs that print their results: `cargo test-slow --test process -- --ignored neighbours --nocapture
//! --test-threads 1`.

use std::{
    io::ErrorKind,
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use ringhold_harness::http::{Connection, bare, json as with_json};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    task::JoinSet,
};

use crate::dev::Dev;

/// The number of slow connections that are open at once.
const CROWD: usize = 5_000;
/// The number of rounds that are measured with the slow or greedy clients running. As many are measured without them.
const ROUNDS: usize = 5;
/// The duration of each round.
const ROUND: Duration = Duration::from_secs(4);
/// The time within which a slow client must be disconnected: the timeout for a body or a response, plus the lingering
/// close.
const CLOSED_WITHIN: Duration = Duration::from_secs(45);

/// The ways in which a client can be slow.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Silent,
    HalfHead,
    DrippingHead,
    HalfBody,
    DrippingBody,
    Deaf,
}

const KINDS: [Kind; 6] =
    [Kind::Silent, Kind::HalfHead, Kind::DrippingHead, Kind::HalfBody, Kind::DrippingBody, Kind::Deaf];

/// The well-behaved clients' latencies in one round, and the server's CPU time per request.
#[derive(Clone, Copy, Debug)]
struct Seen {
    median_us: u64,
    p99_us: u64,
    cpu_us: u64,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "a long run that measures; see the head of the file"]
async fn slow_clients_leave_honest_ones_alone_and_are_closed_in_time() {
    let dev = Dev::start(&["--nodes", "1"]).await;
    let address = address(&dev);
    let large = json!({"key": "large", "value": "x".repeat(300_000)}).to_string();
    call(address, &with_json("POST", "/api/cache/set", &large)).await;
    let rounds = measured(async |with| {
        let crowd = if with { gather(address, CROWD).await } else { JoinSet::new() };
        let seen = honest(address, &dev).await;
        drop(crowd);
        seen
    });
    tell(&format!("{CROWD} slow clients"), rounds.await);

    let mut clients = gather(address, 60).await;
    while let Some(ended) = clients.join_next().await {
        let (kind, lived) = ended.expect("no panic");
        println!("{kind:?} closed after {:.1} s", lived.as_secs_f64());
        assert!(lived < CLOSED_WITHIN, "{kind:?} is still open after {lived:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "a long run that measures; see the head of the file"]
async fn a_quota_of_a_greedy_tenant_helps_its_neighbours() {
    let dev = Dev::start(&["--nodes", "1"]).await;
    let address = address(&dev);
    // The quota comes first, because the tenant leaves the node full without it.
    for quota in [Some(json!({"max_operations_per_second": 1_000, "max_items": 2_000})), None] {
        let has_quota = quota.is_some();
        let name = if has_quota { "a greedy tenant with a quota" } else { "a greedy tenant without one" };
        let body = quota.unwrap_or_else(|| json!({})).to_string();
        call(address, &with_json("PUT", "/api/namespaces/greedy/quota", &body)).await;
        let rounds = measured(async |with| {
            let mut greedy = JoinSet::new();
            (0..if with { 16 } else { 0 }).for_each(|number| drop(greedy.spawn(take_all(address, number, usize::MAX))));
            honest(address, &dev).await
        });
        tell(name, rounds.await);
        // However little the rounds wrote, this offers twice the 10,000 items that the node may hold.
        take_all(address, 16, 200).await;
        let stats = dev.api().get("/api/cache/stats").await.ok();
        let evictions = stats["raw_stats"]["evictions"].as_u64().expect("a count");
        assert_eq!(evictions == 0, has_quota, "the neighbour lost {evictions} items to {name}");
    }
}

fn address(dev: &Dev) -> SocketAddr {
    dev.url.trim_start_matches("http://").parse().expect("an address")
}

async fn call(address: SocketAddr, request: &[u8]) {
    let reply = Connection::open(address).await.expect("connected").call(request).await.expect("answered");
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// Alternates rounds without and with the disturbing clients, and returns both series.
async fn measured(round: impl AsyncFn(bool) -> Seen) -> [Vec<Seen>; 2] {
    let mut rounds = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for with in [false, true] {
            rounds[usize::from(with)].push(round(with).await);
        }
    }
    rounds
}

fn tell(others: &str, [without, with]: [Vec<Seen>; 2]) {
    type Figure = fn(&Seen) -> u64;
    let median = |rounds: &[Seen], of: Figure| {
        let mut figures: Vec<u64> = rounds.iter().map(of).collect();
        figures.sort_unstable();
        figures[figures.len() / 2]
    };
    println!("{others}: medians of {ROUNDS} rounds, without and with them");
    let columns: [(&str, Figure); 3] =
        [("median", |seen| seen.median_us), ("p99", |seen| seen.p99_us), ("CPU a request", |seen| seen.cpu_us)];
    for (name, of) in columns {
        println!("  {name}: {} us, {} us", median(&without, of), median(&with, of));
    }
}

/// Runs two well-behaved clients for one round, each with one request in flight.
async fn honest(address: SocketAddr, dev: &Dev) -> Seen {
    let (start, before) = (Instant::now(), cpu_us(dev));
    let client = async || {
        let mut connection = Connection::open(address).await.expect("connected");
        let mut times = Vec::new();
        for number in 0.. {
            let sent = Instant::now();
            let request = match number % 10 {
                0 => with_json("POST", "/api/cache/set", &format!(r#"{{"key":"k{}","value":1}}"#, number % 1_000)),
                _ => bare("GET", &format!("/api/cache/get/k{}", number % 1_000)),
            };
            assert_eq!(connection.call(&request).await.expect("answered").status, 200);
            times.push(sent.elapsed().as_micros() as u64);
            if start.elapsed() > ROUND {
                break;
            }
        }
        times
    };
    let mut times = join_all([client(), client()]).await.concat();
    times.sort_unstable();
    let cpu_us = (cpu_us(dev) - before) / times.len() as u64;
    Seen { median_us: times[times.len() / 2], p99_us: times[times.len() * 99 / 100], cpu_us }
}

/// Returns the CPU time that the process has used, with a resolution of 10 ms.
fn cpu_us(dev: &Dev) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", dev.process.id())).expect("it runs");
    let fields = stat.rsplit_once(") ").expect("a name").1.split(' ');
    fields.skip(11).take(2).map(|ticks| ticks.parse::<u64>().expect("a number") * 10_000).sum()
}

/// Writes batches of 100 items as fast as the server allows.
async fn take_all(address: SocketAddr, number: usize, batches: usize) {
    let mut connection = Connection::open(address).await.expect("connected");
    for turn in 0..batches {
        let item = |n: usize| json!({"key": format!("{number}:{}", turn * 100 + n), "value": "x".repeat(1_000)});
        let body = json!((0..100).map(item).collect::<Vec<_>>()).to_string();
        let head = "POST /api/cache/set-batch HTTP/1.1\r\nHost: x\r\nX-Cache-Namespace: greedy\r\nContent-Type: application/json";
        let request = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        // The greedy client ignores rejections, and reconnects if its connection is closed.
        if connection.call(request.as_bytes()).await.is_err() {
            connection = Connection::open(address).await.expect("connected");
        }
    }
}

/// Starts `count` slow clients, equally many of each kind. Each task returns how long its connection stayed open.
async fn gather(address: SocketAddr, count: usize) -> JoinSet<(Kind, Duration)> {
    let mut clients = JoinSet::new();
    for number in 0..count {
        let socket = TcpSocket::new_v4().expect("a socket");
        let from = IpAddr::from([127, 0, 1, (number % 250) as u8 + 1]);
        socket.bind(SocketAddr::new(from, 0)).expect("a port");
        // With a small receive buffer, the server's write to a client that does not read blocks early, before megabytes
        // have been buffered.
        socket.set_recv_buffer_size(4_096).expect("a small buffer");
        let stream = socket.connect(address).await.expect("connected");
        clients.spawn(dawdle(stream, KINDS[number % KINDS.len()]));
    }
    clients
}

async fn dawdle(mut stream: TcpStream, kind: Kind) -> (Kind, Duration) {
    let start = Instant::now();
    let post =
        "POST /api/cache/set HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 10000\r\n\r\n";
    let (begin, drips) = match kind {
        Kind::Silent => ("", false),
        Kind::HalfHead => ("GET /api/cache/get/k HTTP/1.1\r\nHost:", false),
        Kind::DrippingHead => ("GET /api/cache/get/k HTTP/1.1\r\nX-Long: ", true),
        Kind::HalfBody => (post, false),
        Kind::DrippingBody => (post, true),
        Kind::Deaf => ("", false),
    };
    let _ = stream.write_all(begin.as_bytes()).await;
    if matches!(kind, Kind::Deaf) {
        let _ = stream.write_all(&bare("GET", "/api/cache/get/large")).await;
        // This client must not read, so it detects the server's close by writing: the first write after the close
        // causes a TCP reset, and the next one fails.
        while !matches!(stream.try_write(b" "), Err(error) if error.kind() != ErrorKind::WouldBlock) {
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        return (kind, start.elapsed());
    }
    let mut waste = [0; 1_024];
    loop {
        match tokio::time::timeout(Duration::from_secs(1), stream.read(&mut waste)).await {
            Ok(Ok(1..)) => {}
            Ok(_) => return (kind, start.elapsed()),
            Err(_) if drips && stream.write_all(b" ").await.is_err() => return (kind, start.elapsed()),
            Err(_) => {}
        }
    }
}
