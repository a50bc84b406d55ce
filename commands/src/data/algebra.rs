//! Unions, intersections and differences, for both sets and sorted sets. The members of a set have the score 1.

use std::collections::{HashMap, HashSet};

use ringhold_model::{value::Kind, wire::Pick};

use super::{members, prelude::*, sorted::score_of};
use crate::Prefetch;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Union,
    Intersection,
    Difference,
}

/// The `AGGREGATE` option, which selects how a member's scores from several inputs are combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aggregate {
    Sum,
    Min,
    Max,
}

impl Aggregate {
    fn apply(self, one: f64, other: f64) -> f64 {
        match self {
            Self::Sum => zero_if_nan(one + other),
            Self::Min => one.min(other),
            Self::Max => one.max(other),
        }
    }
}

/// Replaces NaN with 0, as Redis does for the sum of opposite infinities and for infinity with a weight of 0.
fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// A member of an input or of the result, with its score.
pub(super) struct Scored {
    pub(super) name: Vec<u8>,
    pub(super) score: f64,
}

/// An input key. A missing key is treated as an empty set.
pub(super) struct Source<'a> {
    key: &'a [u8],
    kind: Kind,
    /// The stored size in bytes, which is 0 only for a missing key.
    size: u64,
    pub(super) weight: f64,
}

impl Source<'_> {
    fn score(&self, value: &[u8]) -> f64 {
        self.weight * if self.kind == Kind::Set { 1.0 } else { score_of(value) }
    }

    fn all(&self, cx: &mut Context<'_>) -> Result<Vec<Scored>, Error> {
        if self.size == 0 {
            return Ok(Vec::new());
        }
        let members = members::selected(cx, self.key, self.kind, &members::EVERY)?;
        Ok(members
            .iter()
            .map(|member| Scored { name: member.name.to_vec(), score: self.score(&member.value) })
            .collect())
    }
}

/// A union, intersection or difference whose input keys have been checked for their type.
pub(super) struct Combination<'a> {
    operation: Operation,
    pub(super) sources: Vec<Source<'a>>,
    pub(super) aggregate: Aggregate,
}

impl<'a> Combination<'a> {
    /// Looks up the keys, each of which must be missing, a set, or of this `kind`.
    pub(super) fn new(cx: &mut Context<'_>, operation: Operation, keys: &Args<'a>, kind: Kind) -> Result<Self, Error> {
        cx.keyspace.prefetch(keys, if operation == Operation::Union { Prefetch::Members } else { Prefetch::Meta })?;
        let source = |key: &&'a [u8]| match cx.keyspace.meta(key)? {
            None => Ok(Source { key, kind, size: 0, weight: 1.0 }),
            Some(meta) if meta.kind == kind || meta.kind == Kind::Set => {
                Ok(Source { key, kind: meta.kind, size: meta.size, weight: 1.0 })
            }
            Some(_) => Err(Error::WRONG_TYPE),
        };
        Ok(Self { operation, sources: keys.iter().map(source).collect::<Result<_, _>>()?, aggregate: Aggregate::Sum })
    }

    /// Computes the members of the result, in an order that depends only on the data.
    pub(super) fn run(mut self, cx: &mut Context<'_>) -> Result<Vec<Scored>, Error> {
        if self.operation == Operation::Difference {
            return self.difference(cx);
        }
        // Like Redis, start with the smallest input. An intersection then reads only that input in full.
        self.sources.sort_by_key(|source| source.size);
        if self.operation == Operation::Union { self.union(cx) } else { self.intersection(cx) }
    }

    fn union(&self, cx: &mut Context<'_>) -> Result<Vec<Scored>, Error> {
        let mut scores = HashMap::new();
        for source in &self.sources {
            for member in source.all(cx)? {
                let score = zero_if_nan(member.score);
                scores.entry(member.name).and_modify(|sum| *sum = self.aggregate.apply(*sum, score)).or_insert(score);
            }
        }
        let mut result: Vec<_> = scores.into_iter().map(|(name, score)| Scored { name, score }).collect();
        result.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        Ok(result)
    }

    fn intersection(&self, cx: &mut Context<'_>) -> Result<Vec<Scored>, Error> {
        let mut result = self.sources[0].all(cx)?;
        result.iter_mut().for_each(|member| member.score = zero_if_nan(member.score));
        for source in &self.sources[1..] {
            let mut scores = scores_in(cx, source, &result)?.into_iter();
            result.retain_mut(|member| {
                let score = scores.next().flatten();
                score.inspect(|score| member.score = self.aggregate.apply(member.score, *score)).is_some()
            });
        }
        Ok(result)
    }

    fn difference(&self, cx: &mut Context<'_>) -> Result<Vec<Scored>, Error> {
        let mut result = self.sources[0].all(cx)?;
        for source in &self.sources[1..] {
            if source.size < self.sources[0].size {
                let names: HashSet<_> = source.all(cx)?.into_iter().map(|member| member.name).collect();
                result.retain(|member| !names.contains(&member.name));
            } else {
                let mut scores = scores_in(cx, source, &result)?.into_iter();
                result.retain(|_| scores.next().flatten().is_none());
            }
        }
        Ok(result)
    }
}

/// Returns the weighted score of each candidate in `source`, or `None` for a candidate that is not a member.
fn scores_in(cx: &mut Context<'_>, source: &Source<'_>, candidates: &[Scored]) -> Result<Vec<Option<f64>>, Error> {
    if candidates.is_empty() {
        return Ok(Vec::new());
    }
    let pick = Pick::Named(candidates.iter().map(|member| member.name.as_slice()).collect());
    let found = cx.keyspace.pick(source.key, source.kind, &pick)?.members;
    Ok(found.into_iter().map(|member| member.map(|member| source.score(&member.value))).collect())
}

/// Parses the option `LIMIT` of `SINTERCARD` and `ZINTERCARD` into the largest count to report.
pub(super) fn count_limit(options: &Args<'_>) -> Result<usize, Error> {
    let mut limit = 0;
    for option in options.chunks(2) {
        limit = match option {
            [name, value] if is(name, "limit") => number::at_least(0, value, "LIMIT can't be negative")?,
            _ => return Err(Error::SYNTAX),
        };
    }
    Ok(if limit == 0 { usize::MAX } else { limit as usize })
}
