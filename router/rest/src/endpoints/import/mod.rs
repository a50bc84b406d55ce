//! `POST /api/cache/import`: stores a stream of items, which may be an export in either format, a list of items, or an
//! object of keys and values.
//!
//! Memory use is constant, because each bounded batch is stored before more is read. An invalid item is reported and
//! does not affect the others. A concurrent clear stops the import, which would otherwise bring back cleared items.
//!
//! Reading order: this file → `batch` → `request` → `room`, `preview` → `response`.

mod batch;
mod preview;
pub mod request;
pub(super) mod response;
mod room;
pub(super) mod schemas;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::body::Body;
use http::{HeaderMap, Method, header::CONTENT_TYPE};
use http_body_util::BodyExt;
use ringhold_model::{FeatureLevel, Generation, NamespaceId, config::Backend, text::Decoder};
use ringhold_router_core::cache::{self, Evicted, Evictions, Permission, Reach, Scope, wall_ms};
use serde::Deserialize;
use serde_json::json;
use utoipa::openapi::{request_body::RequestBodyBuilder, schema::ObjectBuilder};

use self::{
    batch::Held,
    request::{Terms, exported, exported_bytes_max, refusal},
    response::{Counts, Imported},
    room::Room,
};
use super::export::document;
use crate::{
    context::{
        import_budget::Share,
        state::{ApiState, check_coding, shown},
    },
    definition::{Ask, Call, Covered, Draft, Raw},
    error::{ApiError, CallKind, FieldFault},
    json::{Format, Layout, Splitter},
    openapi::{
        example::{COVERAGE, field_fault},
        operation::json_content,
        schema,
    },
    parse,
};

const BATCH_ITEMS: usize = 500;
/// The bytes of JSON at which a batch is stored. A batch may exceed this size by one item.
const BATCH_BYTES: usize = 1024 * 1024;
/// The factor by which an import's body timeout exceeds the usual one, because the client often produces the items
/// while it sends them.
const PATIENCE_TIMES: u32 = 3;

/// The description of the request body. It mentions NDJSON only in prose, because client generators reject unknown
/// media types in request bodies.
const BODY: &str = "An export, a list of items, or an object of keys and values. The endpoint also accepts \
    `application/x-ndjson`, with one item, or one object of keys and values, per line; that is the format of \
    `export?format=ndjson`.";

const ERRORS: &[u16] = &[400, 408, 409, 413, 415, 422, 500, 503, 504];

pub(super) fn calls() -> [Call; 2] {
    let about = "Reads the body as a stream and stores each item independently. Metadata and access counts are \
        preserved, and TTLs count from the time of the export. The import stops with 409 if the namespace is cleared \
        while it runs.";
    let on_full = schema::word("", ["evict", "refuse"]).default(Some(json!("evict")));
    let mut example = Imported::new(Counts { stored: 99, ..Counts::default() }, 5);
    example.fail(17, Some("user:456"), field_fault());
    let example = example.told(Some(Evicted { count: 20, by: "max_items", limit: Some(10_000) }));
    let call =
        Draft::new(Method::POST, "/api/cache/import", Permission::Granted(Scope::Write, Reach::Namespace), import)
            .about("import", "transfer", "Import items", about)
            .in_namespace()
            .query("on_conflict", conflict_choice(), "Whether to replace or skip an item whose key already exists.")
            .query("on_full", on_full, "With `refuse`, an item that would evict another one fails instead.")
            .takes_forms(request_body())
            .answers(
                "The numbers of items that were stored, were skipped or failed.",
                Covered(example, COVERAGE),
                ERRORS,
            );
    [call, preview::call()]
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
    generations: Vec<(Backend, Generation)>,
    if_absent: bool,
    mode: Mode,
    room: Room<'c>,
    terms: Terms,
    /// Whether exported items have arrived, but not yet the export's closing line.
    is_open: bool,
    /// The number of lines that `ringhold import` sent before the file. They are subtracted from the line numbers in
    /// errors.
    ahead: u64,
    /// The layout of the body, once it has been detected.
    layout: Option<Layout>,
    evictions: Evictions,
    held: Vec<Held>,
    held_bytes: usize,
    told: Imported,
    coverage: cache::Coverage,
}

