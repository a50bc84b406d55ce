//! Fences, which keep a transaction from reading an item that is about to be cleared or invalidated and writing its
//! data back afterwards.

use serde::{Deserialize, Serialize};

use crate::ids::{NamespaceId, RouterId};

/// A request to raise, renew or lift a fence. While the fence is up, the node grants no hold on an item that it covers
/// (rule O3).
///
/// The response is a `bool`, which is true once no covered item is held. A fence expires [`HOLD_MS`](super::HOLD_MS)
/// after its last request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceRequest<'a> {
    /// The id of the fence: the router worker, and a number that the worker chose.
    pub id: (RouterId, u64),
    /// The namespaces that the fence covers, in all backends.
    pub namespaces: Vec<NamespaceId>,
    /// The fence covers items whose key matches this glob.
    #[serde(borrow)]
    pub pattern: Option<&'a str>,
    /// The fence also covers items that have one of these tags.
    #[serde(borrow)]
    pub tags: Vec<&'a str>,
    /// Whether this request ends the fence.
    pub lifts: bool,
}
