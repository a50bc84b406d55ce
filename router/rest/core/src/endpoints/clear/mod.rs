//! The endpoints that delete items by pattern, by tag or all at once. They return 200 only if every range has confirmed
//! the deletion.

pub(super) mod preview;

use std::{collections::HashSet, sync::Arc};

use http::Method;
use ringhold_model::NamespaceId;
use ringhold_model::{config::Backend, key::TAGS_MAX};
use ringhold_router_core::cache::FailedRemoval;
use ringhold_router_core::cache::{Afterwards, Filter, Permission, Reach, Removal, Removed, Scope};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use utoipa::{
    ToSchema,
    openapi::schema::{ArrayBuilder, ObjectBuilder, Type},
};

use crate::{
    context::{
        origin::caller,
        state::{ApiState, require_complete},
    },
    definition::{Covered, Endpoint, EndpointBuilder, Input, Nothing, word},
    endpoints::progress::with_progress,
    error::{ApiError, CallKind},
    openapi::{example::COVERAGE, schema},
};

pub(super) fn definitions() -> [Endpoint; 2] {
    let permission = Permission::Granted(Scope::Write, Reach::Namespace);
    let done = "The items were removed from every range.";
    let cleared = Cleared { message: message("Cleared", 42), deleted_count: 42, pattern: Some("user:*".into()) };
    let tags = vec!["user".into(), "profile".into()];
    let pattern = Some("temp:*".into());
    let invalidated = Invalidated { message: message("Invalidated", 7), deleted_count: 7, tags, pattern };
    [
        EndpointBuilder::new(Method::POST, "/api/cache/clear", permission, with_progress(clear))
            .about(
                "clear",
                "keys",
                "Delete items",
                "Deletes the items that match `pattern`. Without a pattern, it deletes all items of the namespace. A \
                 removal by pattern goes on if the client disconnects or loses its credential. After a failover, \
                 `deleted_count` may be too low.",
            )
            .in_namespace()
            .pattern_param("Include only the keys that match this glob.")
            .backend_filter_param()
            .responds_as(done, Covered(cleared, COVERAGE), &[422, 500, 5030, 504]),
        EndpointBuilder::new(Method::POST, "/api/cache/invalidate", permission, with_progress(invalidate))
            .about(
                "invalidate",
                "keys",
                "Delete items by tag or pattern",
                "Deletes the items that match the pattern or have any of the tags. The removal goes on if the client \
                 disconnects or loses its credential. After a failover, `deleted_count` may be too low.",
            )
            .in_namespace()
            .required_body(json!({"tags": ["user", "profile"], "pattern": "temp:*"}))
            .at_least_one("At least one of `tags` and `pattern` must be given.", &["backend"])
            .responds_as(done, Covered(invalidated, COVERAGE), &[400, 408, 413, 415, 422, 500, 5030, 504]),
    ]
}

#[derive(Deserialize)]
pub(super) struct ClearParams {
    pub(super) pattern: Option<String>,
    #[serde(default, deserialize_with = "word")]
    pub(super) backend: Option<Backend>,
}

/// Selects the items to delete: those that match the pattern or have any of the tags.
#[derive(Deserialize, ToSchema)]
#[schema(as = InvalidateRequest)]
pub(super) struct Invalidation {
    #[serde(default, deserialize_with = "distinct")]
    #[schema(schema_with = tags)]
    pub(super) tags: Option<Vec<String>>,
    #[schema(schema_with = pattern)]
    pub(super) pattern: Option<String>,
    #[serde(default, deserialize_with = "word")]
    #[schema(schema_with = backend)]
    pub(super) backend: Option<Backend>,
}

/// Deserialises a list of tags without its duplicates.
fn distinct<'d, D: Deserializer<'d>>(deserializer: D) -> Result<Option<Vec<String>>, D::Error> {
    let (tags, mut seen) = (Option::<Vec<String>>::deserialize(deserializer)?, HashSet::new());
    Ok(tags.map(|tags| tags.into_iter().filter(|tag| seen.insert(tag.clone())).collect()))
}

fn tags() -> ArrayBuilder {
    let tags = schema::list("Items that have any of these tags are deleted.", schema::tag())
        .schema_type(schema::or_null(Type::Array));
    tags.max_items(Some(TAGS_MAX))
}

fn pattern() -> ObjectBuilder {
    schema::pattern().schema_type(schema::or_null(Type::String))
}

fn backend() -> ObjectBuilder {
    schema::backend_choice().description(Some(
        "The backend to delete from. If null or omitted, items are deleted from every backend of the namespace.",
    ))
}

#[derive(Serialize, ToSchema)]
#[schema(as = ClearResponse)]
struct Cleared {
    /// A human-readable message; its wording may change.
    message: String,
    /// The number of items that were deleted. Without a pattern it may be an estimate, and `message` then says "about".
    deleted_count: u64,
    /// The `pattern` of the request. Null if it had none.
    #[schema(required)]
    pattern: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = InvalidateResponse)]
struct Invalidated {
    /// A human-readable message; its wording may change.
    message: String,
    /// The number of items that were deleted.
    deleted_count: u64,
    /// The `tags` of the request, each once.
    tags: Vec<String>,
    /// The `pattern` of the request. Null if it had none.
    #[schema(required)]
    pattern: Option<String>,
}

fn message(verb: &str, count: u64) -> String {
    format!("{verb} {count} item{}", if count == 1 { "" } else { "s" })
}

