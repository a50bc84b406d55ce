//! Normalises the schemas that utoipa derives from Rust types, so that they have the same form as the hand-written
//! ones.

use utoipa::{
    Number, ToSchema,
    openapi::{
        RefOr,
        schema::{
            AdditionalProperties, AllOf, ArrayItems, KnownFormat, Object, ObjectBuilder, Schema, SchemaFormat,
            SchemaType, Type,
        },
    },
};

use super::{AnySchema, all_of, any, any_of, coverage, list, object, success};
use crate::parse::shape::is;

/// Returns the named schemas of all types that `T` refers to, followed by the schema of `T` itself.
pub(crate) fn of<T: ToSchema>() -> Vec<(String, AnySchema)> {
    let mut all = Vec::new();
    T::schemas(&mut all);
    all.push((T::name().into_owned(), T::schema()));
    all.iter_mut().for_each(|(_, schema)| tidy(schema));
    all
}

/// Returns the schema of `T` itself, for use inside another schema.
pub fn inline<T: ToSchema>() -> AnySchema {
    let mut schema = T::schema();
    tidy(&mut schema);
    schema
}

/// Extends the schema of a response type with `success` and, if `is_covered`, with the coverage fields.
pub(crate) fn response(body: AnySchema, is_covered: bool) -> AnySchema {
    let RefOr::T(Schema::Object(body)) = body else { return body };
    let builder = object(body.description.as_deref().unwrap_or_default(), [success()]);
    let builder = body.properties.into_iter().fold(builder, |builder, (name, schema)| builder.property(name, schema));
    let builder = body.required.into_iter().fold(builder, ObjectBuilder::required);
    let covered = is_covered.then(coverage).into_iter().flatten();
    covered.fold(builder, |builder, field| builder.property(field.name, field.schema).required(field.name)).into()
}

/// Extends an object's schema to require at least one field, not counting those in `selectors`. A field that is null or
/// an empty list does not count.
pub(crate) fn at_least_one(schema: AnySchema, description: &str, selectors: &[&str]) -> AnySchema {
    let RefOr::T(Schema::Object(object)) = &schema else { return schema };
    let fields = object.properties.iter().filter(|(name, _)| !selectors.contains(&name.as_str()));
    let given = fields.map(|(name, field)| {
        let given = ObjectBuilder::new().title(Some(name.as_str())).required(name);
        let value: AnySchema = match field {
            RefOr::T(Schema::Object(field)) if is(&field.schema_type, &Type::Null) => {
                not_null(&field.schema_type).into()
            }
            RefOr::T(Schema::Array(_)) => list("", any("")).min_items(Some(1)).into(),
            _ => return given.into(),
        };
        given.property(name, value).into()
    });
    let given = any_of(description, given);
    all_of("", [schema, given])
}

fn not_null(kind: &SchemaType) -> ObjectBuilder {
    let others = [Type::Boolean, Type::Integer, Type::String, Type::Object];
    let kind = others.into_iter().find(|other| is(kind, other)).map_or(SchemaType::AnyValue, SchemaType::Type);
    ObjectBuilder::new().schema_type(kind)
}

/// Makes an object's schema reject unknown fields.
pub(crate) fn close(schema: &mut AnySchema) {
    match schema {
        RefOr::T(Schema::Object(object)) => {
            object.additional_properties.get_or_insert_with(|| Box::new(AdditionalProperties::FreeForm(false)));
        }
        // The first part declares all fields, and the others only state which are required.
        RefOr::T(Schema::AllOf(parts)) => parts.items.first_mut().into_iter().for_each(close),
        _ => {}
    }
}

/// Returns whether an object's schema rejects unknown fields.
pub fn is_closed(schema: &AnySchema) -> bool {
    matches!(schema, RefOr::T(Schema::Object(object))
        if matches!(object.additional_properties.as_deref(), Some(AdditionalProperties::FreeForm(false))))
}

fn tidy(schema: &mut AnySchema) {
    if let RefOr::T(Schema::AllOf(parts)) = schema {
        *schema = Schema::Object(merged(parts)).into();
    }
    match schema {
        RefOr::T(Schema::Object(object)) => tidy_object(object),
        RefOr::T(Schema::Array(array)) => {
            one_line(&mut array.description);
            if let ArrayItems::RefOrSchema(items) = &mut array.items {
                tidy(items);
            }
        }
        _ => {}
    }
}

/// Merges an `allOf` into one object. utoipa generates `allOf` for flattened fields, and for a field that has its own
/// doc comment.
fn merged(parts: &mut AllOf) -> Object {
    let mut whole = Object::with_type(Type::Object);
    for part in parts.items.drain(..) {
        let RefOr::T(Schema::Object(part)) = part else { continue };
        whole.properties.extend(part.properties);
        whole.required.extend(part.required);
        whole.description = part.description;
    }
    whole.description = parts.description.take().or(whole.description);
    whole
}

fn tidy_object(object: &mut Object) {
    one_line(&mut object.description);
    // The API's numbers are counts and percentages. All integers are therefore documented as 64-bit, and other numbers
    // as non-negative.
    if is(&object.schema_type, &Type::Integer) {
        object.format = Some(SchemaFormat::KnownFormat(KnownFormat::Int64));
    }
    if is(&object.schema_type, &Type::Number) {
        object.format = None;
        object.minimum.get_or_insert(Number::UInt(0));
    }
    // utoipa writes the minimum of unsigned types as 0.0.
    if object.minimum == Some(Number::Float(0.0)) {
        object.minimum = Some(Number::UInt(0));
    }
    object.properties.values_mut().for_each(tidy);
}

/// Joins the lines of a description, which come from a doc comment that was wrapped for the source code.
fn one_line(description: &mut Option<String>) {
    if let Some(text) = description {
        *text = text.replace('\n', " ");
    }
}
