//! The `write-behind` command, which shows pending writes and handles dead letters.

use reqwest::Method;

use crate::{
    cli::BehindCommand,
    client::{Client, Path},
    failure::Failure,
    output::list,
};

const QUEUES: &[&str] = &["backend", "waiting_items", "oldest_seconds", "written_items", "retries", "dead_letters"];
const LETTERS: &[&str] = &["backend", "key", "size", "attempts", "since", "is_given_up", "reason"];

pub(super) async fn run(command: BehindCommand, client: &Client) -> Result<(), Failure> {
    let letters = Path::new("/api/cache/write-behind/dead-letters");
    match command {
        BehindCommand::Status => show(&Path::new("/api/cache/write-behind"), ("backends", QUEUES), client).await,
        BehindCommand::Letters { limit } => {
            show(&letters.query("limit", limit), ("dead_letters", LETTERS), client).await
        }
        BehindCommand::Replay { key } => {
            change((Method::POST, letters), key.as_deref(), "replayed_count", client).await
        }
        BehindCommand::Drop { key, .. } => {
            change((Method::DELETE, letters), key.as_deref(), "deleted_count", client).await
        }
    }
}

async fn show(path: &Path, (rows, columns): (&str, &[&str]), client: &Client) -> Result<(), Failure> {
    let response = client.call(Method::GET, path).await?;
    response.warn_if_incomplete();
    client.show(&response, || {
        let rows = response.list(rows)?;
        Ok(if rows.is_empty() { "there is nothing".to_owned() } else { list(&rows, columns) })
    })
}

/// Replays or drops all dead letters, or only that of `key`. Returns [`Failure::NotFound`] if `key` has none.
async fn change(
    (method, letters): (Method, Path),
    key: Option<&str>,
    count: &str,
    client: &Client,
) -> Result<(), Failure> {
    let response = client.call(method, &letters.query("key", key)).await?;
    let count = response.fields().number(count).unwrap_or_default();
    let missing = key.filter(|_| count == 0).map(|key| {
        Failure::NotFound(format!(
            "{key:?} is not among the rejected items; `ringhold write-behind letters` lists them"
        ))
    });
    client.show_or(&response, missing, || Ok(count.to_string()))
}
