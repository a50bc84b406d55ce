//! Lets a restore wait for each namespace's first compression dictionary.
//!
//! A backup holds uncompressed values, and the cluster trains a new dictionary on the first of them. A restore that ran
//! ahead of it could fill the nodes, and evict items that would have fitted.

use std::{collections::BTreeMap, time::Duration};

use reqwest::Method;
use ringhold_model::{cluster::ClusterState, config::Backend};
use tokio::time::{Instant, sleep};

use super::file::Space;
use crate::{
    client::{Path, Retrying},
    failure::Failure,
};

/// The number of restored items that is enough for a dictionary.
const ITEMS_MIN: u64 = 1_000;
/// The longest wait in one namespace. Values that do not compress never get a dictionary.
const WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_EVERY: Duration = Duration::from_millis(50);

/// The namespaces whose dictionaries have not been waited for yet, each with its number of restored items.
pub(super) struct Dictionaries(BTreeMap<String, u64>);

impl Dictionaries {
    pub(super) fn of(state: &ClusterState) -> Self {
        let compressed = state.namespaces.iter().filter(|(id, _)| state.uses_dictionary(**id));
        Self(compressed.map(|(_, namespace)| (namespace.name.clone(), 0)).collect())
    }

    /// Counts the items of a restored block, and waits for the dictionary once the namespace has enough for one.
    pub(super) async fn wait_after(&mut self, api: &Retrying, space: &Space, items: u64) -> Result<(), Failure> {
        let Some(restored) = self.0.get_mut(&space.namespace).filter(|_| space.backend == Backend::Memory) else {
            return Ok(());
        };
        *restored += items;
        if *restored < ITEMS_MIN {
            return Ok(());
        }
        self.0.remove(&space.namespace);
        let (path, deadline) = (Path::new("/api/cache/analytics/compression"), Instant::now() + WAIT_MAX);
        while Instant::now() < deadline {
            if api.call(Method::GET, &space.namespace, &path, None).await?.field("dictionary_in_use")?.get() == "true" {
                break;
            }
            sleep(POLL_EVERY).await;
        }
        Ok(())
    }
}
