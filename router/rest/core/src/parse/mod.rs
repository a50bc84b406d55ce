//! The parsers and limits that all endpoints share.
//!
//! Nothing here talks to nodes, waits or keeps state. Requests borrow from the body that they were parsed from, and a
//! parser reports all validation errors of a request, not only the first.
//!
//! Reading order: `limits` → `names` (unknown names) → `options` (misplaced ones) → `body`, `query`, `raw_path` →
//! `scalar`, `key`, `value`, `tags`, `namespace`, `condition` (single fields) → `shape` (validation against a schema).

pub(crate) mod body;
pub mod condition;
pub(crate) mod key;
pub(crate) mod limits;
pub mod names;
pub mod namespace;
pub(crate) mod options;
pub mod query;
pub mod raw_path;
pub(crate) mod scalar;
pub mod shape;
pub(crate) mod tags;
pub(crate) mod value;

pub(crate) use body::{check_content_type, import_format};
pub(crate) use key::path_backend;
pub use key::{path_key, path_text};
pub use limits::{
    HOT_KEYS_DEFAULT, HOT_KEYS_MAX, LEASE_S_MAX, Limits, PAGE_KEYS_DEFAULT, PAGE_KEYS_MAX, PREFIXES_DEFAULT,
    PREFIXES_MAX, WAIT_MS_MAX,
};
pub(crate) use limits::{OFFSET_MAX, PATTERN_BYTES_MAX};
pub use ringhold_model::metadata::known_tags;
pub(crate) use scalar::unconfigured;
pub use value::lifetime;
