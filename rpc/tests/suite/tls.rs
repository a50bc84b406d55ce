//! Tests of authentication by certificates. Calls over TLS are tested along with the other transports.

use std::sync::Arc;

use ringhold_rpc::tls::{Fault, Files, Role, Tls, greet, speaks_only_tls};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, SupportedProtocolVersion,
        pki_types::ServerName,
        version::{TLS12, TLS13},
    },
};

use crate::{
    certificates::{Authority, CertificateSpec, NODE},
    support::{ECHO, Net, TestService, is_unreachable, soon},
};

const ROUTER: CertificateSpec<'_> = CertificateSpec { identity: "spiffe://shop/router", ..NODE };
const ELSEWHERE: CertificateSpec<'_> = CertificateSpec { host: "node-9", ..NODE };
const OTHER_CLUSTER: CertificateSpec<'_> = CertificateSpec { identity: "spiffe://bank/node", ..NODE };
const EXPIRED: CertificateSpec<'_> = CertificateSpec { is_expired: true, ..NODE };

fn tls(files: Files) -> Arc<Tls> {
    Arc::new(Tls::load(files, false).unwrap())
}

#[tokio::test]
async fn a_caller_speaks_only_to_the_node_that_it_means() {
    let (authority, stranger) = (Authority::new(), Authority::new());
    let me = tls(authority.certify(&ROUTER));
    for (server, reason) in [
        (authority.certify(&NODE), None),
        (authority.certify(&ROUTER), Some("a router's, not a node's")),
        (authority.certify(&ELSEWHERE), Some("not valid for name")),
        (authority.certify(&OTHER_CLUSTER), Some("for the cluster \"bank\"")),
        (authority.certify(&EXPIRED), Some("expired")),
        (stranger.certify(&NODE), Some("invalid peer certificate")),
    ] {
        let service = TestService::new();
        let server = Net::over(tls(server)).serve(&service).await;
        let outcome = Net::over(Arc::clone(&me)).caller(&server.address).call(ECHO, "", soon()).await;
        match reason {
            None => assert!(outcome.is_ok(), "{outcome:?}"),
            Some(reason) => assert!(is_unreachable(&outcome, reason), "{reason}: {outcome:?}"),
        }
    }
    let plain = Net::tcp().serve(&TestService::new()).await;
    assert!(Net::over(me).caller(&plain.address).call(ECHO, "", soon()).await.is_err());
}

/// These callers are plain rustls clients without Ringhold's checks, so only the node's checks are tested.
#[tokio::test]
async fn a_node_takes_only_members_of_its_cluster() {
    let (authority, stranger) = (Authority::new(), Authority::new());
    let node = tls(authority.certify(&NODE));
    let trusted = authority.certify(&NODE).ca;
    for (caller, version, expected) in [
        (authority.certify(&NODE), &TLS13, Some(Role::Node)),
        (authority.certify(&ROUTER), &TLS13, Some(Role::Router)),
        (authority.certify(&NODE), &TLS12, None),
        (authority.certify(&OTHER_CLUSTER), &TLS13, None),
        (authority.certify(&CertificateSpec { identity: "https://shop/node", ..NODE }), &TLS13, None),
        (authority.certify(&EXPIRED), &TLS13, None),
        (Files { ca: trusted.clone(), ..stranger.certify(&NODE) }, &TLS13, None),
    ] {
        let role = greeted(&node, &caller, version).await.map(|peer| peer.role);
        assert_eq!(role, expected, "{caller:?}");
    }
}

#[tokio::test]
async fn a_node_may_only_be_where_its_certificate_is_good() {
    let authority = Authority::new();
    let node = tls(authority.certify(&NODE));
    let peer = greeted(&node, &authority.certify(&ELSEWHERE), &TLS13).await.unwrap();
    assert!(peer.is_at("node-9:7400") && !peer.is_at("127.0.0.1:7400") && !peer.is_at("node-1:7400"));
    let router = greeted(&node, &authority.certify(&ROUTER), &TLS13).await.unwrap();
    assert!(!router.is_at("127.0.0.1:7400"), "a router is no node, wherever it is");
}

