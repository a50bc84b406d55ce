//! Records in the order of their keys.

use ringhold_model::{
    FeatureLevel,
    wire::{Action, Fault},
};
use ringhold_rpc::Deadline;

use super::{
    Cache, Coverage, Failure, Filter, Item, One, Outcome, OwnedOutcome, Reads, Reason, Tagged, dispatch::FirstKeys,
    held,
};

/// Records in key order.
#[derive(Debug)]
pub struct Listing {
    /// With their keys, ascending.
    pub items: Vec<(String, Item)>,
    /// How many match in all.
    pub total: u64,
    /// Who contributed.
    pub coverage: Coverage,
}

impl Cache {
    /// The first keys in key order, and how many there are. Without any tags the filter alone says which.
    pub async fn first_keys(
        &self,
        filter: Filter<'_>,
        tagged: Tagged<'_>,
        keys_max: usize,
        deadline: Deadline,
    ) -> Result<FirstKeys, Failure> {
        if tagged.tags.is_empty() {
            return self.dispatcher.first_keys(filter, keys_max, deadline).await;
        }
        if !self.supports(FeatureLevel::V2, deadline).await? {
            let fault = Fault::Unsupported("items can be found by tag when all nodes are upgraded".into());
            return Err(Failure::not_applied(Reason::Refused(fault)));
        }
        self.dispatcher.tagged_keys(filter, tagged, keys_max, deadline).await
    }

    /// Lists `count` records after the first `skipped` ones; with a tag, of those that carry it. Every node sorts as many keys as both;
    /// what is listed is then read key by key.
    pub async fn list(
        &self,
        filter: Filter<'_>,
        tag: Option<&str>,
        (skipped, count): (usize, usize),
        deadline: Deadline,
    ) -> Result<Listing, Failure> {
        let tagged = Tagged { tags: tag.as_slice(), is_union: false };
        let first = self.first_keys(filter, tagged, skipped + count, deadline).await?;
        let keys = first.keys.get(skipped..).unwrap_or_default();
        let backend = Some(filter.backend);
        let ops: Vec<One<'_>> = keys.iter().map(|key| One { key, backend, action: Action::Peek }).collect();
        let mut items = Vec::with_capacity(keys.len());
        // What is gone was removed since, or expired.
        let mut on_outcome = |at: usize, outcome: Outcome<'_>| {
            if let OwnedOutcome::Hit(item) = held(&outcome) {
                items.push((keys[at].clone(), item));
            }
        };
        let mut coverage = first.coverage;
        // Where a node was lost since, the page is not complete, and says so.
        let reads = (Reads::Fresh, deadline);
        coverage.join(&self.run_in(filter.namespace, reads, &&ops[..], &mut on_outcome).await);
        Ok(Listing { items, total: first.total, coverage })
    }
}
