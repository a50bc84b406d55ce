//! `GET /api/cache/export`: streams all matching items, page by page in hash order. Unless it names a backend, it covers all
//! that the namespace uses.
//!
//! Memory use is constant, because the next page is fetched only when the client has read the previous one. The
//! coverage comes at the end. If a page cannot be fetched, the connection is aborted, so that a partial export never
//! looks complete. An item whose value cannot be read is skipped, and the end of the export names it.

mod merge;
pub(crate) mod response;
pub(super) mod schemas;

use std::{io, sync::Arc, time::Duration};

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use futures_util::{StreamExt, future::join, stream};
use http::{
    Method,
    header::{CONTENT_DISPOSITION, CONTENT_TYPE},
};
use ringhold_model::{NamespaceId, config::Backend, omitted::Omitted, wire::ScanContent};
use ringhold_router_core::{
    cache::{Coverage, Entry, Failure, Filter, Page, PageRequest, Permission, Reach, Scope, UsedBackends},
    usage,
};
use ringhold_rpc::Deadline;
use serde::Deserialize;
use serde_json::{Value, json};
use utoipa::openapi::Content;

use self::{
    merge::Merge,
    response::{Source, Tail},
};
use super::items::ON_WORKER_BYTES_MAX;
use crate::{
    context::state::{ApiState, coverage_counts, namespace_name},
    definition::{Endpoint, EndpointBuilder, Input, Nothing, word},
    error::{ApiError, CallKind},
    openapi::{
        example::{COVERAGE, ITEM, KEY, NOW_MS, body},
        operation::{json_response, text_content},
        schema,
    },
};

const PAGE_ITEMS: usize = 1_000;
/// An export that finds no readable match for this long sends whitespace, so that it is not taken for a stalled stream.
const SILENCE_MAX: Duration = Duration::from_millis(250);

pub(super) fn definitions() -> [Endpoint; 1] {
    let about = "Streams the items of a namespace. The export ends with its item count and coverage. If the stream breaks off, that \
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
    .backend_filter_param()
    .responds_with(items, &[422, 500, 503, 504]);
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
    /// Whether the request names no backend.
    covers_all: bool,
    /// The primaries' answer to which backends are in use, until it is confirmed at the end.
    used: Option<UsedBackends>,
    scans: Merge,
    pattern: Option<String>,
    started_ms: u64,
    items: u64,
    omitted: Option<Omitted>,
    coverage: Coverage,
    stage: Stage,
}

enum Stage {
    Head,
    Items,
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
        covers_all: backend.is_none(),
        used: None,
        scans: Merge::default(),
        pattern,
        started_ms: api.shared.view.agreed_ms(),
        items: 0,
        omitted: None,
        coverage: Coverage::default(),
        stage: Stage::Head,
    };
    export.scans.include([api.backend_now(backend)]);
    let (content_type, file) = match format {
        Format::Json => ("application/json", "attachment; filename=\"cache-export.json\""),
        Format::Ndjson => ("application/x-ndjson", "attachment; filename=\"cache-export.ndjson\""),
    };
    // Fetch the first page before sending the headers, so that an unreachable cluster results in an error status.
    let first = api.to_api_error(export.next().await, CallKind::Read)?;
    let rest = stream::unfold(export, async |mut export| match export.next().await {
        Ok(chunk) => Some((Ok(chunk?), export)),
        Err(failure) => {
            export.stage = Stage::Done;
            Some((Err(broken(&failure)), export))
        }
    });
    let whole = stream::iter(first.map(Ok::<Bytes, io::Error>)).chain(rest);
    Ok(([(CONTENT_TYPE, content_type), (CONTENT_DISPOSITION, file)], Body::from_stream(whole)).into_response())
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
            self.stage = Stage::Items;
        }
        let (head, silence_ends) = (out.len(), Deadline::after(SILENCE_MAX));
        while out.len() == head || matches!(self.stage, Stage::Tail) {
            match self.stage {
                Stage::Head | Stage::Items => self.advance(&mut out).await?,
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

    /// Fetches one page, and appends the items that are then due.
    async fn advance(&mut self, out: &mut Vec<u8>) -> Result<(), Failure> {
        let Some((namespace, next)) = self.namespace.zip(self.scans.next_page()) else {
            self.coverage = self.api.full_coverage();
            self.stage = Stage::Tail;
            return Ok(());
        };
        let (source, page) = if std::mem::take(&mut self.covers_all) {
            let (page, used) = join(self.page(namespace, next), self.api.cache.used_backends(namespace)).await;
            self.scans.include(used.backends.iter().copied());
            self.used = Some(used);
            page?
        } else {
            self.page(namespace, next).await?
        };
        self.coverage.join(&page.coverage);
        self.scans.add(source, page);
        let entries = self.scans.take();
        self.render(entries, out).await;
        if self.scans.next_page().is_none()
            && let Some(used) = self.used.take()
        {
            let used = self.api.cache.confirm_used_backends(used).await;
            self.coverage.missing.extend(used.missing);
            self.scans.include(used.backends);
        }
        if self.scans.next_page().is_none() {
            self.stage = Stage::Tail;
        }
        Ok(())
    }

    async fn page(
        &self,
        namespace: NamespaceId,
        (backend, from_hash): (Backend, u64),
    ) -> Result<(Source, Page), Failure> {
        let filter = Filter { namespace, backend, pattern: self.pattern.as_deref() };
        let request = PageRequest { filter, from_hash, records_max: PAGE_ITEMS, content: ScanContent::Readable };
        // Take the export time before the nodes measure the remaining TTLs. An import counts the TTLs from that time,
        // so a later one would extend the items' lifetime whenever a node responds slowly.
        let now_ms = self.api.shared.view.agreed_ms();
        let page = self.api.cache.page(request, None, self.api.deadline()).await?;
        let strategy = self.api.shared.view.load().state.config_of(namespace, backend).0.strategy;
        Ok((Source { backend, strategy, now_ms }, page))
    }

    async fn render(&mut self, mut entries: Vec<(Entry, Source)>, out: &mut Vec<u8>) {
        let (format, before) = (self.format, self.items);
        entries.retain(|(entry, _)| {
            let Some(why) = entry.unreadable() else { return true };
            self.omitted.get_or_insert_default().add(entry.key(), why);
            false
        });
        self.items += entries.len() as u64;
        let is_large = entries.iter().any(|(entry, _)| entry.item.value.len() > ON_WORKER_BYTES_MAX);
        let mut text = std::mem::take(out);
        let render = move || {
            let mut previous = None;
            for ((entry, source), number) in entries.iter().zip(before..) {
                let (key, item) = (entry.key(), entry.item.borrow());
                match format {
                    Format::Json if previous.replace(key) == Some(key) => {
                        response::json_namesake(&mut text, key, &item, *source);
                    }
                    Format::Json => response::json_entry(&mut text, number == 0, key, &item, *source),
                    Format::Ndjson => response::ndjson_entry(&mut text, key, &item, *source),
                }
                response::add_stale_ttl(&mut text, entry.stale_ms);
            }
            text
        };
        *out = if is_large { usage::off_worker(render).await } else { render() };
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
