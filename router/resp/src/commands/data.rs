//! Checks data commands and passes them to the cache layer.

use bytes::Bytes;
use ringhold_commands::{CommandSpec, Error, Permission, Reply, copy_database};
use ringhold_model::key::KEY_BYTES_LIMIT;
use ringhold_router_core::cache::{self, Command, Failure, Terms};
use smallvec::SmallVec;

use super::{
    multi_key,
    table::{READ, READ_WRITE, WRITE},
};
use crate::{
    context::{Context, cache_key},
    session::Session,
};

/// Builds the cache layer's form of a command, resolving the session's database numbers to namespaces.
pub(crate) fn command<'a>(
    session: &'a Session,
    database: usize,
    spec: &'static CommandSpec,
    args: &'a [Bytes],
) -> Command<'a> {
    let args: Vec<_> = args.iter().map(AsRef::as_ref).collect();
    let other = (spec.name == "copy").then(|| copy_database(&args)).flatten();
    let copy_namespace = other.and_then(|database| session.namespace_of(usize::try_from(database).ok()?));
    Command { spec, args, namespace: session.namespace_of(database).unwrap_or(session.namespace()), copy_namespace }
}

/// Rejects a command if the caller may not run it in this namespace, or if one of its keys is too long or outside the
/// caller's key patterns.
pub(crate) fn check(session: &Session, namespace: &str, spec: &CommandSpec, args: &[Bytes]) -> Result<(), Error> {
    let caller = &session.caller;
    let permission = match caller.grant() {
        Some(_) => permission(spec, args),
        // A caller has no grant if authentication is off (everything is allowed) or if it has not logged in (nothing
        // is). Any permission gives the same result then.
        None => READ,
    };
    caller.check(permission, Some(namespace))?;
    for key in spec.keys.of(args) {
        // Escaping turns n bytes into at most 3n + 1, so a key shorter than a third of the limit needs no length check.
        if caller.is_bound_to_keys() || 3 * key.len() >= KEY_BYTES_LIMIT {
            caller.check_key(&cache_key(key)?)?;
        }
    }
    Ok(())
}

fn permission(spec: &CommandSpec, args: &[Bytes]) -> cache::Permission {
    match spec.permission(&args.iter().map(AsRef::as_ref).collect::<SmallVec<&[u8], 8>>()) {
        Permission::Read => READ,
        Permission::Write => WRITE,
        Permission::ReadWrite => READ_WRITE,
    }
}

/// Runs a checked command outside a transaction.
pub(crate) async fn run(
    cx: &Context<'_>,
    spec: &'static CommandSpec,
    args: &[Bytes],
    reply: &mut Reply,
) -> Result<(), Error> {
    if multi_key::implements(spec.name) {
        return multi_key::run(cx, spec, args, reply).await;
    }
    Ok(execute(cx, cx.terms(), command(cx.session, cx.session.database(), spec, args), reply).await?)
}

/// Runs one command atomically, and notices if it meets a [watched key that was missing](crate::watches).
pub(crate) async fn execute(
    cx: &Context<'_>,
    terms: Terms<'_>,
    command: Command<'_>,
    reply: &mut Reply,
) -> Result<(), Failure> {
    let mut missing = cx.session.watched.missing_among(command.keys());
    while !cx.cache.execute(terms, std::slice::from_ref(&command), &missing, reply).await? && !missing.is_empty() {
        cx.session.watched.mark_lost();
        missing.clear();
    }
    Ok(())
}
