//! Mutual TLS between nodes and routers, with certificates that the binary creates and renews. Certificate validation
//! itself is tested in the `rpc` crate.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    sync::Arc,
    thread,
};

use ringhold_harness::{
    client::Api,
    fleet::Fleet,
    process::command,
    wait::{self, TIMEOUT},
};
use ringhold_model::{
    ClusterId, FeatureLevel, NodeId,
    cluster::{Command, Proposal, RequestId},
    wire::{Channel, Fault, Method, ProposeReply, ProposeRequest, WatchReply, WatchRequest},
};
use ringhold_rpc::{
    CallError, Caller, CallerOptions, Deadline, Hello,
    tls::{Files, Tls, connector, crypto_provider},
};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{TlsConnector, rustls::ClientConfig};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

pub(crate) type Environment = Vec<(&'static str, String)>;

/// Returns the settings that make a process use the certificate `name` in the folder `certs`.
pub(crate) fn shows(name: &str) -> Environment {
    let file = |part: &str| format!("certs/{name}/{part}");
    vec![
        ("RINGHOLD_INTERNAL_CERT_FILE", file("tls.crt")),
        ("RINGHOLD_INTERNAL_KEY_FILE", file("tls.key")),
        ("RINGHOLD_INTERNAL_CA_FILE", file("ca.crt")),
    ]
}

pub(crate) fn certs(folder: &Path, arguments: &[&str]) {
    let output = command(folder, &[&["certs"], arguments].concat()).output().expect("the binary starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

pub(crate) fn set(fleet: &mut Fleet, number: usize, environment: &Environment) {
    let owned = environment.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
    fleet.members[number].environment = owned.collect();
}

pub(crate) async fn add_router(fleet: &mut Fleet, environment: &Environment) -> Api {
    let borrowed: Vec<_> = environment.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let number = fleet.add_router(&[], &borrowed).await;
    let api = fleet.api_of(number);
    ringhold_harness::status::wait_healthy(&api).await;
    api
}

/// Starts nodes and a router that use certificates.
pub(crate) async fn start(nodes: usize) -> Fleet {
    let mut fleet = Fleet::prepare(nodes);
    certs(fleet.folder(), &["init", "127.0.0.1"]);
    for number in 0..nodes {
        set(&mut fleet, number, &shows("127.0.0.1"));
    }
    fleet.start_nodes(&(0..nodes).collect::<Vec<_>>());
    add_router(&mut fleet, &shows("router")).await;
    fleet
}

/// Writes and reads keys until `stop` is cancelled. Returns the number of rounds, all of which must succeed.
pub(crate) fn load(api: Api, stop: CancellationToken) -> AbortOnDropHandle<u64> {
    let calls = async move {
        let mut rounds = 0;
        while !stop.is_cancelled() {
            rounds += 1;
            let key = format!("k{}", rounds % 50);
            api.set(&key, json!(rounds)).await;
            assert_eq!(api.value(&key).await, Some(json!(rounds)));
        }
        rounds
    };
    #[expect(clippy::disallowed_methods, reason = "the handle joins it")]
    AbortOnDropHandle::new(tokio::spawn(calls))
}

#[tokio::test]
async fn certificates_are_renewed_under_load_and_no_request_fails() {
    let mut fleet = start(3).await;
    let stop = CancellationToken::new();
    let running = load(fleet.api(), stop.clone());
    certs(fleet.folder(), &["renew"]);
    let renewed = |log: String| log.contains("the internal protocol has a new certificate").then_some(());
    for number in 0..3 {
        wait::until("a node's new certificate", async || renewed(fleet.process(number).logged())).await;
    }
    wait::until("the router's new certificate", async || renewed(fleet.routers()[0].process.logged())).await;
    // New connections use the renewed certificates.
    let second = add_router(&mut fleet, &shows("router")).await;
    second.set("through-both", json!(1)).await;
    set(&mut fleet, 0, &[shows("127.0.0.1"), vec![("RINGHOLD_HEALTH_TLS", "true".into())]].concat());
    assert_eq!(fleet.terminate(0).code(), Some(0));
    fleet.start_nodes(&[0]);
    let health = format!("https://{}", fleet.members[0].health);
    let asked = ["health", "--ca-file", "certs/ca.crt", &health];
    wait::until("the node to be ready, as it says over TLS", async || {
        command(fleet.folder(), &asked).output().expect("the binary starts").status.success().then_some(())
    })
    .await;
    let nobody = format!("http://{}", ringhold_harness::process::free_address());
    let told =
        command(fleet.folder(), &["health", &nobody, &fleet.routers()[0].url]).output().expect("the binary starts");
    assert!(String::from_utf8_lossy(&told.stderr).contains("this is the health of"), "{told:?}");
    let asked = ["doctor", "--ca-file", "certs/ca.crt", "--url", &fleet.routers()[0].url];
    let told = command(fleet.folder(), &asked).output().expect("the binary starts").stdout;
    let told = String::from_utf8_lossy(&told);
    assert!(
        told.contains(&format!("at {}, version ", fleet.members[0].health)),
        "it finds that one speaks TLS: {told}"
    );
    stop.cancel();
    assert!(running.await.expect("no request fails") > 0);
    assert_eq!(fleet.errors(), [""; 0]);
}

#[tokio::test]
async fn a_running_cluster_changes_to_certificates_and_no_request_fails() {
    let mut fleet = Fleet::prepare(3);
    certs(fleet.folder(), &["init", "127.0.0.1"]);
    fleet.start_nodes(&[0, 1, 2]);
    fleet.start_router().await;
    fleet.wait_healthy().await;
    let stop = CancellationToken::new();
    let running = load(fleet.api(), stop.clone());
    let both = [shows("127.0.0.1"), vec![("RINGHOLD_INTERNAL_ALLOW_PLAIN", "true".into())]].concat();
    restart_each(&mut fleet, &both).await;
    let encrypted = add_router(&mut fleet, &shows("router")).await;
    stop.cancel();
    assert!(running.await.expect("no request fails") > 0);

    let stop = CancellationToken::new();
    let running = load(encrypted, stop.clone());
    restart_each(&mut fleet, &shows("127.0.0.1")).await;
    stop.cancel();
    assert!(running.await.expect("no request fails") > 0);
    let plain = fleet.api();
    wait::until("the router without a certificate to be alone", async || {
        (plain.get("/readyz").await.status == 503).then_some(())
    })
    .await;
    assert_eq!(fleet.errors(), [""; 0]);
}

pub(crate) async fn restart_each(fleet: &mut Fleet, environment: &Environment) {
    for number in 0..3 {
        set(fleet, number, environment);
        assert_eq!(fleet.terminate(number).code(), Some(0));
        fleet.start_nodes(&[number]);
        fleet.wait_ready(number).await;
    }
}

/// Returns a client for the control channel of the node at `address`. It presents the certificate `name`, if one is
/// given.
fn caller(fleet: &Fleet, address: SocketAddr, name: Option<&str>, from: Option<NodeId>) -> Caller {
    let tls = name.map(|name| Arc::new(Tls::load(files(fleet, name), false).expect("the certificate is good")));
    let hello =
        Hello { channel: Channel::Control, cluster: ClusterId(0), from, target: None, level: FeatureLevel::CURRENT };
    Caller::new(CallerOptions::new(address.to_string(), hello), connector(tls))
}

fn files(fleet: &Fleet, name: &str) -> Files {
    let path = |file| fleet.folder().join("certs").join(name).join(file);
    Files { certificate: path("tls.crt"), key: path("tls.key"), ca: path("ca.crt") }
}

/// Returns whether the node responds to a caller that presents the certificate `name` without checking it first.
async fn is_welcomed(fleet: &Fleet, node: SocketAddr, name: &str) -> bool {
    let files = files(fleet, name);
    let [certificate, key, ca] = files.named();
    let config = ClientConfig::builder_with_provider(Arc::new(crypto_provider())).with_safe_default_protocol_versions();
    let config = config.expect("TLS 1.3").with_root_certificates(ca.roots().expect("a CA"));
    let config =
        config.with_client_auth_cert(certificate.certificates().expect("PEM"), key.private_key().expect("PEM"));
    let stream = tokio::net::TcpStream::connect(node).await.expect("the node listens");
    let connected = TlsConnector::from(Arc::new(config.expect("a pair"))).connect(node.ip().into(), stream).await;
    let mut stream = connected.expect("the node's certificate is good");
    // A node tells an authenticated caller that this version of the protocol does not exist.
    stream.write_all(b"RINGHOLD\xff\xff").await.is_ok() && stream.read_u8().await.is_ok()
}

async fn watch(caller: &Caller) -> Result<WatchReply, CallError> {
    let request = WatchRequest { since: 0, timeout_ms: 1_000 };
    caller.call_typed(Method::Watch, &request, Deadline::after(TIMEOUT)).await
}

#[tokio::test]
async fn strangers_and_replays_are_refused_and_a_router_is_no_node() {
    let fleet = start(1).await;
    let node = fleet.members[0].rpc;

    // Replaying a router's recorded traffic must not be accepted.
    let (recorder, said) = record(node);
    let recorded = caller(&fleet, recorder, Some("router"), None);
    watch(&recorded).await.expect("the connection that is recorded works");
    recorded.close();
    recorded.closed().await;
    let said = said.join().expect("a record");
    let mut again = TcpStream::connect(node).expect("the node listens");
    again.write_all(&said).expect("the node reads");
    let _ = again.read_to_end(&mut Vec::new());
    wait::until("the refusal", async || {
        fleet.process(0).logged().contains("cannot decrypt peer's message").then_some(())
    })
    .await;

    assert!(watch(&caller(&fleet, node, None, None)).await.is_err(), "no certificate");
    certs(fleet.folder(), &["client", "node"]);
    let refused = Tls::load(files(&fleet, "node"), false).expect_err("a client's certificate names no node or router");
    assert!(refused.to_string().contains("this one has 0"), "{refused}");
    assert!(!is_welcomed(&fleet, node, "node").await && is_welcomed(&fleet, node, "router").await);
    let router = caller(&fleet, node, Some("router"), None);
    let state = watch(&router).await.expect("a router may watch").state.expect("there is a state");
    let (id, known) = state.nodes.iter().next().expect("there is a node");
    for between_nodes in [Method::RaftVote, Method::RaftAppend, Method::Announce, Method::RenewLease] {
        let refused = router.call(between_nodes, [], Deadline::after(TIMEOUT)).await;
        assert!(matches!(refused, Err(CallError::Fault(Fault::Unsupported(_)))), "{between_nodes:?}: {refused:?}");
    }
    let start = Command::NodeStart {
        node: *id,
        birth: known.birth,
        boot: known.boot + 1,
        addresses: known.addresses.clone(),
        zone: String::new(),
        weight: 100,
    };
    let proposal = Proposal { request: RequestId { proposer: 7, n: 1 }, command: start };
    let request = ProposeRequest { proposal, hops: 0, timeout_ms: 1_000 };
    let refused = router.call_typed::<_, ProposeReply>(Method::Propose, &request, Deadline::after(TIMEOUT)).await;
    assert!(matches!(refused, Err(CallError::Fault(Fault::Unsupported(_)))), "{refused:?}");

    // A peer that claims to be a node must present that node's certificate.
    certs(fleet.folder(), &["node", "node-9"]);
    for name in ["router", "node-9"] {
        let refused = watch(&caller(&fleet, node, Some(name), Some(*id))).await;
        let reason = refused.expect_err("it is another's name").to_string();
        assert!(reason.contains("does not belong to this node"), "{name}: {reason}");
    }
    watch(&caller(&fleet, node, Some("127.0.0.1"), Some(*id))).await.expect("the node itself is taken");
    assert_eq!(fleet.api().get("/readyz").await.status, 200);
    assert_eq!(fleet.errors(), [""; 0]);
}

/// Forwards one connection to `node`. Returns the address to connect to, and a thread that yields all bytes that the
/// client sent.
fn record(node: SocketAddr) -> (SocketAddr, thread::JoinHandle<Vec<u8>>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    let passing = thread::spawn(move || {
        let (mut near, _) = listener.accept().expect("a connection");
        let mut far = TcpStream::connect(node).expect("the node listens");
        let (mut answers, mut answered) = (far.try_clone().expect("a clone"), near.try_clone().expect("a clone"));
        let back = thread::spawn(move || std::io::copy(&mut answers, &mut answered));
        let mut said = Vec::new();
        let mut piece = [0; 4_096];
        while let Ok(count @ 1..) = near.read(&mut piece) {
            said.extend_from_slice(&piece[..count]);
            if far.write_all(&piece[..count]).is_err() {
                break;
            }
        }
        let _ = far.shutdown(std::net::Shutdown::Both);
        let _ = back.join();
        said
    });
    (address, passing)
}
