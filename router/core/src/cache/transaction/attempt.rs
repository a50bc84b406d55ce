//! A transaction and its attempts.
//!
//! A caller declares keys and then passes an [`Attempt`](super::Attempt) to [`Transaction::retry`]. Each attempt calls
//! [`Transaction::run`] or [`Transaction::stage`] any number of times, and then [`Transaction::commit`].

use std::time::Duration;

use ringhold_commands::Environment;
use ringhold_model::{
    Version,
    config::Backend,
    wire::{Fault, Step},
};
use ringhold_rpc::{Backoff, Deadline};

use super::{
    ISOLATED_KEYS_MAX, KeyIndex, Terms, Watched, buffer::Buffer, conditional::Conditional, holds::Holds, keys::Keys,
    stepwise::Stepwise,
};
use crate::{
    cache::{Applied, Cache, Failure, Reason},
    usage::{PROMISED_KEYS_MAX, Promise, Reservation},
};

/// The minimum and maximum backoff before a transaction is retried.
const PAUSES: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));

/// The number of attempts on more than [`ISOLATED_KEYS_MAX`] keys that get a new deadline after they have lost their holds. Nodes
/// stop renewing holds before a clear or a handover.
const WIDE_ATTEMPTS_MAX: u8 = 2;
/// The most keys of one transaction. Their holds fit into a single node.
const KEYS_MAX: usize = 1 << 20;

/// Whether a transaction may run where the nodes cannot isolate it, which happens only during an upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Without isolation the transaction is rejected, with [`Fault::Unsupported`] and the reason.
    Required,
    /// Without isolation the transaction still runs, and is atomic only for each single key.
    WherePossible,
}

/// The reason why an attempt has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Abort {
    /// The failure is transient, so another attempt may succeed. The client gets this failure if the deadline passes.
    Retry(Failure),
    /// A watched key has changed. Nothing was written.
    WatchLost,
    /// The transaction has failed.
    Failed(Failure),
}

impl Abort {
    /// Returns the failure that the client gets if there is no further attempt.
    pub fn into_failure(self) -> Failure {
        match self {
            Self::Retry(failure) | Self::Failed(failure) => failure,
            Self::WatchLost => Failure::refused(Fault::HoldLost),
        }
    }
}

/// The way in which an attempt runs its commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    /// The keys are held, and each single-key command runs at its key's owner.
    AtOwners,
    /// The keys are held, but all commands run in the router, and their writes are staged at the commit. Used when an
    /// owner has declined a command, or the transaction is large.
    InRouter,
    /// No keys are held. All commands run in the router, and each key gets one conditional write.
    Conditional,
}

/// A set of commands on any number of keys that are applied together.
#[derive(Debug)]
pub struct Transaction<'a> {
    pub(super) cache: &'a Cache,
    pub(super) terms: Terms<'a>,
    pub(super) is_write: bool,
    /// Whether the transaction has a command that only the primary may serve.
    pub(super) needs_primary: bool,
    /// Whether the transaction only repeats plain reads. They have been counted as accesses, and they wait for no removal.
    pub(super) is_reread: bool,
    isolation: Isolation,
    /// The backend of all keys, or `None` for the default one.
    pub(super) backend: Option<Backend>,
    pub(super) keys: Keys,
    pub(super) watched: Vec<(KeyIndex, Option<Version>)>,
    pub(super) method: Method,
    /// The number of the transaction's namespaces whose ids this attempt has looked up.
    resolved: usize,
    pub(super) holds: Holds,
    pub(super) buffer: Buffer,
    /// The memory of the records that commands have built in the buffer.
    pub(super) memory: Reservation,
    pub(super) promise: Promise,
    /// An estimate of the bytes that this attempt has written. It counts the arguments of write commands, and the
    /// records that commands in the router have produced. It is reset when a large transaction sends its buffered
    /// writes to the owners before the commit.
    pub(super) written_bytes: usize,
    pub(super) conditional: Conditional,
    pub(super) stepwise: Stepwise,
    /// The number of further attempts on more than [`ISOLATED_KEYS_MAX`] keys that get a new deadline. During an upgrade, the
    /// transaction gives up its holds when none is left.
    wide_attempts: u8,
    /// The time and random seed that the first command sees. They are the same in every attempt, so that a rerun makes
    /// the same choices.
    first_environment: Environment,
    pub(super) environment: Environment,
    backoff: Backoff,
    /// The number of extra round trips that were needed because the transaction does not fit into one. The first value
    /// is for this attempt, and the second is the maximum over all attempts.
    pub(super) extra_round_trips: (usize, usize),
    /// The number of keys in a batch, if larger ones have been too slow.
    pub(super) reduced_batch_keys: Option<usize>,
}

