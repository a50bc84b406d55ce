//! Lists keys and items in key order.

use ringhold_model::wire::Action;
use ringhold_rpc::Deadline;

use crate::cache::{
    Cache, Coverage, Failure, Filter, Item, One, Outcome, OwnedOutcome, Reads, Request, Tagged, copy_outcome,
    dispatch::FirstKeys,
};

/// One page of items in key order.
#[derive(Debug)]
pub struct Listing {
    /// The keys and their items, in ascending key order.
    pub items: Vec<(String, Item)>,
    /// The total number of matching items.
    pub total: u64,
    /// The nodes and ranges that contributed.
    pub coverage: Coverage,
}

impl Cache {
    /// Returns the first `keys_max` matching keys in key order, and the total number of matches. If there are no tags,
    /// only the filter applies.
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
        self.dispatcher.tagged_keys(filter, tagged, keys_max, deadline).await
    }

    /// Lists `count` items after skipping the first `skipped`, optionally only items with `tag`. Each node sorts its
    /// first `skipped + count` keys, and the items of the page are then read by key.
    pub async fn list(
        &self,
        filter: Filter<'_>,
        tag: Option<&str>,
        (skipped, count): (usize, usize),
        deadline: Deadline,
    ) -> Result<Listing, Failure> {
        let tagged = Tagged { tags: tag.as_slice(), is_union: false };
        let timeout = deadline.remaining();
        let first = self.first_keys(filter, tagged, skipped + count, deadline).await?;
        Ok(self.read_listed(filter, first, skipped, Deadline::after(timeout)).await)
    }

    /// Like [`Cache::list`] without a tag, but the total is only a lower bound. It exceeds `skipped + count` exactly if
    /// more items follow.
    pub async fn list_uncounted(
        &self,
        filter: Filter<'_>,
        skipped: usize,
        count: usize,
        deadline: Deadline,
    ) -> Result<Listing, Failure> {
        let timeout = deadline.remaining();
        let mut first = self.dispatcher.uncounted_keys(filter, skipped + count + 1, deadline).await?;
        first.keys.truncate(skipped + count);
        Ok(self.read_listed(filter, first, skipped, Deadline::after(timeout)).await)
    }

    async fn read_listed(&self, filter: Filter<'_>, first: FirstKeys, skipped: usize, deadline: Deadline) -> Listing {
        let keys = first.keys.get(skipped..).unwrap_or_default();
        let backend = Some(filter.backend);
        let ops: Vec<One<'_>> = keys.iter().map(|key| One { key, backend, action: Action::Peek }).collect();
        let mut items = Vec::with_capacity(keys.len());
        // Skip the keys that have been removed or have expired since they were listed.
        let mut on_outcome = |at: usize, outcome: Outcome<'_>| {
            if let OwnedOutcome::Hit(item) = copy_outcome(&outcome) {
                items.push((keys[at].clone(), item));
            }
        };
        let mut coverage = first.coverage;
        // If a node has failed since the keys were listed, the coverage reports the page as incomplete.
        // Primaries have the most exact access counts.
        let reads = (Reads::PrimaryFirst, deadline);
        coverage.join(&self.run_in(filter.namespace, reads, &Request::new(&&ops[..]), &mut on_outcome).await);
        Listing { items, total: first.total, coverage }
    }
}
