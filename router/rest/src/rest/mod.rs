//! The parsers, errors and limits that all endpoints share.
//!
//! Nothing here talks to nodes, waits or keeps state. Requests borrow from the body that they were parsed from, and a
//! parser reports all validation errors of a request, not only the first. This module also exports the request and
//! response types of the individual endpoints.
//!
//! Reading order: `limits` → `fault` (errors become HTTP) → `names`, `shape`, `query`, `key`, `namespace`, `condition`
//! → `render`.

pub(crate) mod body;
pub mod condition;
pub(crate) mod coverage;
pub(crate) mod fault;
pub(crate) mod field;
pub(crate) mod key;
pub(crate) mod limits;
pub mod names;
pub mod namespace;
pub mod query;
pub mod render;
pub mod shape;
pub(crate) mod tags;
pub(crate) mod value;
pub(crate) mod word;

pub use body::{check_content_type, import_format};
pub use coverage::Coverage;
pub use fault::{ApiError, CallKind, Outcome, StructureError, Unmet};
pub use field::{FieldFault, Location, Step};
pub use key::{path_backend, path_key, path_text};
pub use limits::{
    HOT_KEYS_DEFAULT, HOT_KEYS_MAX, LEASE_S_MAX, Limits, OFFSET_MAX, PAGE_KEYS_DEFAULT, PAGE_KEYS_MAX,
    PATTERN_BYTES_MAX, PREFIXES_DEFAULT, PREFIXES_MAX, WAIT_MS_MAX,
};
pub use ringhold_model::metadata::known_tags;
pub use value::lifetime;
pub use word::{capital, unconfigured};

pub use crate::endpoints::{
    atomic::request as atomic, batch::request as batch, cluster::report as cluster, import::request as item,
    keys::cursor, set::request as set, stats::figures,
};
