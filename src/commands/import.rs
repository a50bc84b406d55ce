//! The `import` command, which streams items from a file or standard input to the router. With `--key`, it first
//! converts the rows of a CSV or JSON table into items.
//!
//! Reading order: `format` → `text` → `items` → `json_rows` → `quotes` → `dumps` → `records` → `header` → `doubts` →
//! `csv_rows` → `rows`.

mod csv_rows;
mod doubts;
mod dumps;
mod format;
mod header;
mod items;
mod json_rows;
mod quotes;
mod records;
mod rows;
mod text;

use std::path::Path as FilePath;

use futures_util::TryStreamExt;
use reqwest::{Body, Method, header::CONTENT_TYPE};
use ringhold_model::text::Decoder;
use serde_json::value::RawValue;

use self::rows::Conversion;
use super::{backup::counted, export, export_folder::newest, input::Source, left_out, progress};
use crate::{
    cli::{ImportArgs, word},
    client::{ApiResponse, Client, JSON, NDJSON, Path, reason},
    failure::Failure,
    fields::Fields,
    migrations,
    output::{cell, table},
    terminal::print_note,
};

pub(super) async fn import(arguments: &ImportArgs, client: &Client, namespace: Option<&str>) -> Result<(), Failure> {
    left_out::refuse_backup(&arguments.file)?;
    let has_items = |file: &FilePath| export::summary(file).map(|summary| summary.has_items);
    let newest = arguments.file.is_dir().then(|| newest(&arguments.file, namespace, has_items)).transpose()?;
    let file = newest.as_ref().unwrap_or(&arguments.file);
    let mut source = Source::open(file)?;
    let mut first = source.first_chunk().map_err(|error| unreadable(file, error))?;
    format::check(file, &first, arguments.key.is_some())?;
    let (response, converted) = match &arguments.key {
        None => {
            let text = Decoder::default().decode(&first);
            let (content_type, is_export) = (content_type(&text), export::begins_as_written(text.trim_ascii_start()));
            if let Some(line) = migrations::closing_line(file, &first).filter(|_| content_type == NDJSON) {
                drop(first.splice(0..0, line.into_bytes()));
            }
            let response = upload(arguments, client, (source, first), content_type).await?;
            (if is_export { response } else { as_whole(response)? }, Ok(None))
        }
        Some(template) => {
            let (conversion, mut items) = Conversion::start(file, (source, first), template, arguments)?;
            let first = items.first_chunk().map_err(|error| unreadable(file, error))?;
            if first.is_empty() {
                return conversion.finish().map(drop).map_err(|failure| failure.about("nothing was imported"));
            }
            (upload(arguments, client, (items, first), NDJSON).await?, conversion.finish())
        }
    };
    // A print error, such as a closed pipe, is returned last, so that it cannot hide a failed import.
    let printed = client.show(&response, || Ok(summary(&response)));
    response.warn_if_incomplete();
    match converted.map_err(|failure| failure.about("only the rows before this one were imported"))? {
        Some(note) => print_note(&format!("note: {note}.")),
        None if arguments.key.is_none() => left_out::note_import(),
        None => {}
    }
    check(&response, file, arguments.allow_eviction).and(printed)
}

fn unreadable(file: &FilePath, error: std::io::Error) -> anyhow::Error {
    anyhow::Error::new(error).context(format!("{} cannot be read", file.display()))
}

/// Uploads the already read `first` chunk, followed by the rest of the source.
async fn upload(
    arguments: &ImportArgs,
    client: &Client,
    (source, first): (Source, Vec<u8>),
    content_type: &str,
) -> Result<ApiResponse, Failure> {
    let bar = progress::bytes("import", source.size);
    let counter = bar.clone();
    let stream = source.into_stream(first).map_err(|error| unreadable(&arguments.file, error))?;
    let stream = stream.inspect_ok(move |chunk| counter.inc(chunk.len() as u64));

    let path = Path::new("/api/cache/import")
        .query("on_conflict", Some(word(&arguments.on_conflict)))
        .query("on_full", (!arguments.allow_eviction).then_some("refuse"));
    let request = client.request(Method::POST, &path).header(CONTENT_TYPE, content_type);
    let call = client.send_and_read(request.body(Body::wrap_stream(stream)));
    let response = client.with_stall_timeout(|| bar.position(), call).await;
    bar.finish_and_clear();
    response
}

/// Corrects the response for a file that a router has not written, such as the records of a client library's `export`. They
/// have all fields of exported items, so the router misses the closing line, but such a file never had one.
fn as_whole(response: ApiResponse) -> Result<ApiResponse, Failure> {
    const REMARK: &str = "; the closing line of the export is missing, and maybe items with it";
    if !is_cut(&response.fields()) {
        return Ok(response);
    }
    print_note("note: these records have no closing line, so the import cannot tell whether any are missing.");
    // The quotes in a key or a message are escaped, so only the field itself can match.
    ApiResponse::new(response.text().replace(REMARK, "").replace("\"is_cut\":true", "\"is_cut\":false"))
}

