//! The messages with which routers query each other through the nodes.
//!
//! Routers do not know each other and accept no internal connections. So each router long-polls one node for queries,
//! and a router that has a query sends it to all nodes. Nodes do not interpret queries or their responses.

use serde::{Deserialize, Serialize};

/// The longest time for which a node keeps a [`RelayRequest::Poll`] open, in milliseconds.
pub const RELAY_POLL_MS: u64 = 1_000;

/// The identity of a router process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouterIdentity {
    /// A random id, which changes when the router restarts.
    pub id: u64,
    /// The host name and the REST port.
    pub name: String,
    /// The router's release.
    pub release: String,
    /// The router's zone, or an empty string.
    pub zone: String,
}

/// A call to a node's relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RelayRequest {
    /// Registers a router and waits for queries. The response is a list of queries, each with its number:
    /// `Vec<(u64, Vec<u8>)>`.
    Poll(RouterIdentity),
    /// Delivers a router's response to a query. The call's own response is empty.
    Respond {
        /// The id of the responding router.
        router: u64,
        /// The number of the query.
        number: u64,
        /// The encoded response.
        response: Vec<u8>,
    },
    /// Passes a query to the node's other registered routers. The response lists them, each with its encoded response if
    /// that arrived in time: `Vec<(RouterIdentity, Option<Vec<u8>>)>`.
    Query {
        /// The id of the calling router, which handles the query itself.
        router: u64,
        /// The encoded query.
        query: Vec<u8>,
    },
}
