//! Records why each configured node has not provided a cluster state, so that the router's health check can name the
//! cause.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use ringhold_model::wire::{Channel, Method};
use ringhold_rpc::{CallError, Callers, Deadline};

const EXPLANATION_TIMEOUT: Duration = Duration::from_millis(500);

/// The latest problem of each configured node, by address. Only the state poll writes it, and only until the first
/// state arrives.
#[derive(Debug, Default)]
pub(crate) struct NodeTroubles(Mutex<BTreeMap<String, String>>);

impl NodeTroubles {
    /// Records the outcome of a poll that returned no state. If the node responded, asks it why it has not joined a
    /// cluster.
    pub(crate) async fn record(&self, callers: &Callers, address: &str, error: Option<&CallError>) {
        let trouble = match error {
            Some(CallError::Unreachable(cause)) => format!("is unreachable ({cause})"),
            Some(error) => format!("does not respond ({error})"),
            None => {
                let (caller, deadline) =
                    (callers.to(address, Channel::Control, None), Deadline::after(EXPLANATION_TIMEOUT));
                // Nodes of earlier releases reject this call.
                match caller.call_typed::<_, Option<String>>(Method::JoinObstacle, &(), deadline).await {
                    Ok(Some(obstacle)) => format!("is in no cluster yet ({obstacle})"),
                    Ok(None) | Err(_) => "responds, but knows no leader".to_owned(),
                }
            }
        };
        self.0.lock().insert(address.to_owned(), trouble);
    }

    /// Returns one sentence per problem, which names all nodes that have that problem.
    pub(super) fn sentences(&self) -> Vec<String> {
        let troubles = self.0.lock();
        let mut addresses_by_trouble: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (address, trouble) in troubles.iter() {
            addresses_by_trouble.entry(trouble).or_default().push(address);
        }
        let sentence = |(trouble, addresses): (&str, Vec<&str>)| match addresses.as_slice() {
            [address] => format!("the node at {address} {trouble}"),
            several => format!("each of the nodes at {} {trouble}", several.join(", ")),
        };
        addresses_by_trouble.into_iter().map(sentence).collect()
    }
}
