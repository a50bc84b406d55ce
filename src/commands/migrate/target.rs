//! Stores batches in Ringhold through the import endpoint, or previews them.

use std::{collections::BTreeMap, time::Instant};

use reqwest::{Method, header::CONTENT_TYPE};
use ringhold_model::key::{DEFAULT_NAMESPACE, key_bytes};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::value::RawValue;

use super::{
    capacity::Limit,
    item::{Item, Problem},
    report::Report,
    scan::Batch,
};
use crate::{
    cli::{MigrateArgs, word},
    client::{ApiResponse, AttemptError, Client, NDJSON, Path, Retrying, reason},
    failure::Failure,
    fields::Fields,
};

/// The number of databases that the Redis port has.
const DATABASES: u32 = 16;
/// An import body without items. It consists only of the summary line that ends an export.
const NO_ITEMS: &[u8] = b"{\"total_items\":0,\"coverage\":{}}\n";

/// The response of an import.
#[derive(Deserialize)]
struct Outcome {
    successful_count: u64,
    skipped_count: u64,
    expired_count: u64,
    failed_count: u64,
    evicted_count: u64,
    refused_by: Option<String>,
    errors: Vec<Rejected>,
}

#[derive(Deserialize)]
struct Rejected {
    key: Option<String>,
    error: Box<RawValue>,
}

impl Rejected {
    /// Returns whether the item failed transiently, as in a failover, so that a retry may store it.
    fn is_transient(&self) -> bool {
        let code = Fields::of(&self.error).and_then(|error| error.text("code"));
        matches!(code.as_deref(), Some("unavailable" | "outcome_unknown" | "deadline_passed"))
    }
}

#[derive(Deserialize)]
struct Preview {
    outcome: Outcome,
    max_value_size: u64,
    limits: Vec<Limit>,
}

/// The Ringhold cluster that the keys are copied into.
pub(super) struct Target<'a> {
    api: Retrying,
    arguments: &'a MigrateArgs,
    /// The namespace of each database that has one.
    pub(super) namespaces: BTreeMap<u32, String>,
    pub(super) value_bytes_max: u64,
}

impl<'a> Target<'a> {
    /// Maps the source's databases to namespaces, and checks that the router accepts imports into them.
    pub(super) async fn prepare(
        client: &Client,
        arguments: &'a MigrateArgs,
        databases: &[u32],
        namespace: Option<&str>,
    ) -> Result<Self, Failure> {
        let namespaces = match (namespace, databases) {
            (None, _) => namespaces(client, databases).await?,
            (Some(namespace), [] | [_]) => databases.iter().map(|number| (*number, namespace.to_owned())).collect(),
            (Some(namespace), [first, ..]) => {
                return Err(Failure::usage(format!(
                    "the source has keys in {} databases, and only one can be copied into the namespace {namespace}; end the URL with \
                     its number, such as /{first}",
                    databases.len()
                )));
            }
        };
        let mut target = Self { api: Retrying::new(client.clone()), arguments, namespaces, value_bytes_max: 0 };
        for namespace in target.namespaces.values() {
            let (path, mut retries) = (Path::new("/api/cache/import/preview"), target.api.retries());
            let preview: Preview = loop {
                match target.post(namespace, &path, NO_ITEMS.to_vec()).await {
                    Ok(preview) => break preview,
                    Err(attempt_error) => {
                        retries.pause(attempt_error).await.map_err(|failure| failure.about(namespace))?
                    }
                }
            };
            target.value_bytes_max = preview.max_value_size;
        }
        Ok(target)
    }

