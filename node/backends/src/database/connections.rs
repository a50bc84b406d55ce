//! Connections to one database: bounded, made when needed, and given up with the first thing that goes wrong on them.
//!
//! The pool of sqlx asks the server before and after every use, and goes on trying in silence while a server refuses connections; here a
//! call costs one exchange, and the reason is told at once.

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
    refusal::{failed, text, was_broken_off},
    schema,
    statement::Statement,
};
use crate::error::Error;

pub(super) const CONNECTIONS_MAX: usize = 8;
/// Longest wait for one.
const CONNECT_MAX: Duration = Duration::from_secs(1);
/// One that was not used for longer is asked first whether it still works.
const TRUSTED_FOR: Duration = Duration::from_secs(1);
/// One that was not used for longer is closed.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// How often a statement is repeated that the database broke off in favour of another.
const REPEATS_MAX: u32 = 5;

pub(super) struct Connections {
    pub(super) dialect: Dialect,
    options: AnyConnectOptions,
    /// Each statement is a transaction: between two, a pooler may give the connection another server process.
    in_transactions: bool,
    /// The last one used is the next one.
    idle: Mutex<Vec<(AnyConnection, Instant)>>,
    free: Semaphore,
    writers: Semaphore,
    /// Set once the tables are there.
    prepared: OnceCell<()>,
    /// Largest statement that the database takes, in bytes; zero: not known yet. It counts from the connection on at whose beginning
    /// it was told, and is told with each. Relaxed: who sees an older one finds out when it connects.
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

    /// Largest statement that the database takes, in bytes.
    pub(super) async fn bytes_max(&self) -> Result<u64, Error> {
        let open = || async {
            let _free = self.free.acquire().await.map_err(|_| closed())?;
            let mut connection = self.connect().await?;
            // Nothing was done to rows, whatever it was.
            let version = schema::server_version(&mut connection, self.dialect).await.map_err(down)?;
            self.dialect.check(&version)?;
            schema::prepare(&mut connection, self.dialect).await.map_err(down)?;
            self.keep(connection);
            Ok(())
        };
        self.prepared.get_or_try_init(open).await?;
        Ok(self.known_bytes_max())
    }

    /// The same, if it is known already; else zero.
    pub(super) fn known_bytes_max(&self) -> u64 {
        self.bytes_max.load(Relaxed)
    }

    /// The rows that a statement gives. The database must have been opened.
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
        let mut repeats = 0;
        loop {
            let statement = statement();
            let (bytes, max) = (statement.bytes(), self.known_bytes_max());
            if bytes > max {
                // Sent all the same, it would end the connection.
                self.keep(connection);
                return Err(Error::TooLarge { bytes, max });
            }
            match self.fetch(&mut connection, statement).await {
                Ok(rows) => {
                    self.keep(connection);
                    return Ok(rows);
                }
                Err(error) if repeats < REPEATS_MAX && was_broken_off(&error) => repeats += 1,
                Err(error) => {
                    let error = failed(error, self.dialect);
                    if matches!(error, Error::Unfit(_)) {
                        self.keep(connection);
                    } else {
                        // The others lead to the same server, which is gone, or may take no writes any more.
                        self.forget();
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
            if since.elapsed() < TRUSTED_FOR || matches!(timeout(CONNECT_MAX, connection.ping()).await, Ok(Ok(()))) {
                return Ok(connection);
            }
            self.forget();
        }
        let connect = async {
            let mut connection = AnyConnection::connect_with(&self.options).await?;
            self.bytes_max.store(schema::begin(&mut connection, self.dialect).await?, Relaxed);
            Ok(connection)
        };
        match timeout(CONNECT_MAX, connect).await {
            Ok(connected) => connected.map_err(down),
            Err(_) => Err(Error::Down(format!("no connection within {} ms", CONNECT_MAX.as_millis()))),
        }
    }

    fn keep(&self, connection: AnyConnection) {
        let mut idle = self.idle.lock();
        idle.retain(|(_, since)| since.elapsed() < IDLE_MAX);
        idle.push((connection, Instant::now()));
    }

    fn forget(&self) {
        self.idle.lock().clear();
    }
}

/// The semaphores are never closed.
fn closed() -> Error {
    Error::Down("it is closed".into())
}

fn down(error: sqlx::Error) -> Error {
    Error::Down(text(error))
}
