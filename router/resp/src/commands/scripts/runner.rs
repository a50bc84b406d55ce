//! Runs scripts in the router.
//!
//! A script first runs inside a transaction, alone or with the other commands of its `MULTI`. If it turns out to flush a database, which no
//! transaction can include, its writes are discarded and it runs again with each command on its own. So does one that lists keys during an upgrade.

use bytes::Bytes;
use ringhold_commands::{CommandSpec, Error, Reply};
use ringhold_model::wire::Fault;
use ringhold_router_core::cache::{Abort, Attempt, Isolation, Reason, Terms, Transaction, Watched};

use super::{Eval, calls::Calls, driver::drive, tenant};
use crate::{
    changes::Tracking,
    commands::{data, table::READ},
    context::{Context, cache_key},
};

/// One command or script of a transaction that contains scripts.
#[derive(Debug)]
pub(in crate::commands) enum Item<'r> {
    /// A data command whose arguments and permissions have been checked.
    Command {
        database: usize,
        spec: &'static CommandSpec,
        args: &'r [Bytes],
    },
    Script {
        database: usize,
        eval: Eval<'r>,
    },
    /// A script that cannot start. Its error is its reply.
    Refused(Error),
}

/// The result of a transaction that has not failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::commands) enum Ending {
    Committed,
    /// A watched key has changed. Nothing was written.
    WatchLost,
    /// A script called a command over the whole keyspace, such as `FLUSHDB`, which a transaction cannot include. Nothing
    /// was written.
    Walks,
}

/// The reason why an attempt has stopped before its commit.
pub(super) enum Stop {
    Aborted(Abort),
    Walks,
    /// A limit was exceeded.
    Refused(Error),
}

/// Runs a script that is not part of a transaction.
pub(super) async fn run(cx: &mut Context<'_>, eval: Eval<'_>, reply: &mut Reply) -> Result<(), Error> {
    let (front, database) = (cx.front, cx.session.database());
    let _slot = front.common.scripts.slots.take(tenant(cx), cx.deadline).await?;
    let (items, mut calls) = ([Item::Script { database, eval }], Calls::new());
    calls.prepay(cx).await?;
    // A script may use keys that it has not declared, so it looks out for all watched keys that were missing.
    let mut missing = cx.session.watched.missing();
    // The connection may have switched to another credential since `WATCH`.
    let caller = &cx.session.caller;
    missing.retain(|one| caller.check(READ, Some(&one.namespace)).is_ok() && caller.check_key(&one.key).is_ok());
    let ending = loop {
        match isolate(cx, &items, &missing, &mut calls, reply).await? {
            Ending::WatchLost if !missing.is_empty() => {
                cx.session.watched.mark_lost();
                missing.clear();
            }
            ending => break ending,
        }
    };
    if let (Ending::Walks, [Item::Script { eval, .. }]) = (ending, &items) {
        calls.restart(false);
        let result = drive(cx, None, &mut calls, (database, eval), reply).await;
        calls.publish(cx).await;
        if let Err(Stop::Refused(error)) = result {
            let reason = error.text().split_once(' ').map_or("", |(_, reason)| reason);
            return Err(Error::new(format!("{reason}; it runs without a transaction, so its earlier writes stay")));
        }
    }
    Ok(())
}

