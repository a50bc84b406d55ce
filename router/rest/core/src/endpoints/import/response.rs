//! The response of `import`, which `warm` from a backend also uses.

use ringhold_model::omitted::Omitted;
use ringhold_router_core::cache::{Evicted, Limit, LimitScope, Outcome};
use serde::{Serialize, Serializer, ser::Error};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::{ignored::IgnoredFields, preview::name_of};
use crate::{
    context::state::ApiState,
    endpoints::{batch::response::eviction_remark, export::schemas::omitted},
    error::{ApiError, CallKind},
    openapi::schema,
};

/// The maximum number of failed items that a response lists. The rest are only counted.
const ERRORS_MAX: usize = 100;

/// The numbers of items that were stored, were skipped or failed so far.
#[derive(Clone, Copy, Debug, Default, Serialize, ToSchema)]
pub(crate) struct Counts {
    /// The number of items that were stored.
    #[serde(rename = "successful_count")]
    pub(crate) stored: u64,
    /// The number of items that were skipped because their key already existed.
    #[serde(rename = "skipped_count")]
    pub(crate) skipped: u64,
    #[serde(rename = "failed_count")]
    pub(crate) failed: u64,
}

/// The outcome of an import.
#[derive(Debug, Default, Serialize, ToSchema)]
#[schema(as = ImportResponse)]
pub(crate) struct Imported {
    /// A human-readable message; its wording may change.
    message: String,
    total_items: u64,
    #[serde(flatten)]
    #[schema(inline)]
    pub(crate) counts: Counts,
    /// The number of items that were not stored because they have expired since the export.
    #[serde(rename = "expired_count")]
    pub(crate) expired: u64,
    /// The number of items evicted from the namespace during the import. It may include evictions that other writers caused.
    evicted_count: u64,
    /// The cause of most evictions: `max_items`, `max_memory` or `room_for_copies`. Null if nothing was evicted.
    #[schema(required)]
    evicted_by: Option<&'static str>,
    /// With `on_full=refuse`, a description of the first limit that an item would have exceeded. Omitted if all items fit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    refused_by: Option<String>,
    /// Whether an NDJSON export lacked its closing line. If so, it was truncated and items may be missing.
    pub(super) is_cut: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = omitted, required = false)]
    pub(super) omitted: Option<Omitted>,
    /// The first 100 items that failed, with their errors.
    #[schema(inline)]
    errors: Vec<Failed>,
    /// Whether the body held bare keys and values rather than items.
    #[serde(skip)]
    pub(crate) is_plain: bool,
    /// The name of the first top-level member that does not belong to an export, as a raw JSON string.
    #[serde(skip)]
    pub(super) ignored: Option<String>,
    #[serde(skip)]
    pub(super) ignored_fields: IgnoredFields,
}

#[derive(Debug, Serialize, ToSchema)]
struct Failed {
    /// The item's line number, or its position in `data` or the list, counted from 1.
    item: u64,
    /// The item's key. Null if the request gave no usable key for it.
    #[schema(required)]
    key: Option<String>,
    #[serde(serialize_with = "of_item")]
    #[schema(schema_with = schema::item_error)]
    error: ApiError,
}

/// Serialises an error in the short form that batches use for one failed item.
pub(crate) fn of_item<S: Serializer>(error: &ApiError, serializer: S) -> Result<S::Ok, S::Error> {
    let mut text = Vec::new();
    error.write_item(&mut text);
    serde_json::from_slice::<&RawValue>(&text).map_err(S::Error::custom)?.serialize(serializer)
}

impl Counts {
    /// Returns the number of items that were stored, were skipped or failed.
    pub(crate) const fn total(&self) -> u64 {
        self.stored + self.skipped + self.failed
    }
}

impl Imported {
    /// Creates a summary with these counts and no listed errors.
    pub(crate) fn new(counts: Counts, expired: u64) -> Self {
        Self { counts, expired, ..Self::default() }
    }

