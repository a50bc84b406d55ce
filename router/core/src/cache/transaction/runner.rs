//! Runs the commands of an attempt.
//!
//! A single-key command is queued for its key's owner. Any other command runs in the router, on a buffer that fetches
//! what the command reads. Its writes are then queued for the owners, or stay in the buffer until the commit if all
//! commands, or all commands on that key, run in the router.

use std::collections::HashMap;

use bytes::Bytes;
use ringhold_commands::{Protocol, Reply, reply_length};
use ringhold_model::{
    events::EventNames,
    key::key_text,
    wire::{Fault, Step},
};
use smallvec::SmallVec;

use super::{
    Abort, Command, CommandProgram, KeyIndex, Transaction,
    attempt::Method,
    buffer::{BYTES_MAX, Fetch},
    entry::{Change, Fetched},
    write::Write,
};
use crate::{
    cache::{Failure, OwnedOutcome},
    usage,
};

/// Work that waits for the next round trip.
#[derive(Default)]
struct Queue {
    work: Vec<(KeyIndex, Work)>,
    /// The index in `work` of the last entry for each key.
    last: HashMap<KeyIndex, usize>,
}

enum Work {
    /// A program, with the indices of its commands.
    Run(CommandProgram, Vec<usize>),
    Write(Write),
    /// Attaches the event names for the change feed to the preceding write.
    Name(EventNames),
}

/// The replies of the commands, which arrive out of order.
struct Replies {
    protocol: Protocol,
    each: Vec<Bytes>,
    bytes: usize,
    bytes_max: usize,
}

impl Replies {
    const fn none() -> Self {
        Self { protocol: Protocol::Resp2, each: Vec::new(), bytes: 0, bytes_max: 0 }
    }

    fn set(&mut self, at: usize, reply: Bytes) -> Result<(), Abort> {
        self.bytes += reply.len();
        self.each[at] = reply;
        match self.bytes <= self.bytes_max {
            true => Ok(()),
            false => Err(Abort::Failed(Failure::refused(Fault::ReplyFull { max: self.bytes_max as u64 }))),
        }
    }
}

impl Queue {
    fn push(&mut self, key: KeyIndex, work: Work) {
        self.last.insert(key, self.work.len());
        self.work.push((key, work));
    }

    fn push_command(
        &mut self,
        key: KeyIndex,
        at: usize,
        command: &Command<'_>,
        now_ms: u64,
        new: impl FnOnce() -> CommandProgram,
    ) {
        match self.last.get(&key).map(|last| &mut self.work[*last].1) {
            Some(Work::Run(program, commands)) if program.has_room() => {
                program.push(command.spec, &command.args, || now_ms);
                commands.push(at);
            }
            _ => {
                let mut program = new();
                program.push(command.spec, &command.args, || now_ms);
                self.push(key, Work::Run(program, vec![at]));
            }
        }
    }
}

