//! Tests of the fault-injecting proxy itself: each rule has its effect, in the direction for which it is set.

use std::{
    io::ErrorKind,
    time::{Duration, Instant},
};

use ringhold_harness::{
    process::free_address,
    proxy::{
        Network,
        rule::{Party, Rule},
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};

/// How long a test listens to confirm that no data arrives.
const MOMENT: Duration = Duration::from_millis(100);
const ME: Party = Party::Router(0);
const NODE: Party = Party::Node(0);

/// Both ends of a connection through a proxy.
struct Line {
    network: Network,
    near: TcpStream,
    far: TcpStream,
}

impl Line {
    async fn open() -> Self {
        Self::open_under(Rule::Pass).await
    }

    /// Opens a connection with `rule` already set for both directions.
    async fn open_under(rule: Rule) -> Self {
        let network = Network::start();
        network.register_process(ME, std::process::id());
        network.set_both(ME, NODE, rule);
        let (advertised, listen) = (free_address(), free_address());
        let listener = TcpListener::bind(listen).await.expect("the address is free");
        network.add_node(0, advertised, listen);
        let near = TcpStream::connect(advertised).await.expect("the proxy listens");
        let (far, _) = listener.accept().await.expect("the proxy connects");
        Self { network, near, far }
    }
}

async fn hear(stream: &mut TcpStream) -> std::io::Result<String> {
    let mut heard = [0; 64];
    match stream.read(&mut heard).await? {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        bytes => Ok(String::from_utf8_lossy(&heard[..bytes]).into_owned()),
    }
}

async fn is_silent(stream: &mut TcpStream) -> bool {
    timeout(MOMENT, hear(stream)).await.is_err()
}

async fn say(stream: &mut TcpStream, text: &str) {
    stream.write_all(text.as_bytes()).await.expect("the connection is open");
}

#[tokio::test]
async fn what_is_said_arrives_and_so_does_the_end() {
    let Line { network: _network, mut near, mut far } = Line::open().await;
    say(&mut near, "ask").await;
    assert_eq!(hear(&mut far).await.expect("heard"), "ask");
    near.shutdown().await.expect("the connection is open");
    assert_eq!(hear(&mut far).await.expect_err("the end").kind(), ErrorKind::UnexpectedEof);
    say(&mut far, "answer").await;
    assert_eq!(hear(&mut near).await.expect("half of the connection is open"), "answer");
    drop(far);
    assert_eq!(hear(&mut near).await.expect_err("the end").kind(), ErrorKind::UnexpectedEof);
}

#[tokio::test]
async fn a_cut_in_one_direction_holds_that_one_only_and_delivers_when_it_heals() {
    let Line { network, mut near, mut far } = Line::open().await;
    network.set(NODE, ME, Rule::Hold);
    say(&mut near, "ask").await;
    assert_eq!(hear(&mut far).await.expect("heard"), "ask");
    say(&mut far, "answer").await;
    assert!(is_silent(&mut near).await);
    network.heal();
    assert_eq!(hear(&mut near).await.expect("heard"), "answer");

    network.cut(&[ME], &[NODE]);
    say(&mut near, "1").await;
    say(&mut far, "2").await;
    assert!(is_silent(&mut near).await && is_silent(&mut far).await);
    network.heal();
    assert_eq!(hear(&mut near).await.expect("heard"), "2");
    assert_eq!(hear(&mut far).await.expect("heard"), "1");
}

#[tokio::test]
async fn lost_answers_never_arrive_and_the_connection_breaks_afterwards() {
    let Line { network, mut near, mut far } = Line::open().await;
    network.set(NODE, ME, Rule::Lose);
    say(&mut near, "ask").await;
    assert_eq!(hear(&mut far).await.expect("heard"), "ask");
    say(&mut far, "answer").await;
    assert!(is_silent(&mut near).await);
    network.heal();
    say(&mut far, "more").await;
    assert_eq!(hear(&mut near).await.expect_err("broken").kind(), ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn a_reset_breaks_both_ends() {
    let Line { network, mut near, mut far } = Line::open().await;
    network.set(ME, NODE, Rule::Reset);
    for end in [&mut near, &mut far] {
        assert_eq!(hear(end).await.expect_err("broken").kind(), ErrorKind::ConnectionReset);
    }
}

#[tokio::test]
async fn a_delay_keeps_the_order() {
    let Line { network, mut near, mut far } = Line::open().await;
    let by = Duration::from_millis(80);
    network.set(ME, NODE, Rule::Delay { by, jitter: by });
    let said = Instant::now();
    for text in ["a", "b", "c", "d"] {
        say(&mut near, text).await;
    }
    let mut heard = String::new();
    while heard.len() < 4 {
        heard += &hear(&mut far).await.expect("heard");
        assert!(said.elapsed() >= by, "{:?}", said.elapsed());
    }
    assert_eq!(heard, "abcd");
}

#[tokio::test]
async fn a_connection_that_opens_late_costs_a_round_trip_first() {
    let by = Duration::from_millis(60);
    let begun = Instant::now();
    let Line { network: _network, mut near, mut far } =
        Line::open_under(Rule::Delay { by, jitter: Duration::ZERO }).await;
    say(&mut near, "ask").await;
    assert_eq!(hear(&mut far).await.expect("heard"), "ask");
    assert!(begun.elapsed() >= 3 * by, "{:?}", begun.elapsed());
}

/// Keeps a few hundred messages in flight at once, as between busy nodes in distant regions.
#[tokio::test]
async fn many_small_messages_are_late_by_the_delay_and_not_by_more() {
    const MESSAGES: usize = 600;
    let Line { network, mut near, mut far } = Line::open().await;
    let by = Duration::from_millis(300);
    network.set(ME, NODE, Rule::Delay { by, jitter: Duration::ZERO });
    near.set_nodelay(true).expect("a socket can be set so");
    let begun = Instant::now();
    let speak = async {
        let mut pace = tokio::time::interval(Duration::from_millis(1));
        for _ in 0..MESSAGES {
            pace.tick().await;
            near.write_all(&(begun.elapsed().as_micros() as u64).to_le_bytes()).await.expect("the connection is open");
        }
    };
    let listen = async {
        let mut late = Vec::new();
        for _ in 0..MESSAGES {
            let said = Duration::from_micros(far.read_u64_le().await.expect("heard"));
            late.push(begun.elapsed() - said);
        }
        late
    };
    let ((), mut late) = tokio::join!(speak, listen);
    late.sort();
    assert!(late[0] >= by, "{:?}", late[0]);
    assert!(late[MESSAGES / 2] < by + by / 5, "{:?}", late[MESSAGES / 2]);
}

#[tokio::test]
async fn rules_are_for_whom_they_name() {
    let Line { network, mut near, mut far } = Line::open().await;
    network.cut(&[Party::Other, Party::Node(1), Party::Router(1)], &[NODE]);
    say(&mut near, "ask").await;
    assert_eq!(hear(&mut far).await.expect("heard"), "ask");
}
