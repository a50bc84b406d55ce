//! Streams the change feed of a namespace as server-sent events.

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http::{HeaderName, Method, header::CONTENT_TYPE};
use ringhold_model::{config::Backend, events::EventKind, pattern::Pattern, wire::ChangeEvent};
use ringhold_router_core::{
    cache::{Batch, Caller, Listener, Notice, Permission, Position, Reach, Scope},
    usage::{self, Reservation},
};
use serde::Deserialize;
use tokio::time::{Instant, sleep_until, timeout};

use crate::{
    context::{
        failure::out_of_memory,
        origin::admitted_caller,
        state::{ApiState, namespace_name},
    },
    definition::{Endpoint, EndpointBuilder, Input, Nothing, word},
    error::{ApiError, CallKind, FieldFault},
    openapi::{
        operation::{text_content, text_response},
        schema,
    },
    respond::splice,
};

/// The header with which a client resumes an event stream.
pub const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
const EVENT_STREAM: &str = "text/event-stream";
/// The interval of heartbeats on an idle stream. They keep proxies from closing the stream, and let clients detect a
/// dead router.
const HEARTBEAT_PERIOD: Duration = Duration::from_secs(3);

/// The memory of one stream apart from its events, in bytes. Most of it is the buffers of its connection.
const STREAM_BYTES: usize = 32 << 10;
const EXAMPLE: &str = "event: ready\nid: 8cGv2gUJAQEDBA\ndata: {}\n\nevent: set\nid: 8cGv2gUJAQEDBQ\n\
    data: {\"kind\":\"set\",\"key\":\"user:1\",\"event\":\"set\",\"version\":\"9-1\",\"backend\":\"memory\"}\n\n";

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "An endless stream of server-sent events, without values. After `ready`, every change is reported at \
        least once, in order for each key, until a `reset` says that events may have been lost. A change of a key \
        has its `kind`, `key` and `backend`, Redis' name for it as `event`, and for `set` the new `version`. A hash \
        expires with its last field, and the expiry of any other field is a `set`. Removing a namespace is a `clear` \
        for each backend. Ids are opaque, and shorter than 1 KiB.";
    let content = text_content(
        "The events `ready`, `set`, `delete`, `expire`, `evict`, `clear`, `reset` and `heartbeat`.",
        Some(EXAMPLE.into()),
    );
    let endpoint =
        EndpointBuilder::new(Method::GET, "/api/cache/events", Permission::Granted(Scope::Read, Reach::Keys), events)
            .about("events", "keys", "Watch changes", about)
            .in_namespace()
            .header(
                "Last-Event-ID",
                schema::text(""),
                "Resume after the event with this id, which may come from any router.",
            )
            .pattern_param("Only keys that match. Clears are always reported, unless `kinds` leaves them out.")
            .query(
                "kinds",
                schema::text(""),
                "Only these kinds, separated by commas: set, delete, expire, evict, clear.",
            )
            .query(
                "backend",
                schema::backend_word(),
                "Report only the events of this backend. If omitted, all backends are included.",
            )
            .responds_with(text_response("The stream of events.", EVENT_STREAM, content), &[422, 500, 503, 504]);
    [endpoint]
}

#[derive(Deserialize)]
struct EventsParams {
    pattern: Option<String>,
    kinds: Option<String>,
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
}

/// Selects the events that a client has asked for and is permitted to see.
struct Filter {
    caller: Caller,
    pattern: Option<Pattern>,
    kinds: Vec<EventKind>,
    backend: Option<Backend>,
}

impl Filter {
    fn new(caller: Caller, EventsParams { pattern, kinds, backend }: EventsParams) -> Result<Self, ApiError> {
        let invalid = |name, text: &str, why: String| {
            ApiError::invalid(FieldFault::new("value_error", &["query", name], why).with_text(text))
        };
        let kind = |word: &str| {
            let found = EventKind::ALL.into_iter().find(|kind| kind.as_str() == word);
            found.ok_or_else(|| invalid("kinds", word, "The kinds are set, delete, expire, evict and clear".into()))
        };
        let kinds = kinds.map_or(Ok(EventKind::ALL.into()), |kinds| kinds.split(',').map(kind).collect())?;
        let pattern =
            pattern.map(|text| Pattern::parse(&text).map_err(|fault| invalid("pattern", &text, fault.to_string())));
        Ok(Self { caller, pattern: pattern.transpose()?, kinds, backend })
    }

    fn passes(&self, ChangeEvent { kind, key, backend, .. }: &ChangeEvent) -> bool {
        let has_key =
            || self.pattern.as_ref().is_none_or(|pattern| pattern.matches(key)) && self.caller.check_key(key).is_ok();
        self.kinds.contains(kind)
            && self.backend.is_none_or(|wanted| wanted == *backend)
            && (*kind == EventKind::Clear || has_key())
    }
}