impl Transaction<'_> {
    /// Runs commands, and appends a reply for each. Undeclared keys are declared first. The commands see the attempt's
    /// earlier writes.
    ///
    /// # Errors
    /// The attempt has ended, and nothing was appended. [`Fault::ReplyFull`] means that the replies would exceed the
    /// limit of `reply`.
    pub async fn run(&mut self, commands: &[Command<'_>], reply: &mut Reply) -> Result<(), Abort> {
        for command in commands {
            self.declare_keys_of(command).map_err(Abort::Failed)?;
        }
        self.run_declared(commands, false, reply).await
    }

    /// Like [`Transaction::run`], for commands whose keys are declared. `are_buffered` says that all of those keys stay in
    /// the buffer, which spares looking them up again.
    pub(super) async fn run_declared(
        &mut self,
        commands: &[Command<'_>],
        are_buffered: bool,
        reply: &mut Reply,
    ) -> Result<(), Abort> {
        self.needs_primary |= commands.iter().any(|command| command.spec.needs_primary);
        self.prepare().await?;
        if self.method == Method::Conditional
            && let Some(refusal) = self.cache.list_refusal()
            && commands.iter().any(|command| command.spec.group() == "list")
        {
            return Err(Abort::Failed(refusal));
        }
        let bytes_max = reply.bytes_max.saturating_sub(reply.out.len());
        let mut replies =
            Replies { protocol: reply.protocol, each: vec![Bytes::new(); commands.len()], bytes: 0, bytes_max };
        let mut queue = Queue::default();
        if self.method == Method::Conditional {
            self.check_watched().await?;
        }
        let writes = commands.iter().filter(|command| command.spec.is_write());
        self.note_written(writes.flat_map(|command| &command.args).map(|arg| arg.len()).sum());
        if self.method != Method::AtOwners {
            self.prefetch(commands, &mut replies).await?;
        }
        for (at, command) in commands.iter().enumerate() {
            if are_buffered {
                self.run_here(at, command, &mut queue, &mut replies).await?;
                continue;
            }
            let key = command.only_key().filter(|_| self.method == Method::AtOwners);
            let key = key.and_then(|key| self.keys.find(command.namespace, &key_text(key)));
            match key.filter(|key| self.keys.namespace_id(*key).is_some() && !self.keys.get(*key).is_buffered) {
                Some(key) => {
                    let new = || CommandProgram::new(reply.protocol, self.terms.value_bytes_max);
                    queue.push_command(key, at, command, self.environment.now_ms, new);
                }
                None => {
                    self.run_here(at, command, &mut queue, &mut replies).await?;
                    self.queue_unbuffered(command, &mut queue);
                }
            }
        }
        if !queue.work.is_empty() {
            self.flush(&mut queue, &[], &mut replies).await?;
            self.check_memory()?;
        }
        reply.out.reserve(replies.bytes);
        replies.each.into_iter().for_each(|bytes| reply.out.extend_from_slice(&bytes));
        Ok(())
    }

    /// Sends the writes in the router's buffer to the owners, which stage them. Later reads fetch the staged records
    /// from the owners.
    pub(super) async fn stage_buffer(&mut self) -> Result<(), Abort> {
        // A large transaction is staged at once, so that its total size is checked before anything is evicted for it.
        let count = if self.is_large(self.written_bytes) { usize::MAX } else { self.batch_keys() };
        for round in 0.. {
            let (mut queue, keys) = (Queue::default(), self.buffer.first_keys(count));
            if keys.is_empty() {
                break;
            } else if round > 0 {
                self.extend_deadline();
            }
            keys.into_iter().for_each(|key| self.queue_buffered(key, &mut queue));
            if !queue.work.is_empty() {
                self.flush(&mut queue, &[], &mut Replies::none()).await?;
            }
        }
        Ok(())
    }

    /// Removes a key from the buffer, and queues its write if it has one.
    fn queue_buffered(&mut self, key: KeyIndex, queue: &mut Queue) {
        if let Some((write, names)) = self.buffer.take(key) {
            queue.push(key, Work::Write(write));
            queue.push(key, Work::Name(names));
        }
    }

    /// Fetches data into the buffer while no command is queued.
    pub(super) async fn fetch_now(&mut self, fetches: &[Fetch]) -> Result<(), Abort> {
        self.fetch(&mut Queue::default(), fetches, &mut Replies::none()).await
    }

    /// Counts written bytes. Once the transaction is large, its remaining commands run in the router, so that the
    /// owners evict nothing for it before its total size is known.
    fn note_written(&mut self, bytes: usize) {
        self.written_bytes += bytes;
        if self.method == Method::AtOwners && self.is_large(self.written_bytes) {
            self.method = Method::InRouter;
        }
    }

    pub(super) fn declare_keys_of(&mut self, command: &Command<'_>) -> Result<SmallVec<KeyIndex, 2>, Failure> {
        let mut keys = SmallVec::<KeyIndex, 2>::new();
        let is_removal = command.spec.is_removal(&command.args, || self.environment.now_ms);
        for (namespace, key) in command.keys() {
            let key = self.declare(namespace, &key_text(key))?;
            keys.push(key);
            self.keys.all[key.0].is_changed |= command.spec.is_write();
            if is_removal {
                self.note_removal(key);
            }
            if command.spec.moves_data {
                self.keys.note_move(keys[0], key);
            }
        }
        Ok(keys)
    }

    /// Fetches the data that each command reads first, for all commands in one round trip.
    async fn prefetch(&mut self, commands: &[Command<'_>], replies: &mut Replies) -> Result<(), Abort> {
        if commands.len() < 2 {
            return Ok(());
        }
        let (mut fetches, mut discarded) = (Vec::new(), Reply::new(replies.protocol, 0));
        for command in commands {
            fetches.extend(
                self.buffer.try_run(&self.keys, command, self.environment, &mut discarded).err().into_iter().flatten(),
            );
            discarded.truncate(0);
            usage::pause().await;
        }
        fetches.retain(|fetch| !self.is_pinned(fetch.key));
        fetches.sort_by_key(|fetch| fetch.key);
        fetches.dedup_by_key(|fetch| fetch.key);
        if fetches.is_empty() { Ok(()) } else { self.fetch(&mut Queue::default(), &fetches, replies).await }
    }

    async fn fetch(&mut self, queue: &mut Queue, fetches: &[Fetch], replies: &mut Replies) -> Result<(), Abort> {
        let outcomes = match self.method {
            Method::Conditional => self.fetch_directly(fetches).await?,
            _ => self.flush(queue, fetches, replies).await?,
        };
        self.absorb(fetches, outcomes)
    }

    async fn run_here(
        &mut self,
        at: usize,
        command: &Command<'_>,
        queue: &mut Queue,
        replies: &mut Replies,
    ) -> Result<(), Abort> {
        let mut reply = Reply::new(replies.protocol, replies.bytes_max - replies.bytes);
        let changes = loop {
            let fetches = match self.buffer.try_run(&self.keys, command, self.environment, &mut reply) {
                Ok(changes) => break changes,
                Err(fetches) => fetches,
            };
            let fetches = self.plan_fetches(fetches)?;
            if !fetches.is_empty() {
                self.fetch(queue, &fetches, replies).await?;
            }
            self.check_memory()?;
        };
        self.environment = self.environment.next();
        usage::hold(reply.out.len()).map_err(|error| Abort::Failed(error.into()))?;
        replies.set(at, reply.out.into())?;
        let size =
            |change: &Change| if let Change::Replace(Some(record)) = change { record.meta.size as usize } else { 0 };
        self.note_written(changes.iter().map(|(_, change)| size(change)).sum());
        self.buffer.apply(changes);
        self.check_memory()?;
        usage::pause().await;
        if self.method == Method::InRouter && self.written_bytes > BYTES_MAX {
            self.end_dry_run()?;
            self.buffer.first_keys(usize::MAX).into_iter().for_each(|key| self.queue_buffered(key, queue));
            self.flush(queue, &[], replies).await?;
            self.written_bytes = 0;
        }
        Ok(())
    }

    /// Queues the writes of a command that has run in the router, for those keys whose next command may run at an owner.
    fn queue_unbuffered(&mut self, command: &Command<'_>, queue: &mut Queue) {
        if self.method != Method::AtOwners {
            return;
        }
        for (namespace, key) in command.keys() {
            let key = self.keys.find(namespace, &key_text(key)).filter(|key| !self.keys.get(*key).is_buffered);
            key.into_iter().for_each(|key| self.queue_buffered(key, queue));
        }
    }

    /// Sends the queued programs and writes to the owners, followed by the reads of `fetches`. Returns the outcomes of
    /// those reads.
    async fn flush(
        &mut self,
        queue: &mut Queue,
        fetches: &[Fetch],
        replies: &mut Replies,
    ) -> Result<Vec<OwnedOutcome>, Abort> {
        let Queue { work, .. } = std::mem::take(queue);
        let tags: Vec<_> = work
            .iter()
            .map(|(_, work)| if let Work::Write(write) = work { write.tags() } else { Vec::new() })
            .collect();
        let staged = work.iter().zip(&tags).map(|((key, work), tags)| match work {
            Work::Run(program, _) => (*key, Step::Run(program.program())),
            Work::Write(write) => (*key, write.step(tags)),
            Work::Name(names) => (*key, Step::Name(*names)),
        });
        let reads = fetches.iter().flat_map(|fetch| fetch.steps(!self.is_reread).map(|step| (fetch.key, step)));
        let mut outcomes = self.stage(&staged.chain(reads).collect::<Vec<_>>()).await?;
        let fetched = outcomes.split_off(work.len());
        let malformed = || Abort::Failed(Failure::refused(Fault::Malformed));
        for ((_, work), outcome) in work.iter().zip(outcomes) {
            match (work, outcome) {
                (Work::Run(_, commands), OwnedOutcome::Ran { replies: mut all, .. }) => {
                    for at in commands {
                        replies.set(*at, all.split_to(reply_length(&all).ok_or_else(malformed)?))?;
                    }
                }
                // None of these outcomes is expected. In particular, a write cannot conflict, because not even a clear
                // or an invalidation changes the staged record from which it was computed.
                (Work::Run(..), _) | (_, OwnedOutcome::Conflict(_) | OwnedOutcome::Failed(_)) => {
                    return Err(malformed());
                }
                (Work::Write(_) | Work::Name(_), _) => {}
            }
        }
        Ok(fetched)
    }

    /// Stores the outcomes of fetches in the buffer. Data that did not fit into the response is fetched again when a
    /// command needs it.
    fn absorb(&mut self, fetches: &[Fetch], outcomes: Vec<OwnedOutcome>) -> Result<(), Abort> {
        let (mut outcomes, mut full) = (outcomes.into_iter(), Vec::new());
        for fetch in fetches {
            let own: Vec<_> = outcomes.by_ref().take(fetch.steps(true).count()).collect();
            match Fetched::of(fetch.need.clone(), own) {
                Ok(fetched) => {
                    let own_strategy = self.default_strategy(fetch.key);
                    self.buffer.absorb(fetch.key, fetched.without_strategy(own_strategy)).map_err(
                        |abort| match abort {
                            // An earlier attempt has already written some keys, based on a state of this key that has
                            // since changed. A retry could compute different writes, so fail instead.
                            Abort::Retry(failure) if self.is_pinned(fetch.key) => Abort::Failed(failure),
                            abort => abort,
                        },
                    )?;
                }
                Err(failure) if failure.is_declined() => full.push(failure),
                Err(failure) => return Err(Self::abort_of(failure)),
            }
        }
        match full.len() == fetches.len() {
            true => full.pop().map_or(Ok(()), |failure| Err(Abort::Failed(failure))),
            false => Ok(()),
        }
    }

    fn default_strategy(&self, key: KeyIndex) -> ringhold_model::config::Strategy {
        let view = self.cache.dispatcher.view.load();
        view.state.config_of(self.keys.namespace_id(key).unwrap_or_default(), view.default_backend()).0.strategy
    }
}