impl<'a> Transaction<'a> {
    /// Creates a transaction without keys. `is_write` is whether it may write.
    pub fn new(cache: &'a Cache, terms: Terms<'a>, is_write: bool, isolation: Isolation) -> Self {
        let environment = Environment {
            now_ms: cache.dispatcher.view.agreed_ms(),
            seed: rand::random(),
            value_bytes_max: terms.value_bytes_max,
        };
        Self {
            cache,
            terms,
            is_write,
            needs_primary: false,
            is_reread: false,
            isolation,
            backend: None,
            keys: Keys::default(),
            watched: Vec::new(),
            method: Method::AtOwners,
            resolved: 0,
            holds: Holds::new(),
            buffer: Buffer::default(),
            memory: Reservation::default(),
            promise: Promise::default(),
            written_bytes: 0,
            conditional: Conditional::default(),
            stepwise: Stepwise::default(),
            wide_attempts: if cache.commits_atomically() { WIDE_ATTEMPTS_MAX } else { 0 },
            first_environment: environment,
            environment,
            extra_round_trips: (0, 0),
            reduced_batch_keys: None,
            backoff: Backoff::new(PAUSES.0, PAUSES.1),
        }
    }

    /// Makes the transaction use the items of another backend than the default one.
    pub const fn use_backend(&mut self, backend: Backend) {
        self.backend = Some(backend);
    }

    /// Lets the transaction hold more than [`ISOLATED_KEYS_MAX`] keys even during an upgrade. A long script needs that to finish
    /// beside other writers, because without holds it starts again whenever one of them changes a key that it has read.
    pub fn allow_any_number_of_holds(&mut self) {
        self.wide_attempts = WIDE_ATTEMPTS_MAX;
    }

    /// Returns the current deadline, which a large transaction extends as it makes progress.
    pub const fn deadline(&self) -> Deadline {
        self.terms.deadline
    }

    /// Returns the number of keys that all attempts have declared.
    pub const fn key_count(&self) -> usize {
        self.keys.all.len()
    }

    /// Adds a key to the transaction. The keys that are declared before the first command runs are acquired together. A
    /// key that is declared later is acquired only if no other transaction holds it. Otherwise the attempt is aborted,
    /// and the next attempt acquires all keys from the start.
    ///
    /// # Errors
    /// The key is outside the caller's patterns, or the transaction has too many keys for its limit or the router's memory.
    pub fn declare(&mut self, namespace: &str, key: &str) -> Result<KeyIndex, Failure> {
        self.terms.caller.check_key(key)?;
        let key = self.keys.add(namespace, key);
        if self.keys.all.len() > KEYS_MAX {
            let text = format!(
                "a transaction may use at most {KEYS_MAX} keys; split it, or send its commands as a plain pipeline"
            );
            return Err(Failure::refused(Fault::Unsupported(text)));
        }
        if self.keys.all.len() > PROMISED_KEYS_MAX {
            self.reserve_memory()?;
        }
        Ok(key)
    }

    /// Adds a key that must still have the version that the client has seen.
    ///
    /// # Errors
    /// As for [`Transaction::declare`].
    pub fn watch(&mut self, watched: &Watched) -> Result<(), Failure> {
        let key = self.declare(&watched.namespace, &watched.key)?;
        self.watched.push((key, watched.version));
        Ok(())
    }

    /// Charges one operation for each of these keys to the quota of its namespace.
    ///
    /// # Errors
    /// A quota is exhausted.
    pub async fn charge(&self, keys: &[KeyIndex]) -> Result<(), Failure> {
        for (at, namespace) in self.keys.namespaces.iter().enumerate() {
            let count = keys.iter().filter(|key| self.keys.get(**key).namespace == at).count();
            self.cache.charge_keys(&namespace.name, count, self.terms.caller).await?;
        }
        Ok(())
    }

