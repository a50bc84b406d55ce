//! Ringhold's shared data model: ids, keys, patterns, the hash ring, the cluster's state machine and the wire types.
//!
//! This crate has only plain data and pure functions, with no async runtime, IO, clock or randomness. The current time
//! and random seeds are passed as arguments, so the server and the simulation run the same code. It does not depend on
//! tokio, openraft or HTTP.
//!
//! Reading order: `ids` → `key` → `pattern` → `config` → `members` → `value` → `structure` → `ring` → `cluster` →
//! `document` → `stats` → `wire`. `text`, `json_text`, `base64`, `events`, `metadata`, `limits`, `omitted` and `units` can
//! be read on their own.

pub mod base64;
pub mod cluster;
pub mod config;
pub mod document;
pub mod events;
pub mod fail_point;
pub mod ids;
pub mod json_text;
pub mod key;
pub mod limits;
pub mod members;
pub mod metadata;
pub mod omitted;
pub mod pattern;
pub mod ring;
pub mod stats;
pub mod structure;
pub mod text;
pub mod units;
pub mod value;
pub mod wire;

pub use ids::{
    ClusterId, Epoch, FeatureLevel, Generation, Incarnation, KeyId, MembershipId, NamespaceId, NodeId, OpId, RangeId,
    RouterId, Version,
};
