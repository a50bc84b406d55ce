//! The OpenAPI schemas of `members`.

use serde_json::Value;
use utoipa::openapi::schema::{Object, ObjectBuilder, Type};

use super::{
    Structure,
    request::{FORMS, INFINITE_SCORES, SIDES},
};
use crate::{
    openapi::schema::{
        AnySchema, Field, Named, any_of, boolean, count, count_or_null, derived, item, list, named, object, optional,
        required, success, text, text_or_null, word,
    },
    parse::Limits,
};

const REQUESTS: [&str; 4] = ["HashChanges", "SetChanges", "ZsetChanges", "ListChanges"];
const MEMBERS: [(&str, &[&str]); 4] = [
    ("HashMember", &["field", "value"]),
    ("ZsetMember", &["member", "score"]),
    ("SetMember", &["member"]),
    ("ListMember", &["index", "value"]),
];
const TEXT: &str = "Bytes that are not UTF-8 are written as U+0010 followed by the percent-encoded bytes.";
const TTL: &str = "The new TTL of the whole structure in seconds; 0 means no expiry. If null or omitted, the structure keeps its TTL, and a \
    new one does not expire.";
const RESULTS: &str = "One for each change. `set`: whether the member is new. `remove` and `expire`: whether it existed. `increment`: the sum. \
    `push`: the length of the list. `pop`: the element, or null if the list was empty.";

pub(in crate::endpoints) fn add(all: &mut Named, limits: &Limits) {
    for form in &FORMS {
        let fields = std::iter::once(required("op", word("", [form.op])))
            .chain(form.fields.iter().map(|name| field(name, limits)));
        all.push((form.name, closed(object("", fields))));
    }
    for (structure, name) in Structure::ALL.into_iter().zip(REQUESTS) {
        let forms = FORMS.iter().filter(|form| form.structure == structure).map(|form| named(form.name));
        let changes =
            list("The changes to apply, in order. Each one sees the effects of those before it.", any_of("", forms))
                .max_items(Some(limits.batch_items));
        let ttl = count_or_null(TTL).maximum(Some(limits.ttl_seconds));
        let fields =
            [required("type", word("", [structure.as_str()])), required("changes", changes), optional("ttl", ttl)];
        all.push((name, closed(object("", fields))));
    }
    all.push((
        "ChangeMembersRequest",
        any_of("The changes to apply to one hash, set, sorted set or list.", REQUESTS.map(named)),
    ));
    let result = any_of("", [boolean("").into(), Object::with_type(Type::Number).into(), text_or_null("").into()]);
    let kind = required("type", word("", Structure::ALL.map(Structure::as_str)));
    let fields = head().into_iter().chain([kind, required("results", list(RESULTS, result))]);
    all.push(("ChangeMembersResponse", object("", fields).into()));
    for (name, fields) in MEMBERS {
        let ttl =
            optional("ttl_ms", count("The remaining TTL of the field in milliseconds. Present only if it has one."));
        let fields = fields.iter().map(|name| field(name, limits)).chain((name == "HashMember").then_some(ttl));
        all.push((name, object("", fields).into()));
    }
    let kinds = Structure::ALL.map(|structure| Value::from(structure.as_str())).into_iter().chain([Value::Null]);
    let page = [
        required("found", boolean("Whether the key exists.")),
        required(
            "type",
            text_or_null("The type of the structure. Null if the key does not exist.").enum_values(Some(kinds)),
        ),
        required("members", list("", any_of("", MEMBERS.map(|(name, _)| named(name))))),
        required("next_cursor", text_or_null("The cursor of the next page; null after the last one.")),
    ];
    all.push(("MembersResponse", object("", head().into_iter().chain(page)).into()));
}

fn head() -> Vec<Field> {
    let size = required("size", count("The number of members in the whole structure."));
    [success()].into_iter().chain(item::shown_key()).chain([size]).collect()
}

fn field(name: &'static str, limits: &Limits) -> Field {
    let number = || ObjectBuilder::new().schema_type(Type::Number).minimum(Some(f64::MIN)).maximum(Some(f64::MAX));
    let schema: AnySchema = match name {
        "score" => any_of("", [number().into(), word("", INFINITE_SCORES).into()]),
        "by" => number().description(Some("The amount to add. A missing member counts as 0.")).into(),
        "index" => {
            let description =
                "The position in the list, counted from 0. In a change, a negative index counts from the end.";
            item::integer_or_null(description).schema_type(Type::Integer).into()
        }
        "ttl" => {
            count("The new TTL of the field in seconds; 0 means no expiry.").maximum(Some(limits.ttl_seconds)).into()
        }
        "side" => word("The end of the list to use: `left` is its start and `right` its end.", SIDES).into(),
        _ => text(TEXT).into(),
    };
    required(name, schema)
}

fn closed(object: ObjectBuilder) -> AnySchema {
    let mut schema = object.into();
    derived::close(&mut schema);
    schema
}