async fn clear(api: Arc<ApiState>, input: Input<Nothing, ClearParams>) -> Result<Covered<Cleared>, ApiError> {
    let (deadline, ClearParams { pattern, backend: named }) = (input.deadline, input.query);
    if let Some(named) = named {
        api.check_configured(named, &["query", "backend"], deadline).await?;
    }
    let namespace = api.namespace(&input.head.headers, deadline, CallKind::Write).await?;
    let (cache, caller, timeout) = (&api.cache, caller(&input.head.extensions), api.options().request_timeout);
    let removed = match (namespace, named, pattern.as_deref()) {
        (None, ..) => Ok(cache.nothing_removed()),
        (Some(namespace), None, None) => cache.clear_everywhere(namespace, caller, timeout).await,
        (Some(namespace), None, Some(pattern)) => cache.remove_everywhere(namespace, pattern, timeout).await,
        (Some(namespace), Some(backend), None) => {
            let filter = Filter { namespace, backend, pattern: None };
            cache.clear(filter, caller, Afterwards::Speak, deadline).await.map_err(Into::into)
        }
        (Some(namespace), Some(backend), pattern) => {
            cache.remove_queued(Removal::new(namespace, &[backend], pattern, &[]), timeout).await
        }
    };
    if let Some(namespace) = namespace.filter(|_| pattern.is_some()) {
        note(&api, namespace, &removed);
    }
    let removed = removed.map_err(|failed| api.deletion_error(&failed.failure, failed.count))?;
    let coverage = require_complete(&removed)?;
    let verb = if removed.is_estimate { "Cleared about" } else { "Cleared" };
    let (message, deleted_count) = (message(verb, removed.count), removed.count);
    Ok(Covered(Cleared { message, deleted_count, pattern }, coverage))
}

async fn invalidate(api: Arc<ApiState>, input: Input<Invalidation>) -> Result<Covered<Invalidated>, ApiError> {
    check_not_empty(&input)?;
    let (deadline, Invalidation { tags, pattern, backend: named }) = (input.deadline, input.body);
    let tags = tags.unwrap_or_default();
    if let Some(backend) = named {
        api.check_configured(backend, &["body", "backend"], deadline).await?;
    }
    let namespace = api.namespace(&input.head.headers, deadline, CallKind::Write).await?;
    let backends: &[Backend] = if named.is_some() { named.as_slice() } else { Backend::ALL };
    let all = match namespace {
        Some(namespace) => {
            let removal = Removal::new(namespace, backends, pattern.as_deref(), &tags);
            let removed = api.cache.remove_queued(removal, api.options().request_timeout).await;
            note(&api, namespace, &removed);
            removed.map_err(|failed| api.deletion_error(&failed.failure, failed.count))?
        }
        None => api.cache.nothing_removed(),
    };
    let coverage = require_complete(&all)?;
    let (message, deleted_count) = match all.count {
        0 => ("No item has such a tag or matches the pattern".into(), 0),
        count => (message("Invalidated", count), count),
    };
    Ok(Covered(Invalidated { message, deleted_count, tags, pattern }, coverage))
}

/// Records the outcome of a removal by tag or pattern, for `why`.
fn note(api: &ApiState, namespace: NamespaceId, outcome: &Result<Removed, FailedRemoval>) {
    match outcome {
        Ok(removed) => api.shared.usage.note_invalidation(namespace, removed.count, removed.is_done),
        Err(failed) => api.shared.usage.note_invalidation(namespace, failed.count, false),
    }
}

/// Rejects an invalidation that has neither tags nor a pattern.
pub(super) fn check_not_empty(input: &Input<Invalidation>) -> Result<(), ApiError> {
    let is_empty = input.body.tags.as_ref().is_none_or(Vec::is_empty) && input.body.pattern.is_none();
    if is_empty { Err(input.invalid_body("Give `tags`, `pattern` or both")) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(at: usize, query: &str, body: &str) -> usize {
        match definitions()[at].validate(Some(query), body.as_bytes()) {
            Ok(()) => 0,
            Err(ApiError::Invalid(faults)) => faults.len(),
            Err(other) => panic!("{other:?}"),
        }
    }

    #[test]
    fn deletions_reject_unknown_parameters_and_fields() {
        for query in ["patern=a*", "prefix=a", "tags=a", "namespace=b", "x", "%70attern%20=a", "%ff=1"] {
            assert_eq!(faults(0, query, "{}"), 1, "{query}");
        }
        assert_eq!(faults(0, &"x=1&".repeat(9_000), "{}"), 20, "of many the first are told");
        assert_eq!(faults(0, "&=&=1&pattern=a*", "{}"), 0, "nothing is named");
        for bad in [
            r#"{"tags": "a"}"#,
            r#"{"tags": [1]}"#,
            r#"{"tags": [""]}"#,
            r#"{"pattern": ""}"#,
            r#"{"pattern": 1}"#,
            r#"{"pattern": "*", "pattern": "*"}"#,
            r#"{"pattern": "*", "backend": "floppy"}"#,
            r#"{"pattern": "*", "more": 1}"#,
            r#"["a"]"#,
        ] {
            assert_eq!(faults(1, "", bad), 1, "{bad}");
        }
        assert_eq!(faults(1, "", r#"{"tags": ["a", "b"], "pattern": "t:*", "backend": null}"#), 0);
    }
}
