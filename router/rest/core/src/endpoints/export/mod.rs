//! `GET /api/cache/export`: streams all matching items, page by page in hash order.
//!
//! Memory use is constant, because the next page is fetched only when the client has read the previous one. The
//! coverage comes at the end. If a page cannot be fetched, the connection is aborted, so that a partial export never
//! looks complete. An item whose value cannot be read is skipped, and the end of the export names it.

pub mod response;
pub(super) mod schemas;

use std::{io, sync::Arc, time::Duration};

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http::{
    Method,
    header::{CONTENT_DISPOSITION, CONTENT_TYPE},
};
use ringhold_model::{FeatureLevel, NamespaceId, config::Backend, omitted::Omitted, wire::ScanContent};
use ringhold_router_core::{
    cache::{Coverage, Failure, Filter, PageRequest, Permission, Reach, Scope},
    usage,
};
use ringhold_rpc::Deadline;
use serde::Deserialize;
use serde_json::{Value, json};
use utoipa::openapi::Content;

use self::response::{Source, Tail};
use super::items::ON_WORKER_BYTES_MAX;
use crate::{
    context::state::{ApiState, coverage_counts, namespace_name},
    definition::{Endpoint, EndpointBuilder, Input, Nothing, word},
    error::{ApiError, CallKind},
    openapi::{
        example::{COVERAGE, ITEM, KEY, NOW_MS, body},
        operation::{json_response, other_backends_header, text_content},
        schema,
    },
    respond::other_backends,
};

const PAGE_ITEMS: usize = 1_000;
/// An export that finds no readable match for this long sends whitespace, so that it is not taken for a stalled stream.
const SILENCE_MAX: Duration = Duration::from_millis(250);

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "Streams the items of one backend. The export ends with its item count and coverage. If the stream breaks off, that \
        ending is missing, and an export in the JSON format is then not valid JSON. Items whose values cannot be \
        read are skipped; the ending then has `omitted`, and `complete` is false.";
    let items = json_response("The exported items.", "ExportResponse", document()).content(
        "application/x-ndjson",
        lines("One item per line. The last line has the item count and coverage of the export."),
    );
    let endpoint = EndpointBuilder::new(
        Method::GET,
        "/api/cache/export",
        Permission::Granted(Scope::Read, Reach::Namespace),
        export,
    )
    .about("export", "transfer", "Export items", about)
    .in_namespace()
    .query(
        "format",
        schema::word("", ["json", "ndjson"]).default(Some(json!("json"))),
        "`json` returns one JSON object, and `ndjson` one item per line.",
    )
    .pattern_param("Include only the keys that match this glob.")
    .backend_param()
    .responds_with(items.header("X-Cache-Other-Backends", other_backends_header()), &[422, 500, 503, 504]);
    [endpoint]
}

const TAIL: Tail = Tail { items: 1, exported_at_ms: NOW_MS, coverage: COVERAGE };
const SOURCE: Source = Source { backend: Backend::Memory, strategy: ITEM.strategy, now_ms: NOW_MS };

/// Returns an example of an export in the JSON format.
pub(super) fn document() -> Value {
    body(|out| {
        response::json_head(out, "default", NOW_MS);
        response::json_entry(out, true, KEY, &ITEM, SOURCE);
        response::json_tail(out, &TAIL);
    })
}

/// Returns the OpenAPI content for an export in NDJSON, with an example.
fn lines(description: &str) -> Content {
    let mut out = Vec::new();
    response::ndjson_entry(&mut out, KEY, &ITEM, SOURCE);
    response::ndjson_tail(&mut out, "default", &TAIL);
    text_content(description, Some(String::from_utf8_lossy(&out).into()))
}