async fn events(api: Arc<ApiState>, input: Input<Nothing, EventsParams>) -> Result<Response, ApiError> {
    let (headers, deadline) = (&input.head.headers, input.deadline);
    let filter = Filter::new(admitted_caller(&input.head.extensions)?.clone(), input.query)?;
    let namespace = namespace_name(headers)?;
    api.await_open(deadline, CallKind::Read).await?;
    let mut memory = Reservation::default();
    memory.resize(STREAM_BYTES).map_err(|error| out_of_memory(error, CallKind::Read))?;
    let id = headers.get(LAST_EVENT_ID).filter(|id| !id.is_empty());
    let mut listener = api.cache.changes(namespace, id.map(|id| Position::from_text(id.to_str().unwrap_or_default())));
    filter.pattern.iter().for_each(|pattern| listener.narrow_to(pattern));
    // Wait for the first notice before sending the headers, so that an unreachable cluster results in a 503.
    let first = timeout(deadline.remaining(), listener.next()).await;
    let first = first.map_err(|_| {
        ApiError::unavailable("Change events need all primaries, and one cannot be reached", CallKind::Read)
    })?;
    let events = EventStream { api, listener, filter, memory };
    let first = events.render(&first);
    let rest = stream::unfold(events, async |mut events| Some((events.next_chunk().await?, events)));
    let chunks = stream::iter([first]).chain(rest).map(|chunk| Ok::<_, Infallible>(Bytes::from(chunk)));
    // This header keeps nginx from buffering the events.
    let headers = [(CONTENT_TYPE, EVENT_STREAM), (HeaderName::from_static("x-accel-buffering"), "no")];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

struct EventStream {
    api: Arc<ApiState>,
    listener: Listener,
    filter: Filter,
    /// The memory of the stream and of the chunk that the client has yet to read.
    memory: Reservation,
}

impl EventStream {
    /// Waits for the next events or heartbeat. Returns `None` when the router is shutting down, so that the client
    /// resumes at another router.
    async fn next_chunk(&mut self) -> Option<Vec<u8>> {
        let heartbeat_at = Instant::now() + HEARTBEAT_PERIOD;
        while Instant::now() < heartbeat_at && !self.api.shared.is_leaving() {
            let notice = tokio::select! {
                biased;
                notice = self.listener.next() => notice,
                () = sleep_until(heartbeat_at) => break,
                () = self.api.shared.leaving.cancelled() => break,
            };
            usage::turn().await;
            let chunk = self.render(&notice);
            if !chunk.is_empty() {
                // If the budget is short, the stream ends, and the client resumes it from its last event.
                self.memory.resize(STREAM_BYTES + chunk.len()).ok()?;
                return Some(chunk);
            }
        }
        self.listener.pass_skipped();
        (!self.api.shared.is_leaving()).then(|| self.signal("heartbeat"))
    }

    fn render(&self, notice: &Notice) -> Vec<u8> {
        match notice {
            Notice::Ready => self.signal("ready"),
            Notice::Events(batch) => self.changes(batch),
            Notice::Reset(cause) => {
                // The empty id makes the client discard its `Last-Event-ID`.
                let mut out = Vec::new();
                splice::string(&mut out, "event: reset\nid:\ndata: {\"reason\":", cause.as_str());
                splice::raw(&mut out, "}\n\n");
                out
            }
        }
    }

    /// Renders an event that has no data, only the current position as its id.
    fn signal(&self, name: &str) -> Vec<u8> {
        let mut out = Vec::new();
        write_head(&mut out, name, self.listener.position());
        splice::raw(&mut out, "{}\n\n");
        out
    }

    fn changes(&self, batch: &Batch) -> Vec<u8> {
        let mut out = Vec::new();
        let Some(last) = batch.events.iter().rposition(|event| self.filter.passes(&event.change)) else { return out };
        let mut position = batch.start.clone();
        for event in &batch.events[..=last] {
            position.pass(event);
            if self.filter.passes(&event.change) {
                write_head(&mut out, event.change.kind.as_str(), Some(&position));
                write_change(&mut out, &event.change);
            }
        }
        out
    }
}

fn write_head(out: &mut Vec<u8>, name: &str, position: Option<&Position>) {
    let id = position.map(Position::to_text);
    let id = id.iter().flat_map(|id| ["\nid: ", id]);
    ["event: ", name].into_iter().chain(id).chain(["\ndata: "]).for_each(|part| splice::raw(out, part));
}

fn write_change(out: &mut Vec<u8>, change: &ChangeEvent) {
    splice::string(out, "{\"kind\":", change.kind.as_str());
    if let Some(name) = change.names.iter().next() {
        splice::key(out, ",\"key\":", &change.key);
        splice::string(out, ",\"event\":", name.as_str());
        splice::version(out, ",\"version\":", change.version);
    }
    splice::string(out, ",\"backend\":", change.backend.as_str());
    splice::raw(out, "}\n\n");
}
