//! `POST /api/cache/import`: stores a stream of items, which may be an export in either format, a list of items, or an
//! object of keys and values.
//!
//! Memory use is constant, because each bounded batch is stored before more is read. An invalid item is reported and
//! does not affect the others. A concurrent clear stops the import, which would otherwise bring back cleared items.
//!
//! Reading order: this file → `batch` → `request` → `ignored` → `capacity`, `preview` → `response`.

mod batch;
mod capacity;
mod ignored;
mod preview;
pub mod request;
pub(super) mod response;
pub(super) mod schemas;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::body::{Body, HttpBody as _};
use http::{HeaderMap, Method, header::CONTENT_TYPE, request::Parts};
use http_body_util::BodyExt;
use ringhold_model::{
    FeatureLevel, Generation, NamespaceId,
    config::Backend,
    text::{Decoder, Encoding, NotText},
    wire::Condition,
};
use ringhold_router_core::{
    cache::{self, Evicted, Evictions, Permission, Reach, Scope},
    connections::BUFFER_BYTES,
    usage::{self, OutOfMemory, Promise},
};
use serde::Deserialize;
use serde_json::json;
use utoipa::openapi::{request_body::RequestBodyBuilder, schema::ObjectBuilder};

use self::{
    batch::BufferedItem,
    capacity::CapacityCheck,
    request::{Terms, exported, exported_bytes_max, refusal},
    response::{Counts, Imported},
};
use super::export::document;
use crate::{
    context::state::{ApiState, check_coding, coverage_counts, namespace_name},
    definition::{Covered, Endpoint, EndpointBuilder, Input, Raw},
    error::{ApiError, CallKind},
    json::{Format, Layout, Splitter},
    openapi::{
        example::{COVERAGE, field_fault},
        operation::json_content,
        schema,
    },
    parse::{self, condition},
};

const BATCH_ITEMS: usize = 500;
/// The bytes of JSON at which a batch is stored. A batch may exceed this size by one item.
const BATCH_BYTES: usize = 1024 * 1024;
/// The maximum size of an export's summary of omitted items, in bytes of JSON. An export writes less than half of it.
const OMITTED_BYTES_MAX: usize = 128 * 1024;
/// The factor by which an import's body timeout exceeds the usual one, because the client often produces the items
/// while it sends them.
const BODY_TIMEOUT_FACTOR: u32 = 3;

/// The description of the request body. It mentions NDJSON only in prose, because client generators reject unknown
/// media types in request bodies.
const BODY: &str = "An export, a list of items, or an object of keys and values. The endpoint also accepts \
    `application/x-ndjson`, with one item, or one object of keys and values, per line; that is the format of \
    `export?format=ndjson`.";

const ERRORS: &[u16] = &[400, 408, 409, 413, 415, 422, 500, 503, 504];

pub(super) fn definitions() -> [Endpoint; 2] {
    let about = "Reads the body as a stream and stores each item independently. Metadata and access counts are \
        preserved, and TTLs count from the time of the export. The import stops with 409 if the namespace is cleared \
        while it runs.";
    let on_full = schema::word("", ["evict", "refuse"]).default(Some(json!("evict")));
    let mut example = Imported::new(Counts { stored: 99, ..Counts::default() }, 5);
    example.fail(17, Some("user:456"), field_fault());
    let example = example.finish(Some(Evicted { count: 20, by: "max_items", limit: Some(10_000) }));
    let endpoint = EndpointBuilder::new(
        Method::POST,
        "/api/cache/import",
        Permission::Granted(Scope::Write, Reach::Namespace),
        import,
    )
    .about("import", "transfer", "Import items", about)
    .in_namespace()
    .query("on_conflict", conflict_choice(), "Whether to replace or skip an item whose key already exists.")
    .query("on_full", on_full, "With `refuse`, an item that would evict another one fails instead.")
    .custom_body(request_body())
    .responds("The numbers of items that were stored, were skipped or failed.", Covered(example, COVERAGE), ERRORS);
    [endpoint, preview::definition()]
}

