//! Runs the manual's proxy configurations and the Compose balancer on the real proxies. Only their addresses are replaced.

use std::{fs, net::SocketAddr, path::Path, process::Command};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ringhold_harness::{
    client::Api,
    process::{command, free_address},
    wait,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::{dev::Dev, outside::Killed};

const MANUAL: &str = include_str!("../../docs/reference/proxies.md");
const BALANCER: &str = include_str!("../../deploy/haproxy/haproxy.cfg");

/// Keys that a proxy changes if it decodes or normalises the path.
const KEYS: [&str; 12] = [
    "plain",
    "page:https://shop.example/a?b=c&d=e+f#g",
    "page:/a//b/",
    "page:a%2Fb",
    "page:a/b",
    "page:100%",
    "file:a/./b",
    "page:x/../other",
    "../../../../other",
    "/cache/other",
    "a b+c;d",
    "größe",
];

/// Returns the manual's only code block in the given language.
fn example(language: &str) -> &'static str {
    let blocks: Vec<_> = MANUAL.split(&format!("```{language}\n")).skip(1).collect();
    assert_eq!(blocks.len(), 1, "each {language} example needs a test");
    blocks[0].split("```").next().unwrap_or_default()
}

/// Applies the replacements to an example, and asserts that each text to replace occurs in it.
fn replaced(example: &str, replacements: &[(&str, String)]) -> String {
    replacements.iter().fold(example.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "the example has no `{old}`");
        text.replace(old, new)
    })
}

fn http_address(dev: &Dev) -> SocketAddr {
    dev.url.trim_start_matches("http://").parse().expect("the URL is an address")
}

fn start_nginx(dev: &Dev, listen: SocketAddr) -> Killed {
    let router = http_address(dev).to_string();
    let addresses =
        [("10.0.0.11:8000", router.clone()), ("10.0.0.12:8000", router), ("listen 80;", format!("listen {listen};"))];
    nginx(dev.folder.path(), &replaced(example("nginx"), &addresses))
}

/// Starts nginx with its files in `folder`, and with `servers` in its `http` block.
pub(crate) fn nginx(folder: &Path, servers: &str) -> Killed {
    let (file, folder) = (folder.join("nginx.conf"), folder.display());
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path {folder}/{name};"))
        .concat();
    let config = format!(
        "daemon off; master_process off; pid {folder}/nginx.pid; events {{}} http {{ access_log off; {temporary}\n{servers}}}"
    );
    fs::write(&file, config).expect("the file can be written");
    Killed(Command::new("nginx").args(["-e", "stderr", "-c"]).arg(file).spawn().expect("nginx is installed"))
}

fn start_haproxy(dev: &Dev, listen: SocketAddr) -> Killed {
    let banner = dev.process.printed();
    let (_, rest) = banner.split_once("redis://").expect("the banner names the Redis port");
    let router = rest.split_whitespace().next().unwrap_or_default().replace("localhost", "127.0.0.1");
    let addresses = [
        ("bind :6379", format!("bind {listen}")),
        ("port 8000", format!("port {}", http_address(dev).port())),
        ("10.0.0.11:6379", router.clone()),
        ("10.0.0.12:6379", router),
    ];
    let file = dev.folder.path().join("haproxy.cfg");
    fs::write(&file, replaced(example("haproxy"), &addresses)).expect("the file can be written");
    Killed(Command::new("haproxy").args(["-db", "-n", "100", "-f"]).arg(file).spawn().expect("haproxy is installed"))
}

fn encoded(key: &str) -> String {
    utf8_percent_encode(key, NON_ALPHANUMERIC).to_string()
}

#[test]
fn every_proxy_example_of_the_manual_has_a_test() {
    let languages: Vec<_> = MANUAL.lines().filter_map(|line| line.strip_prefix("```")).step_by(2).collect();
    assert_eq!(languages, ["nginx", "haproxy"]);
}

#[tokio::test]
#[cfg_attr(not(has_nginx), ignore = "nginx is not installed")]
async fn the_nginx_example_keeps_keys_and_query_strings_intact() {
    let (dev, listen) = (Dev::start(&["--nodes", "1"]).await, free_address());
    let _nginx = start_nginx(&dev, listen);
    wait::until("nginx to listen", async || TcpStream::connect(listen).await.ok()).await;
    let (direct, proxied) = (dev.api(), Api::new(format!("http://{listen}/cache")));
    direct.set("other", json!("untouched")).await;
    for key in KEYS {
        proxied.set(key, json!(key)).await;
    }
    for key in KEYS {
        let name = encoded(key);
        let item =
            &proxied.get(&format!("/api/cache/get/{name}?peek=true&consistency=strict")).await.ok()["cache_item"];
        assert_eq!((&item["value"], &item["access_count"]), (&json!(key), &json!(0)), "{key}");
        if !key.contains('?') {
            let listed = proxied.get(&format!("/api/cache/keys?pattern={name}&limit=5")).await.ok();
            assert_eq!((&listed["keys"][0]["key"], &listed["keys"][1]), (&json!(key), &Value::Null), "{listed}");
        }
        proxied.delete(&format!("/api/cache/delete/{name}")).await.ok();
        assert_eq!(direct.value(&name).await, None, "{key}");
    }

    // Slashes need no encoding.
    proxied.set("https://shop.example//a", json!(1)).await;
    assert_eq!(proxied.value("https://shop.example//a").await, Some(json!(1)));
    // nginx rejects a path that would leave its root, as the manual says.
    assert_eq!(proxied.delete(&format!("/api/cache/delete/{}other", encoded(&"../".repeat(5)))).await.status, 400);
    assert_eq!(direct.value("other").await, Some(json!("untouched")));
}

