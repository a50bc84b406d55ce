//! Requests over many keys: key listings in key order, counts and removals.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ringhold_model::{
    NodeId,
    wire::{
        Attribution, CountReply, FirstKeysReply, FirstKeysRequest, Method, RemoveReply, RemoveRequest, Selection,
        TaggedKeysRequest, decode,
    },
};
use ringhold_rpc::{CallError, Deadline};
use serde::Serialize;

use super::{
    attribution::{WithTrailer, append_attribution},
    coverage::Coverage,
    dispatcher::Dispatcher,
    fan_out::{FanOut, Filter, NodeResult},
};
use crate::cache::Failure;

/// The first matching keys in key order.
#[derive(Debug)]
pub struct FirstKeys {
    /// The keys, in ascending order.
    pub keys: Vec<String>,
    /// The total number of matching keys.
    pub total: u64,
    /// The nodes and ranges that contributed.
    pub coverage: Coverage,
}

/// Selects the items that carry at least one of the tags.
#[derive(Clone, Copy, Debug)]
pub struct Tagged<'a> {
    /// The tags to match.
    pub tags: &'a [&'a str],
    /// Whether an item matches if it has a tag *or* matches the pattern. Otherwise it must do both.
    pub is_union: bool,
}

/// A count of records over all ranges.
#[derive(Debug)]
pub struct Total {
    /// The number of records that were counted or removed.
    pub count: u64,
    /// The nodes and ranges that contributed.
    pub coverage: Coverage,
}

impl Dispatcher {
    /// Returns the first `keys_max` matching keys in key order.
    pub(crate) fn first_keys<'s>(
        &'s self,
        filter: Filter<'s>,
        keys_max: usize,
        deadline: Deadline,
    ) -> BoxFuture<'s, Result<FirstKeys, Failure>> {
        Box::pin(async move {
            let ask = |selection| FirstKeysRequest { selection, keys_max: keys_max as u32 };
            self.lowest_keys(Method::FirstKeys, filter, ask, keys_max, deadline).await
        })
    }

    /// Like [`Dispatcher::first_keys`], but the total is only a lower bound.
    pub(crate) fn uncounted_keys<'s>(
        &'s self,
        filter: Filter<'s>,
        keys_max: usize,
        deadline: Deadline,
    ) -> BoxFuture<'s, Result<FirstKeys, Failure>> {
        Box::pin(async move {
            let ask = |selection| FirstKeysRequest { selection, keys_max: keys_max as u32 };
            self.lowest_keys(Method::UncountedKeys, filter, ask, keys_max, deadline).await
        })
    }

    /// Returns the first `keys_max` keys that match the tags and the filter, in key order.
    pub(crate) fn tagged_keys<'s>(
        &'s self,
        filter: Filter<'s>,
        Tagged { tags, is_union }: Tagged<'s>,
        keys_max: usize,
        deadline: Deadline,
    ) -> BoxFuture<'s, Result<FirstKeys, Failure>> {
        Box::pin(async move {
            let ask =
                |selection| TaggedKeysRequest { selection, tags: tags.to_vec(), is_union, keys_max: keys_max as u32 };
            self.lowest_keys(Method::TaggedKeys, filter, ask, keys_max, deadline).await
        })
    }

    /// Merges the keys of each step at once, so that the memory does not grow with the number of steps.
    async fn lowest_keys<'f, R: Serialize>(
        &self,
        method: Method,
        filter: Filter<'f>,
        ask: impl Fn(Selection<'f>) -> R,
        keys_max: usize,
        deadline: Deadline,
    ) -> Result<FirstKeys, Failure> {
        let (mut keys, mut total) = (Vec::new(), 0);
        let merge = |(more, count): KeysPart| {
            total += count;
            keys.extend(more);
            // The stable sort merges the two sorted runs in linear time.
            keys.sort();
            keys.truncate(keys_max);
            0
        };
        let coverage = self.gather(FanOut::all(method, filter), ask, read_keys, merge, deadline).await?;
        Ok(FirstKeys { keys, total, coverage })
    }

    /// Counts the matching records.
    pub(crate) fn count<'s>(&'s self, filter: Filter<'s>, deadline: Deadline) -> BoxFuture<'s, Result<Total, Failure>> {
        Box::pin(async move {
            let read = |_, frame: &Bytes| {
                let CountReply { view, total, done } = decode(frame)?;
                Ok(NodeResult { value: total, done, view })
            };
            let mut count = 0;
            let merge = |part: u64| {
                count += part;
                0
            };
            let coverage =
                self.gather(FanOut::all(Method::Count, filter), |selection| selection, read, merge, deadline).await?;
            Ok(Total { count, coverage })
        })
    }

    /// Returns the encoded [`Attribution`] of the current request, or nothing if it has no client.
    pub(crate) fn attribution(&self) -> Vec<u8> {
        let mut attribution = Vec::new();
        append_attribution(&[(0, 0, None)], &mut attribution);
        attribution
    }

    /// Removes the records that match the filter's pattern or carry one of `tags`. Safe to retry.
    pub(crate) fn remove<'s>(
        &'s self,
        filter: Filter<'s>,
        tags: &'s [&'s str],
        deadline: Deadline,
    ) -> BoxFuture<'s, Result<Total, Failure>> {
        Box::pin(async move {
            let read = |_, frame: &Bytes| {
                let RemoveReply { view, removed, done } = self.view.decode_removal(filter.namespace, frame)?;
                Ok(NodeResult { value: removed, done, view })
            };
            let attribution = self.attribution();
            let attribution: Option<Attribution<'_>> = decode(&attribution).ok();
            let ask = |selection| WithTrailer(RemoveRequest { selection, tags: tags.to_vec() }, attribution.as_ref());
            let mut count = 0;
            let merge = |removed: u64| {
                count += removed;
                removed
            };
            let coverage = self.gather(FanOut::all(Method::Remove, filter), ask, read, merge, deadline).await?;
            Ok(Total { count, coverage })
        })
    }
}

/// One node's first keys, and its total number of matching keys.
type KeysPart = (Vec<String>, u64);

fn read_keys(_: NodeId, frame: &Bytes) -> Result<NodeResult<KeysPart>, CallError> {
    let reply: FirstKeysReply<'_> = decode(frame)?;
    let keys = reply.keys.into_iter().map(str::to_owned).collect();
    Ok(NodeResult { value: (keys, reply.total), done: reply.done, view: reply.view })
}