#[derive(Deserialize)]
struct ExportParams {
    format: Format,
    pattern: Option<String>,
    #[serde(default, deserialize_with = "word")]
    backend: Option<Backend>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Format {
    Json,
    Ndjson,
}

struct Export {
    api: Arc<ApiState>,
    format: Format,
    namespace_name: String,
    /// The namespace, or `None` if it does not exist yet.
    namespace: Option<NamespaceId>,
    backend: Backend,
    pattern: Option<String>,
    started_ms: u64,
    items: u64,
    omitted: Option<Omitted>,
    coverage: Coverage,
    stage: Stage,
}

enum Stage {
    Head,
    From(u64),
    Tail,
    Done,
}

async fn export(api: Arc<ApiState>, input: Input<Nothing, ExportParams>) -> Result<Response, ApiError> {
    let (headers, ExportParams { format, pattern, backend }) = (&input.head.headers, input.query);
    let mut export = Export {
        api: api.clone(),
        format,
        namespace_name: namespace_name(headers)?.to_owned(),
        namespace: api.namespace(headers, input.deadline, CallKind::Read).await?,
        backend: api.backend_now(backend),
        pattern: pattern.clone(),
        started_ms: api.shared.view.agreed_ms(),
        items: 0,
        omitted: None,
        coverage: Coverage::default(),
        stage: Stage::Head,
    };
    let (content_type, file) = match format {
        Format::Json => ("application/json", "attachment; filename=\"cache-export.json\""),
        Format::Ndjson => ("application/x-ndjson", "attachment; filename=\"cache-export.ndjson\""),
    };
    // Fetch the first page before sending the headers, so that an unreachable cluster results in an error status.
    let filter =
        export.namespace.map(|namespace| Filter { namespace, backend: export.backend, pattern: pattern.as_deref() });
    let first = async { api.to_api_error(export.next().await, CallKind::Read) };
    let (first, others) = api.with_other_backends(filter.filter(|_| backend.is_none()), first).await?;
    let rest = stream::unfold(export, async |mut export| match export.next().await {
        Ok(chunk) => Some((Ok(chunk?), export)),
        Err(failure) => {
            export.stage = Stage::Done;
            Some((Err(broken(&failure)), export))
        }
    });
    let whole = stream::iter(first.map(Ok::<Bytes, io::Error>)).chain(rest);
    let mut response =
        ([(CONTENT_TYPE, content_type), (CONTENT_DISPOSITION, file)], Body::from_stream(whole)).into_response();
    other_backends::put_header(response.headers_mut(), &others);
    Ok(response)
}

/// Logs the failure, and returns the body error that makes hyper abort the connection.
fn broken(failure: &Failure) -> io::Error {
    tracing::warn!(reason = ?failure.reason, "an export failed partway, so its connection is aborted and the client's copy is incomplete");
    io::Error::other("the export could not be completed")
}

impl Export {
    /// Returns the next chunk of the response, or `None` at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        let mut out = Vec::new();
        if matches!(self.stage, Stage::Head) {
            if matches!(self.format, Format::Json) {
                response::json_head(&mut out, &self.namespace_name, self.started_ms);
            }
            self.stage = Stage::From(0);
        }
        let (head, silence_ends) = (out.len(), Deadline::after(SILENCE_MAX));
        while out.len() == head || matches!(self.stage, Stage::Tail) {
            match self.stage {
                Stage::Head | Stage::From(_) => self.page(&mut out).await?,
                Stage::Tail => self.tail(&mut out),
                Stage::Done => break,
            }
            if out.len() == head && silence_ends.has_passed() {
                out.push(b' ');
            }
        }
        // The chunk is held until the client has read it and asks for the next one.
        usage::end_request();
        usage::hold_anyway(out.len());
        Ok((!out.is_empty()).then_some(out.into()))
    }

    async fn page(&mut self, out: &mut Vec<u8>) -> Result<(), Failure> {
        let Stage::From(from_hash) = self.stage else { return Ok(()) };
        let Some(namespace) = self.namespace else {
            self.coverage = self.api.full_coverage();
            self.stage = Stage::Tail;
            return Ok(());
        };
        let filter = Filter { namespace, backend: self.backend, pattern: self.pattern.as_deref() };
        let content = match self.api.shared.view.load().state.level {
            level if level >= FeatureLevel::SCAN_NOTES => ScanContent::Readable,
            level if level >= FeatureLevel::EXPORT_SCANS => ScanContent::Exported,
            _ => ScanContent::Full,
        };
        let request = PageRequest { filter, from_hash, records_max: PAGE_ITEMS, content };
        // Take the export time before the nodes measure the remaining TTLs. An import counts the TTLs from that time,
        // so a later one would extend the items' lifetime whenever a node responds slowly.
        let now_ms = self.api.shared.view.agreed_ms();
        let page = self.api.cache.page(request, self.api.deadline()).await?;
        let configured = self.api.shared.view.load().state.config_of(namespace, self.backend).0.strategy;
        let source = Source { backend: self.backend, strategy: configured, now_ms };
        let (format, mut entries, before) = (self.format, page.entries, self.items);
        entries.retain(|entry| {
            let Some(why) = entry.unreadable() else { return true };
            self.omitted.get_or_insert_default().add(entry.key(), why);
            false
        });
        self.items += entries.len() as u64;
        let is_large = entries.iter().any(|entry| entry.item.value.len() > ON_WORKER_BYTES_MAX);
        let mut text = std::mem::take(out);
        let render = move || {
            for (entry, number) in entries.iter().zip(before..) {
                let item = entry.item.borrow();
                match format {
                    Format::Json => response::json_entry(&mut text, number == 0, entry.key(), &item, source),
                    Format::Ndjson => response::ndjson_entry(&mut text, entry.key(), &item, source),
                }
                response::add_stale_ttl(&mut text, entry.stale_ms);
            }
            text
        };
        *out = if is_large { usage::off_worker(render).await } else { render() };
        self.coverage.join(&page.coverage);
        self.stage = page.next_hash.map_or(Stage::Tail, Stage::From);
        Ok(())
    }

    fn tail(&mut self, out: &mut Vec<u8>) {
        let tail =
            Tail { items: self.items, exported_at_ms: self.started_ms, coverage: coverage_counts(&self.coverage) };
        match self.format {
            Format::Json => response::json_tail(out, &tail),
            Format::Ndjson => response::ndjson_tail(out, &self.namespace_name, &tail),
        }
        if let Some(omitted) = &self.omitted {
            response::add_omitted(out, omitted);
        }
        self.stage = Stage::Done;
    }
}
