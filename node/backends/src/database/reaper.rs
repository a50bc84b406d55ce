//! Ends abandoned sessions on the server.
//!
//! A server that is executing a statement does not notice that its client has closed the connection. So a session that is
//! dropped in the middle of a statement keeps its slot in the pool until the server no longer lists it. The reaper
//! terminates it over a connection of its own, which needs no privilege because both belong to the same user. After a
//! failover the new server does not list the session, so its slot is free at once.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use ringhold_rpc::Backoff;
use tokio::{
    runtime::Handle,
    sync::OwnedSemaphorePermit,
    time::{sleep, timeout},
};
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::TaskTracker,
};

use super::{
    refusal::{has_code, is_denied, text},
    session::{Connector, Selector, Session},
};
use crate::{error::Error, time_limit};

/// Bounds of the pause between two attempts to end the abandoned sessions.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// Timeout for ending one session. Half of it is the timeout for connecting.
const CALL_TIMEOUT: Duration = Duration::from_secs(6);
/// How long the slots are withheld if the server does not let the user end its sessions. It exceeds the lock timeouts.
const DENIED_WAIT: Duration = Duration::from_secs(2);
/// MySQL's error numbers for `KILL`.
const NO_SUCH_THREAD: u16 = 1094;
const KILL_DENIED: u16 = 1095;

pub(super) struct Reaper {
    shared: Arc<Shared>,
    tasks: TaskTracker,
    /// Ends the tasks when the driver is dropped.
    _stop: DropGuard,
}

struct Shared {
    connector: Arc<Connector>,
    /// The selectors and slots of the abandoned sessions.
    abandoned: Mutex<Vec<(Arc<Selector>, OwnedSemaphorePermit)>>,
    /// Why the last attempt failed.
    error: Mutex<Option<Error>>,
    /// Held by the one task that may have a connection.
    turn: tokio::sync::Mutex<()>,
    stopped: CancellationToken,
}

impl Reaper {
    pub(super) fn new(connector: Arc<Connector>) -> Self {
        let (abandoned, error, turn, stopped) = Default::default();
        let shared = Arc::new(Shared { connector, abandoned, error, turn, stopped });
        Self { _stop: shared.stopped.clone().drop_guard(), shared, tasks: TaskTracker::new() }
    }

    /// Ends the session that `selector` selects, and then frees its slot.
    pub(super) fn end(&self, selector: Arc<Selector>, slot: OwnedSemaphorePermit) {
        let Ok(runtime) = Handle::try_current() else { return };
        let shared = self.shared.clone();
        shared.abandoned.lock().push((selector, slot));
        self.tasks.spawn_on(async move { shared.stopped.run_until_cancelled(shared.run()).await }, &runtime);
    }

    /// Returns why the server cannot be reached, if abandoned sessions hold all of the pool's `slots`.
    pub(super) fn blockage(&self, slots: usize) -> Option<Error> {
        let error = self.shared.error.lock().clone()?;
        (self.shared.abandoned.lock().len() == slots).then_some(error)
    }
}

impl Shared {
    async fn run(&self) {
        loop {
            let Ok(turn) = self.turn.try_lock() else { return };
            let (mut session, mut backoff) = (None, Backoff::new(PAUSE_MIN, PAUSE_MAX));
            while !self.abandoned.lock().is_empty() {
                let attempt = self.attempt(session.take()).await;
                *self.error.lock() = attempt.as_ref().err().cloned();
                session = attempt.ok();
                sleep(backoff.pause()).await;
            }
            drop((session, turn));
            // A session that was abandoned just now has found the turn taken.
            if self.abandoned.lock().is_empty() {
                return;
            }
        }
    }

    /// Terminates the abandoned sessions that the server lists, and frees the slots of the others.
    async fn attempt(&self, session: Option<Session>) -> Result<Session, Error> {
        let mut session = match session {
            Some(session) => session,
            None => time_limit::extended(CALL_TIMEOUT, self.connector.open_bare()).await?,
        };
        let selectors: Vec<Arc<Selector>> =
            self.abandoned.lock().iter().map(|(selector, _)| selector.clone()).collect();
        for selector in &selectors {
            match timeout(CALL_TIMEOUT, terminate(&mut session, selector)).await {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) => self.abandoned.lock().retain(|(other, _)| !Arc::ptr_eq(other, selector)),
                Ok(Err(error)) if is_denied(&error) => {
                    tracing::warn!(
                        error = text(error),
                        "an abandoned SQL statement cannot be cancelled; let the user of DATABASE_URL list and end its own sessions"
                    );
                    sleep(DENIED_WAIT).await;
                    self.abandoned.lock().retain(|(other, _)| !selectors.iter().any(|own| Arc::ptr_eq(own, other)));
                    break;
                }
                Ok(Err(error)) => return Err(Error::Down(text(error))),
                Err(_) => return Err(Error::Down(format!("no answer within {} ms", CALL_TIMEOUT.as_millis()))),
            }
        }
        Ok(session)
    }
}

/// Asks the server to terminate a session. Returns whether the server still listed it.
async fn terminate(own: &mut Session, selector: &Selector) -> sqlx::Result<bool> {
    match selector {
        Selector::Postgres(condition) => {
            let terminate = format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE {condition}");
            Ok(!own.all(&terminate).await?.is_empty())
        }
        Selector::MySql(lock) => {
            let holder = format!("IS_USED_LOCK('{lock}')");
            if own.all(&format!("SELECT 1 FROM DUAL WHERE {holder} IS NOT NULL")).await?.is_empty() {
                return Ok(false);
            }
            // The server itself must look up the id. A proxy would apply a number to its own sessions.
            match own.all(&format!("KILL {holder}")).await {
                Err(error) if has_code(&error, &[], &[NO_SUCH_THREAD]) => Ok(false),
                // A session cannot be killed while it runs another user's trigger.
                Err(error) if has_code(&error, &[], &[KILL_DENIED]) => Ok(true),
                killed => killed.map(|_| true),
            }
        }
    }
}
