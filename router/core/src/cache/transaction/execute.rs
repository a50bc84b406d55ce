//! The entry point for front ends: runs commands as one transaction, by the cheapest method that works.

use ringhold_commands::Reply;
use ringhold_model::{
    FeatureLevel,
    config::Backend,
    key::key_text,
    wire::{Action, Conflict, Fault},
};

use super::{Abort, Attempt, Command, CommandProgram, Isolation, Terms, Transaction, Watched, conditional::as_seen};
use crate::cache::{Access, Cache, Call, Failure, Operation, Outcome, Reads, Reason, Subject};

impl Cache {
    /// Returns whether the nodes run programs and grant holds in a namespace. During an upgrade, they do so only for items
    /// that no backend stores.
    pub fn runs_programs(&self, namespace: &str) -> bool {
        let view = self.dispatcher.view.load();
        let is_in_tiers = |id| view.state.config_of(id, Backend::Memory).0.strategy.is_in_tiers();
        view.state.is_formed()
            && (view.state.level >= FeatureLevel::STORED_STRUCTURES
                || (view.default_backend() == Backend::Memory
                    && !is_in_tiers(view.namespace(namespace).unwrap_or_default())))
    }

    /// Returns whether transactions of any size are applied entirely or not at all. During an upgrade they are not.
    pub fn commits_atomically(&self) -> bool {
        self.dispatcher.view.load().state.level >= FeatureLevel::ATOMIC_COMMITS
    }

    /// Returns the time on which the nodes agree, in Unix milliseconds.
    pub fn agreed_ms(&self) -> u64 {
        self.dispatcher.view.agreed_ms()
    }

    /// Runs a command again under holds, because its plain reads [may be torn](crate::cache::CommitAge). Those have been charged and
    /// counted.
    ///
    /// # Errors
    /// As for [`Cache::execute`].
    pub async fn read_again(&self, terms: Terms<'_>, command: Command<'_>, reply: &mut Reply) -> Result<(), Failure> {
        let mut transaction = Transaction::new(self, terms, false, Isolation::WherePossible);
        transaction.is_reread = true;
        transaction.retry(RunAndCommit { commands: &[command], reply }).await.map_err(Abort::into_failure)
    }

