//! The thread that sends spans in batches.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use reqwest::Client;
use ringhold_rpc::trace::{Kind, Value};
use serde_json::{Value as Json, json};
use tokio::{
    sync::mpsc::Receiver,
    time::{Instant, timeout_at},
};

use super::{Ended, Message};
use crate::settings::TraceSettings;

/// The maximum number of spans in one export request.
const SPANS_MAX: usize = 512;
/// How long the first span of a batch waits for more spans.
const WAIT: Duration = Duration::from_secs(1);
/// The timeout for the final batch, which delays the exit of the process.
const FINAL_BATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// The client of an OTLP collector.
pub(super) struct Collector {
    client: Client,
    url: String,
    /// The timeout for exporting one batch.
    timeout: Duration,
    resource: Vec<(String, String)>,
}

impl Collector {
    /// Creates the client. `resource` holds the attributes that describe this process.
    pub(super) fn new(url: &str, settings: &TraceSettings, resource: Vec<(String, String)>) -> anyhow::Result<Self> {
        // This fails harmlessly if the provider is already installed.
        let _ = ringhold_rpc::tls::crypto_provider().install_default();
        let mut client = Client::builder().no_proxy().default_headers(settings.headers.clone());
        if url.starts_with("http://") {
            // Without TLS, do not load the system's CAs, because a container may have none.
            client = client.tls_certs_only([]);
        }
        let client = client.build().context("the HTTP client for the trace collector cannot be created")?;
        Ok(Self { client, url: url.to_owned(), timeout: settings.timeout, resource })
    }

    /// Exports spans until [`Message::Last`] arrives.
    pub(super) fn run(self, mut spans: Receiver<Message>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime without threads needs a file descriptor or two");
        runtime.block_on(async {
            let mut was_accepted = true;
            loop {
                let (batch, is_last) = batch(&mut spans).await;
                if !batch.is_empty() {
                    let timeout = if is_last { self.timeout.min(FINAL_BATCH_TIMEOUT) } else { self.timeout };
                    let sent = self.send(&batch, timeout).await;
                    match &sent {
                        Err(error) if was_accepted => {
                            tracing::warn!("the trace collector does not accept spans: {error:#}")
                        }
                        Ok(()) if !was_accepted => tracing::info!("the trace collector accepts spans again"),
                        _ => {}
                    }
                    was_accepted = sent.is_ok();
                }
                if is_last {
                    return;
                }
            }
        });
    }

    async fn send(&self, spans: &[Ended], timeout: Duration) -> anyhow::Result<()> {
        let request = self.client.post(&self.url).timeout(timeout).json(&request(&self.resource, spans));
        let response = request.send().await?;
        ensure!(response.status().is_success(), "it responded with HTTP {}", response.status());
        Ok(())
    }
}

/// Collects the next batch of spans. Also returns whether it is the final one.
async fn batch(spans: &mut Receiver<Message>) -> (Vec<Ended>, bool) {
    let mut batch = Vec::new();
    let mut next = spans.recv().await;
    let until = Instant::now() + WAIT;
    loop {
        match next {
            Some(Message::Ended(span)) => batch.push(span),
            Some(Message::Last) | None => return (batch, true),
        }
        if batch.len() == SPANS_MAX {
            return (batch, false);
        }
        next = match timeout_at(until, spans.recv()).await {
            Ok(next) => next,
            Err(_) => return (batch, false),
        };
    }
}

/// Builds an `ExportTraceServiceRequest` in OTLP's JSON encoding, with ids in hexadecimal and 64-bit numbers as
/// strings.
fn request(resource: &[(String, String)], spans: &[Ended]) -> Json {
    let text = |(name, value): &(String, String)| json!({"key": name, "value": {"stringValue": value}});
    let resource: Vec<_> = resource.iter().map(text).collect();
    json!({"resourceSpans": [{
        "resource": {"attributes": resource},
        "scopeSpans": [{"scope": {"name": "ringhold"}, "spans": spans.iter().map(span).collect::<Vec<_>>()}],
    }]})
}

fn span(span: &Ended) -> Json {
    let mut json = json!({
        "traceId": format!("{:032x}", span.context.trace),
        "spanId": format!("{:016x}", span.context.span),
        "name": span.name,
        "kind": match span.kind {
            Kind::Server => 2,
            Kind::Client => 3,
        },
        "startTimeUnixNano": nanoseconds(span.begun),
        "endTimeUnixNano": nanoseconds(span.ended.max(span.begun)),
        "attributes": span.notes.iter().map(|(name, value)| attribute(name, value)).collect::<Vec<_>>(),
    });
    if let Some(parent) = span.parent {
        json["parentSpanId"] = format!("{parent:016x}").into();
    }
    if let Some(why) = &span.failure {
        json["status"] = json!({"code": 2, "message": why});
    }
    json
}

fn attribute(name: &str, value: &Value) -> Json {
    let value = match value {
        Value::Text(text) => json!({"stringValue": text}),
        Value::Number(number) => json!({"intValue": number.to_string()}),
    };
    json!({"key": name, "value": value})
}

fn nanoseconds(time: SystemTime) -> String {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos().to_string()
}
