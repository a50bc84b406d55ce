//! The OpenAPI schemas of the batch endpoints.

use utoipa::openapi::schema::ObjectBuilder;

use crate::{
    openapi::schema::{
        AnySchema, Named, any, any_of, count, covered_object, fixed, list, message, named, named_or_null, object,
        required, success, text_or_null,
    },
    parse::Limits,
};

pub(in crate::endpoints) fn add(all: &mut Named, limits: &Limits) {
    all.push(("SetBatchRequest", set_batch_request(limits)));
    all.push(("GetBatchRequest", keys(limits, "The keys to read. An invalid key fails without affecting the others.")));
    all.push((
        "DeleteBatchRequest",
        keys(limits, "The keys to delete. An invalid key fails without affecting the others."),
    ));
    all.push(("SetBatchResponse", set_batch().into()));
    all.push(("WarmResponse", warm().into()));
    all.push(("GetBatchResponse", get_batch().into()));
    all.push(("GetBatchFieldsResponse", get_batch_fields().into()));
    all.push(("GetBatchResults", any_of("", [named("GetBatchResponse"), named("GetBatchFieldsResponse")])));
    all.push(("DeleteBatchResponse", delete_batch().into()));
}

fn set_batch_request(limits: &Limits) -> AnySchema {
    let item = any_of(
        "",
        [
            named("CacheRequest"),
            any("Any other value is reported as a failed entry and does not affect the others.").into(),
        ],
    );
    list("The items to store, which are processed in order. An invalid item fails without affecting the others.", item)
        .max_items(Some(limits.batch_items))
        .into()
}

fn keys(limits: &Limits, description: &str) -> AnySchema {
    let item = any_of(
        "",
        [named("Key"), any("Any other value is reported as a failed entry and does not affect the others.").into()],
    );
    list(description, item).max_items(Some(limits.batch_items)).into()
}

/// Returns the schema of a batch's results, each of which has either a `result` or an `error`.
fn results(result: &str) -> AnySchema {
    let item_key = || required("key", text_or_null("The item's key. Null if the request gave no usable key for it."));
    let good = object("", [item_key(), required("success", fixed(true, "")), required("result", named(result))]);
    let bad = object("", [item_key(), required("success", fixed(false, "")), required("error", named("ItemError"))]);
    list("One result for each entry of the request, in the same order.", any_of("", [good.into(), bad.into()])).into()
}

fn set_batch() -> ObjectBuilder {
    covered_object(
        "",
        [
            success(),
            message(),
            required("total_items", count("")),
            required("successful_count", count("")),
            required("failed_count", count("")),
            required("results", results("SetResponse")),
        ],
    )
}

fn warm() -> ObjectBuilder {
    let evicted = "The number of items evicted from the namespace meanwhile, also by other writers.";
    let by =
        "The cause of most evictions: `max_items`, `max_memory` or `room_for_copies`. Null if nothing was evicted.";
    set_batch().property("evicted_count", count(evicted)).property("evicted_by", text_or_null(by))
}

fn get_batch() -> ObjectBuilder {
    covered_object(
        "",
        [
            success(),
            message(),
            required("total_keys", count("")),
            required("found_count", count("")),
            required("not_found_count", count("")),
            required("failed_count", count("The number of keys that were invalid or could not be read.")),
            required("results", results("GetResponse")),
        ],
    )
}

fn get_batch_fields() -> ObjectBuilder {
    let failed = object("", [required("error", named("ItemError"))]);
    let entry = any_of("", [failed.into(), named_or_null("ItemFields")]);
    let items = list("For each key of the request: its error, its item, or null for a miss.", entry);
    covered_object("The response to a read with `fields`.", [required("items", items)])
}

fn delete_batch() -> ObjectBuilder {
    covered_object(
        "",
        [
            success(),
            message(),
            required("total_keys", count("")),
            required("deleted_count", count("")),
            required("not_found_count", count("")),
            required("failed_count", count("The number of keys that were invalid or could not be deleted.")),
            required("results", results("DeleteResponse")),
        ],
    )
}
