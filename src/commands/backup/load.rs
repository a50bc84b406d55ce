//! The second pass of a restore: imports the items, one block per request.

use reqwest::{Method, header::CONTENT_TYPE};
use serde::Serialize;
use serde_json::json;

use super::{
    contents::Contents,
    dictionaries::Dictionaries,
    file::{Header, Part, Reader, Space},
    source::number,
};
use crate::{
    cli::{Conflict, word},
    client::{ApiResponse, AttemptError, NDJSON, Path, Retrying, reason},
    commands::progress,
    failure::Failure,
    fields::Fields,
};

/// The maximum number of rejected items that are reported individually.
const ERRORS_MAX: usize = 10;

/// The number of a backup's items with each outcome.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Counts {
    pub(crate) restored_count: u64,
    /// The number of items that `--on-conflict skip` left out because their keys already existed.
    pub(super) skipped_count: u64,
    pub(crate) expired_count: u64,
    pub(super) failed_count: u64,
    /// The items evicted during the restore, whether they came from the backup or were already in the cluster.
    pub(crate) evicted_count: u64,
    /// The first rejected items, each with the reason.
    pub(super) errors: Vec<String>,
}

/// Imports the items of the spaces in `contents`, and skips all others.
pub(super) async fn load(
    api: &Retrying,
    reader: &mut Reader,
    header: &Header,
    contents: &Contents,
    conflict: Conflict,
) -> Result<Counts, Failure> {
    let (mut counts, mut dictionaries) = (Counts::default(), Dictionaries::of(&contents.state));
    let bar = progress::items("restore", contents.spaces.values().map(|demand| demand.items).sum());
    reader.state()?;
    while let Part::Items(space, lines) = reader.next()? {
        if contents.spaces.contains_key(&space) {
            let (body, before) = (as_export(&lines, header), counts.restored_count);
            import(api, &space, body, conflict, &mut counts).await.map_err(|failure| failure.about(&space))?;
            dictionaries.wait_after(api, &space, counts.restored_count - before).await?;
            bar.set_position(counts.restored_count + counts.skipped_count + counts.expired_count + counts.failed_count);
        }
    }
    bar.finish_and_clear();
    Ok(counts)
}

/// Turns a block of items into an import body, by adding an export's closing (summary) line before and after it. The
/// leading line gives the export time for items that lack `exported_at`. The trailing line tells the router that the
/// body is not truncated.
fn as_export(lines: &[u8], header: &Header) -> Vec<u8> {
    let items = lines.iter().filter(|byte| **byte == b'\n').count();
    let closing = json!({"total_items": items, "coverage": {}, "complete": true, "exported_at": header.created_at});
    let closing = format!("{closing}\n");
    [closing.as_bytes(), lines, closing.as_bytes()].concat()
}

/// Imports one block. The whole block is retried if any of its items failed transiently, as in a failover.
async fn import(
    api: &Retrying,
    space: &Space,
    body: Vec<u8>,
    conflict: Conflict,
    counts: &mut Counts,
) -> Result<(), Failure> {
    let path = Path::new("/api/cache/import").query("on_conflict", Some(word(&conflict)));
    let request = api.request(Method::POST, &space.namespace, &path);
    let request = request.header(CONTENT_TYPE, NDJSON).body(body);
    let (mut retries, mut stored_earlier) = (api.retries(), 0);
    let response = loop {
        let request = request.try_clone().ok_or_else(|| Failure::failed("the request cannot be built"))?;
        match api.attempt(request).await {
            Ok(response) => {
                let Some(failure) = transient_failure(&response)? else { break response };
                stored_earlier += number(&response, "successful_count")?;
                retries.pause(AttemptError::Transient(failure)).await?;
            }
            Err(attempt_error) => retries.pause(attempt_error).await?,
        }
    };
    let skipped = number(&response, "skipped_count")?;
    counts.restored_count += number(&response, "successful_count")? + skipped.min(stored_earlier);
    counts.skipped_count += skipped.saturating_sub(stored_earlier);
    counts.expired_count += number(&response, "expired_count")?;
    counts.failed_count += number(&response, "failed_count")?;
    let room = ERRORS_MAX.saturating_sub(counts.errors.len());
    counts
        .errors
        .extend(response.list("errors")?.iter().take(room).map(|error| format!("{space}, {}", describe(error))));
    Ok(())
}

/// Returns the error of the first item that failed transiently, if any.
fn transient_failure(response: &ApiResponse) -> Result<Option<Failure>, Failure> {
    let is_transient = |item: &&Fields<'_>| {
        let code = item.get("error").and_then(Fields::of).and_then(|error| error.text("code"));
        matches!(code.as_deref(), Some("unavailable" | "outcome_unknown" | "deadline_passed"))
    };
    Ok(response.list("errors")?.iter().find(is_transient).map(|item| Failure::failed(describe(item))))
}

fn describe(item: &Fields<'_>) -> String {
    format!("key {:?}: {}", item.text("key").unwrap_or_default(), item.get("error").map(reason).unwrap_or_default())
}
