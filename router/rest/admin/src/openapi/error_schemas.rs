//! The schemas of error bodies.

use ringhold_rest_core::openapi::schema::{
    Named, any, any_of, boolean, count, list, named, object, optional, required, text, text_or_null, word,
};
use utoipa::openapi::schema::{ObjectBuilder, Type};

pub(super) fn add(all: &mut Named) {
    all.push(("FieldError", field_error().into()));
    all.push(("ValidationError", validation_error().into()));
    all.push(("Error", error().into()));
    all.push(("ItemError", item_error().into()));
}

fn field_error() -> ObjectBuilder {
    let step = any_of("", [text("").into(), ObjectBuilder::new().schema_type(Type::Integer).into()]);
    object(
        "One validation error in the body or a parameter.",
        [
            required("type", text("The type of the error, as pydantic names it.")),
            required(
                "loc",
                list("The location: `body`, `query`, `path` or `header`, followed by field names and indexes.", step),
            ),
            required("msg", text("A human-readable description of the error.")),
            required("input", any("The invalid input, truncated if it is long.")),
        ],
    )
}

fn validation_error() -> ObjectBuilder {
    object(
        "All validation errors in the body or the parameters.",
        [
            required("detail", list("One entry for each validation error.", named("FieldError")).min_items(Some(1))),
            required("code", word("", ["validation_error"])),
            required("request_id", text("The id of the request, as in the header `X-Request-Id`.")),
        ],
    )
}

fn error() -> ObjectBuilder {
    object(
        "Why a request failed.",
        [
            required("detail", text("A human-readable description of the error.")),
            required(
                "code",
                word(
                    "A stable error code for programs.",
                    [
                        "malformed_json",
                        "unauthorized",
                        "forbidden",
                        "not_found",
                        "unknown_node",
                        "unknown_key",
                        "method_not_allowed",
                        "request_timeout",
                        "conflict",
                        "condition_not_met",
                        "precondition_failed",
                        "not_an_integer",
                        "integer_overflow",
                        "out_of_bounds",
                        "wrong_type",
                        "not_a_number",
                        "index_out_of_range",
                        "too_large",
                        "unsupported_media_type",
                        "unavailable",
                        "outcome_unknown",
                        "incomplete",
                        "deadline_passed",
                        "unreadable_value",
                        "internal_error",
                        "rate_limited",
                        "quota_exceeded",
                    ],
                ),
            ),
            required("request_id", text("The id of the request, as in the header `X-Request-Id`.")),
            optional("outcome", outcome()),
            optional("version", version()),
            optional(
                "index",
                count(
                    "With status 409, the position of the transaction operation or member change that failed, \
                    counted from 0.",
                ),
            ),
            optional(
                "deleted_count",
                count(
                    "With the code `incomplete`, the number of items deleted so far. It is safe to retry the request.",
                ),
            ),
            optional("hint", text("For people, what to try instead, such as the route that was probably meant.")),
            optional("coverage", named("Coverage")),
            optional("complete", boolean("Present only with the code `incomplete`, and always false.")),
        ],
    )
}

fn item_error() -> ObjectBuilder {
    let detail = any_of(
        "A message for people, or a list of the item's validation errors.",
        [text("").into(), list("", named("FieldError")).into()],
    );
    object(
        "Why one item failed.",
        [
            required("detail", detail),
            required("code", text("A stable error code for programs.")),
            optional("outcome", outcome()),
            optional("version", version()),
        ],
    )
}

fn version() -> ObjectBuilder {
    text_or_null("If a condition was not met, the version of the existing item; null if there is none.")
}

fn outcome() -> ObjectBuilder {
    word("For a write, whether it was certainly not applied or may have been.", ["not_applied", "unknown"])
}
