//! The sentences that tell the caller of `POST /api/cache/config` about effects that it may not expect. Each is empty,
//! or continues the response's message.

use ringhold_model::{
    cluster::Section,
    config::{Backend, CacheConfig, ConfigPatch},
};

/// Names the fields that the request has changed although it omits them.
pub(super) fn on_omitted(given: &ConfigPatch, before: &CacheConfig, after: &CacheConfig) -> String {
    let omitted = Section::Cache.fields().filter(|field| field.in_patch(given).is_none());
    let changes: Vec<String> = omitted
        .filter_map(|field| {
            let [old, new] = [before, after].map(|config| field.text(field.in_config(config)));
            (old != new).then(|| format!("{} from {old} to {new}", field.name()))
        })
        .collect();
    if changes.is_empty() {
        return String::new();
    }
    format!(
        ". Omitted fields were reset to their defaults: {}. PATCH changes only the given fields",
        changes.join(", ")
    )
}

/// Says that configuring a backend has not made it the default one.
pub(super) fn on_backend(backend: Backend, default: Backend) -> String {
    if backend == default {
        return String::new();
    }
    format!(
        ". It applies only to requests that name the backend {backend}. The default backend is still {default}; PATCH \
         default_backend to change that"
    )
}