#[tokio::test]
#[cfg_attr(not(has_haproxy), ignore = "haproxy is not installed")]
async fn the_haproxy_example_keeps_keys_intact() {
    let (dev, listen) = (Dev::start(&["--nodes", "1", "--redis-port", "0"]).await, free_address());
    let _haproxy = start_haproxy(&dev, listen);
    let client = redis::Client::open(format!("redis://{listen}")).expect("a URL");
    let connect = async || client.get_connection().ok();
    let mut connection = wait::until("haproxy to listen", connect).await;
    for key in KEYS {
        redis::cmd("SET").arg(key).arg(key).exec(&mut connection).expect("the key is stored");
        assert_eq!(dev.api().value(&encoded(key)).await, Some(json!(key)));
        assert_eq!(redis::cmd("GETDEL").arg(key).query(&mut connection).ok(), Some(key.to_owned()));
    }
}

/// Starts the Compose balancer with its API and its metrics at these addresses. Only router-1 is in rotation, and it gets no health checks.
fn start_balancer(folder: &Path, router: SocketAddr, listen: SocketAddr, metrics: SocketAddr) -> Killed {
    let (before, rest) = BALANCER.split_once("resolvers docker\n").expect("it has a resolver");
    let (_, after) = rest.split_once("\n\n").expect("other sections follow");
    let local = [
        ("bind :8000", format!("bind {listen}")),
        ("bind :8080", format!("bind {}", free_address())),
        ("bind :8404", format!("bind {metrics}")),
        ("router-1:8000", router.to_string()),
        ("router-2:8000", format!("{router} disabled")),
        (" resolvers docker resolve-opts allow-dup-ip", String::new()),
        ("default-server check", "default-server".to_owned()),
        ("maxconn 8000", "maxconn 100".to_owned()),
    ];
    let file = folder.join("haproxy.cfg");
    fs::write(&file, replaced(&[before, after].concat(), &local)).expect("the file can be written");
    Killed(Command::new("haproxy").args(["-db", "-f"]).arg(file).spawn().expect("haproxy is installed"))
}

/// `deploy/cluster` asks this before it restarts a router.
#[tokio::test]
#[cfg_attr(not(has_haproxy), ignore = "haproxy is not installed")]
async fn the_compose_balancer_tells_the_health_command_which_routers_are_in_rotation() {
    let (folder, metrics) = (tempfile::tempdir().expect("a temporary folder"), free_address());
    let _haproxy = start_balancer(folder.path(), free_address(), free_address(), metrics);
    wait::until("haproxy to listen", async || TcpStream::connect(metrics).await.ok()).await;
    for (router, code, words) in [("router-1", 0, "in rotation"), ("router-2", 1, "out of rotation")] {
        let output = command(folder.path(), &["health", &format!("http://{metrics}/{router}")]).output();
        let output = output.expect("the binary starts");
        let said = String::from_utf8_lossy_owned([output.stdout, output.stderr].concat());
        assert!(output.status.code() == Some(code) && said.contains(words), "{router}: {said}");
    }
}

#[tokio::test]
#[cfg_attr(not(has_haproxy), ignore = "haproxy is not installed")]
async fn the_compose_balancer_tells_the_router_when_a_client_gives_up() {
    let (router, listen) = (TcpListener::bind("127.0.0.1:0").await.expect("a free port"), free_address());
    let folder = tempfile::tempdir().expect("a temporary folder");
    let _haproxy = start_balancer(folder.path(), router.local_addr().expect("it is bound"), listen, free_address());

    let mut client = wait::until("haproxy to listen", async || TcpStream::connect(listen).await.ok()).await;
    client.write_all(b"GET /api/cache/get/k HTTP/1.1\r\nHost: localhost\r\n\r\n").await.expect("the request is sent");
    let passed_on = async {
        let (mut forwarded, _) = router.accept().await.expect("haproxy connects");
        forwarded.read_u8().await.expect("the request arrives");
        drop(client);
        // A reset ends the connection too.
        let _ = forwarded.read_to_end(&mut Vec::new()).await;
    };
    timeout(wait::TIMEOUT, passed_on).await.expect("the connection to the router is closed");
}
