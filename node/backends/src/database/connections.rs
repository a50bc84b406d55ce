//! A bounded pool of connections to one database. Connections are opened on demand and closed after an error.
//!
//! sqlx's own pool pings the server before and after every use, and retries silently while the server refuses
//! connections. With this pool, a call costs one round trip and errors are reported immediately.

use std::{
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{Acquire, Relaxed, Release},
        },
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use super::{
    dialect::Dialect,
    reaper::Reaper,
    record::Record,
    refusal::{failed, is_conflict, is_corruption, is_lock_timeout, is_missing_table, is_rejection},
    schema,
    session::{Address, Connector, Selector, Session},
    statement::Statement,
};
use crate::{clock::Clock, error::Error};

/// Maximum number of connections for statements. The reaper has one more.
pub(super) const CONNECTIONS_MAX: usize = 7;
/// A connection that has been idle for longer than this is pinged before use.
const PING_AFTER: Duration = Duration::from_secs(1);
/// A connection that has been idle for longer than this is closed.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// A connection that is younger than this survives a refusal, so that a read-only server is not flooded with logins.
const REPLACE_AGE_MIN: Duration = Duration::from_secs(5);
/// Maximum number of retries of a statement after a deadlock or serialization failure.
const RETRIES_MAX: u32 = 5;

pub(super) struct Connections {
    pub(super) dialect: Dialect,
    pub(super) clock: Clock,
    connector: Arc<Connector>,
    reaper: Reaper,
    /// The idle connections. The most recently used one is last, and is reused first.
    idle: Mutex<Vec<(Session, Instant)>>,
    free: Arc<Semaphore>,
    writers: Semaphore,
    /// Whether the tables are known to exist. A stale value is corrected by the next statement.
    has_tables: AtomicBool,
    /// Held while the tables are checked or created.
    preparing: tokio::sync::Mutex<()>,
    /// How often the tables have vanished.
    losses: AtomicU64,
    /// Whether SQLite has found its file corrupt. Whoever sees it cleared also sees the count of that rebuild.
    is_corrupt: AtomicBool,
    /// The database's statement size limit in bytes, or zero if it is not known yet. Each new connection refreshes it.
    /// Relaxed ordering is enough, because a stale value is corrected on the next connection.
    bytes_max: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
    /// A read that the server may deny without anything being wrong with it.
    Optional,
}

/// The right to one connection. Unless its session returns to the pool, dropping the slot hands it to the reaper.
struct Slot<'a> {
    reaper: &'a Reaper,
    permit: Option<OwnedSemaphorePermit>,
    selector: Option<Arc<Selector>>,
}

impl Connections {
    pub(super) fn new(dialect: Dialect, address: Address) -> Self {
        let connector = Arc::new(Connector::new(dialect, address));
        Self {
            dialect,
            clock: Clock::default(),
            reaper: Reaper::new(connector.clone()),
            connector,
            idle: Mutex::default(),
            free: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            writers: Semaphore::new(dialect.writers_max()),
            has_tables: AtomicBool::new(false),
            preparing: tokio::sync::Mutex::default(),
            losses: AtomicU64::new(0),
            is_corrupt: AtomicBool::new(false),
            bytes_max: AtomicU64::new(0),
        }
    }

    /// Returns the database's statement size limit in bytes, after creating the tables if necessary.
    pub(super) async fn bytes_max(&self) -> Result<u64, Error> {
        self.prepare().await.map(|()| self.known_bytes_max())
    }

    /// Returns the statement size limit if it is already known, and zero otherwise.
    pub(super) fn known_bytes_max(&self) -> u64 {
        self.bytes_max.load(Relaxed)
    }

    /// Records that the tables have vanished, so that the next statement creates them again.
    pub(super) fn forget_tables(&self) {
        self.losses.fetch_add(self.has_tables.swap(false, Relaxed).into(), Relaxed);
    }

    pub(super) fn losses(&self) -> u64 {
        self.losses.load(Relaxed)
    }

    pub(super) fn is_corrupt(&self) -> bool {
        self.is_corrupt.load(Acquire)
    }

    pub(super) fn set_corrupt(&self, is_corrupt: bool) {
        self.is_corrupt.store(is_corrupt, Release);
    }

    fn note_error(&self, error: &sqlx::Error) {
        if self.dialect == Dialect::Sqlite && is_corruption(error) {
            self.set_corrupt(true);
        }
    }

