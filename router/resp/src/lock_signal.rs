//! The fallback for python-redis-lock, which waits for the lock `lock:NAME` with `BLPOP lock-signal:NAME`.
//!
//! Its unlock script pushes an element onto that list. If the namespace cannot store lists, that element never arrives.
//! So such a `BLPOP` also polls the lock itself, and replies with a made-up element once the lock is free.
//!
//! A credential that may access the lock but not the list, such as one limited to `lock:*`, only polls the lock. It
//! never reads or changes the list.

use std::time::Duration;

use bytes::Bytes;
use ringhold_commands::Reply;
use ringhold_model::wire::{Action, Pick};
use ringhold_router_core::{
    cache::{Cache, Call, Caller, One, Outcome, Reads},
    usage,
};
use ringhold_rpc::{Backoff, Deadline};

use crate::context::cache_key;

/// The initial and the maximum interval between two polls of a lock.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(200));

/// Returns the key of the lock that a command waits for, if the command is python-redis-lock's `BLPOP`.
pub(crate) fn lock_of(name: &str, args: &[Bytes]) -> Option<String> {
    let ("blpop", [signal, _]) = (name, args) else { return None };
    lock_of_signal(signal)
}

fn lock_of_signal(signal: &[u8]) -> Option<String> {
    let lock = [b"lock:", signal.strip_prefix(b"lock-signal:")?].concat();
    Some(cache_key(&lock).ok()?.into_owned())
}

/// Returns whether `key` is the signal list of a lock, and the caller's key patterns allow the lock but not the list.
pub(crate) fn opens_only_lock(caller: &Caller, key: &[u8]) -> bool {
    caller.is_bound_to_keys()
        && lock_of_signal(key).is_some_and(|lock| caller.check_key(&lock).is_ok())
        && cache_key(key).is_ok_and(|key| caller.check_key(&key).is_err())
}

/// Returns whether a command is python-redis-lock's `BLPOP` from a caller that may access only the lock.
pub(crate) fn only_polls_lock(caller: &Caller, name: &str, args: &[Bytes]) -> bool {
    matches!((name, args), ("blpop", [signal, _]) if opens_only_lock(caller, signal))
}

/// Polls the lock until its key no longer exists.
pub(crate) async fn freed(cache: &Cache, caller: &Caller, namespace: &str, lock: &str, timeout: Duration) {
    let probe = One { key: lock, backend: None, action: Action::Pick(Pick::Nothing) };
    let mut backoff = Backoff::new(PAUSES.0, PAUSES.1);
    loop {
        let _step = usage::scope();
        let call = Call { caller, namespace, reads: Reads::Strict, deadline: Deadline::after(timeout) };
        if matches!(cache.one(call, &probe, |outcome| matches!(outcome, Outcome::Miss)).await, Ok(true)) {
            return;
        }
        tokio::time::sleep(backoff.pause()).await;
    }
}

/// Appends the reply that makes the client try to take the lock.
pub(crate) fn signal(key: &[u8], reply: &mut Reply) {
    reply.array(2);
    reply.bulk(key);
    reply.bulk(b"1");
}