/// Runs commands and scripts as one transaction, and appends a reply for each if it commits.
pub(in crate::commands) async fn transact(
    cx: &mut Context<'_>,
    items: &[Item<'_>],
    watched: &[Watched],
    reply: &mut Reply,
) -> Result<Ending, Error> {
    let front = cx.front;
    let _slot = front.common.scripts.slots.take(tenant(cx), cx.deadline).await?;
    isolate(cx, items, watched, &mut Calls::new(), reply).await
}

async fn isolate(
    cx: &mut Context<'_>,
    items: &[Item<'_>],
    watched: &[Watched],
    calls: &mut Calls,
    reply: &mut Reply,
) -> Result<Ending, Error> {
    // Clone the caller, because the transaction borrows it while some commands of a script need to borrow the session
    // mutably.
    let caller = cx.session.caller.clone();
    let Terms { deadline, timeout, value_bytes_max, .. } = cx.terms();
    let terms = Terms { caller: &caller, deadline, timeout, value_bytes_max };
    let is_write = items.iter().any(|item| match item {
        Item::Command { spec, .. } => spec.is_write(),
        Item::Script { eval, .. } => !eval.is_read_only,
        Item::Refused(_) => false,
    });
    let mut transaction = Transaction::new(cx.cache, terms, is_write, Isolation::WherePossible);
    transaction.allow_any_number_of_holds();
    watched.iter().try_for_each(|watched| transaction.watch(watched))?;
    // A script that runs alone first holds only the keys that it uses, because `KEYS` may have constants that many
    // scripts share. After a conflict it acquires all of them in advance.
    let is_declared = !matches!(items, [Item::Script { .. }]);
    if is_declared {
        items.iter().try_for_each(|item| declare(cx, &mut transaction, item))?;
    }
    // The other commands of a `MULTI` are tracked in advance, so their order with a script's reads is unknown.
    let own_writes = cx.session.tracking.as_deref().filter(|_| !is_declared).and_then(Tracking::script_writes);
    let attempts =
        transaction.retry(RunItems { cx, calls, items, is_declared, has_watches: !watched.is_empty(), reply });
    let result = match own_writes {
        // The write of a failed script may still be applied after the client has read the key again.
        Some(own) => own.record(Box::pin(attempts)).await.inspect_err(|_| own.clear()),
        None => attempts.await,
    };
    match result {
        Ok(Ok(Ending::Committed)) => {
            calls.publish(cx).await;
            Ok(Ending::Committed)
        }
        Ok(_) if transaction.has_written() => {
            Err(Error::of("ERR the script was stopped after some of its keys were written"))
        }
        Ok(stopped) => stopped,
        Err(Abort::WatchLost) => Ok(Ending::WatchLost),
        Err(abort) => Err(abort.into_failure().into()),
    }
}

/// Runs and commits the items of a transaction, and keeps their replies only if the commit succeeds.
struct RunItems<'a, 'c> {
    cx: &'a mut Context<'c>,
    calls: &'a mut Calls,
    items: &'a [Item<'a>],
    /// Whether the keys of all items have been declared.
    is_declared: bool,
    has_watches: bool,
    reply: &'a mut Reply,
}

impl Attempt for RunItems<'_, '_> {
    type Output = Result<Ending, Error>;

    async fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<Self::Output, Abort> {
        let mark = self.reply.out.len();
        let result = match run_items(self.cx, transaction, self.calls, self.items, self.reply).await {
            Ok(()) if self.calls.has_used_keys || self.has_watches => transaction.commit().await.map_err(Stop::Aborted),
            other => other,
        };
        let Err(stop) = result else { return Ok(Ok(Ending::Committed)) };
        self.reply.truncate(mark);
        match transaction.end_dry_run().err().map_or(stop, Stop::Aborted) {
            Stop::Walks => Ok(Ok(Ending::Walks)),
            Stop::Refused(error) => Ok(Err(error)),
            Stop::Aborted(abort) => {
                self.calls.restart(transaction.has_written());
                let is_conflict =
                    matches!(&abort, Abort::Retry(failure) if failure.reason == Reason::Refused(Fault::Held));
                if is_conflict && !std::mem::replace(&mut self.is_declared, true) {
                    let declared = self.items.iter().try_for_each(|item| declare(self.cx, transaction, item));
                    if let Err(error) = declared {
                        return Ok(Err(error));
                    }
                }
                Err(abort)
            }
        }
    }
}

fn declare(cx: &Context<'_>, transaction: &mut Transaction<'_>, item: &Item<'_>) -> Result<(), Error> {
    match item {
        Item::Command { database, spec, args } => {
            for (namespace, key) in data::command(cx.session, *database, spec, args).keys() {
                transaction.declare(namespace, &cache_key(key)?)?;
            }
        }
        Item::Script { database, eval } => {
            eval.declare_keys(cx.session.namespace_of(*database).unwrap_or_default(), transaction)?;
        }
        Item::Refused(_) => {}
    }
    Ok(())
}

async fn run_items(
    cx: &mut Context<'_>,
    transaction: &mut Transaction<'_>,
    calls: &mut Calls,
    items: &[Item<'_>],
    reply: &mut Reply,
) -> Result<(), Stop> {
    // Neighbouring commands share their round trips.
    for group in items.chunk_by(|a, b| matches!((a, b), (Item::Command { .. }, Item::Command { .. }))) {
        match &group[0] {
            Item::Refused(error) => reply.error(error),
            Item::Script { database, eval } => drive(cx, Some(transaction), calls, (*database, eval), reply).await?,
            Item::Command { .. } => {
                let commands = group.iter().filter_map(|item| match item {
                    Item::Command { database, spec, args } => Some(data::command(cx.session, *database, spec, args)),
                    _ => None,
                });
                calls.has_used_keys = true;
                transaction.run(&commands.collect::<Vec<_>>(), reply).await.map_err(Stop::Aborted)?;
            }
        }
        if reply.is_full() {
            return Err(Stop::Refused(crate::errors::REPLY_TOO_LARGE));
        }
    }
    Ok(())
}
