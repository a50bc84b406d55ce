//! The `stats`, `analytics` and `advise` commands.

use reqwest::Method;

use crate::{
    cli::{AnalyticsArgs, Output, StatsArgs, word},
    client::{Client, Path},
    failure::Failure,
    fields::Fields,
    output::{describe, escaped, list, print_line},
    terminal::print_note,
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
    // Routers of earlier releases do not report the capacity.
    if let Ok(capacity) = response.object("capacity") {
        print_line(&format!("\n{}", capacity_text(&capacity)))?;
    }
    let nodes = response.list("nodes").unwrap_or_default();
    if !nodes.is_empty() {
        print_line(&format!("\nnodes:\n{}", list(&nodes, NODE_COLUMNS)))?;
    }
    let warnings =
        response.fields().get("warnings").and_then(|list| serde_json::from_str::<Vec<String>>(list.get()).ok());
    warnings.iter().flatten().for_each(|warning| print_note(&format!("warning: {warning}")));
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
            format!("capacity: {amount} (each item has {replicas} replicas, which all count against the limits)")
        }
        _ => format!("capacity: {amount}"),
    }
}

pub(super) async fn analytics(arguments: &AnalyticsArgs, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/cache/analytics").segment(&word(&arguments.topic));
    let path = path.query("limit", arguments.limit).query("backend", arguments.target.backend.as_deref());
    let response = client.call(Method::GET, &path).await?;
    if client.output == Output::Json {
        return print_line(response.text());
    }
    let mut fields = response.payload();
    fields.0.retain(|(name, _)| name != "merging");
    print_line(&describe(&fields))?;
    response.warn_if_incomplete();
    Ok(())
}

pub(super) async fn advise(client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &Path::new("/api/cache/analytics/advice")).await?;
    if client.output == Output::Json {
        return print_line(response.text());
    }
    for advice in response.list("advice")? {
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
