//! The `stats`, `analytics` and `advise` commands.

use reqwest::Method;
use serde_json::value::{RawValue, to_raw_value};

use crate::{
    cli::{AnalyticsArgs, Output, StatsArgs, Topic, word},
    client::{Client, Path},
    failure::Failure,
    fields::Fields,
    figures::is_for_people,
    output::{describe, escaped, list, print_line},
    units::bytes,
};

/// The columns of the per-node statistics table. `-o json` shows all fields.
const NODE_COLUMNS: &[&str] = &[
    "node",
    "state",
    "address",
    "statistics.total_items",
    "statistics.total_memory_usage",
    "statistics.hit_rate",
    "statistics.ops_per_second",
];

pub(super) async fn stats(arguments: &StatsArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/cache/stats").query("backend", arguments.target.backend.as_deref());
    let response = client.call(Method::GET, &path).await?;
    if client.output == Output::Json {
        return print_line(response.text());
    }
    print_line(&describe(&response.object("statistics")?))?;
    // Scripts may parse the piped table, so only a terminal gets these.
    if let (true, Ok(recent), Ok(misses)) =
        (is_for_people(), response.object("recent"), response.object("misses_by_cause"))
    {
        let minutes = recent.number("minutes").unwrap_or_default();
        print_line(&format!("\nlast {minutes} minutes:\n{}", list(&[recent], &["hit_rate", "hits", "misses"])))?;
        print_line(&format!("\nmisses by cause, since the nodes started:\n{}", list(&[misses], &[])))?;
    }
    print_line(&format!("\n{}", capacity_text(&response.object("capacity")?)))?;
    let nodes = response.list("nodes").unwrap_or_default();
    if !nodes.is_empty() {
        print_line(&format!("\nnodes:\n{}", list(&nodes, NODE_COLUMNS)))?;
    }
    response.print_warnings();
    response.warn_if_incomplete();
    Ok(())
}

fn capacity_text(capacity: &Fields<'_>) -> String {
    let amount = match (capacity.number("items"), capacity.number("memory").map(bytes)) {
        (Some(items), Some(memory)) => format!("about {items} items fit, or {memory} if that is reached first"),
        (Some(items), None) => format!("about {items} items fit"),
        (None, Some(memory)) => format!("about {memory} of items fit"),
        (None, None) => return "capacity: unlimited".to_owned(),
    };
    match capacity.number("replicas") {
        Some(replicas @ 2..) => {
            format!("capacity: {amount}\n(each item has {replicas} replicas, which all count against the limits)")
        }
        _ => format!("capacity: {amount}"),
    }
}

pub(super) async fn analytics(arguments: &AnalyticsArgs, client: &Client) -> Result<(), Failure> {
    if arguments.pattern.is_some() && !matches!(arguments.topic, Topic::Memory | Topic::Ttl | Topic::LargestKeys) {
        return Err(Failure::usage("--pattern works only with memory, ttl and largest-keys"));
    }
    let path = Path::new("/api/cache/analytics").segment(&word(&arguments.topic));
    let path = path.query("pattern", arguments.pattern.as_deref());
    let path = path.query("limit", arguments.limit).query("backend", arguments.target.backend.as_deref());
    let response = client.call(Method::GET, &path).await?;
    if client.output == Output::Json {
        return print_line(response.text());
    }
    let mut fields = response.payload();
    fields.0.retain(|(name, _)| name != "merging" && name != "warnings");
    let active = is_for_people().then(|| fields.get("minutes").and_then(without_idle_minutes)).flatten();
    for (_, minutes) in fields.0.iter_mut().filter(|(name, _)| name == "minutes") {
        *minutes = active.as_deref().unwrap_or(minutes);
    }
    print_line(&match response.list("backends") {
        Ok(backends) => backends_text(fields, backends),
        Err(_) => describe(&fields),
    })?;
    response.print_warnings();
    response.warn_if_incomplete();
    Ok(())
}

/// Formats the backends, with a row for each operation instead of seven columns, and a table of their errors.
fn backends_text(mut report: Fields<'_>, mut backends: Vec<Fields<'_>>) -> String {
    report.0.retain(|(name, _)| name != "backends");
    let (mut sections, mut errors) = (Vec::new(), Vec::new());
    for backend in &mut backends {
        let operations = backend.get("operations").and_then(Fields::of).unwrap_or_default();
        if let Some((name, counts)) = backend.get("backend").zip(backend.get("errors").and_then(Fields::of)) {
            errors.push(Fields([vec![("backend".into(), name)], counts.0].concat()));
        }
        backend.0.retain(|(name, _)| name != "operations" && name != "errors");
        let names: Vec<_> = operations.0.iter().filter_map(|(name, _)| to_raw_value(name).ok()).collect();
        let rows = names.iter().zip(&operations.0).filter_map(|(name, (_, figures))| {
            Some(Fields([vec![("operation".into(), &**name)], Fields::of(figures)?.0].concat()))
        });
        if !names.is_empty() {
            let name = escaped(&backend.text("backend").unwrap_or_default());
            sections.push(format!("{name}:\n{}", list(&rows.collect::<Vec<_>>(), &[])));
        }
    }
    let overview = [describe(&report), format!("backends:\n{}", list(&backends, &[]))];
    let errors = (!errors.is_empty()).then(|| format!("errors:\n{}", list(&errors, &[])));
    overview.into_iter().chain(errors).chain(sections).filter(|text| !text.is_empty()).collect::<Vec<_>>().join("\n\n")
}

/// Returns a list of minutes without those that had no operations, evictions or expiries.
fn without_idle_minutes(minutes: &RawValue) -> Option<Box<RawValue>> {
    let mut minutes: Vec<&RawValue> = serde_json::from_str(minutes.get()).ok()?;
    let is_idle =
        |minute: Fields<'_>| ["operations", "evictions", "expired"].iter().all(|name| minute.number(name) == Some(0));
    minutes.retain(|minute| !Fields::of(minute).is_some_and(is_idle));
    to_raw_value(&minutes).ok()
}

pub(super) async fn advise(client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &Path::new("/api/cache/analytics/advice")).await?;
    let path = Path::new("/api/cache/analytics/compression").query("estimate", Some(true));
    let compression = client.call_if_known(Method::GET, &path).await?;
    if client.output == Output::Json {
        return match (response.text().trim_end().strip_suffix('}'), &compression) {
            (Some(fields), Some(more)) => print_line(&format!("{fields},\"compression\":{}}}", more.text().trim_end())),
            _ => print_line(response.text()),
        };
    }
    let on_compression = compression.as_ref().map(|compression| compression.list("advice")).transpose()?;
    for advice in response.list("advice")?.into_iter().chain(on_compression.into_iter().flatten()) {
        print_line(&escaped(&advice.text("text").unwrap_or_default()))?;
        if let Some(command) = advice.text("command") {
            print_line(&format!("    {}", escaped(&command)))?;
        }
    }
    for (name, columns) in
        [("policies", &["strategy", "hit_rate"][..]), ("sizes", &["factor", "max_memory", "max_items", "hit_rate"])]
    {
        let predictions = response.list(name)?;
        if !predictions.is_empty() {
            print_line(&format!("\n{}", list(&predictions, columns)))?;
        }
    }
    response.warn_if_incomplete();
    Ok(())
}
