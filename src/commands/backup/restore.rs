//! A restore, in two phases: [`Restore::prepare`] checks everything and changes nothing, and [`Restore::run`] makes the changes.

use std::{collections::BTreeSet, path::Path as FilePath};

use reqwest::Method;
use ringhold_model::config::Backend;
use serde::Serialize;

use super::{
    contents::{self, Contents},
    data_key,
    evictions::Evictions,
    file::{Header, Omission, Reader, SpaceSize},
    load::{Counts, load},
    plan::{Plan, plan},
    source,
    step::{Step, id_text, scope_words},
    target::{self, Importance, Target},
};
use crate::{
    cli::Conflict,
    client::{Path, Retrying},
    failure::Failure,
    migrations,
};

const CHOOSE: &str = "give --on-conflict skip to keep existing items, or --on-conflict replace to overwrite them";

/// The options of a restore.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// How to handle existing keys. With `None`, the restore fails if the cluster holds any items.
    pub(crate) on_conflict: Option<Conflict>,
    pub(crate) allows_eviction: bool,
    /// Whether to skip the items of a backend that is not configured or does not respond, instead of failing the
    /// restore.
    pub(crate) skips_missing_backends: bool,
    pub(crate) skips_api_keys: bool,
    /// Whether the cluster that wrote the backup keeps its present cache configuration.
    pub(crate) keeps_own_configuration: bool,
}

/// A restore that has passed all checks.
pub(crate) struct Restore<'a> {
    api: &'a Retrying,
    reader: Reader,
    pub(super) header: Header,
    contents: Contents,
    target: Target,
    plan: Plan,
    conflict: Conflict,
    /// Whether the backup has items on a backend that is missing or does not respond.
    pub(crate) leaves_out_items: bool,
}

/// An API key that a restore brings back.
#[derive(Debug, Serialize)]
pub(super) struct RestoredKey {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) scopes: Vec<&'static str>,
}

impl<'a> Restore<'a> {
    /// Verifies the whole file, and checks that the cluster has the backends and the capacity for it.
    pub(crate) async fn prepare(api: &'a Retrying, path: &FilePath, rules: Rules) -> Result<Self, Failure> {
        let (mut reader, header) = Reader::open(path)?;
        if let Some(wrapped) = &header.encryption {
            reader.key = Some(data_key::unwrap(api, wrapped).await?);
        }
        let mut contents = contents::verify(&mut reader, &header).await?;

        let needed: BTreeSet<Backend> = contents.spaces.keys().map(|space| space.backend).collect();
        let importance = |backend| match (needed.contains(&backend), rules.skips_missing_backends) {
            (true, true) => Importance::Wanted,
            (false, _) if rules.on_conflict.is_some() => Importance::Unused,
            _ => Importance::Required,
        };
        let target = target::inspect(api, &needed, importance).await?;
        if target.state.has_covering_fields() {
            migrations::restore_covering_values(&mut contents.state)?;
        }
        let is_usable = |backend: &Backend| target.backends.contains(backend) && !target.down.contains(backend);
        let missing = needed.iter().filter(|backend| !is_usable(backend)).map(|backend| {
            let reason = if target.down.contains(backend) { "does not respond" } else { "the nodes lack" };
            format!("the backup has items on backend {backend}, which {reason}")
        });
        let missing: Vec<_> = missing.collect();
        if !missing.is_empty() && !rules.skips_missing_backends {
            let missing = missing.join("; ");
            return Err(Failure::failed(format!("{missing}. Configure or start it, or give --skip-missing-backends")));
        }
        contents.spaces.retain(|space, _| is_usable(&space.backend));
        if rules.on_conflict.is_none() {
            check_empty(api, &target.held, &contents).await?;
        }
        let mut plan = plan(&contents, &target, rules)?;
        plan.warnings.extend(contents.omissions.iter().map(ToString::to_string));
        let leaves_out_items = !missing.is_empty();
        plan.warnings.extend(missing.into_iter().map(|missing| format!("{missing}; they are left out")));
        for (space, demand) in contents.spaces.iter().filter(|(_, demand)| demand.largest_value > target.max_value_size)
        {
            plan.warnings.push(format!(
                "{space} has values of up to {} bytes, and those above CACHE_MAX_VALUE_SIZE={} are rejected",
                demand.largest_value, target.max_value_size
            ));
        }
        // Without a conflict rule the cluster was empty at the start. Any key found later was written during the
        // restore and is newer than the backup, so skip it.
        let conflict = rules.on_conflict.unwrap_or(Conflict::Skip);
        Ok(Self { api, reader, header, contents, target, plan, conflict, leaves_out_items })
    }

