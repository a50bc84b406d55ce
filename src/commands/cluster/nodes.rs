//! The `cluster nodes`, `drain`, `remove`, `weight` and `safe-to-stop` commands.

use reqwest::Method;
use serde_json::Value;

use super::{
    plan,
    responses::{self, Safety},
    status,
};
use crate::{
    cli::Output,
    client::{Client, Path},
    failure::Failure,
    output::{escaped, list, print_line},
};

/// The columns of the node table. `-o json` shows all fields.
const COLUMNS: &[&str] = &[
    "id",
    "state",
    "has_lease",
    "is_leader",
    "is_voter",
    "zone",
    "weight",
    "primary_ranges",
    "ranges",
    "addresses.rpc",
    "addresses.health",
];

pub(super) async fn nodes(client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &status::path()).await?;
    match client.output {
        Output::Json => print_line(response.field("nodes")?.get()),
        Output::Table => print_line(&list(&response.list("nodes")?, COLUMNS)),
    }
}

/// Sends a change for one node, and shows the resulting data moves. `suffix` is appended to the URL path.
pub(super) async fn change(
    method: Method,
    node: u64,
    suffix: &str,
    body: Value,
    client: &Client,
) -> Result<(), Failure> {
    let path = Path::new(&format!("/api/cluster/nodes/{node}{suffix}"));
    plan::show(&client.call_with(method, &path, body.to_string()).await?, client)
}

/// Reports whether a node is safe to stop. If it is not, the exit code is 1, so that scripts can test it.
pub(super) async fn safe_to_stop(node: u64, client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, &Path::new(&format!("/api/cluster/nodes/{node}/safe-to-stop"))).await?;
    response.warn_if_incomplete();
    let safety: Safety = responses::read(&response)?;
    let no = || {
        let reasons: Vec<_> = safety.reasons.iter().map(|reason| format!("\n  {}", escaped(reason))).collect();
        Failure::Negative(format!("node {node} should not be stopped now:{}", reasons.concat()))
    };
    client.show_or(&response, (!safety.safe).then(no), || Ok(safe_text(node, &safety)))
}

fn safe_text(node: u64, safety: &Safety) -> String {
    let mut text = format!("node {node} may be stopped now");
    if safety.primary_ranges > 0 {
        text += &format!("; it first hands over the {} ranges whose primary it is", safety.primary_ranges);
    }
    if let Some(writes @ 1..) = safety.single_copy_writes {
        text += &format!("; it has acknowledged {writes} writes as the only replica since it started");
    }
    text
}