/// Connects to `node` with the certificate in `files`. Returns the peer that the node sees, or `None` if the node
/// refuses it.
async fn greeted(
    node: &Arc<Tls>,
    files: &Files,
    version: &'static SupportedProtocolVersion,
) -> Option<ringhold_rpc::tls::Peer> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let [certificate, key, ca] = files.named();
    let config = ClientConfig::builder_with_provider(Arc::new(ringhold_rpc::tls::crypto_provider()))
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(ca.roots().unwrap())
        .with_client_auth_cert(certificate.certificates().unwrap(), key.private_key().unwrap())
        .unwrap();
    let call = async {
        let stream = TcpStream::connect(address).await.unwrap();
        let name = ServerName::try_from("127.0.0.1").unwrap();
        if let Ok(mut stream) = TlsConnector::from(Arc::new(config)).connect(name, stream).await {
            let _ = stream.write_all(b"hello").await;
            let _ = stream.read(&mut [0]).await;
        }
    };
    let accept = async {
        let (stream, _) = listener.accept().await.unwrap();
        greet(stream, Some(node)).await.ok().map(|(_, peer)| peer)
    };
    tokio::join!(call, accept).1
}

#[tokio::test]
async fn a_probe_without_a_certificate_detects_a_tls_server() {
    let plain = Net::tcp().serve(&TestService::new()).await;
    let encrypted = Net::tls().serve(&TestService::new()).await;
    assert!(speaks_only_tls(&encrypted.address).await);
    assert!(!speaks_only_tls(&plain.address).await && !speaks_only_tls("127.0.0.1:1").await);
}

#[tokio::test]
async fn while_a_cluster_changes_to_tls_both_kinds_speak_with_each_other() {
    let authority = Authority::new();
    let changing = Arc::new(Tls::load(authority.certify(&NODE), true).unwrap());
    let strict = tls(authority.certify(&NODE));
    let nets = [Net::tcp(), Net::over(changing), Net::over(strict)];
    for (at, server) in nets.iter().enumerate() {
        let server = server.serve(&TestService::new()).await;
        for (from, caller) in nets.iter().enumerate() {
            let outcome = caller.caller(&server.address).call(ECHO, "", soon()).await;
            let expected = at.abs_diff(from) < 2;
            assert_eq!(outcome.is_ok(), expected, "from {from} to {at}: {outcome:?}");
        }
    }
}

#[tokio::test]
async fn while_an_authority_is_replaced_members_of_both_speak_with_each_other() {
    let (old, new) = (Authority::new(), Authority::new());
    let (one, other) = (old.certify(&NODE), new.certify(&NODE));
    let both = one.ca.with_file_name("both.crt");
    std::fs::write(&both, [&one.ca, &other.ca].map(|ca| std::fs::read_to_string(ca).unwrap()).concat()).unwrap();
    let [one, other] = [one, other].map(|files| Net::over(tls(Files { ca: both.clone(), ..files })));
    for (server, caller) in [(&one, &other), (&other, &one)] {
        let server = server.serve(&TestService::new()).await;
        caller.caller(&server.address).call(ECHO, "", soon()).await.unwrap();
    }
}

#[tokio::test]
async fn a_certificate_that_names_nobody_is_refused_at_the_start() {
    let authority = Authority::new();
    let nobody = authority.certify(&CertificateSpec { identity: "https://shop/node", ..NODE });
    let fault = Tls::load(nobody, false).unwrap_err();
    assert!(matches!(fault, Fault::Identity { .. }) && fault.to_string().contains("ringhold certs"), "{fault}");
    let (one, other) = (authority.certify(&NODE), authority.certify(&ROUTER));
    assert!(matches!(Tls::load(Files { key: other.key, ..one }, false), Err(Fault::Unfit(_))));
}
