//! The REST API over TLS in the real binary: certificate reloads, and required client certificates.

use std::{fs, path::Path};

use rcgen::{CertifiedKey, generate_simple_self_signed};
use reqwest::{Certificate, Client, Identity};
use ringhold_harness::{
    client::{self, Api},
    clock::Clock,
    process::{Process, command, free_address},
    wait,
};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::members::certs;

/// A self-signed certificate and its key, in PEM format.
struct Identified {
    certificate: String,
    key: String,
}

fn identity() -> Identified {
    let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(names).expect("a certificate");
    Identified { certificate: cert.pem(), key: signing_key.serialize_pem() }
}

impl Identified {
    /// Writes the certificate and key to the files that the router reads.
    fn write(&self, folder: &Path) {
        fs::write(folder.join("cert.pem"), &self.certificate).expect("written");
        fs::write(folder.join("key.pem"), &self.key).expect("written");
    }

    /// Returns a client that trusts only this certificate, and presents `shows` as its own if it is given.
    fn client(&self, shows: Option<&Identified>) -> Client {
        let trusted = Certificate::from_pem(self.certificate.as_bytes()).expect("a certificate");
        let builder = client::builder().tls_certs_only([trusted]);
        let builder = match shows {
            Some(shown) => {
                let pem = format!("{}{}", shown.certificate, shown.key);
                builder.identity(Identity::from_pem(pem.as_bytes()).expect("certificate and key"))
            }
            None => builder,
        };
        builder.build().expect("a client")
    }
}

const FILES: [(&str, &str); 2] = [("TLS_CERT_FILE", "cert.pem"), ("TLS_KEY_FILE", "key.pem")];

/// Starts a cluster of one node whose API uses TLS. Returns the process and its URL.
async fn start(folder: &Path, environment: &[(&str, &str)]) -> (Process, String) {
    let process =
        Process::start_with("dev", folder, &["dev", "--port", "0", "--nodes", "1", "--data", "data"], environment);
    let url = wait::until("the banner", async || {
        let printed = process.printed();
        let line = printed.lines().find_map(|line| line.trim().strip_prefix("API "))?;
        printed.contains("Ctrl-C").then(|| line.trim().to_owned())
    });
    let url = url.await;
    (process, url)
}

async fn is_ready(client: &Client, url: &str) -> bool {
    let sent = client.get(format!("{url}/readyz")).send().await;
    sent.is_ok_and(|response| response.status() == 200)
}

#[tokio::test]
async fn the_api_speaks_tls_and_takes_a_new_certificate_without_failing_a_request() {
    let folder = TempDir::new().expect("a temporary folder");
    let (old, new) = (identity(), identity());
    old.write(folder.path());
    let (mut dev, url) = start(folder.path(), &FILES).await;
    assert!(url.starts_with("https://"), "{url}");
    let client = old.client(None);
    wait::until("the cluster over TLS", async || is_ready(&client, &url).await.then_some(())).await;
    let plain = Api::new(url.replace("https", "http"));
    assert!(
        plain.try_send(plain.request(reqwest::Method::GET, "/livez")).await.is_err(),
        "nothing is served in the clear"
    );
    assert!(!is_ready(&new.client(None), &url).await, "another certificate is not trusted");

    fs::write(folder.path().join("ca.pem"), &old.certificate).expect("written");
    let run = |arguments: &[&str]| {
        let arguments = [&["--url", &url, "--ca-file", "ca.pem"], arguments].concat();
        command(folder.path(), &arguments).output().expect("the binary starts")
    };
    let set = run(&["set", "k", "over-tls"]);
    assert_eq!(set.status.code(), Some(0), "{}", String::from_utf8_lossy(&set.stderr));
    assert!(String::from_utf8_lossy(&run(&["get", "k"]).stdout).contains("over-tls"));

    // An open connection keeps working with the old certificate, and new connections get the new one.
    let kept = Api::through(&url, client);
    new.write(folder.path());
    let fresh = wait::until("the new certificate", async || {
        assert_eq!(kept.get("/livez").await.status, 200, "no request fails");
        let client = new.client(None);
        is_ready(&client, &url).await.then_some(client)
    });
    let fresh = Api::through(&url, fresh.await);
    assert_eq!(fresh.get("/livez").await.status, 200);

    // An invalid certificate file is ignored, and the last valid certificate stays in use.
    fs::write(folder.path().join("cert.pem"), "no certificate").expect("written");
    wait::until("the refusal", async || dev.logged().contains("the new certificate cannot be used").then_some(()))
        .await;
    assert!(is_ready(&new.client(None), &url).await);
    assert_eq!(dev.terminate().code(), Some(0));
}

#[tokio::test]
async fn with_an_authority_of_clients_strangers_are_not_greeted() {
    let folder = TempDir::new().expect("a temporary folder");
    let (server, client) = (identity(), identity());
    server.write(folder.path());
    fs::write(folder.path().join("clients.pem"), &client.certificate).expect("written");
    let environment = [&FILES[..], &[("TLS_CLIENT_CA_FILE", "clients.pem")]].concat();
    let (mut dev, url) = start(folder.path(), &environment).await;
    let known = server.client(Some(&client));
    wait::until("the cluster", async || is_ready(&known, &url).await.then_some(())).await;
    assert!(!is_ready(&server.client(None), &url).await, "no certificate");
    assert!(!is_ready(&server.client(Some(&server)), &url).await, "one of another authority");
    assert_eq!(dev.terminate().code(), Some(0));
}