    /// Applies all writes of this attempt.
    ///
    /// # Errors
    /// The attempt has ended. The failure reports whether the transaction may have been applied.
    pub async fn commit(&mut self) -> Result<(), Abort> {
        self.end_dry_run()?;
        self.prepare().await?;
        match self.method {
            Method::Conditional => self.commit_conditionally().await?,
            _ => {
                self.stage_buffer().await?;
                self.commit_holds().await?;
            }
        }
        self.remove_from_other_backends().await.map(drop)
    }

    /// Ends an attempt and releases its holds. Returns `Ok` if the transaction is to run again from its first command.
    /// Prefer [`Transaction::retry`], which calls this.
    ///
    /// # Errors
    /// The transaction is over: [`Abort::WatchLost`] or [`Abort::Failed`].
    pub async fn restart(&mut self, abort: Abort) -> Result<(), Abort> {
        tracing::debug!(?abort, method = ?self.method, keys = self.keys.all.len(), "an attempt of a transaction has ended");
        if self.holds.had_slow_batch && !self.is_dry_run() && self.cache.commits_atomically() {
            self.reduce_batches();
        }
        self.release_all().await;
        let (failure, may_retry) = match self.review_wide_attempt(abort) {
            Abort::Retry(failure) => (failure, !self.terms.deadline.has_passed()),
            Abort::Failed(failure) => (failure, false),
            Abort::WatchLost if self.conditional.has_written() => (Failure::refused(Fault::HoldLost), false),
            Abort::WatchLost => return Err(Abort::WatchLost),
        };
        if !may_retry {
            let applied = if self.conditional.has_written() { Applied::Unknown } else { failure.applied };
            return Err(Abort::Failed(Failure { applied, ..failure }));
        }
        (self.resolved, self.written_bytes, self.environment) = (0, 0, self.first_environment);
        (self.extra_round_trips.0, self.conditional.are_watched_checked) = (0, self.conditional.has_written());
        self.keys
            .all
            .iter_mut()
            .for_each(|key| (key.wave, key.is_guessed, key.is_removed, key.is_changed) = (0, false, false, false));
        self.stepwise.restart(self.keys.all.len());
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.reset(|key| self.is_pinned(key));
        self.buffer = buffer;
        match &failure.reason {
            Reason::Refused(Fault::NotInMemory) => {
                self.give_up_isolation("a backend stores one of its keys, and not all nodes have been upgraded")?;
            }
            Reason::Refused(fault) if fault.is_declined() && self.method == Method::AtOwners => {
                self.method = Method::InRouter
            }
            // Another router has removed the namespace, and may have created it again.
            Reason::Refused(Fault::UnknownNamespace) => {
                self.cache.dispatcher.catch_up(self.terms.deadline).await.map_err(Abort::Failed)?;
            }
            _ if self.method == Method::Conditional && self.take_key_lock().await => {}
            _ => tokio::time::sleep(self.backoff.pause()).await,
        }
        Ok(())
    }

    /// Decides whether a transaction goes on holding more than [`ISOLATED_KEYS_MAX`] keys after `abort`. Returns the
    /// abort to act on. Any failure of a dry run is retried, because wrong guesses may have caused it.
    fn review_wide_attempt(&mut self, abort: Abort) -> Abort {
        if let (Err(retry), Abort::Retry(_) | Abort::Failed(_)) = (self.end_dry_run(), &abort) {
            self.terms.deadline = Deadline::after(self.terms.timeout);
            return retry;
        }
        if self.keys.all.len() <= ISOLATED_KEYS_MAX || self.wide_attempts == 0 || self.method == Method::Conditional {
            return abort;
        }
        let (failure, attempts) = match abort {
            Abort::Retry(failure) if failure.reason == Reason::Refused(Fault::HoldLost) => (failure, 1),
            // Without holds the writes are applied one by one, so they need not fit into memory together.
            Abort::Failed(failure @ Failure { reason: Reason::Refused(Fault::TransactionTooLarge { .. }), .. })
                if !self.cache.commits_atomically() =>
            {
                (failure, self.wide_attempts)
            }
            other => return other,
        };
        self.wide_attempts -= attempts;
        (self.extra_round_trips.1, self.terms.deadline) = (0, Deadline::after(self.terms.timeout));
        Abort::Retry(failure)
    }

    /// Ends the transaction without a commit, and releases its holds. Prefer [`Transaction::retry`], which calls this.
    pub async fn abandon(&mut self) {
        self.release_all().await;
    }

