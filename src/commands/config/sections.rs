//! Reads and changes the fields that `/api/cache/config` lacks, such as `quota.max_items` and `cluster.min_in_sync`.
//!
//! A change becomes a document that names only those fields. So it is one revision, applied all or nothing, and it cannot
//! undo what someone else does to other fields at the same time.

use anyhow::Context;
use reqwest::Method;
use ringhold_model::{
    cluster::{Field, Section},
    key::DEFAULT_NAMESPACE,
};
use serde_json::{Value, json};

use super::Change;
use crate::{
    cli::RevisionArgs,
    client::{ApiResponse, Client, Path, Retrying},
    failure::Failure,
};

/// Sets the fields that have a value, and unsets the others.
pub(super) async fn change(
    values: &[(Field, Option<u64>)],
    backend: Option<&str>,
    client: &Client,
) -> Result<(), Failure> {
    let has_cache_field = values.iter().any(|(field, _)| field.section() == Section::Cache);
    if backend.is_some() && !has_cache_field {
        return Err(Failure::usage("these fields apply to all backends; leave out --backend"));
    }
    let place = match backend {
        Some(backend) => Place { backend: backend.to_owned(), covers_backends: false },
        None if has_cache_field => usual_place(client).await?,
        None => Place::default(),
    };
    let document = document(values, client.namespace().unwrap_or(DEFAULT_NAMESPACE), &place);
    let unasked = RevisionArgs { message: None, revision: None, yes: true };
    Change::of_fields(&document).apply(&unasked, &Retrying::new(client.clone())).await
}

/// Where the cache fields go in a document.
#[derive(Default)]
struct Place {
    backend: String,
    /// Whether the covering fields go to the namespace instead.
    covers_backends: bool,
}

/// Returns the place for a command that names no backend. During an upgrade, all fields are still the default backend's.
async fn usual_place(client: &Client) -> Result<Place, Failure> {
    let covers_backends = !exported(client).await?["namespaces"][DEFAULT_NAMESPACE][Field::MaxItems.name()].is_null();
    Ok(Place { backend: default_backend(client).await?, covers_backends })
}

async fn exported(client: &Client) -> Result<Value, Failure> {
    let export = client.call(Method::GET, &Path::new("/api/config").query("format", Some("json"))).await?;
    parsed(&text(&export, "document")?)
}

fn document(values: &[(Field, Option<u64>)], namespace: &str, place: &Place) -> Value {
    let mut document = json!({});
    for (field, value) in values {
        let section = match field.section() {
            Section::Cluster => &mut document["cluster"],
            Section::Namespace => &mut document["namespaces"][namespace],
            Section::Quota => &mut document["namespaces"][namespace]["quota"],
            Section::Cache if field.covers_backends() && place.covers_backends => {
                &mut document["namespaces"][namespace]
            }
            Section::Cache => &mut document["namespaces"][namespace]["backends"][&place.backend],
        };
        section[field.name()] = match *value {
            // The unit keeps the router from refusing a small size.
            Some(size) if field.is_size() => json!(format!("{size}B")),
            Some(value) => field.plain(value),
            None => Value::Null,
        };
    }
    document
}

/// Returns the fields of the cluster, of the namespace or of its quota, as an object with values in bytes and seconds.
pub(super) async fn read(section: Section, client: &Client) -> Result<Value, Failure> {
    if section == Section::Cluster {
        // The document lacks `moves_paused`, and only administrators may export it.
        let status = client.call(Method::GET, &Path::new("/api/cluster")).await?;
        let mut settings = parsed(status.field("settings")?.get())?;
        if let Some(settings) = settings.as_object_mut() {
            settings.insert(Field::DefaultBackend.name().into(), json!(default_backend(client).await?));
        }
        return Ok(settings);
    }
    let document = exported(client).await?;
    let namespace = &document["namespaces"][client.namespace().unwrap_or(DEFAULT_NAMESPACE)];
    let own = if section == Section::Quota { &namespace["quota"] } else { namespace };
    let entry = |field: Field| {
        let value = match &own[field.name()] {
            Value::Null => Ok(field.built_in()),
            Value::String(text) => field.read(text),
            other => other.as_u64().ok_or_else(|| format!("{} is not a number", field.name())),
        };
        Ok((field.name(), field.plain(value.map_err(Failure::failed)?)))
    };
    section.fields().map(entry).collect()
}

async fn default_backend(client: &Client) -> Result<String, Failure> {
    text(&client.call(Method::GET, &Path::new("/api/cache/config")).await?, "default_backend")
}

fn text(response: &ApiResponse, name: &str) -> Result<String, Failure> {
    Ok(serde_json::from_str(response.field(name)?.get()).with_context(|| format!("{name} is not text"))?)
}

fn parsed(text: &str) -> Result<Value, Failure> {
    Ok(serde_json::from_str(text).context("the router's response is not JSON")?)
}
