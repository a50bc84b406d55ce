//! The `apikeys` and `audit` commands.

use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use crate::{
    cli::{AccessCommand, AuditArgs, CreateKeyArgs, word},
    client::{ApiResponse, Client, Path, given},
    failure::Failure,
    figures::{for_people, is_for_people},
    output::{describe, escaped, list, table},
    terminal::print_note,
};

/// The columns of the API key table. `-o json` shows all fields.
const COLUMNS: &[&str] = &["id", "name", "scopes", "namespaces", "key_patterns", "expires_at", "last_used"];

/// The number of hexadecimal digits in the id of an API key.
const ID_DIGITS: usize = 16;

/// The fields of an audit log entry that the table shows.
#[derive(Deserialize)]
struct Entry {
    at: String,
    who: String,
    action: String,
    subject: String,
    refusal: Option<String>,
    changes: Vec<Change>,
}

#[derive(Deserialize)]
struct Change {
    field: String,
    before: Option<String>,
    after: Option<String>,
}

pub(super) async fn run(command: AccessCommand, client: &Client) -> Result<(), Failure> {
    let path = Path::new("/api/keys");
    match command {
        AccessCommand::Create(arguments) => {
            show_key(&client.call_with(Method::POST, &path, request(&arguments)).await?, client)
        }
        AccessCommand::List => {
            let response = client.call(Method::GET, &path).await?;
            client.show(&response, || Ok(list(&response.list("keys")?, COLUMNS)))
        }
        AccessCommand::Rotate { id, overlap } => {
            let path = path.segment(&id_of(id, client).await?).segment("rotate");
            show_key(&client.call_with(Method::POST, &path, json!({"overlap": overlap}).to_string()).await?, client)
        }
        AccessCommand::Revoke { id } => {
            let id = id_of(id, client).await?;
            let response = client.call(Method::DELETE, &path.segment(&id)).await?;
            let missing = || Failure::NotFound(format!("there is no API key {id}; `ringhold apikeys list` lists them"));
            client.show_or(&response, (!response.is_found()?).then(missing), || Ok(response.message()))
        }
    }
}

/// Returns the id of the API key with this id or name. Names need not be unique, and one that is not is refused.
async fn id_of(given: String, client: &Client) -> Result<String, Failure> {
    if given.len() == ID_DIGITS && given.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
        return Ok(given);
    }
    let response = client.call(Method::GET, &Path::new("/api/keys")).await?;
    let keys = response.list("keys")?;
    let named = keys.iter().filter(|key| key.text("name").is_some_and(|name| name == given));
    match &named.filter_map(|key| key.text("id")).collect::<Vec<_>>()[..] {
        [id] => Ok(id.clone()),
        // The text is not repeated, because it may be a secret that was given by mistake.
        [] => Err(Failure::NotFound("no API key has this id or name; `ringhold apikeys list` lists them".into())),
        ids => {
            Err(Failure::failed(format!("several API keys have this name; give one of their ids: {}", ids.join(", "))))
        }
    }
}

pub(super) async fn audit(arguments: &AuditArgs, client: &Client) -> Result<(), Failure> {
    let AuditArgs { limit, cursor } = arguments;
    let path = Path::new("/api/audit").query("limit", *limit).query("cursor", cursor.as_ref());
    let response = client.call(Method::GET, &path).await?;
    let row = |entry: &Entry| {
        let what = entry.refusal.as_ref().map_or_else(|| changes(&entry.changes), |why| format!("refused: {why}"));
        [&entry.at, &entry.who, &entry.action, &entry.subject, &what].map(|text| escaped(text)).to_vec()
    };
    client.show(&response, || {
        let entries: Vec<Entry> = serde_json::from_str(response.field("entries")?.get())
            .map_err(|error| Failure::failed(format!("the audit log cannot be read: {error}")))?;
        Ok(table(&["at", "who", "action", "subject", "changes"], entries.iter().map(row).collect()))
    })
}

/// Formats changes as, for example, `max_items 10000 > 7, default_ttl 3600 > 60`.
fn changes(changes: &[Change]) -> String {
    if is_for_people() {
        return changes.iter().filter_map(change_for_people).collect::<Vec<_>>().join(", ");
    }
    let change = |change: &Change| {
        let shown = |text: &Option<String>| match text.as_deref() {
            None | Some("") => "-".to_owned(),
            Some("0") if change.field.rsplit('.').next().is_some_and(|name| name.starts_with("max_")) => {
                "no limit".to_owned()
            }
            Some(text) => text.to_owned(),
        };
        format!("{} {} > {}", change.field, shown(&change.before), shown(&change.after))
    };
    changes.iter().map(change).collect::<Vec<_>>().join(", ")
}

/// Formats a change as `max_memory 100.0 MiB → 1.0 GiB`, or with one value if the field is new. Empty new fields are left out.
fn change_for_people(Change { field, before, after }: &Change) -> Option<String> {
    let shown =
        |text: &str| for_people(field, text).unwrap_or_else(|| if text.is_empty() { "none" } else { text }.to_owned());
    match (before.as_deref(), after.as_deref().unwrap_or_default()) {
        (None | Some("" | "never"), "") | (None, "never") => None,
        (None, after) => Some(format!("{field} {}", shown(after))),
        (Some(before), after) => Some(format!("{field} {} → {}", shown(before), shown(after))),
    }
}

/// Prints a new API key to standard output. The warning that its secret is shown only once goes to standard error.
fn show_key(response: &ApiResponse, client: &Client) -> Result<(), Failure> {
    client.show(response, || {
        print_note(&response.message());
        Ok(describe(&response.payload()))
    })
}

fn request(arguments: &CreateKeyArgs) -> String {
    given(json!({
        "name": arguments.name,
        "scopes": arguments.scopes.iter().map(word).collect::<Vec<_>>(),
        "namespaces": arguments.namespaces,
        "key_patterns": arguments.patterns,
        "expires_in": arguments.expires_in,
        "rate_limit_per_minute": arguments.rate_limit,
    }))
}
