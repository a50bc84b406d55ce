//! `warm --from`: the router copies the items of one backend to another, and streams its progress as JSON lines.

use reqwest::Method;

use crate::{
    cli::{Output, WarmArgs},
    client::{Client, NDJSON, Path, reason},
    commands::progress,
    failure::Failure,
    fields::Fields,
    output::print_line,
};

pub(super) async fn copy(source: &str, arguments: &WarmArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/cache/warm")
        .segment(source)
        .query("backend", arguments.backend.as_deref())
        .query("pattern", arguments.pattern.as_deref())
        .query("items_per_second", arguments.per_second);
    let mut response = client.open_stream(client.request(Method::POST, &path), &[NDJSON]).await?;
    // The total is not known until the first progress line arrives.
    let bar = progress::bar(Some(0), "warm {wide_bar} {human_pos}/{human_len} items {per_sec} {eta} left");
    // Holds the line being received, and after the loop the last line, which has the result.
    let mut line = Vec::new();
    while let Some(chunk) = client.next_chunk(&mut response).await? {
        for byte in chunk.as_ref() {
            if line.last() == Some(&b'\n') {
                line.clear();
            }
            line.push(*byte);
            if *byte == b'\n' {
                show(&bar, &line);
            }
        }
    }
    bar.finish_and_clear();
    let text = String::from_utf8_lossy(&line);
    let fields: Fields<'_> =
        serde_json::from_str(&text).map_err(|_| Failure::failed("the response broke off; run the command again"))?;
    let count = |name| fields.number(name).unwrap_or_default();
    match fields.get("success").map(serde_json::value::RawValue::get) {
        Some("true") => {}
        Some(_) => {
            let why = fields.get("error").map(reason).unwrap_or_default();
            return Err(Failure::failed(format!(
                "the warm-up stopped after {} items: {why}",
                count("successful_count")
            )));
        }
        None => return Err(Failure::failed("the response broke off; run the command again")),
    }
    super::warn_of_evictions(count("evicted_count"), fields.text("evicted_by").as_deref());
    match client.output {
        Output::Json => print_line(text.trim_end())?,
        Output::Table => print_line(&format!(
            "{} of {} items copied, {} were there already",
            count("successful_count"),
            count("total_items"),
            count("skipped_count")
        ))?,
    }
    match count("failed_count") {
        0 => Ok(()),
        failed => Err(Failure::failed(format!("{failed} items could not be stored{}", failed_items(&fields)))),
    }
}

/// Lists the failed items that the result names, each on a new line.
fn failed_items(result: &Fields<'_>) -> String {
    let items = result.get("errors").and_then(|list| serde_json::from_str::<Vec<Fields<'_>>>(list.get()).ok());
    let line = |item: &Fields<'_>| Some(format!("\n  key {:?}: {}", item.text("key")?, reason(item.get("error")?)));
    items.iter().flatten().filter_map(line).collect()
}

fn show(bar: &indicatif::ProgressBar, line: &[u8]) {
    let Ok(fields) = serde_json::from_slice::<Fields<'_>>(line) else { return };
    let count = |name| fields.number(name).unwrap_or_default();
    bar.set_length(count("total_items"));
    bar.set_position(count("successful_count") + count("skipped_count") + count("failed_count"));
}