fn request_body() -> RequestBodyBuilder {
    RequestBodyBuilder::new()
        .description(Some(BODY))
        .content("application/json", json_content("ImportRequest", json!({"data": document()["data"]})))
}

fn conflict_choice() -> ObjectBuilder {
    schema::word("", ["replace", "skip"]).default(Some(json!("replace")))
}

#[derive(Deserialize)]
struct ImportParams {
    on_conflict: OnConflict,
    on_full: Mode,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
enum OnConflict {
    Replace,
    Skip,
}

/// How an import treats the limits of the cache.
#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
enum Mode {
    /// Stores all items, even if the nodes must evict others.
    Evict,
    /// Stores only the items that fit without evictions.
    Refuse,
    /// Stores nothing, and adds up the capacity that the items would need.
    #[serde(skip)]
    Preview,
}

struct Import<'c> {
    api: &'c ApiState,
    namespace: NamespaceId,
    namespace_name: &'c str,
    query: Option<&'c str>,
    generations: Vec<(Backend, Generation)>,
    if_absent: bool,
    mode: Mode,
    capacity: CapacityCheck<'c>,
    terms: Terms,
    /// Whether exported items have arrived, but not yet the export's closing line.
    awaits_closing_line: bool,
    /// The number of lines that `ringhold import` sent before the file. They are subtracted from the line numbers in
    /// errors.
    prepended_lines: u64,
    /// The layout of the body, once it has been detected.
    layout: Option<Layout>,
    evictions: Evictions,
    buffered: Vec<BufferedItem>,
    buffered_bytes: usize,
    summary: Imported,
    coverage: cache::Coverage,
}

async fn import(api: Arc<ApiState>, input: Input<Raw, ImportParams>) -> Result<Covered<Imported>, ApiError> {
    let format = format_of(&input.head.headers)?;
    let namespace = api.namespace_for_write(&input.head.headers, input.deadline).await?;
    let mut import = Import::start(&api, &input.head, namespace, input.query.on_full, input.query.on_conflict)?;
    import.read_all(input.body.0, format).await.map_err(|error| error.after(import.summary.counts.stored))?;
    let evicted = import.evictions.since(&api.cache, namespace, api.deadline()).await;
    Ok(Covered(import.summary.finish(evicted), coverage_counts(&import.coverage)))
}

fn stopped(error: OutOfMemory) -> ApiError {
    ApiError::unknown(format!("The import was stopped, and can be repeated: {error}"), CallKind::Write)
}

fn format_of(headers: &HeaderMap) -> Result<Format, ApiError> {
    check_coding(headers)?;
    parse::import_format(headers.get(CONTENT_TYPE).map(http::HeaderValue::as_bytes))
}

impl<'c> Import<'c> {
    fn start(
        api: &'c ApiState,
        head: &'c Parts,
        namespace: NamespaceId,
        mode: Mode,
        on_conflict: OnConflict,
    ) -> Result<Self, ApiError> {
        let (view, if_absent) = (api.shared.view.load_full(), on_conflict == OnConflict::Skip);
        condition::refuse_in_headers(
            &condition::in_headers(&head.headers)?,
            |condition| if_absent && *condition == Condition::Absent,
            "`on_conflict=skip` keeps existing items",
        )?;
        let generation = |backend: &Backend| (*backend, view.state.generation(namespace, *backend));
        Ok(Self {
            api,
            namespace,
            namespace_name: namespace_name(&head.headers)?,
            query: head.uri.query(),
            generations: Backend::ALL.iter().map(generation).collect(),
            if_absent,
            mode,
            capacity: CapacityCheck::new(api, namespace, if_absent),
            terms: Terms {
                now_ms: api.shared.view.agreed_ms(),
                exported_at_ms: None,
                stores_structures: view.state.level >= FeatureLevel::STORED_STRUCTURES,
            },
            awaits_closing_line: false,
            prepended_lines: 0,
            layout: None,
            evictions: Evictions::default(),
            buffered: Vec::new(),
            buffered_bytes: 0,
            summary: Imported::default(),
            coverage: api.full_coverage(),
        })
    }

