//! The `warm` command, which stores the keys and values of one JSON object in batches.

mod copy;

use std::{collections::BTreeMap, path::Path as FilePath};

use reqwest::{Method, header::CONTENT_TYPE};
use serde_json::{json, value::RawValue};

use super::{input, progress};
use crate::{
    cli::{Output, WarmArgs},
    client::{ApiResponse, Client, Path, reason},
    failure::Failure,
    fields::Fields,
    output::{escaped, print_line},
    terminal::print_note,
};

/// The maximum number of items per request. The API's default limit is 1,000.
const BATCH_ITEMS_MAX: usize = 500;
/// The maximum bytes per request, unless a single value is larger. The API's default limit is 8 MiB.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// How often an item is stored before it counts as not fitting. A full cache evicts a few new items even if all fit.
const ATTEMPTS_MAX: u32 = 3;
const FAILURES_SHOWN_MAX: usize = 10;

pub(super) async fn warm(arguments: &WarmArgs, client: &Client) -> Result<(), Failure> {
    match (&arguments.from, &arguments.file) {
        (Some(source), _) => copy::copy(source, arguments, client).await,
        (None, Some(file)) => store(file, arguments, client).await,
        (None, None) => Err(Failure::usage("name a file, or a backend with --from")),
    }
}

async fn store(file: &FilePath, arguments: &WarmArgs, client: &Client) -> Result<(), Failure> {
    let text = input::read_text(file, input::AS_BINARY)?;
    let shown = file.display();
    if holds_items(&text) {
        return Err(Failure::failed(format!(
            "{shown} holds items, as exports do; load it with `ringhold import {shown}`"
        )));
    }
    let items: Fields<'_> = serde_json::from_str(&text)
        .map_err(|error| Failure::failed(format!("{shown} is not a JSON object of keys and values: {error}")))?;
    let mut warming = Warming { arguments, client, requests: 0, evicted: 0, evicted_by: None, failed: Errors::new() };
    warming.run(&items).await?;
    let Warming { evicted, evicted_by, failed, .. } = warming;
    failed.iter().take(FAILURES_SHOWN_MAX).for_each(|(key, reason)| print_note(&format!("{}: {reason}", escaped(key))));
    warn_of_evictions(evicted, evicted_by.as_deref());
    let (stored, failed) = (items.0.len() - failed.len(), failed.len());
    match client.output {
        Output::Json => print_line(&format!(
            "{{\"total_items\":{},\"successful_count\":{stored},\"failed_count\":{failed},\"evicted_count\":{evicted},\"evicted_by\":{}}}",
            items.0.len(),
            serde_json::Value::from(evicted_by)
        ))?,
        Output::Table => print_line(&format!("{stored} of {} stored", items.0.len()))?,
    }
    if failed == 0 { Ok(()) } else { Err(Failure::failed(format!("{failed} items could not be stored"))) }
}

/// The reason for each key that has failed.
type Errors = BTreeMap<String, String>;

/// The warm-up of a file, and its outcome so far.
struct Warming<'a> {
    arguments: &'a WarmArgs,
    client: &'a Client,
    requests: u64,
    evicted: u64,
    evicted_by: Option<String>,
    failed: Errors,
}

impl Warming<'_> {
    /// Stores the items. Each request checks only its own, so this checks that later requests have not evicted them.
    async fn run(&mut self, items: &Fields<'_>) -> Result<(), Failure> {
        let mut evicted = Errors::new();
        for attempt in 0..ATTEMPTS_MAX {
            let pending = items.0.iter().filter(|(key, _)| attempt == 0 || evicted.contains_key(key.as_ref()));
            self.store(&Fields(pending.cloned().collect())).await?;
            evicted = if self.requests > 1 && self.evicted > 0 { self.check(items).await? } else { Errors::new() };
            if evicted.is_empty() {
                break;
            }
        }
        self.failed.append(&mut evicted);
        Ok(())
    }

    async fn store(&mut self, items: &Fields<'_>) -> Result<(), Failure> {
        let WarmArgs { backend, ttl, .. } = self.arguments;
        let path = Path::new("/api/cache/warm").query("backend", backend.as_deref()).query("ttl", *ttl);
        let batches = batches(items);
        let bar = progress::bytes("warm", Some(batches.iter().map(|batch| batch.len() as u64).sum()));
        for batch in batches {
            bar.inc(batch.len() as u64);
            let response = self.client.call_with(Method::POST, &path, batch).await?;
            self.requests += 1;
            self.evicted += response.fields().number("evicted_count").unwrap_or_default();
            self.evicted_by = self.evicted_by.take().or_else(|| response.fields().text("evicted_by"));
            self.failed.extend(errors(&response)?);
        }
        bar.finish_and_clear();
        Ok(())
    }

    /// Returns the stored items that have been evicted.
    async fn check(&self, items: &Fields<'_>) -> Result<Errors, Failure> {
        let path = Path::new("/api/cache/warm-check").query("backend", self.arguments.backend.as_deref());
        let stored: Vec<&str> =
            items.0.iter().map(|(key, _)| key.as_ref()).filter(|key| !self.failed.contains_key(*key)).collect();
        let mut evicted = Errors::new();
        for keys in stored.chunks(BATCH_ITEMS_MAX) {
            let request = self.client.request(Method::POST, &path).header(CONTENT_TYPE, "application/json");
            // A router of release 0.6.0 lacks the check.
            let Some(response) = self.client.send_if_known(request.body(json!(keys).to_string())).await? else { break };
            evicted.extend(errors(&response)?);
        }
        Ok(evicted)
    }
}

