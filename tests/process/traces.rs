//! A request produces one trace, from the client's span through the router and the node to the backend.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use reqwest::Method;
use ringhold_harness::{fleet::Fleet, wait};
use serde_json::{Value, json};

use crate::outside::memcached;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const CLIENT: &str = "b7ad6b7169203331";

#[tokio::test]
#[cfg_attr(not(has_memcached), ignore = "memcached is not installed")]
async fn a_request_is_one_trace_from_the_client_to_the_backend() {
    let (collector, (memcached, url)) = (Collector::start(), memcached());
    let mut fleet = Fleet::prepare(2).with_flags(&["--ranges", "16", "--memcached-url", &url]);
    let settings = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &*collector.url),
        ("OTEL_EXPORTER_OTLP_HEADERS", "X-Tenant=a%20b"),
        // This value is meant for another program's sampler, and must be tolerated.
        ("OTEL_TRACES_SAMPLER_ARG", "endpoint=http://localhost:14250"),
    ];
    for member in &mut fleet.members {
        member.environment = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    }
    fleet.start_nodes(&[0, 1]);
    fleet.start_router_with(&[], &settings).await;
    fleet.wait_healthy().await;
    let api = fleet.api();
    let set = |sampled: &str| {
        let body = json!({"key": "secret-name", "value": 1, "backend": "memcached"});
        let parent = format!("00-{TRACE}-{CLIENT}-{sampled}");
        api.send(api.request(Method::POST, "/api/cache/set").json(&body).header("traceparent", parent))
    };

    set("00").await.ok();
    set("01").await.ok();
    let router = collector.wait_for("ringhold-router", "POST /api/cache/set").await;
    let node = collector.wait_for("ringhold-node", "Point").await;
    let backend = collector.wait_for("ringhold-node", "put").await;
    assert_eq!((&router["traceId"], &router["parentSpanId"]), (&json!(TRACE), &json!(CLIENT)));
    assert_eq!(node["parentSpanId"], router["spanId"]);
    assert_eq!(backend["parentSpanId"], node["spanId"]);
    assert_eq!(told(&router, "http.response.status_code"), json!({"intValue": "200"}));
    assert_eq!(told(&backend, "db.system.name"), json!({"stringValue": "memcached"}));
    for span in [&router, &node, &backend] {
        let time = |name: &str| span[name].as_str().expect("a text").parse::<u64>().expect("a number");
        assert!(time("startTimeUnixNano") > 0 && time("endTimeUnixNano") >= time("startTimeUnixNano"), "{span}");
        assert!(span["status"]["code"] == 0 && !span.to_string().contains("secret-name"), "{span}");
    }
    assert_eq!(collector.named("POST /api/cache/set").len(), 1, "the client did not ask for the first one");

    drop(memcached);
    assert_eq!(set("01").await.status, 503);
    for name in ["put", "POST /api/cache/set"] {
        wait::until(&format!("the failure of {name} to be told"), async || {
            collector.named(name).iter().any(|span| span["status"]["code"] == 2).then_some(())
        })
        .await;
    }
    assert!(fleet.process(0).logged().contains("OTEL_TRACES_SAMPLER_ARG"), "what is ignored is named");
    assert_eq!(fleet.terminate(0).code(), Some(0));
}

/// Returns the value of a span's attribute.
fn told(span: &Value, name: &str) -> Value {
    let notes = span["attributes"].as_array().expect("a list");
    notes.iter().find(|note| note["key"] == name).expect("it is said")["value"].clone()
}

/// A mock OTLP collector that keeps the spans of the test's trace, each with the service that sent it.
struct Collector {
    url: String,
    spans: Arc<Mutex<Vec<(Value, Value)>>>,
}

impl Collector {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let spans = Arc::<Mutex<Vec<_>>>::default();
        let kept = spans.clone();
        // The thread runs until the test process exits.
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let kept = kept.clone();
                thread::spawn(move || {
                    while let Some(request) = response(&stream) {
                        keep(&kept, &request)
                    }
                });
            }
        });
        Self { url, spans }
    }

    fn named(&self, name: &str) -> Vec<Value> {
        let spans = self.spans.lock().expect("no thread has panicked");
        spans.iter().filter(|(_, span)| span["name"] == name).map(|(_, span)| span.clone()).collect()
    }

    async fn wait_for(&self, service: &str, name: &str) -> Value {
        wait::until(&format!("the span {name} of {service}"), async || {
            let spans = self.spans.lock().expect("no thread has panicked");
            spans.iter().find(|(from, span)| from == service && span["name"] == name).map(|(_, span)| span.clone())
        })
        .await
    }
}

fn keep(kept: &Mutex<Vec<(Value, Value)>>, request: &Value) {
    for sent in request["resourceSpans"].as_array().expect("a list") {
        let service = &told(&sent["resource"], "service.name")["stringValue"];
        let scopes = sent["scopeSpans"].as_array().expect("a list").iter();
        let spans = scopes.flat_map(|scope| scope["spans"].as_array().expect("a list"));
        let ours = spans.filter(|span| span["traceId"] == TRACE).map(|span| (service.clone(), span.clone()));
        kept.lock().expect("no thread has panicked").extend(ours);
    }
}

/// Reads one export request, responds with success, and returns its body. Returns `None` when the connection is closed.
fn response(mut stream: &TcpStream) -> Option<Value> {
    let mut reader = BufReader::new(stream);
    let (mut first, mut length, mut tenant) = (String::new(), 0, None);
    reader.read_line(&mut first).ok().filter(|read| *read > 0)?;
    assert!(first.starts_with("POST /v1/traces HTTP/1.1"), "{first}");
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let line = line.trim().to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        if let Some(text) = line.strip_prefix("x-tenant:") {
            tenant = Some(text.trim().to_owned());
        }
        if let Some(text) = line.strip_prefix("content-length:") {
            length = text.trim().parse().expect("a length");
        }
        assert!(!line.starts_with("content-type:") || line.ends_with("application/json"), "{line}");
    }
    assert_eq!(tenant.as_deref(), Some("a b"), "the header that was asked for");
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").ok()?;
    Some(serde_json::from_slice(&body).expect("it is JSON"))
}
