//! Single keys: one operation, or a change that nodes have no operation for.
//!
//! Such a change reads the item at its owner, decides here what becomes of it, and writes that only if the item is still the one that was
//! read; else it begins again. So nothing comes between the look and the change, and since nodes do an operation once however often it is
//! sent, the change happens once.

use std::borrow::Cow;

use ringhold_model::{
    Version,
    fail_point::FailPoint,
    value::Kind,
    wire::{Action, Condition, Conflict, NewRecord, Pick, Ttl},
};
use ringhold_rpc::Deadline;
use tokio::time::Instant;

use super::{
    context::{Context, cache_key},
    refusal::Refusal,
};
use crate::{
    cache::{Held, Item, One, Outcome, Reads, held},
    rest::known_tags,
};

/// Reads what an item is and how long it lives, without its value, and without counting as an access.
pub(super) const GLANCE: Action<'static> = Action::Pick(Pick::Nothing);

/// What becomes of an item.
#[derive(Debug)]
pub(super) enum Change<'v> {
    /// It stays.
    Nothing,
    /// Another value; metadata and tags stay. `None`: so does the time to live.
    Value(Cow<'v, [u8]>, Option<Ttl>),
    /// The same, but nothing else stays.
    Whole(Cow<'v, [u8]>, Option<Ttl>),
    /// A new time to live.
    Ttl(Ttl),
    /// It goes.
    Removal,
}

impl Context<'_> {
    /// Does one operation on a key, and makes something of its outcome.
    pub(super) async fn point<T: Send>(
        &self,
        key: &[u8],
        (reads, action): (Reads, Action<'_>),
        answer: impl FnOnce(Outcome<'_>) -> Result<T, Refusal> + Send,
    ) -> Result<T, Refusal> {
        let key = cache_key(key)?;
        self.one(reads, &One { key: &key, backend: None, action }, answer).await?
    }

    /// Begins the next step of long work: each has the time of a command.
    pub(super) fn begin_step(&mut self) {
        self.deadline = Deadline::after(self.front.shared.options.request_timeout);
    }

    /// The item under a key, as its owner has it.
    pub(super) async fn look(&self, key: &[u8]) -> Result<Option<Item>, Refusal> {
        self.look_by(key, Action::Peek).await
    }

    async fn look_by(&self, key: &[u8], look: Action<'static>) -> Result<Option<Item>, Refusal> {
        self.point(key, (Reads::Strict, look), |outcome| match held(&outcome) {
            Held::Hit(item) => Ok(Some(item)),
            Held::Miss => Ok(None),
            _ => Err(Refusal::unexpected(&outcome)),
        })
        .await
    }

    /// Changes an item, or makes one, in one step.
    ///
    /// # Errors
    /// What `decide` refuses; or others changed the item so often that there was no time left.
    pub(super) async fn change<'v, T: Send>(
        &self,
        key: &[u8],
        decide: impl FnMut(Option<&Item>) -> Result<(Change<'v>, T), Refusal> + Send,
    ) -> Result<T, Refusal> {
        self.change_by(key, Action::Peek, decide).await
    }

    /// The same by what `look` tells: with [`GLANCE`] nobody sends a value that does not matter.
    pub(super) async fn change_by<'v, T: Send>(
        &self,
        key: &[u8],
        look: Action<'static>,
        mut decide: impl FnMut(Option<&Item>) -> Result<(Change<'v>, T), Refusal> + Send,
    ) -> Result<T, Refusal> {
        while !self.deadline.has_passed() {
            let looked_at = Instant::now();
            let item = self.look_by(key, look.clone()).await?;
            let (change, answer) = decide(item.as_ref())?;
            if matches!(change, Change::Nothing) || self.apply(key, item.as_ref(), change, looked_at).await? {
                return Ok(answer);
            }
        }
        Err(Refusal::coded("LOADING", "others change this key all the time; nothing was changed, try again"))
    }

    /// Makes a change to what was found at `looked_at`. False: it is not there any more, and nothing was done.
    pub(super) async fn apply(
        &self,
        key: &[u8],
        item: Option<&Item>,
        change: Change<'_>,
        looked_at: Instant,
    ) -> Result<bool, Refusal> {
        let when = as_seen(item.map(|item| item.version)).into_iter().collect();
        let action = match &change {
            Change::Nothing => return Ok(true),
            Change::Ttl(_) if item.is_none() => return Ok(true),
            Change::Ttl(ttl) => Action::Touch { n: 0, ttl: *ttl, when },
            // The owner has to hear of it even so: the removal ends the lease of a client that is loading the key.
            Change::Removal if item.is_none() => {
                let is_absent = |outcome: Outcome<'_>| match outcome {
                    Outcome::Deleted { .. } => Ok(true),
                    other => is_done(&other),
                };
                return self.point(key, (Reads::Strict, Action::Delete { n: 0, when }), is_absent).await;
            }
            Change::Removal => Action::Delete { n: 0, when },
            Change::Value(bytes, ttl) | Change::Whole(bytes, ttl) => {
                let (kind, value) = Kind::of(bytes);
                let ttl = ttl.unwrap_or_else(|| remaining(item, looked_at));
                let metadata = item.and_then(|item| item.metadata.as_deref());
                let metadata = metadata.filter(|_| matches!(change, Change::Value(..)));
                let tags = known_tags(metadata);
                let tags = tags.iter().map(AsRef::as_ref).collect();
                let record = NewRecord { metadata, tags, ttl, when, ..NewRecord::new(value, kind) };
                return self.write(key, Action::Set { n: 0, record }).await;
            }
        };
        self.write(key, action).await
    }

    /// Ends the lease of a key if the key is absent. For removals that found nothing to remove, and so write nothing.
    pub(super) async fn end_lease(&self, key: &[u8]) -> Result<(), Refusal> {
        self.apply(key, None, Change::Removal, Instant::now()).await.map(drop)
    }

    /// Does a conditional write; false: its condition does not hold.
    pub(super) async fn write(&self, key: &[u8], action: Action<'_>) -> Result<bool, Refusal> {
        self.point(key, (Reads::Strict, action), |outcome| is_done(&outcome)).await
    }
}

/// Whether a write was done; false: there was nothing, or a condition does not hold.
pub(super) fn is_done(outcome: &Outcome<'_>) -> Result<bool, Refusal> {
    match outcome {
        Outcome::Stored { .. } | Outcome::Touched { .. } | Outcome::Deleted { found: true } => Ok(true),
        Outcome::Conflict(Conflict::Unmet { .. }) | Outcome::Miss | Outcome::Deleted { found: false } => Ok(false),
        other => Err(Refusal::unexpected(other)),
    }
}

/// The condition that nobody has changed what was seen; `None` there: there was nothing.
pub(super) fn as_seen(version: Option<Version>) -> Option<Condition> {
    let condition = version.map_or(Condition::Absent, |version| Condition::OneOf(vec![version]));
    Some(condition).filter(|_| !FailPoint::OverwriteUnseen.is_set())
}

/// How long an item lives that was found at `looked_at`.
fn remaining(item: Option<&Item>, looked_at: Instant) -> Ttl {
    let Some(ttl_ms) = item.and_then(|item| item.ttl_ms) else { return Ttl::Never };
    Ttl::Millis(ttl_ms.saturating_sub(looked_at.elapsed().as_millis() as u64).max(1))
}
