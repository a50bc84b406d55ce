//! Counts the items that a restore evicts. The counts in the import responses would miss items that one namespace
//! evicts from another.

use std::collections::BTreeMap;

use reqwest::Method;

use super::{
    contents::Contents,
    file::{Space, SpaceSize},
    source,
};
use crate::{
    client::{Path, Retrying},
    failure::Failure,
};

/// The initial eviction counters of the spaces that hold items or will receive some.
pub(super) struct Evictions(Vec<Baseline>);

struct Baseline {
    space: Space,
    counter: u64,
    /// The number of items that the space should hold after the restore. If set, at most the shortfall from this number
    /// is reported as evicted. The eviction counter alone would be too high for write-through and write-behind items,
    /// which stay in their backend when they are evicted from memory.
    expected: Option<u64>,
}

impl Evictions {
    /// Reads the counters before the first change.
    pub(super) async fn start(api: &Retrying, backup: &Contents, held: &[SpaceSize]) -> Result<Self, Failure> {
        let mut spaces: BTreeMap<_, _> = held.iter().map(|size| (&size.space, Some(size.items))).collect();
        for (space, demand) in &backup.spaces {
            spaces.insert(space, (demand.tiered > 0).then_some(demand.lasting));
        }
        let mut baselines = Vec::new();
        for (space, expected) in spaces {
            baselines.push(Baseline { space: space.clone(), counter: counter(api, space).await?, expected });
        }
        Ok(Self(baselines))
    }

    /// Returns the number of items evicted since [`Evictions::start`].
    pub(super) async fn count(&self, api: &Retrying) -> Result<u64, Failure> {
        let mut total = 0;
        for Baseline { space, counter: before, expected } in &self.0 {
            let mut evicted = counter(api, space).await?.saturating_sub(*before);
            if let Some(expected) = expected.filter(|_| evicted > 0) {
                evicted = evicted.min(expected.saturating_sub(source::count(api, space).await?.unwrap_or(0)));
            }
            total += evicted;
        }
        Ok(total)
    }
}

async fn counter(api: &Retrying, space: &Space) -> Result<u64, Failure> {
    let path = Path::new("/api/cache/stats").query("backend", Some(space.backend));
    let response = api.call(Method::GET, &space.namespace, &path, None).await?;
    Ok(response.object("statistics")?.number("eviction_count").unwrap_or(0))
}
