//! Runs commands that arrive one at a time, as a script's do, without a round trip for each (decision 28).
//!
//! - **Many commands on one key.** Once the round trips have cost about as much as fetching the key would, the key is
//!   fetched, and its further commands run in the buffer.
//! - **Many keys.** Once an attempt has met many new keys, it continues as a *dry run*, which reads no further key and
//!   guesses the replies instead. A dry run never commits. The next attempt acquires and fetches the keys that it has
//!   named in batches, and runs their commands in the buffer. A wrong guess costs time, but cannot change the result.

use std::collections::HashMap;

use ringhold_commands::Reply;

use super::{
    Abort, Command, KeyIndex, Transaction,
    attempt::Method,
    buffer::{Fetch, is_whole},
    entry::{Fetched, Need},
};
use crate::{
    cache::{Failure, Reason},
    usage,
};

/// The number of commands on new keys after which an attempt becomes a dry run.
const DRY_RUN_AFTER: usize = 32;
/// The maximum number of dry runs. Each finds the keys whose names depend on the data of those found before.
const DRY_RUNS_MAX: u8 = 5;
/// The factor by which a dry run may multiply the number of keys, apart from those that the replies could have named.
/// A wrong guess may keep a loop from ever ending.
const GROWTH_MAX: usize = 32;
/// The size of the shortest element in a reply, in bytes.
const ELEMENT_BYTES_MIN: usize = 7;
/// The number of commands on a key whose replies are guessed from samples. For later ones the key counts as missing,
/// which ends a loop that empties it.
const SAMPLED_USES: u32 = 4;
const SAMPLE_BYTES_MAX: usize = 64 * 1_024;
/// The number of commands after which the deadline is extended, up to [`STEPS_PER_KEY`] commands for each key.
const STEPS_PER_EXTENSION: usize = 1_024;
const STEPS_PER_KEY: usize = 8;
/// The number of commands on one key after which it may be buffered. It is considered again at each doubling.
const BUFFERED_AFTER: u32 = 16;
/// The number of bytes whose transfer costs about as much as a round trip.
const ROUND_TRIP_BYTES: u64 = 4 * 1_024;

/// The state of a transaction's stepwise commands.
#[derive(Debug, Default)]
pub(super) struct Stepwise {
    /// The number of commands in this attempt.
    steps: usize,
    /// The number of commands in this attempt that were the first to use a key.
    first_uses: usize,
    /// The number of keys when this attempt began.
    initial_keys: usize,
    /// The total size of this attempt's real replies.
    reply_bytes: usize,
    /// The number of keys at which the dry run ends, if this attempt is one.
    dry_run_end: Option<usize>,
    dry_runs: u8,
    /// The last real reply to each command, which is the guess for the same command on another key.
    samples: HashMap<&'static str, Vec<u8>>,
    /// The reads that dry runs have skipped, and whether this attempt has made them.
    skipped: Vec<Fetch>,
    has_prefetched: bool,
}

impl Stepwise {
    pub(super) fn restart(&mut self, keys: usize) {
        (self.first_uses, self.reply_bytes, self.initial_keys) = (0, 0, keys);
        (self.steps, self.dry_run_end, self.has_prefetched) = (0, None, false);
    }

    /// Lets a dry run go on for as many further keys as a listing of this size can name.
    pub(super) fn note_listing(&mut self, reply_bytes: usize) {
        self.reply_bytes += reply_bytes;
        self.dry_run_end.iter_mut().for_each(|end| *end += reply_bytes / ELEMENT_BYTES_MIN);
    }

    /// Counts a command that is the first to use a key. A dry run repeats all the work on the known keys, so it has to
    /// be worth more the more of them there are.
    fn note_first_use(&mut self, keys: usize) {
        self.first_uses += 1;
        let is_due = self.first_uses > DRY_RUN_AFTER + self.initial_keys / 16;
        if is_due && self.dry_run_end.is_none() && self.dry_runs < DRY_RUNS_MAX {
            self.dry_run_end = Some(keys * GROWTH_MAX + self.reply_bytes / ELEMENT_BYTES_MIN);
            self.dry_runs += 1;
        }
    }
}

