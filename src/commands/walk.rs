//! Sends a listing or a removal, and waits for as long as the router reports progress.

use indicatif::{ProgressBar, ProgressFinish};
use reqwest::{
    RequestBuilder, StatusCode,
    header::{ACCEPT, CONTENT_TYPE},
};
use serde_json::Value;

use super::progress;
use crate::{
    client::{ApiResponse, Client, JSON, http_error},
    failure::Failure,
};

/// The media type of a response with lines of progress, a line with the status, and a line with the body.
pub(super) const PROGRESS: &str = "application/vnd.ringhold.progress+ndjson";

/// Like [`Client::call`], but the timeout bounds only the time without progress.
pub(super) async fn call(client: &Client, request: RequestBuilder) -> Result<ApiResponse, Failure> {
    let request = request.header(ACCEPT, format!("{JSON}, {PROGRESS}"));
    let mut response = client.open_stream(request, &[JSON, PROGRESS]).await?;
    if response.headers().get(CONTENT_TYPE).is_none_or(|kind| !kind.as_bytes().starts_with(PROGRESS.as_bytes())) {
        return client.with_stall_timeout(|| 0, client.read(response)).await;
    }
    let bar = progress::bar(Some(1), "searching {wide_bar} {percent} % {msg}").with_finish(ProgressFinish::AndClear);
    let (mut unread, mut status) = (Vec::new(), None);
    while let Some(chunk) = client.next_chunk(&mut response).await? {
        unread.extend_from_slice(chunk.as_ref());
        while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
            let line = String::from_utf8_lossy(&unread[..end]).into_owned();
            unread.drain(..=end);
            match status {
                None => status = show(&line, &bar),
                Some(StatusCode::OK) => return ApiResponse::new(line),
                Some(status) => return Err(http_error(status, &line)),
            }
        }
    }
    Err(Failure::failed("the response broke off before its end; it is safe to repeat the command"))
}

/// Shows a line of progress, or returns the status that the line holds instead.
fn show(line: &str, bar: &ProgressBar) -> Option<StatusCode> {
    let line: Value = serde_json::from_str(line).ok()?;
    if let Some(status) = line["status"].as_u64() {
        return StatusCode::from_u16(status.try_into().ok()?).ok();
    }
    bar.set_length(line["ranges_total"].as_u64()?.max(1));
    bar.set_position(line["ranges"].as_u64()?);
    bar.set_message(format!("{} removed", line["deleted_count"].as_u64().filter(|count| *count > 0)?));
    None
}
