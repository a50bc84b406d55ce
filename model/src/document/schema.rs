//! The JSON Schema of the document, with which editors complete and check it.

use serde_json::{Map, Value, json};

use super::VERSION;
use crate::{
    cluster::{Field, Kind, Section},
    config::Backend,
    key::NAMESPACES_MAX,
};

const SIZE: &str = r"^[0-9]+(\.[0-9]+)? *([bB]([yY][tT][eE][sS]?)?|[kKmMgGtT][iI]?[bB]?)?$";
const TIME: &str = r"^([0-9]+|([0-9]+ *[a-zA-Z]+ *)+)$";

/// Returns the JSON Schema of the document.
pub fn schema() -> Value {
    let backends = Backend::ALL.iter().map(|backend| (backend.as_str(), json!({"$ref": "#/definitions/cache"})));
    let covering = Field::covering().map(|field| (field.name(), field_schema(field)));
    let namespace = covering.chain(fields(Section::Namespace)).chain([
        ("quota", mapping("The limits and reservations in the whole cluster.", fields(Section::Quota))),
        ("backends", mapping("The cache configuration on each backend.", backends)),
    ]);
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Ringhold configuration",
        "type": "object",
        "additionalProperties": false,
        "patternProperties": {"^x-": {"description": "Ignored, and therefore a place for anchors."}},
        "properties": {
            "$schema": {"type": "string"},
            "version": {"description": "The version of this format.", "const": VERSION},
            "cluster": mapping("The settings of the whole cluster.", fields(Section::Cluster)),
            "namespaces": {
                "description": "The namespaces by name. They inherit the cache configuration of `default`.",
                "type": ["object", "null"],
                "maxProperties": NAMESPACES_MAX,
                "propertyNames": {"pattern": "^[A-Za-z0-9._-]{1,64}$"},
                "additionalProperties": mapping("A namespace. It is created if it does not exist.", namespace),
            },
        },
        "definitions": {"cache": mapping("The cache configuration. Null unsets a field.", fields(Section::Cache))},
    })
}

fn mapping(description: &str, properties: impl Iterator<Item = (&'static str, Value)>) -> Value {
    let properties: Map<_, _> = properties.map(|(name, schema)| (name.to_owned(), schema)).collect();
    json!({"description": description, "type": ["object", "null"], "additionalProperties": false, "properties": properties})
}

fn fields(section: Section) -> impl Iterator<Item = (&'static str, Value)> {
    section.fields().map(|field| (field.name(), field_schema(field)))
}

fn field_schema(field: Field) -> Value {
    let (minimum, maximum) = field.range().into_inner();
    let number = |pattern| json!({"type": ["integer", "string", "null"], "minimum": minimum, "maximum": maximum, "pattern": pattern});
    let mut schema = match field.kind() {
        Kind::Bytes => number(SIZE),
        Kind::Seconds => number(TIME),
        Kind::Count => number("^[0-9][0-9_]*$"),
        Kind::Switch => json!({"type": ["boolean", "null"]}),
        Kind::Word => json!({"enum": field.words().into_iter().map(Some).chain([None]).collect::<Vec<_>>()}),
        Kind::Flags => json!({"type": ["string", "null"], "pattern": "^[Ag$lshzxeKEtmdn]*$"}),
    };
    schema["description"] = json!(field.about());
    schema
}