    /// Fails if the backup is encrypted and the nodes cannot decrypt it. A damaged file is left for [`Restore::prepare`] to report.
    pub(crate) async fn check_encryption_key(api: &Retrying, path: &FilePath) -> Result<(), Failure> {
        let Ok((_, Header { encryption: Some(wrapped), .. })) = Reader::open(path) else { return Ok(()) };
        data_key::unwrap(api, &wrapped).await.map(drop)
    }

    /// Restores the configuration and the items.
    pub(crate) async fn run(&mut self) -> Result<Counts, Failure> {
        let evictions = Evictions::start(self.api, &self.contents, &self.target.held).await?;
        let loaded = async {
            apply_steps(self.api, &self.plan.before).await?;
            load(self.api, &mut self.reader, &self.header, &self.contents, self.conflict).await
        };
        let loaded = loaded.await;
        // Run the final steps even after a failure, so that no namespace is left without its quota.
        let finished = apply_steps(self.api, &self.plan.after).await;
        let mut counts = loaded?;
        finished?;
        counts.evicted_count = evictions.count(self.api).await?;
        source::check_no_loss(&self.target.state, &source::state(self.api).await?)?;
        Ok(counts)
    }

    /// Runs the final configuration steps, which set the quotas, after [`Restore::run`] was cancelled.
    pub(crate) async fn abandon(&self) -> Result<(), Failure> {
        apply_steps(self.api, &self.plan.after).await
    }

    /// Returns warnings about the ways in which the restored cluster will differ from the backup.
    pub(crate) fn warnings(&self) -> &[String] {
        &self.plan.warnings
    }

    /// Returns whether all values are within the router's size limit.
    pub(super) fn takes_all_values(&self) -> bool {
        self.contents.spaces.values().all(|demand| demand.largest_value <= self.target.max_value_size)
    }

    /// Returns the items that could not be read when the backup was taken.
    pub(super) fn omissions(&self) -> &[Omission] {
        &self.contents.omissions
    }

    pub(super) fn items(&self) -> u64 {
        self.contents.spaces.values().map(|demand| demand.items).sum()
    }

    pub(super) fn namespaces(&self) -> usize {
        self.contents.state.namespaces.len()
    }

    pub(super) fn api_keys(&self) -> Vec<RestoredKey> {
        let restored = |step: &Step| match step {
            Step::ApiKey { id, key, .. } => {
                Some(RestoredKey { id: id_text(*id), name: key.name.clone(), scopes: scope_words(key) })
            }
            _ => None,
        };
        self.plan.before.iter().filter_map(restored).collect()
    }
}

async fn apply_steps(api: &Retrying, steps: &[Step]) -> Result<(), Failure> {
    for step in steps {
        step.apply(api).await?;
    }
    Ok(())
}

/// Fails if the cluster holds items, or if a backend holds another cluster's items.
async fn check_empty(api: &Retrying, held: &[SpaceSize], contents: &Contents) -> Result<(), Failure> {
    if let Some(first) = held.first() {
        let items = super::counted(held.iter().map(|size| size.items).sum(), "item");
        return Err(Failure::failed(format!("the cluster holds {items}, for example in {}; {CHOOSE}", first.space)));
    }
    let namespaces: BTreeSet<&str> = contents.spaces.keys().map(|space| &*space.namespace).collect();
    for namespace in namespaces.into_iter().filter(|namespace| !contents.writes_no_shared_rows(namespace)) {
        let response = api.call(Method::GET, namespace, &Path::new("/api/cluster/backup/foreign-rows"), None).await;
        let response =
            response.map_err(|failure| failure.about("the backends cannot be checked; --on-conflict skips that"))?;
        let backends: Vec<String> =
            serde_json::from_str(response.field("backends")?.get()).map_err(anyhow::Error::new)?;
        if let Some(backend) = backends.first() {
            return Err(Failure::failed(format!(
                "backend {backend} holds items that another cluster wrote in namespace {namespace}, and a restore overwrites them. \
                 If that cluster is gone, give --on-conflict replace; otherwise give this one a database of its own"
            )));
        }
    }
    Ok(())
}
