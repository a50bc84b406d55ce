//! A pool with one [`Caller`] for each peer and channel.

use std::{collections::HashMap, fmt, sync::Arc};

use parking_lot::Mutex;
use ringhold_model::{ClusterId, FeatureLevel, NodeId, wire::Channel};

use crate::{
    caller::{Caller, CallerOptions},
    hello::Hello,
    transport::Connector,
};

/// The identity that a pool's callers send in their handshakes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallersOptions {
    /// This process's cluster, or zero if it is not known yet.
    pub cluster: ClusterId,
    /// This process's node id, if it is a node.
    pub from: Option<NodeId>,
}

#[derive(PartialEq, Eq, Hash)]
struct Key {
    address: String,
    channel: Channel,
    target: Option<NodeId>,
    level: FeatureLevel,
}

/// A pool of callers, keyed by address, channel and target node. It is cheap to clone. Create one pool per runtime, so
/// that no call has to wake another thread.
#[derive(Clone)]
pub struct Callers(Arc<Shared>);

struct Shared {
    connector: Arc<dyn Connector>,
    /// The memory within which the pool's owner admits requests, or 0 if it has no such budget.
    budget_bytes: usize,
    /// Read and written by every lookup of a caller. The lock is never held across an await.
    state: Mutex<State>,
}

struct State {
    options: CallersOptions,
    callers: HashMap<Key, Caller>,
}

impl fmt::Debug for Callers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Callers").field("callers", &self.0.state.lock().callers.len()).finish_non_exhaustive()
    }
}

impl Callers {
    /// Creates an empty pool.
    pub fn new(options: CallersOptions, connector: Arc<dyn Connector>) -> Self {
        Self::within_budget(options, connector, 0)
    }

    /// Creates an empty pool for requests that have been admitted to a memory budget. No queue refuses them for their bytes
    /// before that budget is used up.
    pub fn within_budget(options: CallersOptions, connector: Arc<dyn Connector>, budget_bytes: usize) -> Self {
        let state = Mutex::new(State { options, callers: HashMap::new() });
        Self(Arc::new(Shared { connector, budget_bytes, state }))
    }

    /// Returns the caller for `address`, and creates it if necessary. If `target` is set, the handshake fails with any
    /// other node.
    ///
    /// This hashes the key and takes a lock, so on hot paths look a caller up once per layout, not once per call.
    pub fn to(&self, address: &str, channel: Channel, target: Option<NodeId>) -> Caller {
        self.at_level(FeatureLevel::CURRENT, address, channel, target)
    }

    /// Like [`Self::to`], but the handshake claims only the feature level `level`.
    pub fn at_level(&self, level: FeatureLevel, address: &str, channel: Channel, target: Option<NodeId>) -> Caller {
        let mut state = self.0.state.lock();
        let CallersOptions { cluster, from } = state.options;
        let caller =
            state.callers.entry(Key { address: address.to_owned(), channel, target, level }).or_insert_with(|| {
                let hello = Hello { channel, cluster, from, target, level };
                let mut options = CallerOptions::new(address, hello);
                options.queue_bytes_max = options.queue_bytes_max.max(self.0.budget_bytes);
                Caller::new(options, Arc::clone(&self.0.connector))
            });
        caller.clone()
    }

    /// Returns a new caller with a data connection of its own, for any number of calls that mostly wait. Such calls
    /// would fill the queue of the pooled connection. The pool does not keep the caller, so dropping it closes it.
    pub fn for_waiting(&self, address: &str, target: NodeId) -> Caller {
        let CallersOptions { cluster, from } = self.0.state.lock().options;
        let hello = Hello { channel: Channel::Data, cluster, from, target: Some(target), level: FeatureLevel::CURRENT };
        let options = CallerOptions::new(address, hello);
        let options = CallerOptions { queue_calls_max: usize::MAX, shed_calls_min: usize::MAX, ..options };
        Caller::new(options, Arc::clone(&self.0.connector))
    }

    /// Changes the identity for new handshakes, for example after the node has got its id. If the identity differs, all
    /// existing callers are closed.
    pub fn identify(&self, options: CallersOptions) {
        let mut state = self.0.state.lock();
        if state.options != options {
            state.options = options;
            close_all(state.callers.drain().map(|(_, caller)| caller));
        }
    }

    /// Closes and removes the callers of `address`, on every channel.
    pub fn forget(&self, address: &str) {
        let mut state = self.0.state.lock();
        close_all(state.callers.extract_if(|key, _| key.address == address).map(|(_, caller)| caller));
    }

    /// Like [`Self::forget`], but keeps the callers of other targets. Another node may have taken over the address.
    pub fn forget_target(&self, address: &str, target: Option<NodeId>) {
        let mut state = self.0.state.lock();
        close_all(
            state.callers.extract_if(|key, _| key.address == address && key.target == target).map(|(_, caller)| caller),
        );
    }

    /// Closes all callers and waits for their tasks.
    pub async fn close(&self) {
        let callers: Vec<Caller> = self.0.state.lock().callers.drain().map(|(_, caller)| caller).collect();
        close_all(callers.iter().cloned());
        for caller in callers {
            caller.closed().await;
        }
    }
}

fn close_all(callers: impl Iterator<Item = Caller>) {
    for caller in callers {
        caller.close();
    }
}