fn is_cut(outcome: &Fields<'_>) -> bool {
    outcome.get("is_cut").is_some_and(|is_cut| is_cut.get() == "true")
}

/// Fails if the file was truncated, if any of its items was rejected, or if items were evicted without permission.
fn check(response: &ApiResponse, file: &FilePath, allows_eviction: bool) -> Result<(), Failure> {
    let fields = response.fields();
    if is_cut(&fields) {
        let name = format::name(file);
        return Err(Failure::failed(format!(
            "{name} is cut off: it lacks the line that closes an export, so items may be missing. If it is meant to hold only \
             these items, write them as a JSON list, which needs no such line"
        )));
    }
    if !allows_eviction {
        check_room(&fields)?;
    }
    let lacks_field =
        |item: &Fields<'_>| item.get("error").is_some_and(|error| reason(error).contains("Field required"));
    match fields.number("failed_count") {
        Some(0) | None => Ok(()),
        Some(count)
            if fields.number("total_items") == Some(count) && response.list("errors")?.iter().all(lacks_field) =>
        {
            let advice = format::ROWS_ADVICE;
            Err(Failure::failed(format!(
                "{count} items could not be imported, because each needs `key` and `value`; {advice}"
            )))
        }
        Some(count) => Err(Failure::failed(format!("{count} items could not be imported"))),
    }
}

/// Fails if the router has refused items for lack of room. Its forecast cannot foresee other writers, so evictions are
/// a failure too.
fn check_room(outcome: &Fields<'_>) -> Result<(), Failure> {
    let items = |name| counted(outcome.number(name).unwrap_or(0), "item");
    let problem = match (outcome.text("refused_by"), outcome.text("evicted_by")) {
        (Some(limit), _) => format!("{} could not be imported, because {limit}", items("failed_count")),
        (None, Some(limit)) => format!("the cache reached {limit} and evicted {}", items("evicted_count")),
        (None, None) => return Ok(()),
    };
    Err(Failure::failed(format!(
        "{problem}. Raise the limit and repeat the import. Unless the limit is a quota, --allow-eviction lets the import evict \
         items instead"
    )))
}

fn summary(response: &ApiResponse) -> String {
    let fields = response.fields();
    let mut text = response.message();
    if let Some(skipped) = fields.number("skipped_count").filter(|count| *count > 0) {
        text.push_str(&format!(", {skipped} were there already"));
    }
    let mut errors = response.list("errors").unwrap_or_default();
    if fields.get("refused_by").is_some() {
        // The message names the limit, so the items that did not fit would only hide the other errors.
        let code = |item: &Fields<'_>| item.get("error").and_then(Fields::of).and_then(|error| error.text("code"));
        errors.retain(|item| code(item).as_deref() != Some("quota_exceeded"));
    }
    if errors.is_empty() {
        return text;
    }
    let row = |error: &Fields<'_>| {
        let part = |name| error.get(name).map(cell).unwrap_or_default();
        vec![part("item"), part("key"), error.get("error").map(reason).unwrap_or_default()]
    };
    format!("{text}\n\n{}", table(&["item", "key", "reason"], errors.iter().map(row).collect()))
}

/// Detects the format from the first chunk. It is NDJSON if the first line is a complete object without `data`, the
/// field in which a JSON export keeps its items.
fn content_type(first: &[u8]) -> &'static str {
    let text = String::from_utf8_lossy(first);
    let line = text.trim_start().split('\n').next().unwrap_or_default();
    let is_line = serde_json::from_str::<&RawValue>(line)
        .ok()
        .and_then(Fields::of)
        .is_some_and(|line| line.get("data").is_none());
    // If the first line is longer than the chunk, treat it as NDJSON if it begins like an item.
    let begins_as_item = !text.contains('\n') && text.trim_start().starts_with("{\"key\"");
    if is_line || begins_as_item { NDJSON } else { JSON }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_seen_in_the_first_piece() {
        for (text, expected) in [
            ("{\"key\": \"a\", \"value\": 1}\n{\"key\"", "application/x-ndjson"),
            ("{\"coverage\": \"3/3\"}\n", "application/x-ndjson"),
            ("{\"key\":\"a\",\"value\":\"long", "application/x-ndjson"),
            ("{\"success\": true, \"data\": {}}", "application/json"),
            ("{\"success\": true, \"data\": {\"a\": ", "application/json"),
            ("{\n  \"success\": true", "application/json"),
        ] {
            assert_eq!(content_type(text.as_bytes()), expected, "{text}");
        }
    }
}
