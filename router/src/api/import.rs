//! Takes what export gave, in either format, lists of items, and keys with their values, streamed.
//!
//! Memory is flat: the stream is cut into items, and a bounded batch of them is stored before more is read. Items that are
//! wrong fail alone and are reported. A clear meanwhile stops the import: what came after it would bring back what was cleared.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::body::Body;
use http::{Method, header::CONTENT_TYPE};
use http_body_util::BodyExt;
use ringhold_model::{FeatureLevel, Generation, NamespaceId, config::Backend, text::Decoder, wire::Action};
use serde::Deserialize;
use serde_json::json;
use utoipa::openapi::request_body::RequestBodyBuilder;

use super::{
    call::{Ask, Call, Covered, Draft, Raw},
    core::{Core, check_coding, shown, wall_ms},
    export::document,
    imported::{Counts, Imported},
};
use crate::{
    cache::{self, Evicted, Evictions, Need, One, Outcome, Reach, Reads, Scope},
    docs::{
        example::{COVERAGE, field_fault},
        operation::json_content,
        schema,
    },
    json::{Format, Layout, Piece, Splitter},
    rest::{
        self, ApiError, CallKind,
        item::{ImportPiece, Terms, exported, refusal},
        set::ItemFault,
    },
};

const BATCH_ITEMS: usize = 500;
/// Bytes of JSON stored in one go; a batch may pass it by one item.
const BATCH_BYTES: usize = 1024 * 1024;
/// Times the usual patience: an import is often fed by a program that has its own work to do.
const PATIENCE_TIMES: u32 = 3;

/// NDJSON is described in words only: client generators refuse request bodies of media types that they do not know.
const BODY: &str = "An export, a list of items, or an object of keys and values. The call also takes `application/x-ndjson`, with one \
    item, or one object of keys and values, per line; that is the format of `export?format=ndjson`.";

pub(super) fn calls() -> [Call; 1] {
    let about = "Streamed, each item on its own. Metadata and counts survive, and times to live go on from the export. Stops with \
        409 when the namespace is cleared meanwhile.";
    let body = RequestBodyBuilder::new()
        .description(Some(BODY))
        .content("application/json", json_content("ImportRequest", json!({"data": document()["data"]})));
    let choice = schema::word("", ["replace", "skip"]).default(Some(json!("replace")));
    let mut example = Imported::new(Counts { stored: 99, ..Counts::default() }, 5);
    example.fail(17, Some("user:456"), field_fault());
    let example = example.told(Some(Evicted { count: 20, by: "max_items", limit: Some(10_000) }));
    let call = Draft::new(Method::POST, "/api/cache/import", Need::Granted(Scope::Write, Reach::Namespace), import)
        .about("import", "transfer", "Import items", about)
        .in_namespace()
        .query("on_conflict", choice, "What to do with a key that is there.")
        .takes_forms(body)
        .answers(
            "What became of the items.",
            Covered(example, COVERAGE),
            &[400, 408, 409, 413, 415, 422, 500, 503, 504],
        );
    [call]
}

#[derive(Deserialize)]
struct Wanted {
    on_conflict: OnConflict,
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
enum OnConflict {
    Replace,
    Skip,
}

struct Import<'c> {
    core: &'c Core,
    namespace: NamespaceId,
    generations: Vec<(Backend, Generation)>,
    if_absent: bool,
    terms: Terms,
    /// Lines of an export came, and not yet the one that closes it.
    is_open: bool,
    /// Lines that were sent ahead of the file.
    ahead: u64,
    /// How the items are laid out, once that is known.
    layout: Option<Layout>,
    evictions: Evictions,
    held: Vec<Held>,
    held_bytes: usize,
    told: Imported,
    coverage: cache::Coverage,
}

/// An item that waits for its batch.
struct Held {
    at: u64,
    name: Option<Vec<u8>>,
    /// A value by its key.
    is_plain: bool,
    /// `None`: it was too large to be held.
    text: Option<Vec<u8>>,
}

impl Held {
    fn piece(&self) -> Piece<'_> {
        let at = self.at;
        match (&self.text, &self.name) {
            (None, _) => Piece::TooLarge { at },
            (Some(text), Some(name)) if self.is_plain => Piece::Plain { at, name, text },
            (Some(text), name) => Piece::Item { at, name: name.as_deref(), text },
        }
    }
}

async fn import(core: Arc<Core>, ask: Ask<Raw, Wanted>) -> Result<Covered<Imported>, ApiError> {
    let headers = &ask.head.headers;
    check_coding(headers)?;
    let format = rest::import_format(headers.get(CONTENT_TYPE).map(http::HeaderValue::as_bytes))?;
    let namespace = core.namespace_for_write(headers, ask.deadline).await?;
    let takes_bytes = core.told(core.cache.supports(FeatureLevel::V2, ask.deadline).await, CallKind::Write)?;
    let view = core.shared.view.load_full();
    let generation = |backend: &Backend| (*backend, view.state.generation(namespace, *backend));
    let mut import = Import {
        core: &core,
        namespace,
        generations: Backend::ALL.iter().map(generation).collect(),
        if_absent: ask.query.on_conflict == OnConflict::Skip,
        terms: Terms { now_ms: wall_ms(), exported_at_ms: None, takes_bytes },
        is_open: false,
        ahead: 0,
        layout: None,
        evictions: Evictions::default(),
        held: Vec::new(),
        held_bytes: 0,
        told: Imported::default(),
        coverage: core.whole(),
    };
    let read = import.read(ask.body.0, format).await;
    read.map_err(|error| error.after(import.told.counts.stored))?;
    let evicted = import.evictions.since(&core.cache, namespace, core.deadline()).await;
    import.told.is_cut = import.is_open && import.layout == Some(Layout::Lines);
    import.told.is_plain = import.layout == Some(Layout::Plain);
    Ok(Covered(import.told.told(evicted), shown(&import.coverage)))
}

