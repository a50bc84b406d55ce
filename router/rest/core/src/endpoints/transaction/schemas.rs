//! The OpenAPI schemas of `transaction`.

use utoipa::openapi::schema::Type;

use crate::{
    endpoints::{atomic::schemas::incr_fields, set::schemas::set_request},
    openapi::schema::{
        AnySchema, Field, Named, any_of, boolean, count, derived, item, key_field, list, message, named, object,
        optional, or_null, required, success, text_or_null, word,
    },
    parse::Limits,
};

pub(in crate::endpoints) fn add(all: &mut Named, limits: &Limits) {
    let keep_ttl = boolean("If true, an existing item keeps its TTL, and `ttl` applies only to a new item.")
        .schema_type(or_null(Type::Boolean));
    let incr = object("Adds to an integer.", head("incr").into_iter().chain(conditions()).chain(incr_fields()));
    let mut delete = keyed("delete", "Deletes an item.");
    derived::close(&mut delete);
    all.push((
        "GetOperation",
        keyed("get", "Reads an item. If it has a condition that does not hold, the whole transaction fails."),
    ));
    all.push(("SetOperation", set_request(head("set").into_iter().chain([optional("keep_ttl", keep_ttl)]), limits)));
    all.push(("DeleteOperation", delete));
    all.push(("IncrOperation", incr.into()));
    let operation = any_of("", ["GetOperation", "SetOperation", "DeleteOperation", "IncrOperation"].map(named));
    let operations = list("The operations to run, in order. Each one sees the writes of those before it.", operation);
    all.push(("TransactionRequest", operations.max_items(Some(limits.batch_items)).into()));
    let result = any_of("", ["GetHit", "SetResponse", "IncrResponse", "DeleteResponse", "GetMiss"].map(named));
    all.push(("OperationResult", object("", [key_field(), success(), required("result", result)]).into()));
    let results = required(
        "results",
        list("One result for each operation, in the order of the request.", named("OperationResult")),
    );
    let response = object("", [success(), message(), required("total_operations", count("")), results]);
    all.push(("TransactionResponse", response.into()));
}

fn keyed(op: &'static str, description: &str) -> AnySchema {
    object(description, head(op).into_iter().chain(conditions()).chain([optional("backend", item::backend_choice())]))
        .into()
}

fn head(op: &'static str) -> [Field; 2] {
    [required("op", word("", [op])), required("key", named("Key"))]
}

fn conditions() -> [Field; 2] {
    [
        optional(
            "if_absent",
            boolean("If true, the key must not exist; otherwise the transaction fails with 409.")
                .schema_type(or_null(Type::Boolean)),
        ),
        optional(
            "if_version",
            text_or_null("The item must have this version; otherwise the transaction fails with 409."),
        ),
    ]
}
