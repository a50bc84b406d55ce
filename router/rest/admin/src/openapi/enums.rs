//! Replaces inline enums with references to the named schemas that have the same values.
//!
//! Endpoints define their enums inline, because requests are validated against those same schemas. But client
//! generators create one type per inline enum, so `backend` would become dozens of incompatible types.

use ringhold_rest_core::openapi::schema::AnySchema;
use serde_json::Value;
use utoipa::openapi::{
    OpenApi, Ref, RefOr,
    schema::{AdditionalProperties, AnyOfBuilder, ArrayItems, Object, Schema, Type},
};

/// The name and the values of each named enum.
type Enums = [(String, Vec<Value>)];

/// Rewrites the schemas of all components and parameters.
pub(super) fn refer_to_named(document: &mut OpenApi) {
    let Some(components) = &mut document.components else { return };
    let named = components.schemas.iter().filter_map(|(name, schema)| match schema {
        RefOr::T(Schema::Object(object)) => Some((name.clone(), object.enum_values.clone()?)),
        _ => None,
    });
    let enums: Vec<_> = named.collect();
    components.schemas.values_mut().flat_map(children).for_each(|schema| rewrite(schema, &enums));
    let items = document.paths.paths.values_mut();
    let operations = items.flat_map(|item| {
        [&mut item.get, &mut item.head, &mut item.put, &mut item.post, &mut item.patch, &mut item.delete]
    });
    for parameter in operations.flatten().flat_map(|operation| operation.parameters.iter_mut().flatten()) {
        if let RefOr::T(parameter) = parameter {
            parameter.schema.iter_mut().for_each(|schema| rewrite(schema, &enums));
        }
    }
}

fn rewrite(schema: &mut AnySchema, enums: &Enums) {
    if let RefOr::T(Schema::Object(object)) = schema
        && let Some(reference) = reference(object, enums)
    {
        *schema = reference;
    } else {
        children(schema).into_iter().for_each(|child| rewrite(child, enums));
    }
}

/// Returns a reference to the named enum that can replace `object`. The result keeps the description and default of
/// `object`, and allows null if `object` does.
fn reference(object: &Object, enums: &Enums) -> Option<AnySchema> {
    let values = object.enum_values.as_ref()?;
    let (name, named) = enums.iter().find(|(_, named)| values.iter().filter(|value| !value.is_null()).eq(named))?;
    let mut reference = Ref::from_schema_name(name);
    if values.len() > named.len() {
        let either = AnyOfBuilder::new().item(RefOr::Ref(reference)).item(Object::with_type(Type::Null));
        return Some(either.description(object.description.clone()).default(object.default.clone()).into());
    }
    reference.description = object.description.clone().unwrap_or_default();
    reference.default.clone_from(&object.default);
    Some(RefOr::Ref(reference))
}

/// Returns the schemas that are nested directly in `schema`.
fn children(schema: &mut AnySchema) -> Vec<&mut AnySchema> {
    match schema {
        RefOr::T(Schema::Object(object)) => {
            let others = match object.additional_properties.as_deref_mut() {
                Some(AdditionalProperties::RefOr(others)) => Some(others),
                _ => None,
            };
            object.properties.values_mut().chain(others).collect()
        }
        RefOr::T(Schema::Array(array)) => match &mut array.items {
            ArrayItems::RefOrSchema(items) => vec![items],
            ArrayItems::False => Vec::new(),
        },
        RefOr::T(Schema::AnyOf(any)) => any.items.iter_mut().collect(),
        RefOr::T(Schema::AllOf(all)) => all.items.iter_mut().collect(),
        RefOr::T(Schema::OneOf(one)) => one.items.iter_mut().collect(),
        _ => Vec::new(),
    }
}
