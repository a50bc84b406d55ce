//! The fallback for python-redis-lock, which waits for the lock `lock:NAME` with `BLPOP lock-signal:NAME`.
//!
//! Its unlock script pushes an element onto that list. Where lists are refused, or a router of an older release handles the unlock, no element
//! ever comes. So such a `BLPOP` also watches the lock itself, and makes up the element once the lock is free.

use std::time::Duration;

use bytes::Bytes;
use ringhold_commands::Reply;
use ringhold_model::wire::{Action, Pick};
use ringhold_router_core::cache::{Cache, Call, Caller, One, Outcome, Reads};
use ringhold_rpc::Deadline;

use crate::context::cache_key;

/// The first and the longest pause between two looks at a lock.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(200));

/// The key of the lock that a command waits for, if it is python-redis-lock's `BLPOP`.
pub(super) fn lock_of(name: &str, args: &[Bytes]) -> Option<String> {
    let ("blpop", [signal, _]) = (name, args) else { return None };
    let lock = [b"lock:", signal.strip_prefix(b"lock-signal:")?].concat();
    Some(cache_key(&lock).ok()?.into_owned())
}

/// Completes when the lock does not exist.
pub(super) async fn freed(cache: &Cache, caller: &Caller, namespace: &str, lock: &str, timeout: Duration) {
    let (look, mut pause) = (One { key: lock, backend: None, action: Action::Pick(Pick::Nothing) }, PAUSES.0);
    loop {
        let call = Call { caller, namespace, reads: Reads::Strict, deadline: Deadline::after(timeout) };
        if matches!(cache.one(call, &look, |outcome| matches!(outcome, Outcome::Miss)).await, Ok(true)) {
            return;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSES.1);
    }
}

/// Appends the reply that makes the client try to take the lock.
pub(super) fn signal(key: &[u8], reply: &mut Reply) {
    reply.array(2);
    reply.bulk(key);
    reply.bulk(b"1");
}