    /// Records the outcome of a write. `item` is the item's position in the input.
    pub(crate) fn record_outcome(&mut self, api: &ApiState, (item, key): (u64, &str), outcome: Outcome<'_>) {
        match outcome {
            Outcome::Stored { .. } => self.counts.stored += 1,
            Outcome::Conflict(_) => self.counts.skipped += 1,
            outcome => self.fail(item, Some(key), api.unexpected(Some(outcome), CallKind::Write)),
        }
    }

    /// Records a failed item. `item` is its position in the input.
    pub(crate) fn fail(&mut self, item: u64, key: Option<&str>, error: ApiError) {
        self.counts.failed += 1;
        // Within a batch, failures are not recorded in input order, so each one is inserted at its sorted position.
        let at = self.errors.partition_point(|failed| failed.item <= item);
        if at < ERRORS_MAX {
            self.errors.insert(at, Failed { item, key: key.map(str::to_owned), error });
            self.errors.truncate(ERRORS_MAX);
        }
    }

    /// Records the failure of an item that has been counted as stored or skipped.
    pub(crate) fn fail_after_all(&mut self, item: u64, key: &str, error: ApiError) {
        match (self.counts.stored, self.counts.skipped) {
            (0, 0) => return,
            (0, _) => self.counts.skipped -= 1,
            _ => self.counts.stored -= 1,
        }
        self.fail(item, Some(key), error);
    }

    /// Records an item that was not stored because it would have exceeded `limit`.
    pub(super) fn refuse(&mut self, item: u64, key: &str, limit: &Limit) {
        let (name, Limit { setting, node, .. }) = (name_of(limit), limit);
        let reason = match limit.scope {
            LimitScope::Node => format!("node {node} has reached {name}={setting}"),
            LimitScope::Namespace => format!("the namespace has reached its own {name}={setting} on node {node}"),
            LimitScope::Quota => format!("the namespace has reached its quota {name}={setting} on node {node}"),
        };
        self.fail(item, Some(key), ApiError::OverQuota(format!("The item does not fit: {reason}")));
        self.refused_by.get_or_insert(reason);
    }

    /// Finishes the summary of a preview.
    pub(super) fn predicted(self) -> Self {
        let mut outcome = self.finish(None);
        outcome.message = outcome.message.replacen("Imported", "Would import", 1);
        outcome
    }

    pub(crate) fn finish(mut self, evicted: Option<Evicted>) -> Self {
        self.total_items = self.counts.total() + self.expired;
        (self.evicted_count, self.evicted_by) = evicted.map_or((0, None), |evicted| (evicted.count, Some(evicted.by)));
        self.message = format!("Imported {} of {} items", self.counts.stored, self.total_items);
        if self.is_plain {
            self.message += ", read as keys and values, as warm takes them";
        }
        if let Some(name) = &self.ignored {
            self.message +=
                &format!("; `data` holds items, so this was read as an export and {name} beside it was ignored");
        }
        if !self.ignored_fields.is_empty() {
            self.message += &format!("; these fields were ignored: {}", self.ignored_fields);
        }
        if self.expired > 0 {
            self.message += &format!("; {} had expired since they were exported", self.expired);
        }
        self.message.extend(evicted.map(eviction_remark));
        if let Some(reason) = &self.refused_by {
            self.message += &format!("; not all fit, because {reason}");
        }
        if let Some(omitted) = &self.omitted {
            self.message += &format!("; the export is incomplete, because it omits {omitted}");
        }
        if self.is_cut {
            self.message += "; the closing line of the export is missing, and maybe items with it";
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_explains_missing_items() {
        let counts = Counts { stored: 7, ..Counts::default() };
        let imported = Imported { counts, expired: 2, ..Imported::default() }.finish(None);
        assert_eq!(imported.message, "Imported 7 of 9 items; 2 had expired since they were exported");
        let evicted = Evicted { count: 3, by: "max_items", limit: Some(4) };
        let memory = Evicted { count: 1, by: "max_memory", limit: Some(5) };
        let imported = Imported { is_cut: true, ..Imported::default() }.finish(Some(memory.and(evicted)));
        assert_eq!(
            imported.message,
            "Imported 0 of 0 items; 4 were evicted meanwhile, because the cache is full (max_items is 4 for each node); \
             the closing line of the export is missing, and maybe items with it"
        );
    }
}
