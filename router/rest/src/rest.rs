//! The request parsers, response writers and error types of the REST API, for the command line and for tests.
//!
//! This module only re-exports them. Each is defined beside the endpoint or layer that uses it.

pub use ringhold_rest_admin::endpoints::{cluster::report as cluster, stats::figures};
pub use ringhold_rest_core::{
    coverage::Coverage,
    endpoints::{
        atomic::request as atomic, batch::request as batch, import::request as item, keys::cursor, set::request as set,
    },
    error::{ApiError, CallKind, FieldFault, Location, Outcome, Step, StructureError, Unmet, capital},
    parse::{
        HOT_KEYS_DEFAULT, HOT_KEYS_MAX, LEASE_S_MAX, Limits, OFFSET_MAX, PAGE_KEYS_DEFAULT, PAGE_KEYS_MAX,
        PATTERN_BYTES_MAX, PREFIXES_DEFAULT, PREFIXES_MAX, WAIT_MS_MAX, check_content_type, condition, import_format,
        known_tags, lifetime, names, namespace, path_backend, path_key, path_text, shape, unconfigured,
    },
};

/// The parsers of the item endpoints' query strings.
pub mod query {
    use super::ApiError;
    pub use ringhold_rest_core::{
        endpoints::{
            get::query::{Consistency, ReadQuery, read},
            set::query::{Keep, keep},
        },
        parse::query::{BackendQuery, DELETE, backend_of},
    };

    /// Parses the query string of `set`, and returns whether an existing item keeps its TTL.
    #[deprecated(since = "0.2.0", note = "use `keep`")]
    pub fn keeps_ttl(query: Option<&str>) -> Result<bool, ApiError> {
        keep(query).map(|keep| keep.ttl)
    }
}

/// The response bodies of the endpoints. Their field names and order are part of the API.
pub mod render {
    pub use ringhold_rest_admin::endpoints::{
        cluster::response::*,
        config::response::{config, config_changed},
    };
    pub use ringhold_rest_core::endpoints::{
        atomic::response::{Counted, counted, swapped, touched},
        batch::response::Results,
        delete::response::deleted,
        export::response::{Source, Tail, json_entry, json_head, json_tail, ndjson_entry, ndjson_tail},
        get::response::{Loader, hit, is_stale, miss, read_at_ms},
        set::response::{Stored, stored},
    };
}

#[cfg(test)]
mod tests {
    #[test]
    #[expect(deprecated, reason = "earlier releases export it")]
    fn keeps_ttl_still_reads_its_parameter() {
        assert_eq!([Some("keep_ttl=true"), None].map(|query| super::query::keeps_ttl(query).unwrap()), [true, false]);
    }
}
