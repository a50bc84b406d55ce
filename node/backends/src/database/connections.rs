//! A bounded pool of connections to one database. Connections are opened on demand and closed on their first error.
//!
//! sqlx's own pool pings the server before and after every use, and retries silently while the server refuses
//! connections. With this pool, a call costs one round trip and errors are reported immediately.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use sqlx::{
    AnyConnection, Connection,
    any::{AnyConnectOptions, AnyRow, install_default_drivers},
};
use tokio::{
    sync::{OnceCell, Semaphore},
    time::timeout,
};

use super::{
    dialect::Dialect,
    refusal::{failed, is_conflict, text},
    schema,
    statement::Statement,
};
use crate::error::Error;

pub(super) const CONNECTIONS_MAX: usize = 8;
/// Timeout for opening or pinging a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that has been idle for longer than this is pinged before use.
const PING_AFTER: Duration = Duration::from_secs(1);
/// A connection that has been idle for longer than this is closed.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// Maximum number of retries of a statement after a deadlock or serialization failure.
const RETRIES_MAX: u32 = 5;

pub(super) struct Connections {
    pub(super) dialect: Dialect,
    options: AnyConnectOptions,
    /// Whether each statement runs in an explicit transaction. This is needed behind a connection pooler such as
    /// PgBouncer, which keeps a client on the same server process only within a transaction.
    in_transactions: bool,
    /// The idle connections. The most recently used one is last, and is reused first.
    idle: Mutex<Vec<(AnyConnection, Instant)>>,
    free: Semaphore,
    writers: Semaphore,
    /// Set once the tables exist.
    prepared: OnceCell<()>,
    /// The database's statement size limit in bytes, or zero if it is not known yet. Each new connection refreshes it.
    /// Relaxed ordering is enough, because a stale value is corrected on the next connection.
    bytes_max: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

impl Connections {
    pub(super) fn new(dialect: Dialect, options: AnyConnectOptions, in_transactions: bool) -> Self {
        install_default_drivers();
        Self {
            dialect,
            options,
            in_transactions,
            idle: Mutex::default(),
            free: Semaphore::new(CONNECTIONS_MAX),
            writers: Semaphore::new(dialect.writers_max()),
            prepared: OnceCell::new(),
            bytes_max: AtomicU64::new(0),
        }
    }

    /// Returns the database's statement size limit in bytes. The first call also checks the server's version and
    /// creates the tables.
    pub(super) async fn bytes_max(&self) -> Result<u64, Error> {
        let open = || async {
            let _free = self.free.acquire().await.map_err(|_| closed())?;
            let mut connection = self.connect().await?;
            // Report any error during this setup as `Down`, which tells the caller that none of its rows was written.
            let version = schema::server_version(&mut connection, self.dialect).await.map_err(down)?;
            self.dialect.check(&version)?;
            schema::prepare(&mut connection, self.dialect).await.map_err(down)?;
            self.keep(connection);
            Ok(())
        };
        self.prepared.get_or_try_init(open).await?;
        Ok(self.known_bytes_max())
    }

    /// Returns the statement size limit if it is already known, and zero otherwise.
    pub(super) fn known_bytes_max(&self) -> u64 {
        self.bytes_max.load(Relaxed)
    }

    /// Runs a statement and returns its rows. [`bytes_max`](Self::bytes_max) must have succeeded before.
    pub(super) async fn run<'a>(
        &self,
        access: Access,
        statement: impl Fn() -> Statement<'a> + Send,
    ) -> Result<Vec<AnyRow>, Error> {
        let _turn = match access {
            Access::Write => Some(self.writers.acquire().await.map_err(|_| closed())?),
            Access::Read => None,
        };
        let _free = self.free.acquire().await.map_err(|_| closed())?;
        let mut connection = self.connect().await?;
        let mut retries = 0;
        loop {
            let statement = statement();
            let (bytes, max) = (statement.bytes(), self.known_bytes_max());
            if bytes > max {
                // Do not send a statement above the server's size limit, because the server would close the connection.
                // The connection is unused, so return it to the pool.
                self.keep(connection);
                return Err(Error::TooLarge { bytes, max });
            }
            match self.fetch(&mut connection, statement).await {
                Ok(rows) => {
                    self.keep(connection);
                    return Ok(rows);
                }
                Err(error) if retries < RETRIES_MAX && is_conflict(&error) => retries += 1,
                Err(error) => {
                    let error = failed(error, self.dialect);
                    if matches!(error, Error::Unfit(_)) {
                        self.keep(connection);
                    } else {
                        // Close the idle connections too, because their server may be down or no longer accept writes.
                        self.close_idle();
                    }
                    return Err(error);
                }
            }
        }
    }

    async fn fetch(&self, connection: &mut AnyConnection, statement: Statement<'_>) -> sqlx::Result<Vec<AnyRow>> {
        if !self.in_transactions {
            return statement.query().fetch_all(connection).await;
        }
        let mut transaction = connection.begin().await?;
        let rows = statement.query().fetch_all(&mut *transaction).await?;
        transaction.commit().await.map(|()| rows)
    }

    async fn connect(&self) -> Result<AnyConnection, Error> {
        loop {
            let idle = self.idle.lock().pop();
            let Some((mut connection, since)) = idle else { break };
            if since.elapsed() < PING_AFTER || matches!(timeout(CONNECT_TIMEOUT, connection.ping()).await, Ok(Ok(()))) {
                return Ok(connection);
            }
            self.close_idle();
        }
        let connect = async {
            let mut connection = AnyConnection::connect_with(&self.options).await?;
            self.bytes_max.store(schema::begin(&mut connection, self.dialect).await?, Relaxed);
            Ok(connection)
        };
        match timeout(CONNECT_TIMEOUT, connect).await {
            Ok(connected) => connected.map_err(down),
            Err(_) => Err(Error::Down(format!("no connection within {} ms", CONNECT_TIMEOUT.as_millis()))),
        }
    }

    fn keep(&self, connection: AnyConnection) {
        let mut idle = self.idle.lock();
        idle.retain(|(_, since)| since.elapsed() < IDLE_MAX);
        idle.push((connection, Instant::now()));
    }

    fn close_idle(&self) {
        self.idle.lock().clear();
    }
}

/// Returns the error for a closed semaphore, which cannot happen because they are never closed.
fn closed() -> Error {
    Error::Down("it is closed".into())
}

fn down(error: sqlx::Error) -> Error {
    Error::Down(text(error))
}
