//! The `encryption-keys` command, which scans all items page by page and counts those that need each encryption key.

use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::backup::{Space, check_coverage, counted, spaces};
use crate::{
    cli::{EncryptionKeysArgs, Output},
    client::{Client, Path, Retrying},
    failure::Failure,
    output::{print_line, table},
};

/// The response for one page of items.
#[derive(Deserialize)]
struct Page {
    scanned_items: u64,
    encryption_keys: Vec<KeyUse>,
    old_items: Vec<String>,
    next_cursor: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct KeyUse {
    id: Option<String>,
    fingerprint: String,
    state: String,
    items: u64,
}

/// The sums of all pages.
#[derive(Default, Serialize)]
struct Report {
    total_items: u64,
    /// The number of items that need an old or a missing key.
    old_count: u64,
    encryption_keys: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    space: Space,
    #[serde(flatten)]
    key: KeyUse,
}

pub(super) async fn count(arguments: &EncryptionKeysArgs, client: &Client) -> Result<(), Failure> {
    let (api, mut report) = (Retrying::new(client.clone()), Report::default());
    for space in spaces(&api).await? {
        let mut next_cursor = Some(String::new());
        while let Some(cursor) = next_cursor {
            let mut page = page(&api, &space, &cursor).await.map_err(|failure| failure.about(&space))?;
            if arguments.list {
                page.old_items.iter().try_for_each(|key| print_item(&space, key, client.output))?;
            }
            next_cursor = page.next_cursor.take();
            report.add(&space, page);
        }
    }
    match client.output {
        _ if arguments.list => Ok(()),
        Output::Json => print_line(&json!(report).to_string()),
        Output::Table => report.print(),
    }
}

/// Fetches a page to which every range has contributed, because a count that is too low invites removing a needed key.
async fn page(api: &Retrying, space: &Space, cursor: &str) -> Result<Page, Failure> {
    let path =
        Path::new("/api/cache/encryption-keys").query("backend", Some(space.backend)).query("cursor", Some(cursor));
    let mut retries = api.retries();
    loop {
        let response = api.attempt(api.request(Method::GET, &space.namespace, &path)).await;
        match response.and_then(|response| {
            check_coverage(&response.fields())?;
            Ok(response)
        }) {
            Ok(response) => return Ok(serde_json::from_str(response.text()).map_err(anyhow::Error::new)?),
            Err(attempt_error) => retries.pause(attempt_error).await?,
        }
    }
}

fn print_item(Space { namespace, backend }: &Space, key: &str, output: Output) -> Result<(), Failure> {
    print_line(&match output {
        Output::Json => json!({"namespace": namespace, "backend": backend.as_str(), "key": key}).to_string(),
        Output::Table => format!("{namespace} {backend} {key}"),
    })
}

impl Report {
    fn add(&mut self, space: &Space, page: Page) {
        self.total_items += page.scanned_items;
        self.old_count += page.old_items.len() as u64;
        for key in page.encryption_keys {
            let mut rows = self.encryption_keys.iter_mut().rev().take_while(|row| row.space == *space);
            match rows.find(|row| row.key.fingerprint == key.fingerprint) {
                Some(row) => row.key.items += key.items,
                None => self.encryption_keys.push(Row { space: space.clone(), key }),
            }
        }
    }

    fn print(self) -> Result<(), Failure> {
        let cells = |Row { space, key }| {
            let name = key.id.unwrap_or(key.fingerprint);
            vec![space.namespace, space.backend.to_string(), name, key.state, key.items.to_string()]
        };
        let rows: Vec<_> = self.encryption_keys.into_iter().map(cells).collect();
        if !rows.is_empty() {
            print_line(&format!("{}\n", table(&["namespace", "backend", "encryption key", "state", "items"], rows)))?;
        }
        let items = counted(self.total_items, "item");
        print_line(&format!("An old or a missing encryption key is needed by {} of {items}.", self.old_count))
    }
}
