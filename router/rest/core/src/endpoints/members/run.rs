//! Runs commands on one key, so that either all of them are applied or none.

use std::borrow::Cow;

use ringhold_commands::{Protocol, Reply};
use ringhold_model::{key::key_bytes, wire::PROGRAM_COMMANDS_MAX};
use ringhold_router_core::cache::{Abort, Attempt, Caller, Command, Isolation, Terms, Transaction};
use ringhold_rpc::Deadline;

use super::replies::{self, Value};
use crate::{
    context::{
        origin::admitted_caller,
        state::{ApiState, namespace_name},
    },
    definition::Input,
    error::{ApiError, CallKind},
    parse,
};

/// The maximum size of the members in one response, in bytes. It is twice the largest structure, because members may be
/// stored compressed.
const REPLY_BYTES_MAX: usize = 64 << 20;

/// The key of a request, with its namespace and caller.
pub(super) struct Target {
    pub(super) caller: Caller,
    pub(super) namespace: String,
    pub(super) key: String,
}

impl Target {
    pub(super) fn of<B, Q>(api: &ApiState, input: &Input<B, Q>) -> Result<Self, ApiError> {
        let key = parse::path_key(input.path_parameter(), &api.options().limits)?.into_owned();
        let caller = admitted_caller(&input.head.extensions)?.clone();
        api.to_api_error(caller.check_key(&key), CallKind::Read)?;
        Ok(Self { caller, namespace: namespace_name(&input.head.headers)?.to_owned(), key })
    }
}

/// A command on the target's key.
pub(super) struct KeyCommand<'a> {
    pub(super) name: &'static str,
    /// The arguments after the key.
    pub(super) args: Vec<Cow<'a, [u8]>>,
}

impl KeyCommand<'_> {
    pub(super) fn new(name: &'static str, args: &[&[u8]]) -> Self {
        Self { name, args: args.iter().map(|arg| arg.to_vec().into()).collect() }
    }
}

/// Whether the writes of a request may have to be rolled back because another of its commands fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rollback {
    /// A command may fail while another writes, so the replies must be checked before the commit.
    Needed,
    /// No rollback can be needed, so the key's owner runs and commits the commands in one round trip.
    NotNeeded,
}

/// Runs the commands, and returns the response that `respond` builds from their replies. If `respond` fails, nothing is
/// written.
///
/// The future must be polled to completion: dropping it may leave a hold on the key until the hold expires.
pub(super) async fn run(
    api: &ApiState,
    (target, deadline): (&Target, Deadline),
    (commands, rollback): (&[KeyCommand<'_>], Rollback),
    respond: impl Fn(&[Value<'_>]) -> Result<Vec<u8>, ApiError> + Send,
) -> Result<Vec<u8>, ApiError> {
    let (key, namespace, options) = (key_bytes(&target.key), &*target.namespace, api.options());
    let mut resolved = Vec::with_capacity(commands.len());
    for command in commands {
        let spec = ringhold_commands::find_internal(command.name.as_bytes()).ok_or_else(replies::unexpected)?;
        let args = std::iter::once(&*key).chain(command.args.iter().map(AsRef::as_ref)).collect();
        resolved.push(Command { spec, args, namespace, copy_namespace: None });
    }
    let is_write = resolved.iter().any(|command| command.spec.is_write());
    let error = |failure| api.error(&failure, if is_write { CallKind::Write } else { CallKind::Read });
    let (timeout, value_bytes_max) = (options.request_timeout, options.limits.value_bytes);
    let terms = Terms { caller: &target.caller, deadline, timeout, value_bytes_max };
    let mut reply = Reply::new(Protocol::Resp2, REPLY_BYTES_MAX);
    // Use `execute` only if the commands can run as one program. Otherwise it would charge each command to the quota
    // separately.
    if rollback == Rollback::NotNeeded && commands.len() <= PROGRAM_COMMANDS_MAX && api.cache.runs_programs(namespace) {
        api.cache.execute(terms, &resolved, &[], &mut reply).await.map_err(error)?;
        return respond(&replies::decode(&reply.out)?);
    }
    let mut transaction = Transaction::new(&api.cache, terms, is_write, Isolation::WherePossible);
    let declared = transaction.declare(namespace, &target.key).map_err(error)?;
    transaction.charge(&[declared]).await.map_err(error)?;
    let attempt = CheckedCommands { commands: &resolved, reply, respond };
    transaction.retry(attempt).await.map_err(|abort| error(abort.into_failure()))?
}

/// Runs commands, and commits them only if `respond` accepts their replies.
struct CheckedCommands<'a, F> {
    commands: &'a [Command<'a>],
    reply: Reply,
    respond: F,
}

impl<F: Fn(&[Value<'_>]) -> Result<Vec<u8>, ApiError> + Send> Attempt for CheckedCommands<'_, F> {
    type Output = Result<Vec<u8>, ApiError>;

    async fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<Self::Output, Abort> {
        self.reply.truncate(0);
        transaction.run(self.commands, &mut self.reply).await?;
        let response = replies::decode(&self.reply.out).and_then(|replies| (self.respond)(&replies));
        if response.is_ok() {
            transaction.commit().await?;
        }
        Ok(response)
    }
}