#[tokio::test]
async fn a_client_certificate_expires_by_the_agreed_time() {
    let fleet = crate::warm_restart::start(1, &[]).await;
    let (folder, server) = (fleet.folder(), identity());
    server.write(folder);
    let [expired, valid] = [-600, 600].map(|seconds| {
        let (key, mut params) = (rcgen::KeyPair::generate().unwrap(), rcgen::CertificateParams::default());
        params.not_after = time::OffsetDateTime::now_utc() + time::Duration::seconds(seconds);
        params.distinguished_name.push(rcgen::DnType::CommonName, format!("client {seconds}"));
        Identified { certificate: params.self_signed(&key).unwrap().pem(), key: key.serialize_pem() }
    });
    fs::write(folder.join("clients.pem"), format!("{}{}", expired.certificate, valid.certificate)).unwrap();
    let clock = Clock::ahead(&folder.join("clock"), -3_600).environment();
    let mut environment: Vec<_> = clock.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    environment.extend(FILES.into_iter().chain([("TLS_CLIENT_CA_FILE", "clients.pem")]));
    let port = free_address().port().to_string();
    let arguments = ["router", "--port", &port, "--nodes", &fleet.address(0)];
    let _router = Process::start_with("slow", folder, &arguments, &environment);
    let (known, url) = (server.client(Some(&valid)), format!("https://localhost:{port}"));
    wait::until("the router", async || is_ready(&known, &url).await.then_some(())).await;
    assert!(!is_ready(&server.client(Some(&expired)), &url).await);
}

#[tokio::test]
async fn certs_issues_and_renews_a_client_certificate_for_the_api() {
    let folder = TempDir::new().expect("a temporary folder");
    let here = folder.path();
    certs(here, &["init", "node-1"]);
    certs(here, &["router", "api", "--host", "localhost", "--host", "127.0.0.1"]);
    certs(here, &["client", "shop"]);
    let (certificate, key) = (("TLS_CERT_FILE", "certs/api/tls.crt"), ("TLS_KEY_FILE", "certs/api/tls.key"));
    let (mut dev, url) = start(here, &[certificate, key, ("TLS_CLIENT_CA_FILE", "certs/ca.crt")]).await;
    let is_served = |more: &[&str]| {
        let arguments = [&["health", &url, "--ca-file", "certs/shop/ca.crt"], more].concat();
        command(here, &arguments).output().expect("the binary starts").status.success()
    };
    let with_certificate = ["--client-cert-file", "certs/shop/client.pem"];
    wait::until("the cluster", async || is_served(&with_certificate).then_some(())).await;
    assert!(!is_served(&[]));

    let read = || fs::read(here.join("certs/shop/client.pem")).expect("it is there");
    let before = read();
    certs(here, &["renew"]);
    assert!(read() != before && is_served(&with_certificate));
    let (_, pem) = x509_parser::pem::parse_x509_pem(&read()).expect("PEM");
    let renewed = pem.parse_x509().expect("a certificate");
    let usages = renewed.extended_key_usage().expect("a good extension").expect("usages").value;
    assert!(usages.client_auth && !usages.server_auth);
    assert_eq!(renewed.subject().to_string(), "CN=shop");
    assert_eq!(dev.terminate().code(), Some(0));
}

/// A client that does not finish its TLS handshake is disconnected, like one that does not finish its request headers.
#[tokio::test]
async fn a_client_that_does_not_get_on_with_its_greeting_is_closed() {
    let folder = TempDir::new().expect("a temporary folder");
    let server = identity();
    server.write(folder.path());
    let (mut dev, url) = start(folder.path(), &FILES).await;
    let address = url.trim_start_matches("https://").replace("localhost", "127.0.0.1");
    let mut stalled = tokio::net::TcpStream::connect(address).await.expect("it listens");
    // Send only the start of a handshake record that announces 512 bytes.
    stalled.write_all(&[22, 3, 1, 2, 0, 1]).await.expect("sent");
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(wait::TIMEOUT, stalled.read_to_end(&mut rest)).await;
    assert!(closed.is_ok(), "it is still open");
    assert_eq!(dev.terminate().code(), Some(0));
}

/// Environment variables and web forms can put a PEM key on one line, which must still work. A damaged key is rejected,
/// at the start and on reload, and is never logged.
#[tokio::test]
async fn a_key_that_lost_its_line_ends_is_refused_and_never_in_the_log() {
    let folder = TempDir::new().expect("a temporary folder");
    let server = identity();
    server.write(folder.path());
    let (mut dev, url) = start(folder.path(), &FILES).await;
    let client = server.client(None);
    wait::until("the cluster", async || is_ready(&client, &url).await.then_some(())).await;

    let damaged = server.key.replace('\n', " ");
    fs::write(folder.path().join("key.pem"), &damaged).expect("written");
    wait::until("the refusal", async || dev.logged().contains("the new certificate cannot be used").then_some(()))
        .await;
    assert_eq!(dev.terminate().code(), Some(0));
    let output = command(folder.path(), &["router", "--port", "0"]).envs(FILES).output().expect("the binary starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1)
            && said.matches("TLS_KEY_FILE: key.pem has a -----BEGIN line that is indented or joined").count() == 1,
        "{said}"
    );
    for text in [dev.logged(), said.into_owned()] {
        let secret = &damaged[40..80];
        let as_numbers = secret.bytes().map(|byte| byte.to_string()).collect::<Vec<_>>().join(", ");
        assert!(!text.contains(secret) && !text.contains(&as_numbers), "{text}");
    }
}

#[test]
fn files_that_cannot_be_used_stop_the_start_and_are_named() {
    let folder = TempDir::new().expect("a temporary folder");
    fs::write(folder.path().join("cert.pem"), "no certificate").expect("written");
    let output = command(folder.path(), &["router", "--port", "0"]).envs(FILES).output().expect("the binary starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("cert.pem"), "{said}");
}
