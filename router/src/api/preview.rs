//! What a removal of many items would remove.
//!
//! These are calls of their own, no parameters of the removals: a router that does not know such a parameter would remove.

use std::{collections::BTreeSet, sync::Arc};

use http::Method;
use ringhold_model::{NamespaceId, config::Backend};
use ringhold_rpc::Deadline;
use serde::Serialize;
use serde_json::json;
use utoipa::ToSchema;

use super::{
    call::{Ask, Call, Covered, Draft, Nothing},
    clear::{Outdated, Wanted, named_something},
    core::{Core, shown},
};
use crate::{
    cache::{self, Filter, Need, Reach, Scope, Tagged},
    docs::example::{COVERAGE, KEY},
    rest::{ApiError, CallKind},
};

/// Keys that are shown.
const KEYS_MAX: usize = 20;

pub(super) fn calls() -> [Call; 2] {
    let need = Need::Granted(Scope::Read, Reach::Namespace);
    let example = || Covered(Preview { count: 42, keys: vec![KEY.into()] }, COVERAGE);
    [
        Draft::new(Method::POST, "/api/cache/clear/preview", need, clear)
            .about("previewClear", "keys", "What clear would remove", "Removes nothing.")
            .in_namespace()
            .of_pattern("As for clear.")
            .of_backend()
            .answers("What matches now.", example(), &[422, 500, 503, 504]),
        Draft::new(Method::POST, "/api/cache/invalidate/preview", need, invalidate)
            .about("previewInvalidate", "keys", "What invalidate would remove", "Removes nothing.")
            .in_namespace()
            .takes(json!({"tags": ["user", "profile"], "pattern": "temp:*"}))
            .at_least_one("Tags, a pattern or both.", &["backend"])
            .answers("What matches now.", example(), &[400, 408, 413, 415, 422, 500, 503, 504]),
    ]
}

#[derive(Serialize, ToSchema)]
#[schema(as = PreviewResponse)]
struct Preview {
    /// Items that would go, if nobody writes meanwhile.
    count: u64,
    /// The first of their keys.
    #[schema(max_items = 20)]
    keys: Vec<String>,
}

async fn clear(core: Arc<Core>, ask: Ask<Nothing, Wanted>) -> Result<Covered<Preview>, ApiError> {
    let backend = core.backend(ask.query.backend, ask.deadline, CallKind::Read).await?;
    let namespace = core.namespace(&ask.head.headers, ask.deadline, CallKind::Read).await?;
    let mut found = Found::new(&core);
    if let Some(namespace) = namespace {
        let filter = Filter { namespace, backend, pattern: ask.query.pattern.as_deref() };
        found.add(&core, filter, &[], ask.deadline).await?;
    }
    Ok(found.told())
}

async fn invalidate(core: Arc<Core>, ask: Ask<Outdated>) -> Result<Covered<Preview>, ApiError> {
    named_something(&ask)?;
    let (deadline, Outdated { tags, pattern, backend: named }) = (ask.deadline, ask.body);
    let tags = tags.unwrap_or_default();
    let tags: Vec<&str> = tags.iter().map(String::as_str).collect();
    let mut found = Found::new(&core);
    if let Some(namespace) = core.namespace(&ask.head.headers, deadline, CallKind::Read).await? {
        let backends = match named {
            Some(backend) => BTreeSet::from([backend]),
            None => in_use(&core, namespace, deadline).await,
        };
        for backend in backends {
            let filter = Filter { namespace, backend, pattern: pattern.as_deref() };
            found.add(&core, filter, &tags, deadline).await?;
        }
    }
    Ok(found.told())
}

/// Backends that hold something of a namespace: nodes refuse to look into others that they do not have.
async fn in_use(core: &Core, namespace: NamespaceId, deadline: Deadline) -> BTreeSet<Backend> {
    let nodes = core.cache.node_stats(Some(namespace), deadline).await;
    let spaces = nodes.iter().filter_map(|(_, stats)| stats.as_ref()).flat_map(|stats| &stats.spaces);
    let used = spaces.filter(|space| space.namespace == namespace && space.items > 0).map(|space| space.backend);
    used.chain([Backend::Memory]).collect()
}

/// What was found so far.
struct Found {
    preview: Preview,
    coverage: cache::Coverage,
}

impl Found {
    fn new(core: &Core) -> Self {
        Self { preview: Preview { count: 0, keys: Vec::new() }, coverage: core.whole() }
    }

    /// Adds what matches the filter's pattern or carries one of `tags`; without either, all there is.
    async fn add(
        &mut self,
        core: &Core,
        filter: Filter<'_>,
        tags: &[&str],
        deadline: Deadline,
    ) -> Result<(), ApiError> {
        let found = core.cache.first_keys(filter, Tagged { tags, is_union: true }, KEYS_MAX, deadline).await;
        let found = core.told(found, CallKind::Read)?;
        self.preview.count += found.total;
        self.preview.keys.extend(found.keys);
        self.coverage.join(&found.coverage);
        Ok(())
    }

    fn told(mut self) -> Covered<Preview> {
        self.preview.keys.sort_unstable();
        self.preview.keys.dedup();
        self.preview.keys.truncate(KEYS_MAX);
        Covered(self.preview, shown(&self.coverage))
    }
}