impl Transaction<'_> {
    /// Runs one command of many that arrive one at a time, and appends its reply. The reply may be wrong if the attempt
    /// has become a [dry run](Self::is_dry_run).
    ///
    /// # Errors
    /// As for [`Transaction::run`].
    pub async fn run_step(&mut self, command: Command<'_>, reply: &mut Reply) -> Result<(), Abort> {
        let keys = self.declare_keys_of(&command).map_err(Abort::Failed)?;
        self.begin_step(&keys).await?;
        if let [key] = keys[..] {
            self.buffer_if_busy(key).await?;
        }
        let (name, start) = (command.spec.name, reply.out.len());
        let are_buffered = keys.iter().all(|key| self.keys.get(*key).is_buffered);
        self.run_declared(&[command], are_buffered, reply).await?;
        let Some(key) = keys.first().map(|key| self.keys.get(*key)) else { return Ok(()) };
        let (stepwise, own) = (&mut self.stepwise, &reply.out[start..]);
        if key.is_guessed {
            if let Some(sample) = stepwise.samples.get(name).filter(|_| key.uses <= SAMPLED_USES) {
                reply.truncate(start);
                reply.out.extend_from_slice(sample);
            }
            return Ok(());
        }
        stepwise.reply_bytes += own.len();
        // Most scripts have a few commands, and need no samples.
        let is_needed = stepwise.first_uses > DRY_RUN_AFTER / 2 && !key.is_buffered;
        if is_needed && key.uses <= SAMPLED_USES && own.len() <= SAMPLE_BYTES_MAX {
            stepwise.samples.insert(name, own.to_vec());
        }
        Ok(())
    }

    /// Returns the bytes of a key's value and metadata with this attempt's changes, or `None` if the key is missing.
    ///
    /// # Errors
    /// The attempt has ended, and nothing was written.
    pub async fn stored_bytes(&mut self, namespace: &str, key: &str) -> Result<Option<u64>, Abort> {
        let key = self.declare(namespace, key).map_err(Abort::Failed)?;
        self.begin_step(&[key]).await?;
        self.inspect(key).await
    }

    /// Acquires the keys that have been declared so far.
    ///
    /// # Errors
    /// The attempt has ended, and nothing was written.
    pub async fn hold_declared(&mut self) -> Result<(), Abort> {
        self.prepare().await?;
        if self.method == Method::Conditional { Ok(()) } else { self.acquire(&[]).await.map(drop) }
    }

    /// Returns whether the replies of this attempt rest on guesses. Nothing that follows from them may be shown to anyone.
    pub const fn is_dry_run(&self) -> bool {
        self.stepwise.dry_run_end.is_some()
    }

    /// Aborts the attempt if it is a dry run. A caller must do this before it ends a transaction without a commit.
    ///
    /// # Errors
    /// The transaction has to run again.
    pub fn end_dry_run(&self) -> Result<(), Abort> {
        if self.is_dry_run() { Err(Abort::Retry(Failure::not_applied(Reason::DeadlinePassed))) } else { Ok(()) }
    }

    /// Returns the fetches to send when a command needs these.
    pub(super) fn plan_fetches(&mut self, needed: Vec<Fetch>) -> Result<Vec<Fetch>, Abort> {
        let (guessed, mut fetches): (Vec<_>, Vec<_>) =
            needed.into_iter().partition(|fetch| self.keys.get(fetch.key).is_guessed);
        for fetch in guessed {
            self.buffer.absorb(fetch.key, Fetched::missing())?;
            self.stepwise.skipped.push(fetch);
        }
        // A dry run sees only the first read of a key. If a prefetched key needs a second one, the keys after it
        // probably do too.
        if let [Fetch { key, .. }] = fetches[..]
            && self.is_small_and_partial(key)
        {
            let following = self.keys.indices().skip(key.0 + 1).take(self.batch_keys());
            let alike = following.filter(|key| self.is_small_and_partial(*key));
            fetches.extend(alike.map(|key| Fetch::quiet(key, Need::Value)));
        }
        Ok(fetches)
    }

    fn is_small_and_partial(&self, key: KeyIndex) -> bool {
        self.keys.get(key).is_buffered
            && !self.is_pinned(key)
            && self.buffer.record(key).is_some_and(|record| !is_whole(record) && record.meta.size <= ROUND_TRIP_BYTES)
    }

    /// Counts a use of these keys, and makes the reads that earlier dry runs have skipped.
    async fn begin_step(&mut self, keys: &[KeyIndex]) -> Result<(), Abort> {
        if !std::mem::replace(&mut self.stepwise.has_prefetched, true) {
            self.prefetch_skipped().await?;
        }
        self.renew().await?;
        self.stepwise.steps += 1;
        if self.stepwise.steps.is_multiple_of(STEPS_PER_EXTENSION)
            && self.stepwise.steps <= STEPS_PER_KEY * self.key_count()
        {
            self.extend_deadline();
        }
        if keys.iter().any(|key| self.keys.get(*key).uses == 0) {
            self.stepwise.note_first_use(self.keys.all.len());
        }
        if self.stepwise.dry_run_end.is_some_and(|end| self.keys.all.len() > end) {
            self.end_dry_run()?;
        }
        for key in keys {
            // A command before the script in the same transaction may have put the key into the buffer.
            let may_guess = self.is_dry_run() && self.keys.get(*key).uses == 0 && self.buffer.base(*key).is_none();
            let key = &mut self.keys.all[key.0];
            if may_guess {
                (key.is_buffered, key.is_guessed) = (true, true);
            }
            key.uses = key.uses.saturating_add(1);
        }
        Ok(())
    }

    async fn prefetch_skipped(&mut self) -> Result<(), Abort> {
        for at in (0..self.stepwise.skipped.len()).step_by(self.batch_keys()) {
            self.prepare().await?;
            let chunk = self.stepwise.skipped[at..].iter().take(self.batch_keys());
            let fetches: Vec<_> = chunk.filter(|fetch| !self.buffer.knows(fetch.key)).cloned().collect();
            if !fetches.is_empty() {
                self.fetch_now(&fetches).await?;
            }
            self.extend_deadline();
            usage::pause().await;
        }
        Ok(())
    }

    /// Moves a key's commands from its owner to the buffer, if the round trips so far outweigh fetching all of it.
    async fn buffer_if_busy(&mut self, key: KeyIndex) -> Result<(), Abort> {
        let uses = self.keys.get(key).uses;
        if uses >= BUFFERED_AFTER
            && uses.is_power_of_two()
            && self.method == Method::AtOwners
            && !self.keys.get(key).is_buffered
        {
            let bytes = self.inspect(key).await?.unwrap_or(0);
            self.keys.all[key.0].is_buffered = bytes <= u64::from(uses) * ROUND_TRIP_BYTES;
        }
        Ok(())
    }

    /// Returns the bytes of a key's value and metadata, or `None` if the key is missing.
    async fn inspect(&mut self, key: KeyIndex) -> Result<Option<u64>, Abort> {
        self.prepare().await?;
        if !self.buffer.knows(key) {
            let fetches = self.plan_fetches(vec![Fetch::quiet(key, Need::Meta)])?;
            if !fetches.is_empty() {
                self.fetch_now(&fetches).await?;
            }
        }
        let bytes =
            self.buffer.record(key).map(|it| it.meta.size + it.metadata.as_ref().map_or(0, |it| it.len() as u64));
        self.forget_unbuffered(key);
        Ok(bytes)
    }

    /// Drops what has been fetched of a key whose next command runs at its owner, which would make that stale.
    pub(super) fn forget_unbuffered(&mut self, key: KeyIndex) {
        if self.method == Method::AtOwners && !self.keys.get(key).is_buffered {
            self.buffer.take(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringhold_model::wire::{Action, Method, PointResult, Step};

    use super::*;
    use crate::cache::{
        Attempt, Caller, Isolation, Terms,
        mock_cluster::{Answer, MockCluster, alike, each, soon},
    };

    /// Reads keys one at a time.
    struct Reads(Vec<String>);

    impl Attempt for Reads {
        type Output = ();

        async fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
            for key in &self.0 {
                let (spec, args) = (ringhold_commands::find(b"get").expect("it exists"), vec![key.as_bytes()]);
                let command = Command { spec, args, namespace: "default", copy_namespace: None };
                transaction.run_step(command, &mut Reply::default()).await?;
            }
            transaction.commit().await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn thousands_of_commands_take_few_round_trips() {
        for distinct_keys in [1, 5_000] {
            let mock = MockCluster::start(alike(9, 3, &[1]));
            mock.script(1, |call| {
                Answer::Now(each(call, |op| match &op.action {
                    Action::Transact { step, .. } => match **step {
                        Step::Run(_) => {
                            PointResult::Ran { replies: bytes::Bytes::from_static(b"$-1\r\n"), has_written: false }
                        }
                        Step::Commit => PointResult::Committed { version: None, has_written: false },
                        _ => PointResult::Miss,
                    },
                    other => panic!("{other:?} is not isolated"),
                }))
            });
            let (cache, caller) = (mock.cache(), Caller::anyone([127, 0, 0, 1].into()));
            let terms =
                Terms { caller: &caller, deadline: soon(), timeout: Duration::from_secs(5), value_bytes_max: 100 };
            let mut transaction = Transaction::new(&cache, terms, true, Isolation::WherePossible);
            transaction.allow_any_number_of_holds();
            transaction.retry(Reads((0..5_000).map(|at| (at % distinct_keys).to_string()).collect())).await.unwrap();
            let round_trips = mock.asked(1, Method::Point).len();
            assert!(round_trips < 500, "{round_trips} round trips for {distinct_keys} keys");
        }
    }
}
