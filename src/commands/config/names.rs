//! The names by which `config get`, `set` and `unset` know the fields. They come from the model's table of fields.

use ringhold_model::cluster::{Field, Section};

use crate::failure::Failure;

/// Returns whether `/api/cache/config` reads and changes a field. Routers of all releases have that route.
pub(super) fn is_in_cache_config(field: Field) -> bool {
    field.section() == Section::Cache || field.is_beside_cache_config()
}

/// Returns the section that a name stands for as a whole.
pub(super) fn section(name: &str) -> Option<Section> {
    match name {
        "quota" => Some(Section::Quota),
        "cluster" => Some(Section::Cluster),
        _ => None,
    }
}

/// Returns the field with this name. `default_backend` may leave out its section.
pub(super) fn field(name: &str) -> Result<Field, Failure> {
    let all = || Field::ALL.iter().copied();
    let is_named =
        |field: &Field| field.qualified_name() == name || (is_in_cache_config(*field) && field.name() == name);
    all().find(is_named).ok_or_else(|| {
        let last = name.rsplit('.').next().unwrap_or(name);
        let similar: Vec<_> = all().filter(|field| field.name() == last).map(Field::qualified_name).collect();
        Failure::usage(match similar.is_empty() {
            true => {
                let names: Vec<_> = all().map(Field::qualified_name).collect();
                format!("there is no field {name:?}; the fields are {}", names.join(", "))
            }
            false => format!("there is no field {name:?}; did you mean {}?", similar.join(" or ")),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_field_has_a_name_and_bare_names_are_those_of_the_cache() {
        for expected in Field::ALL {
            assert_eq!(field(&expected.qualified_name()).unwrap(), *expected);
        }
        assert_eq!(field("max_items").unwrap(), Field::MaxItems);
        assert_eq!(field("default_backend").unwrap(), Field::DefaultBackend);
        assert!(field("min_in_sync").unwrap_err().text().ends_with("did you mean cluster.min_in_sync?"));
    }
}