    /// Runs commands as one transaction, and appends a reply for each. Returns `false`, without writing anything, if a
    /// watched key has changed.
    ///
    /// # Errors
    /// The failure reports whether anything may have been written. No reply is appended.
    pub async fn execute(
        &self,
        terms: Terms<'_>,
        commands: &[Command<'_>],
        watched: &[Watched],
        reply: &mut Reply,
    ) -> Result<bool, Failure> {
        self.execute_reading(Reads::Fresh, terms, (commands, watched), reply).await
    }

    /// Like [`Cache::execute`], for `MULTI` and `EXEC`. Their reads go to the primary whatever the namespace's
    /// `read_from` is, because only the primary knows about the holds of other transactions.
    ///
    /// # Errors
    /// As for [`Cache::execute`].
    pub async fn execute_multi(
        &self,
        terms: Terms<'_>,
        commands: &[Command<'_>],
        watched: &[Watched],
        reply: &mut Reply,
    ) -> Result<bool, Failure> {
        self.execute_reading(Reads::PrimaryFirst, terms, (commands, watched), reply).await
    }

    async fn execute_reading(
        &self,
        reads: Reads,
        terms: Terms<'_>,
        (commands, watched): (&[Command<'_>], &[Watched]),
        reply: &mut Reply,
    ) -> Result<bool, Failure> {
        let mut is_charged = false;
        if let Some((namespace, key)) =
            only_key(commands, watched).filter(|(namespace, _)| self.runs_programs(namespace))
            && let Some(program) = pack(commands, &terms, reply, || self.agreed_ms())
        {
            let when = watched.first().and_then(|watched| as_seen(watched.version)).into_iter().collect();
            let reads = if commands.iter().any(|command| command.spec.needs_primary) { Reads::Strict } else { reads };
            let call = Call { caller: terms.caller, namespace, reads, deadline: terms.deadline };
            let (key, action) = (key_text(key), program.action(when));
            let access = if watched.is_empty() { program.access() } else { Access::of(&action) };
            let op = OnOneKey { subject: Subject::new(&key, None, access), action };
            let on_outcome = |outcome: Outcome<'_>| match outcome {
                Outcome::Ran { replies, .. } => {
                    reply.out.extend_from_slice(&replies);
                    Some(Ok(true))
                }
                Outcome::Conflict(Conflict::Unmet { .. }) => Some(Ok(false)),
                Outcome::Failed(failure) if !failure.is_declined() => Some(Err(failure)),
                // The node has declined the program, or the namespace does not exist yet. Fall back to a full
                // transaction.
                _ => None,
            };
            if let Some(result) = self.one(call, &op, on_outcome).await? {
                return result;
            }
            is_charged = true;
        }
        // The transaction is boxed, so that its state does not enlarge the future of single-key commands.
        Box::pin(self.transact(terms, (commands, watched), is_charged, reply)).await
    }

    async fn transact(
        &self,
        terms: Terms<'_>,
        (commands, watched): (&[Command<'_>], &[Watched]),
        is_charged: bool,
        reply: &mut Reply,
    ) -> Result<bool, Failure> {
        let is_write = commands.iter().any(|command| command.spec.is_write());
        let mut transaction = Transaction::new(self, terms, is_write, Isolation::WherePossible);
        watched.iter().try_for_each(|watched| transaction.watch(watched))?;
        let mut keys = Vec::new();
        for (namespace, key) in commands.iter().flat_map(Command::keys) {
            keys.push(transaction.declare(namespace, &key_text(key))?);
        }
        if !is_charged {
            transaction.charge(&keys).await?;
        }
        match transaction.retry(RunAndCommit { commands, reply }).await {
            Ok(()) => Ok(true),
            Err(Abort::WatchLost) => Ok(false),
            Err(abort) => Err(abort.into_failure()),
        }
    }
}

/// The program of a transaction on one key.
struct OnOneKey<'a> {
    subject: Subject<'a>,
    action: Action<'a>,
}

impl Operation for OnOneKey<'_> {
    fn subject(&self) -> Option<Subject<'_>> {
        Some(self.subject)
    }

    fn action(&self) -> Option<Action<'_>> {
        Some(self.action.clone())
    }
}

/// Runs and commits commands, and keeps their replies only if the commit succeeds.
struct RunAndCommit<'a> {
    commands: &'a [Command<'a>],
    reply: &'a mut Reply,
}

impl Attempt for RunAndCommit<'_> {
    type Output = ();

    async fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
        let mark = self.reply.out.len();
        let result = match transaction.run(self.commands, self.reply).await {
            Ok(()) => transaction.commit().await,
            aborted => aborted,
        };
        result.inspect_err(|_| self.reply.truncate(mark))
    }
}

impl Failure {
    /// Returns whether a node has declined the operation without writing anything. A node declines a program that the
    /// router must run instead, and an operation whose result does not fit into the response.
    pub fn is_declined(&self) -> bool {
        matches!(&self.reason, Reason::Refused(fault) if fault.is_declined())
    }

    pub(super) fn refused(fault: Fault) -> Self {
        Self::not_applied(Reason::Refused(fault))
    }
}

/// Returns the namespace and the key, if all commands and watches use the same single key.
fn only_key<'a>(commands: &[Command<'a>], watched: &[Watched]) -> Option<(&'a str, &'a [u8])> {
    let first = commands.first()?;
    let (namespace, key) = (first.namespace, first.only_key()?);
    let is_same = |command: &Command<'_>| command.namespace == namespace && command.only_key() == Some(key);
    let is_watched = |watched: &Watched| watched.namespace == namespace && watched.key == key_text(key);
    (commands[1..].iter().all(is_same) && watched.iter().all(is_watched)).then_some((namespace, key))
}

/// Packs the commands into one program, or returns `None` if they do not fit.
fn pack(
    commands: &[Command<'_>],
    terms: &Terms<'_>,
    reply: &Reply,
    now_ms: impl Fn() -> u64,
) -> Option<CommandProgram> {
    let mut program = CommandProgram::new(reply.protocol, terms.value_bytes_max);
    for command in commands {
        program.has_room().then(|| program.push(command.spec, &command.args, &now_ms))?;
    }
    Some(program)
}