fn errors(response: &ApiResponse) -> Result<Errors, Failure> {
    let error = |result: &Fields<'_>| Some((result.text("key").unwrap_or_default(), reason(result.get("error")?)));
    Ok(response.list("results")?.iter().filter_map(error).collect())
}

fn warn_of_evictions(count: u64, limit: Option<&str>) {
    if let (1.., Some(limit)) = (count, limit) {
        print_note(&format!("warning: {count} items were evicted meanwhile, because the cache is full ({limit})"));
    }
}

/// Returns whether the text is an export or another list of items, instead of an object that maps keys to values.
fn holds_items(text: &str) -> bool {
    let first = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>().next().and_then(Result::ok);
    let Some(first) = first else { return false };
    let has = |fields: &Fields<'_>, names: [&str; 2]| names.iter().all(|name| fields.get(name).is_some());
    match Fields::of(first) {
        Some(fields) => {
            let is_export = has(&fields, ["success", "data"]) || has(&fields, ["total_items", "coverage"]);
            is_export || has(&fields, ["key", "value"])
        }
        None => first.get().starts_with('['),
    }
}

/// Splits the items into JSON objects that each fit into one request.
fn batches(items: &Fields<'_>) -> Vec<String> {
    let mut batches = Vec::new();
    let mut batch = String::new();
    let mut count = 0;
    for (key, value) in &items.0 {
        let item = format!("{}:{}", serde_json::Value::from(key.as_ref()), value.get());
        if count == BATCH_ITEMS_MAX || (count > 0 && batch.len() + item.len() > BATCH_BYTES_MAX) {
            batches.push(format!("{{{batch}}}"));
            batch.clear();
            count = 0;
        }
        if count > 0 {
            batch.push(',');
        }
        batch.push_str(&item);
        count += 1;
    }
    if count > 0 {
        batches.push(format!("{{{batch}}}"));
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_sent_in_batches_that_the_api_takes() {
        let text = format!("{{{}}}", (0..1_201).map(|n| format!("\"k{n}\": {n}.0")).collect::<Vec<_>>().join(","));
        let batches = batches(&serde_json::from_str(&text).unwrap());
        let counts: Vec<_> =
            batches.iter().map(|batch| serde_json::from_str::<Fields<'_>>(batch).unwrap().0.len()).collect();
        assert_eq!(counts, [500, 500, 201]);
        assert!(batches[0].starts_with("{\"k0\":0.0,"));
    }

    #[test]
    fn an_export_is_not_taken_for_keys_and_values() {
        for text in [
            r#"{"success":true,"format":"json","data":{"a":{"key":"a","value":1}},"total_items":1}"#,
            "{\"key\":\"a\",\"value\":1}\n{\"success\":true}\n",
            r#"{"success":true,"total_items":0,"coverage":{}}"#,
            r#"[{"key":"a","value":1}]"#,
        ] {
            assert!(holds_items(text), "{text}");
        }
        for text in [r#"{"user:1":{"key":"a","value":1}}"#, r#"{"data":1}"#, r#"{"value":1}"#, "{}", "no JSON", "{"] {
            assert!(!holds_items(text), "{text}");
        }
    }

    #[test]
    fn a_large_value_goes_alone() {
        let text = format!("{{\"a\": 1, \"b\": \"{}\", \"c\": 1}}", "x".repeat(BATCH_BYTES_MAX));
        assert_eq!(batches(&serde_json::from_str(&text).unwrap()).len(), 3);
        assert!(batches(&Fields::default()).is_empty());
    }
}
