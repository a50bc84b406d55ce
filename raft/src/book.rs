//! The address book: the newest known addresses of each node.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use ringhold_model::{
    NodeId,
    cluster::{ClusterState, NodeState},
    wire::{AddressBook, KnownNode},
};

/// The addresses of all known nodes, from the cluster state and from announcements. The entry with the higher boot
/// count wins. The lock is held briefly, and never across an await.
#[derive(Debug, Default)]
pub(crate) struct Book {
    known: Mutex<BTreeMap<NodeId, KnownNode>>,
}

impl Book {
    /// Adds the entries that are newer than the known ones. Returns the replaced RPC addresses that no known node uses
    /// any more.
    pub(crate) fn merge(&self, news: impl IntoIterator<Item = KnownNode>) -> Vec<String> {
        let mut known = self.known.lock();
        let mut left = Vec::new();
        for node in news {
            match known.get(&node.node) {
                Some(old) if old.boot >= node.boot => {}
                _ => left.extend(known.insert(node.node, node).map(|old| old.addresses.rpc)),
            }
        }
        left.retain(|address| known.values().all(|node| node.addresses.rpc != *address));
        left
    }

    /// Merges the addresses in the cluster state, and drops removed nodes. Returns the replaced addresses, like
    /// [`Self::merge`].
    pub(crate) fn merge_state(&self, state: &ClusterState) -> Vec<String> {
        let (gone, living): (Vec<_>, Vec<_>) = state.nodes.iter().partition(|(_, node)| node.state == NodeState::Gone);
        let left = self.merge(living.into_iter().map(|(id, node)| KnownNode {
            node: *id,
            boot: node.boot,
            addresses: node.addresses.clone(),
        }));
        let mut known = self.known.lock();
        for (id, _) in gone {
            known.remove(id);
        }
        left
    }

    /// Returns the address of the internal port of `node`.
    pub(crate) fn rpc_address(&self, node: NodeId) -> Option<String> {
        self.known.lock().get(&node).map(|known| known.addresses.rpc.clone())
    }

    /// Returns all entries.
    pub(crate) fn list(&self) -> AddressBook {
        self.known.lock().values().cloned().collect()
    }

    /// Removes all entries, when this node changes to another cluster.
    pub(crate) fn clear(&self) {
        self.known.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::cluster::Addresses;

    use super::*;

    fn known(node: u64, boot: u64, rpc: &str) -> KnownNode {
        KnownNode { node: NodeId(node), boot, addresses: Addresses { rpc: rpc.to_owned(), health: String::new() } }
    }

    #[test]
    fn the_address_of_the_later_start_wins_whatever_the_order() {
        for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
            let news = [known(1, 1, "old"), known(1, 2, "new"), known(1, 1, "older")];
            let book = Book::default();
            let left = book.merge(order.map(|at| news[at].clone()));
            assert!(!left.contains(&"new".to_owned()));
            assert_eq!(book.rpc_address(NodeId(1)).unwrap(), "new");
        }
    }
}
