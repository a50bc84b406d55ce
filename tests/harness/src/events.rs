//! A client of the event stream.

use reqwest::{Method, Response};
use serde_json::Value;
use tokio::time::timeout;

use super::{client::Api, wait::TIMEOUT};

/// One server-sent event.
#[derive(Clone, Debug)]
pub struct Event {
    /// The event's type, such as `set` or `heartbeat`.
    pub name: String,
    /// The id after which a stream can be resumed.
    pub id: String,
    /// The event's JSON payload.
    pub data: Value,
}

impl Event {
    /// Returns the key that the event is about, or an empty string if it has none.
    pub fn key(&self) -> &str {
        self.data["key"].as_str().unwrap_or_default()
    }

    /// Returns the event's name and key, such as `set user:1`.
    pub fn summary(&self) -> String {
        format!("{} {}", self.name, self.key()).trim_end().to_owned()
    }
}

/// An open event stream.
pub struct Events {
    response: Response,
    pending: Vec<u8>,
}

impl Events {
    /// Opens a stream and consumes its initial `ready` event.
    pub async fn ready(api: &Api, query: &str) -> Self {
        let mut events = Self::open(api, query, "").await.expect("the stream opens");
        assert_eq!(events.next().await.expect("an event").name, "ready");
        events
    }

    /// Opens a stream that resumes after the event `last_id`, or starts now if that is empty. Returns `None` if the
    /// router rejects the request or cannot be reached.
    pub async fn open(api: &Api, query: &str, last_id: &str) -> Option<Self> {
        let request = api.request(Method::GET, &format!("/api/cache/events{query}")).header("Last-Event-ID", last_id);
        let response = request.timeout(10 * TIMEOUT).send().await.ok()?.error_for_status().ok()?;
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        Some(Self { response, pending: Vec::new() })
    }

    /// Returns the next event, which may be a heartbeat, or `None` when the stream has ended.
    pub async fn next(&mut self) -> Option<Event> {
        loop {
            if let Some(end) = self.pending.windows(2).position(|pair| pair == b"\n\n") {
                let text = String::from_utf8(self.pending.drain(..end + 2).collect()).expect("events are text");
                let field =
                    |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).expect(name).trim().to_owned();
                let data = serde_json::from_str(&field("data:")).expect("the data is JSON");
                return Some(Event { name: field("event:"), id: field("id:"), data });
            }
            let chunk = timeout(TIMEOUT, self.response.chunk()).await.expect("heartbeats come");
            self.pending.extend_from_slice(&chunk.ok()??);
        }
    }

    /// Returns the next `count` events, skipping heartbeats.
    pub async fn take(&mut self, count: usize) -> Vec<Event> {
        let mut events = Vec::new();
        let taking = async {
            while events.len() < count {
                events.extend(
                    Some(self.next().await.expect("the stream goes on")).filter(|event| event.name != "heartbeat"),
                );
            }
        };
        assert!(
            timeout(TIMEOUT, taking).await.is_ok(),
            "only {} of {count} events came, the last {:?}",
            events.len(),
            events.last()
        );
        events
    }

    /// Returns the summaries of the next `count` events, skipping heartbeats.
    pub async fn summaries(&mut self, count: usize) -> Vec<String> {
        self.take(count).await.iter().map(Event::summary).collect()
    }
}
