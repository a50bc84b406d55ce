//! Ringhold's ground: identifiers, keys, patterns, the ring, the cluster's rule book and the wire types.
//!
//! Everything here is plain data and plain functions: no runtime, no IO, no clock, no randomness. `now` and seeds come in
//! as arguments, so that server, simulation and model checker share one truth. Deliberately absent: tokio, openraft, HTTP.
//!
//! Reading order: `ids` → `key` → `pattern` → `config` → `members` → `value` → `structure` → `ring` → `cluster` → `stats` → `wire`; `text`,
//! `json_text`, `events`, `metadata` and `limits` stand alone.

pub mod cluster;
pub mod config;
pub mod events;
#[doc(hidden)]
pub mod fail_point;
pub mod ids;
pub mod json_text;
pub mod key;
pub mod limits;
pub mod members;
pub mod metadata;
pub mod pattern;
pub mod ring;
pub mod stats;
pub mod structure;
pub mod text;
pub mod value;
pub mod wire;

pub use ids::{
    ClusterId, Epoch, FeatureLevel, Generation, Incarnation, KeyId, MembershipId, NamespaceId, NodeId, OpId, RangeId,
    RouterId, Version,
};