impl Import<'_> {
    async fn read(&mut self, mut body: Body, format: Format) -> Result<(), ApiError> {
        let mut splitter = Splitter::new(format, self.core.options().limits.item_bytes());
        let mut decoder = Decoder::default();
        // Only the client's share of the time counts, however long the nodes take.
        let (mut received, mut waited) = (0_u64, Duration::ZERO);
        loop {
            let asked = Instant::now();
            let patience = self.core.options().patience.for_body(received) * PATIENCE_TIMES;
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
        }
    }

    /// Takes the items that are complete.
    async fn take(&mut self, splitter: &mut Splitter) -> Result<(), ApiError> {
        while let Some(piece) = splitter.next().map_err(refusal)? {
            let held = match piece {
                Piece::Item { at, name, text } => {
                    Held { at, name: name.map(<[u8]>::to_vec), is_plain: false, text: Some(text.to_vec()) }
                }
                Piece::Plain { at, name, text } => {
                    Held { at, name: Some(name.to_vec()), is_plain: true, text: Some(text.to_vec()) }
                }
                Piece::TooLarge { at } => Held { at, name: None, is_plain: false, text: None },
            };
            self.held_bytes += held.text.as_ref().map_or(0, Vec::len);
            self.held.push(held);
            if self.held.len() >= BATCH_ITEMS || self.held_bytes >= BATCH_BYTES {
                self.know(splitter);
                self.flush().await?;
            }
        }
        self.know(splitter);
        Ok(())
    }

    /// Takes from the splitter what it knows by now, such as when the items of a document were exported.
    fn know(&mut self, splitter: &Splitter) {
        self.layout = splitter.layout();
        self.terms.exported_at_ms = splitter.exported_at().and_then(exported).or(self.terms.exported_at_ms);
    }

    /// Reads a piece. A closing line that comes first, which `ringhold import` sends so, tells when the others were exported.
    fn parse<'h>(&mut self, held: &'h Held) -> Result<ImportPiece<'h>, ItemFault<'h>> {
        let piece = rest::item::parse(&held.piece(), &self.core.options().limits, self.terms)?;
        match &piece {
            ImportPiece::Tail { exported_at_ms } => {
                if held.at == 1 {
                    self.terms.exported_at_ms = *exported_at_ms;
                    self.ahead = 1;
                }
                self.is_open = false;
            }
            ImportPiece::Item(item) => self.is_open |= item.is_exported,
            ImportPiece::Expired => self.is_open = true,
        }
        Ok(piece)
    }

    async fn flush(&mut self) -> Result<(), ApiError> {
        let held = std::mem::take(&mut self.held);
        self.held_bytes = 0;
        let parsed: Vec<_> = held.iter().map(|held| self.parse(held)).collect();
        let writes = parsed.iter().filter_map(|piece| match piece {
            Ok(ImportPiece::Item(item)) => Some(One {
                key: &item.set.key,
                backend: item.set.backend,
                action: Action::Set { n: 0, record: item.record(self.if_absent) },
            }),
            _ => None,
        });
        let writes: Vec<One<'_>> = writes.collect();
        self.core.told(self.core.cache.await_operations(self.namespace, &&writes[..]).await, CallKind::Write)?;
        self.check_generations()?;
        for write in &writes {
            let space = (self.namespace, self.core.backend_now(write.backend));
            self.evictions.note(&self.core.cache, space, self.core.deadline()).await;
        }
        let mut pieces = held.iter().map(|held| held.at.saturating_sub(self.ahead)).zip(&parsed);
        // Up to the next item that was sent, whose outcome this is.
        let mut tell = |outcome: Option<Outcome<'_>>| {
            for (at, piece) in pieces.by_ref() {
                match piece {
                    Err(ItemFault { key, error }) => self.told.fail(at, key.as_deref(), error.clone()),
                    Ok(ImportPiece::Tail { .. }) => {}
                    Ok(ImportPiece::Expired) => self.told.expired += 1,
                    Ok(ImportPiece::Item(item)) => {
                        let Some(outcome) = outcome else { return };
                        return self.told.settle(self.core, (at, &item.set.key), outcome);
                    }
                }
            }
        };
        let scope = (Reads::Fresh, self.core.deadline());
        let mut tell_one = |_: usize, outcome: Outcome<'_>| tell(Some(outcome));
        let coverage = self.core.cache.run_in(self.namespace, scope, &&writes[..], &mut tell_one).await;
        tell(None);
        self.coverage.join(&coverage);
        self.check_generations()
    }

    fn check_generations(&self) -> Result<(), ApiError> {
        let view = self.core.shared.view.load();
        let changed = |(backend, generation): &(Backend, Generation)| {
            view.state.generation(self.namespace, *backend) != *generation
        };
        if self.generations.iter().any(changed) {
            let count = self.told.counts.stored;
            return Err(ApiError::Conflict(format!(
                "The cache was cleared during the import, which stopped after {count} items"
            )));
        }
        Ok(())
    }
}
