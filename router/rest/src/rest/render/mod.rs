//! Answers, written straight into the buffer that goes to the socket.
//!
//! The answers of single keys and batches are spliced from the bytes of the nodes, without a tree in between. The rare ones
//! are serialised from their own types. Field names and their order are the contract; see the OpenAPI document.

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