    /// Stores or previews a batch. Fails if the cache is full, unless eviction is allowed.
    pub(super) async fn take(&self, batch: Batch, report: &mut Report) -> Result<(), Failure> {
        batch.problems.iter().for_each(|(key, problem)| report.add_problem(batch.database, key, problem));
        let Some(namespace) = self.namespaces.get(&batch.database) else { return Ok(()) };
        let (mut retries, mut stored_earlier) = (self.api.retries(), 0);
        let (outcome, expired) = loop {
            let (now, mut lines) = (Instant::now(), Vec::with_capacity(batch.items.iter().map(Item::bytes).sum()));
            let expired = batch.items.iter().filter(|item| !item.write(&mut lines, now)).count() as u64;
            if lines.is_empty() {
                report.expired += expired;
                return Ok(());
            }
            match self.import(namespace, lines, report).await {
                Ok(outcome) => {
                    let Some(item) = outcome.errors.iter().find(|item| item.is_transient()) else {
                        break (outcome, expired);
                    };
                    stored_earlier += outcome.successful_count;
                    retries.pause(AttemptError::Transient(Failure::failed(reason(&item.error)))).await?;
                }
                Err(attempt_error) => retries.pause(attempt_error).await?,
            }
        };
        // A retried batch skips the keys that an earlier attempt has stored, so count those as copied.
        report.copied += outcome.successful_count + outcome.skipped_count.min(stored_earlier);
        report.skipped += outcome.skipped_count.saturating_sub(stored_earlier);
        report.expired += outcome.expired_count + expired;
        report.evicted += outcome.evicted_count;
        let advice = "`--dry-run` says which limits to raise, and `--allow-eviction` copies anyway";
        if let Some(limit) = outcome.refused_by {
            return Err(Failure::failed(format!("stopped before evicting anything, because {limit}; {advice}")));
        }
        for item in &outcome.errors {
            let problem = Problem::Rejected(Some(reason(&item.error)));
            report.add_problem(batch.database, &key_bytes(item.key.as_deref().unwrap_or_default()), &problem);
        }
        report.add_rejected(outcome.failed_count.saturating_sub(outcome.errors.len() as u64));
        if outcome.evicted_count > 0 && !self.arguments.allow_eviction {
            return Err(Failure::failed(format!(
                "stopped, because the cache is full and has begun to evict; {advice}"
            )));
        }
        Ok(())
    }

    async fn import(&self, namespace: &str, lines: Vec<u8>, report: &mut Report) -> Result<Outcome, AttemptError> {
        let path = |path| Path::new(path).query("on_conflict", Some(word(&self.arguments.on_conflict)));
        if self.arguments.dry_run {
            let preview: Preview = self.post(namespace, &path("/api/cache/import/preview"), lines).await?;
            report.capacity.add(namespace, preview.limits);
            return Ok(preview.outcome);
        }
        let on_full = if self.arguments.allow_eviction { "evict" } else { "refuse" };
        self.post(namespace, &path("/api/cache/import").query("on_full", Some(on_full)), lines).await
    }

    async fn post<T: DeserializeOwned>(&self, namespace: &str, path: &Path, lines: Vec<u8>) -> Result<T, AttemptError> {
        let request = self.api.request(Method::POST, namespace, path).header(CONTENT_TYPE, NDJSON);
        parse(&self.api.attempt(request.body(lines)).await?).map_err(AttemptError::Permanent)
    }
}

/// Maps databases to namespaces as the Redis port does for this API key.
async fn namespaces(client: &Client, databases: &[u32]) -> Result<BTreeMap<u32, String>, Failure> {
    #[derive(Deserialize)]
    struct Grant {
        namespaces: Option<Vec<String>>,
    }
    let grant: Grant = parse(&client.call(Method::GET, &Path::new("/api/whoami")).await?)?;
    let namespace = |number: u32| match (&grant.namespaces, number) {
        (Some(own), _) => own.get(number as usize).cloned(),
        (None, 0) => Some(DEFAULT_NAMESPACE.to_owned()),
        (None, _) => (number < DATABASES).then(|| format!("db{number}")),
    };
    Ok(databases.iter().filter_map(|&number| Some((number, namespace(number)?))).collect())
}

fn parse<T: DeserializeOwned>(response: &ApiResponse) -> Result<T, Failure> {
    serde_json::from_str(response.text()).map_err(|error| {
        Failure::failed(format!("unexpected response ({error}); are the router and `ringhold` of the same version?"))
    })
}
