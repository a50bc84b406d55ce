//! Fences, which keep transactions from carrying data past a clear or an invalidation. Sent only from feature level 4 on.

use serde::{Deserialize, Serialize};

use crate::ids::{NamespaceId, RouterId};

/// Raises, renews or lifts a fence. While it stands, a node grants no hold on an item that it covers.
///
/// The response is a `bool`: whether no covered item is held any more. A fence ends by itself [`HOLD_MS`](super::HOLD_MS) after its last
/// request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceRequest<'a> {
    /// The router and its number for the fence.
    pub id: (RouterId, u64),
    /// The namespaces. Only their items in the backend `memory` are covered, because only those have holds.
    pub namespaces: Vec<NamespaceId>,
    /// The fence covers items whose key matches this glob.
    #[serde(borrow)]
    pub pattern: Option<&'a str>,
    /// It also covers items that have one of these tags.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
    /// Whether this request ends the fence.
    pub lifts: bool,
}