    async fn read_all(&mut self, body: Body, format: Format) -> Result<(), ApiError> {
        self.read(body, format).await?;
        self.summary.is_cut = self.awaits_closing_line && self.layout == Some(Layout::Lines);
        self.summary.is_plain = self.layout == Some(Layout::Plain);
        Ok(())
    }

    async fn read(&mut self, mut body: Body, format: Format) -> Result<(), ApiError> {
        let limits = &self.api.options().limits;
        let mut splitter = Splitter::new(format, limits.item_bytes()).with_large_items(exported_bytes_max(limits));
        // An import waits for the memory of a whole batch before it reads. Many would otherwise each hold a part.
        let batch_bytes =
            body.size_hint().upper().map_or(BATCH_BYTES, |length| length.min(BATCH_BYTES as u64) as usize);
        let (mut reserved, mut promise) = (0, Promise::default());
        let mut decoder = Decoder::default();
        // Only the time spent waiting for the client counts against the timeout, not the time spent storing items.
        let (mut received, mut waited) = (0_u64, Duration::ZERO);
        loop {
            let buffered = splitter.buffered_bytes() + self.buffered_bytes;
            let needed = buffered.max(batch_bytes) + BUFFER_BYTES;
            match needed.checked_sub(reserved) {
                Some(more) => usage::hold_in_turn(more).await.map_err(stopped)?,
                None => usage::release(reserved - needed),
            }
            reserved = needed;
            promise.resize(needed - buffered);
            let asked = Instant::now();
            let timeout = self.api.options().patience.for_body(received) * BODY_TIMEOUT_FACTOR;
            let frame = tokio::time::timeout(timeout.saturating_sub(waited), body.frame())
                .await
                .map_err(|_| ApiError::RequestTimeout)?;
            waited += asked.elapsed();
            match frame {
                Some(Ok(frame)) => match frame.data_ref() {
                    Some(bytes) => {
                        if received == 0 && Encoding::of(bytes).0 == Encoding::UnmarkedUtf16 {
                            return Err(ApiError::Malformed(format!(
                                "The body cannot be read, because {}",
                                NotText::UnmarkedUtf16
                            )));
                        }
                        received += bytes.len() as u64;
                        splitter.feed(&decoder.decode(bytes));
                    }
                    None => continue,
                },
                Some(Err(_)) => {
                    return Err(ApiError::Malformed("The body ended early or is not framed correctly".into()));
                }
                None => {
                    splitter.feed(&decoder.end());
                    splitter.end();
                    self.take(&mut splitter).await?;
                    return self.flush().await;
                }
            }
            self.take(&mut splitter).await?;
            usage::pause().await;
        }
    }

    /// Moves all complete items from the splitter into the current batch, and stores the batch whenever it is full.
    async fn take(&mut self, splitter: &mut Splitter) -> Result<(), ApiError> {
        while let Some(piece) = splitter.next().map_err(refusal)? {
            let buffered = match BufferedItem::without_large_text(piece) {
                (item, None) => item,
                (item, Some(text)) => item.with_text(splitter.detach(text)),
            };
            self.buffered_bytes += buffered.bytes();
            self.buffered.push(buffered);
            if self.buffered.len() >= BATCH_ITEMS || self.buffered_bytes >= BATCH_BYTES {
                splitter.release();
                self.update_layout(splitter);
                self.flush().await?;
            }
        }
        self.update_layout(splitter);
        Ok(())
    }

    /// Copies what the splitter has detected so far: the layout, any ignored member, and the export's time and omissions.
    fn update_layout(&mut self, splitter: &Splitter) {
        self.layout = splitter.layout();
        self.summary.ignored = splitter.ignored().map(|name| String::from_utf8_lossy(name).into_owned());
        self.terms.exported_at_ms = splitter.exported_at().and_then(exported).or(self.terms.exported_at_ms);
        if self.summary.omitted.is_none() {
            self.summary.omitted = splitter
                .omitted()
                .filter(|raw| raw.len() <= OMITTED_BYTES_MAX)
                .and_then(|raw| serde_json::from_slice(raw).ok());
        }
    }
}
