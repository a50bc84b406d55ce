//! Builders for the JSON schemas of bodies and parameters.
//!
//! Many schemas are written by hand, so that their bounds follow the router's limits and they state every rule that
//! JSON Schema can express.

pub mod derived;
pub mod item;

use serde_json::{Value, json};
use utoipa::openapi::{
    Ref, RefOr,
    schema::{
        AdditionalProperties, AllOfBuilder, AnyOfBuilder, Array, ArrayBuilder, KnownFormat, Object, ObjectBuilder,
        Schema, SchemaFormat, SchemaType, Type,
    },
};

pub use item::{
    access_key_id, backend_word, cursor, entity_tags, key, namespace, node_id, pattern, removable_namespace, rows,
    strategies, tag,
};
pub(crate) use item::{backend_choice, consistency, limit, offset};

/// A schema or a reference to one.
pub type AnySchema = RefOr<Schema>;

/// A list of schemas with their component names.
pub type Named = Vec<(&'static str, AnySchema)>;

/// One field of an object's schema.
pub struct Field {
    name: &'static str,
    is_required: bool,
    schema: AnySchema,
}

/// Returns a required field.
pub fn required(name: &'static str, schema: impl Into<AnySchema>) -> Field {
    Field { name, is_required: true, schema: schema.into() }
}

/// Returns an optional field.
pub fn optional(name: &'static str, schema: impl Into<AnySchema>) -> Field {
    Field { name, is_required: false, schema: schema.into() }
}

/// Returns the schema of an object with these fields. It allows additional fields.
pub fn object(description: &str, fields: impl IntoIterator<Item = Field>) -> ObjectBuilder {
    let builder = ObjectBuilder::new().schema_type(Type::Object).description(some(description));
    fields.into_iter().fold(builder, |builder, field| {
        let builder = builder.property(field.name, field.schema);
        if field.is_required { builder.required(field.name) } else { builder }
    })
}

/// Returns the schema of an object with arbitrary names, whose values all match `values`.
pub fn map(description: &str, values: impl Into<AnySchema>) -> ObjectBuilder {
    object(description, []).additional_properties(Some(AdditionalProperties::RefOr(values.into())))
}

/// Returns the schema of a list whose elements match `items`.
pub fn list(description: &str, items: impl Into<AnySchema>) -> ArrayBuilder {
    ArrayBuilder::from(Array::new(items)).description(some(description))
}

/// Returns a schema that accepts every JSON value.
pub fn any(description: &str) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(SchemaType::AnyValue).description(some(description))
}

/// Returns the schema of a string.
pub fn text(description: &str) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String).description(some(description))
}

/// Returns the schema of a nullable string.
pub fn text_or_null(description: &str) -> ObjectBuilder {
    text(description).schema_type(or_null(Type::String))
}

/// Returns the schema of a string enum with these values.
pub fn word(description: &str, words: impl IntoIterator<Item = &'static str>) -> ObjectBuilder {
    text(description).enum_values(Some(words))
}

/// Returns the schema of an RFC 3339 timestamp.
pub fn time(description: &str) -> ObjectBuilder {
    text(description).format(Some(SchemaFormat::KnownFormat(KnownFormat::DateTime)))
}

/// Returns the schema of a non-negative integer.
pub fn count(description: &str) -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(Type::Integer)
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .minimum(Some(0))
        .description(some(description))
}

/// Returns the schema of a nullable, non-negative integer.
pub fn count_or_null(description: &str) -> ObjectBuilder {
    count(description).schema_type(or_null(Type::Integer))
}

/// Returns the schema of a boolean.
pub fn boolean(description: &str) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::Boolean).description(some(description))
}

/// Returns the schema of a boolean that is always `value`.
pub(crate) fn fixed(value: bool, description: &str) -> ObjectBuilder {
    boolean(description).enum_values(Some([Value::Bool(value)]))
}

pub(crate) fn success() -> Field {
    required("success", fixed(true, ""))
}

pub(crate) fn message() -> Field {
    required("message", text("A human-readable message; its wording may change."))
}

/// Returns the fields `coverage` and `complete`, which the response of every fan-out has.
fn coverage() -> [Field; 2] {
    [
        required("coverage", named("Coverage")),
        required("complete", boolean("False when part of the cluster did not contribute.")),
    ]
}

/// Returns a reference to the component schema `name`.
pub fn named(name: &str) -> AnySchema {
    RefOr::Ref(Ref::from_schema_name(name))
}

/// Returns a reference to the schema `Backend`.
pub fn backend() -> AnySchema {
    named("Backend")
}

/// Returns a reference to the schema `Strategy`.
pub fn strategy() -> AnySchema {
    named("Strategy")
}

pub(crate) fn item_error() -> AnySchema {
    named("ItemError")
}

/// Returns a reference to the schema `Key`.
pub fn cache_key() -> AnySchema {
    named("Key")
}

/// Returns a reference to the schema `DataType`.
pub fn data_type() -> AnySchema {
    named("DataType")
}

pub(crate) fn named_or_null(name: &str) -> AnySchema {
    any_of("", [named(name), Object::with_type(Type::Null).into()])
}

/// Returns a schema that accepts any value matching at least one of `schemas`.
pub fn any_of(description: &str, schemas: impl IntoIterator<Item = AnySchema>) -> AnySchema {
    let builder = AnyOfBuilder::new().description(some(description));
    schemas.into_iter().fold(builder, AnyOfBuilder::item).into()
}

pub(crate) fn all_of(description: &str, schemas: impl IntoIterator<Item = AnySchema>) -> AnySchema {
    let builder = AllOfBuilder::new().description(some(description));
    schemas.into_iter().fold(builder, AllOfBuilder::item).into()
}

/// Returns the type `plain`, extended to allow null.
pub fn or_null(plain: Type) -> SchemaType {
    [plain, Type::Null].into_iter().collect()
}

fn some(description: &str) -> Option<&str> {
    Some(description).filter(|text| !text.is_empty())
}

fn words_and_null(words: impl IntoIterator<Item = &'static str>) -> Vec<Value> {
    words.into_iter().map(Value::from).chain([json!(null)]).collect()
}

pub(crate) fn key_field() -> Field {
    required("key", named("Key"))
}

pub(crate) fn covered_object(description: &str, fields: impl IntoIterator<Item = Field>) -> ObjectBuilder {
    object(description, fields.into_iter().chain(coverage()))
}