    /// Returns whether an attempt has already applied some of its conditional writes.
    pub fn has_written(&self) -> bool {
        self.conditional.has_written()
    }

    /// Looks up the namespaces of newly declared keys, and switches to conditional writes if the keys cannot be held.
    pub(super) async fn prepare(&mut self) -> Result<(), Abort> {
        let (cache, deadline) = (self.cache, self.terms.deadline);
        self.promise_keys();
        cache.confirm(self.terms.caller).map_err(Abort::Failed)?;
        let was_isolated = self.method != Method::Conditional && !self.holds.is_empty();
        let is_too_wide = self.keys.all.len() > ISOLATED_KEYS_MAX && self.wide_attempts == 0;
        if is_too_wide && self.method != Method::Conditional {
            // A router that has just started learns the feature level with its first view.
            cache.find_namespace(&self.keys.namespaces[0].name, deadline).await.map_err(Abort::Failed)?;
            if !cache.commits_atomically() {
                self.give_up_isolation(&format!(
                    "it has more than {ISOLATED_KEYS_MAX} keys, and not all nodes have been upgraded"
                ))?;
            }
        }
        while self.resolved < self.keys.namespaces.len() {
            let name = self.keys.namespaces[self.resolved].name.clone();
            let mut id = cache.find_namespace(&name, deadline).await.map_err(Abort::Failed)?;
            if !cache.runs_programs(&name) {
                self.give_up_isolation("a backend stores the namespace's items, and not all nodes have been upgraded")?;
            }
            let is_needed = self.keys.namespaces[self.resolved].is_needed
                || (self.isolation == Isolation::Required && self.is_write);
            // Create a missing namespace only if the transaction needs holds in it in order to write. For reading, all
            // its keys simply count as missing.
            if id.is_none() && is_needed && self.method != Method::Conditional {
                id = Some(cache.make_namespace(&name, deadline).await.map_err(Abort::Failed)?);
            }
            self.keys.namespaces[self.resolved].id = id;
            self.resolved += 1;
        }
        if was_isolated && self.method == Method::Conditional {
            return Err(Abort::Retry(Failure::refused(Fault::NotInMemory)));
        }
        Ok(())
    }

    /// Aborts the attempt if it is about to store an item in a namespace that does not exist. The next attempt creates
    /// the namespace first and reads its keys again under holds, because other clients may write there as soon as it
    /// exists.
    pub(super) fn require_namespaces(&mut self, steps: &[(KeyIndex, Step<'_>)]) -> Result<(), Abort> {
        let mut result = Ok(());
        for (key, step) in steps {
            let at = self.keys.get(*key).namespace;
            let namespace = &mut self.keys.namespaces[at];
            if namespace.id.is_none() && matches!(step, Step::Set(_) | Step::Increment { .. } | Step::Edit(_)) {
                namespace.is_needed = true;
                result = Err(Abort::Retry(Failure::not_applied(Reason::DeadlinePassed)));
            }
        }
        result
    }

    /// Checks that the namespaces that did not exist when this attempt looked them up still do not exist, now that the
    /// attempt holds all its other keys. A transaction with only one namespace needs no check, because it can be
    /// serialised at the moment of the lookup.
    pub(super) async fn confirm_missing_namespaces(&self) -> Result<(), Abort> {
        let namespaces = &self.keys.namespaces;
        if namespaces.len() == 1 || namespaces.iter().all(|namespace| namespace.id.is_some()) {
            return Ok(());
        }
        let dispatcher = &self.cache.dispatcher;
        dispatcher.catch_up(self.terms.deadline).await.map_err(Abort::Failed)?;
        let view = dispatcher.view.load();
        match namespaces.iter().any(|namespace| namespace.id.is_none() && view.namespace(&namespace.name).is_some()) {
            true => Err(Abort::Retry(Failure::not_applied(Reason::Contended))),
            false => Ok(()),
        }
    }

    fn give_up_isolation(&mut self, reason: &str) -> Result<(), Abort> {
        if self.isolation == Isolation::Required {
            let text = format!("the transaction cannot be isolated, because {reason}");
            return Err(Abort::Failed(Failure::refused(Fault::Unsupported(text))));
        }
        self.method = Method::Conditional;
        Ok(())
    }
}