    /// Checks the server's version and creates the tables, unless they are known to exist.
    async fn prepare(&self) -> Result<(), Error> {
        if self.has_tables.load(Relaxed) {
            return Ok(());
        }
        let _preparing = self.preparing.lock().await;
        if self.has_tables.load(Relaxed) {
            return Ok(());
        }
        if self.dialect == Dialect::Sqlite {
            // If the file was deleted, the open connections still refer to it.
            self.close_all().await;
        }
        let (slot, mut session) = self.connect().await?;
        Box::pin(schema::prepare(&mut session, self.dialect, |error| self.note_error(error))).await?;
        self.keep(slot, session);
        self.has_tables.store(true, Relaxed);
        Ok(())
    }

    /// Waits for the running statements, and then until all connections are closed. None is opened while the result is held.
    pub(super) async fn close_all(&self) -> Option<SemaphorePermit<'_>> {
        let all = self.free.acquire_many(CONNECTIONS_MAX as u32).await.ok();
        let idle = std::mem::take(&mut *self.idle.lock());
        for (session, _) in idle {
            session.close().await;
        }
        all
    }

    /// Runs a statement and returns its rows.
    pub(super) async fn run(
        &self,
        access: Access,
        statement: impl Fn() -> Statement + Send,
    ) -> Result<Vec<Record>, Error> {
        let _turn = match access {
            Access::Write => Some(self.writers.acquire().await.map_err(|_| closed())?),
            Access::Read | Access::Optional => None,
        };
        let mut retries = 0;
        loop {
            self.prepare().await?;
            let (slot, mut session) = self.connect().await?;
            let statement = statement();
            let (bytes, max) = (statement.bytes(), session.bytes_max);
            if bytes > max {
                // Do not send a statement above the server's size limit, because the server would close the connection.
                self.keep(slot, session);
                return Err(Error::TooLarge { bytes, max });
            }
            let error = match session.fetch(statement).await {
                Ok(rows) => {
                    self.keep(slot, session);
                    return Ok(rows);
                }
                Err(error) => error,
            };
            self.note_error(&error);
            let lacks_table = retries == 0 && access != Access::Optional && is_missing_table(&error);
            if lacks_table {
                self.forget_tables();
            }
            if lacks_table || (retries < RETRIES_MAX && is_conflict(&error)) {
                self.keep(slot, session);
                retries += 1;
                continue;
            }
            let (is_locked, is_rejected) = (is_lock_timeout(&error), is_rejection(&error));
            let error = failed(error);
            let is_usable = match error {
                Error::Unfit(_) => true,
                Error::Refused(_) => {
                    is_rejected && (access == Access::Optional || session.opened_at.elapsed() < REPLACE_AGE_MIN)
                }
                _ => is_locked,
            };
            if is_usable {
                self.keep(slot, session);
            } else {
                // Close the idle connections too, because their server may be down or no longer accept writes.
                self.close_idle();
            }
            return Err(error);
        }
    }

    async fn connect(&self) -> Result<(Slot<'_>, Session), Error> {
        self.reaper.blockage(CONNECTIONS_MAX).map_or(Ok(()), Err)?;
        let permit = self.free.clone().acquire_owned().await.map_err(|_| closed())?;
        let session = loop {
            let idle = self.idle.lock().pop();
            let Some((mut session, since)) = idle else {
                let session = Box::pin(self.connector.open()).await?;
                self.bytes_max.store(session.bytes_max, Relaxed);
                break session;
            };
            if since.elapsed() < PING_AFTER || session.responds().await {
                break session;
            }
            self.close_idle();
        };
        Ok((Slot { reaper: &self.reaper, permit: Some(permit), selector: session.selector.clone() }, session))
    }

    fn keep(&self, mut slot: Slot<'_>, session: Session) {
        slot.selector = None;
        let mut idle = self.idle.lock();
        idle.retain(|(_, since)| since.elapsed() < IDLE_MAX);
        idle.push((session, Instant::now()));
    }

    /// Closes the idle connections. Their slots stay taken until the server has closed them too.
    fn close_idle(&self) {
        let idle = std::mem::take(&mut *self.idle.lock());
        for (session, _) in idle {
            let permit = self.free.clone().try_acquire_owned().ok();
            drop(Slot { reaper: &self.reaper, permit, selector: session.selector });
        }
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        if let Some((selector, permit)) = self.selector.take().zip(self.permit.take()) {
            self.reaper.end(selector, permit);
        }
    }
}

/// Returns the error for a closed semaphore, which cannot happen because they are never closed.
fn closed() -> Error {
    Error::Down("it is closed".into())
}
