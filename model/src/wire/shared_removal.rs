//! Removals by tag or pattern that share one fence and one call per node.
//!
//! ```text
//! router ── SharedFence ──▶ all primaries     covered items can no longer be held
//!        ── SharedRemove ─▶ all primaries     each removes the items, and lifts its own fence
//! ```

use serde::{Deserialize, Serialize};

use super::{Attribution, Selection};
use crate::{
    config::Backend,
    ids::{NamespaceId, RangeId, RouterId},
};

/// The most selectors in one request.
pub const SELECTORS_MAX: usize = 64;

/// Selects the items whose key matches the pattern, and those that have one of the tags.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector<'a> {
    /// An fnmatch glob that must match the whole key. Without one, only the tags select items.
    #[serde(borrow)]
    pub pattern: Option<&'a str>,
    /// The tags. An item needs only one of them.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
}

/// A request to raise one fence for several selectors (rule O3). It is never renewed. The [`SharedRemoveRequest`] lifts it,
/// or else a [`FenceRequest`](super::FenceRequest) with its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedFenceRequest<'a> {
    /// The id of the fence: the router worker, and a number that the worker chose.
    pub id: (RouterId, u64),
    /// The router's applied index.
    pub view: u64,
    /// The namespace that the fence covers.
    pub namespace: NamespaceId,
    /// The items that the fence covers.
    #[serde(borrow)]
    pub selectors: Vec<Selector<'a>>,
}

/// The response to a [`SharedFenceRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedFenceReply {
    /// For each selector, whether a transaction holds an item that it covers.
    pub is_held: Vec<bool>,
    /// The backends in which a removal can have an effect on this node. Nodes below feature level 8 never name `memory`.
    pub backends: Vec<Backend>,
}

/// A request to remove the items of several selectors, as if each were a [`RemoveRequest`](super::RemoveRequest).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedRemoveRequest<'a> {
    /// The ranges to search. It has no pattern.
    #[serde(borrow)]
    pub selection: Selection<'a>,
    /// The fence to lift once the items are removed.
    pub fence: Option<(RouterId, u64)>,
    /// The selectors, each with the client that has asked for it. An item counts for the first one that selects it.
    #[serde(borrow)]
    pub selectors: Vec<(Selector<'a>, Option<Attribution<'a>>)>,
}

/// The response to a [`SharedRemoveRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedRemoveReply {
    /// The node's applied index.
    pub view: u64,
    /// The result of each selector.
    pub results: Vec<SelectorResult>,
    /// Whether the request's fence had ended before the walk did.
    pub has_lapsed: bool,
    /// The ranges in which the finished selectors have no items left.
    pub done: Vec<RangeId>,
}

/// The result of one selector of a shared removal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelectorResult {
    /// The number of records removed.
    pub removed: u64,
    /// Whether the selector must be repeated on its own, because it is too expensive to share or has met a backlog.
    pub is_unfinished: bool,
}
