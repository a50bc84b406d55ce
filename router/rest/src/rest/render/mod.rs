//! The response bodies of the endpoints.
//!
//! The responses for single keys and batches are written directly into the output buffer from the nodes' bytes, without
//! an intermediate tree. Less frequent responses are serialised from their own types. Field names and their order are
//! part of the API, as the OpenAPI document describes it.

pub(crate) mod splice;

pub(crate) use splice::{key_base64, seconds, time};

pub use crate::endpoints::{
    atomic::response::{Counted, counted, swapped, touched},
    batch::response::Results,
    cluster::response::*,
    config::response::{config, config_changed},
    delete::response::deleted,
    export::response::{Source, Tail, json_entry, json_head, json_tail, ndjson_entry, ndjson_tail},
    get::response::{Loader, hit, is_stale, miss, read_at_ms},
    set::response::{Stored, stored},
};

#[cfg(test)]
mod tests;