async fn import(api: Arc<ApiState>, ask: Ask<Raw, ImportParams>) -> Result<Covered<Imported>, ApiError> {
    let format = format_of(&ask.head.headers)?;
    let namespace = api.namespace_for_write(&ask.head.headers, ask.deadline).await?;
    let mut import = Import::start(&api, namespace, ask.query.on_full, ask.query.on_conflict).await?;
    import.read_all(ask.body.0, format).await.map_err(|error| error.after(import.told.counts.stored))?;
    let evicted = import.evictions.since(&api.cache, namespace, api.deadline()).await;
    Ok(Covered(import.told.told(evicted), shown(&import.coverage)))
}

fn format_of(headers: &HeaderMap) -> Result<Format, ApiError> {
    check_coding(headers)?;
    parse::import_format(headers.get(CONTENT_TYPE).map(http::HeaderValue::as_bytes))
}

impl<'c> Import<'c> {
    async fn start(
        api: &'c ApiState,
        namespace: NamespaceId,
        mode: Mode,
        on_conflict: OnConflict,
    ) -> Result<Self, ApiError> {
        let supports = async |level| api.to_api_error(api.cache.supports(level, api.deadline()).await, CallKind::Write);
        let takes_bytes = supports(FeatureLevel::V2).await?;
        if mode != Mode::Evict && !supports(FeatureLevel::V3).await? {
            let text = "Previews and on_full=refuse work when all nodes are upgraded";
            return Err(ApiError::invalid(FieldFault::new("not_available", &["query"], text)));
        }
        let (view, if_absent) = (api.shared.view.load_full(), on_conflict == OnConflict::Skip);
        let generation = |backend: &Backend| (*backend, view.state.generation(namespace, *backend));
        Ok(Self {
            api,
            namespace,
            generations: Backend::ALL.iter().map(generation).collect(),
            if_absent,
            mode,
            room: Room::new(api, namespace, if_absent),
            terms: Terms { now_ms: wall_ms(), exported_at_ms: None, takes_bytes },
            is_open: false,
            ahead: 0,
            layout: None,
            evictions: Evictions::default(),
            held: Vec::new(),
            held_bytes: 0,
            told: Imported::default(),
            coverage: api.whole(),
        })
    }

    async fn read_all(&mut self, body: Body, format: Format) -> Result<(), ApiError> {
        self.read(body, format).await?;
        self.told.is_cut = self.is_open && self.layout == Some(Layout::Lines);
        self.told.is_plain = self.layout == Some(Layout::Plain);
        Ok(())
    }

    async fn read(&mut self, mut body: Body, format: Format) -> Result<(), ApiError> {
        let limits = &self.api.options().limits;
        let mut splitter = Splitter::new(format, limits.item_bytes()).with_large_items(exported_bytes_max(limits));
        let mut share = Share::of(&self.api.budgets.large_items);
        let mut decoder = Decoder::default();
        // Only the time spent waiting for the client counts against the timeout, not the time spent storing items.
        let (mut received, mut waited) = (0_u64, Duration::ZERO);
        loop {
            let asked = Instant::now();
            let patience = self.api.options().patience.for_body(received) * PATIENCE_TIMES;
            let frame = tokio::time::timeout(patience.saturating_sub(waited), body.frame())
                .await
                .map_err(|_| ApiError::RequestTimeout)?;
            waited += asked.elapsed();
            match frame {
                Some(Ok(frame)) => match frame.data_ref() {
                    Some(bytes) => {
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
            share.resize(splitter.unfinished_bytes().saturating_sub(limits.item_bytes()), self.api.deadline()).await?;
        }
    }

    /// Moves all complete items from the splitter into the current batch, and stores the batch whenever it is full.
    async fn take(&mut self, splitter: &mut Splitter) -> Result<(), ApiError> {
        while let Some(piece) = splitter.next().map_err(refusal)? {
            let held = Held::of(piece);
            self.held_bytes += held.bytes();
            self.held.push(held);
            if self.held.len() >= BATCH_ITEMS || self.held_bytes >= BATCH_BYTES {
                splitter.release();
                self.know(splitter);
                self.flush().await?;
            }
        }
        self.know(splitter);
        Ok(())
    }

    /// Copies what the splitter has detected so far: the layout, any ignored member and the time of the export.
    fn know(&mut self, splitter: &Splitter) {
        self.layout = splitter.layout();
        self.told.ignored = splitter.ignored().map(|name| String::from_utf8_lossy(name).into_owned());
        self.terms.exported_at_ms = splitter.exported_at().and_then(exported).or(self.terms.exported_at_ms);
    }
}
