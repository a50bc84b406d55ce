//! `config history`, which lists the revisions of the configuration.

use anyhow::Context;
use reqwest::Method;
use serde::Deserialize;

use super::change::FieldChange;
use crate::{
    client::{Client, Path},
    failure::Failure,
    output::escaped,
};

/// The number of changes that the list shows for each revision.
const CHANGES_SHOWN: usize = 5;

#[derive(Deserialize)]
struct Page {
    next_before: Option<u64>,
    revisions: Vec<Revision>,
}

#[derive(Deserialize)]
struct Revision {
    revision: u64,
    at: String,
    who: String,
    action: String,
    message: String,
    restores: Option<u64>,
    changes: Vec<FieldChange>,
}

pub(super) async fn history(only: Option<u64>, limit: u32, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/config/history").query("limit", Some(if only.is_some() { 1 } else { limit }));
    let response = client.call(Method::GET, &path.query("before", only.map(|number| number.saturating_add(1)))).await?;
    let page: Page = serde_json::from_str(response.text()).context("the router's response is not a history")?;
    if let Some(number) = only.filter(|number| page.revisions.first().is_none_or(|found| found.revision != *number)) {
        return Err(Failure::NotFound(format!(
            "the history has no revision {number}; `ringhold config history` lists them"
        )));
    }
    client.show(&response, || {
        let shown = if only.is_some() { usize::MAX } else { CHANGES_SHOWN };
        let mut parts: Vec<_> = page.revisions.iter().map(|revision| revision.text(shown)).collect();
        if parts.is_empty() {
            parts.push("The configuration has no revisions yet.".to_owned());
        }
        let older = page.next_before.filter(|_| only.is_none());
        parts.extend(older.map(|_| "There are older revisions; raise --limit, or give the number of one.".to_owned()));
        Ok(parts.join("\n\n"))
    })
}

impl Revision {
    fn text(&self, changes_max: usize) -> String {
        let Self { revision, at, action, .. } = self;
        let restored = self.restores.map(|number| format!(" to {number}")).unwrap_or_default();
        let mut lines = vec![format!("revision {revision}  {at}  {action}{restored}  by {}", escaped(&self.who))];
        lines.extend((!self.message.is_empty()).then(|| format!("  \"{}\"", escaped(&self.message))));
        lines.extend(self.changes.iter().take(changes_max).map(|change| format!("  {change}")));
        let hidden = self.changes.len().saturating_sub(changes_max);
        lines.extend((hidden > 0).then(|| format!("  and {hidden} more; see `ringhold config history {revision}`")));
        lines.join("\n")
    }
}
