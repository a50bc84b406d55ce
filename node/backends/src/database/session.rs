//! Opens a connection, limits its waits for locks, and finds out how the server lists it.
//!
//! No `SET` outside a transaction is ever sent to PostgreSQL, because a pooler would pass the setting on to other
//! applications. The lock timeout is a startup parameter instead, which a pooler rejects or drops.

use std::{
    hash::{BuildHasher, RandomState},
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use sqlx::{
    AnyConnection, AssertSqlSafe, Connection as _, Executor,
    any::{AnyConnectOptions, AnyRow, install_default_drivers},
    raw_sql,
};

use super::{
    dialect::Dialect, host::Host, pem_copies::PemCopies, record::Record, refusal::not_connected,
    sqlite_thread::SqliteThread, statement::Statement,
};
use crate::{error::Error, time_limit};

/// Timeout for opening or pinging a connection, and its upper bound for a call with an extended time limit.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(8);
/// PostgreSQL's lock timeout. It is below the timeout of a call, so that the caller gets the server's reason.
const LOCK_TIMEOUT: &str = "1750ms";
/// Sets up a MySQL connection. On a server that has autocommit off by default, all writes would otherwise be rolled back.
const MYSQL_SETUP: &str = "SET autocommit = 1, lock_wait_timeout = 1, innodb_lock_wait_timeout = 1; \
    SELECT CAST(@@max_allowed_packet AS SIGNED)";
/// SQLite's maximum size of a value, which is close to PostgreSQL's. Only MySQL has a configurable limit.
const BYTES_MAX: u64 = 1_000_000_000;

/// The location of a database.
pub(super) enum Address {
    Server(AnyConnectOptions),
    File(PathBuf),
}

/// Opens the connections to one database.
pub(super) struct Connector {
    pub(super) dialect: Dialect,
    address: Address,
    host: Option<Host>,
    /// Whether each statement runs in an explicit transaction. This is needed behind a connection pooler such as
    /// PgBouncer, which keeps a client on the same server process only within a transaction.
    in_transactions: bool,
    /// Whether PostgreSQL is known to be behind a pooler. A stale value only costs a connection attempt.
    is_pooled: AtomicBool,
}

enum Connection {
    Server(AnyConnection),
    Sqlite(SqliteThread),
}

/// An open connection.
pub(super) struct Session {
    connection: Connection,
    pub(super) opened_at: Instant,
    /// The server's size limit for a statement with its parameters, in bytes.
    pub(super) bytes_max: u64,
    /// `None` for SQLite, and for a MySQL server that refuses named locks.
    pub(super) selector: Option<Arc<Selector>>,
    /// A unique comment that starts each statement, if the session cannot be recognised otherwise.
    tag: String,
    in_transactions: bool,
}

/// Identifies a session on its server. Its id is not enough, because a restarted or different server reuses ids.
pub(super) enum Selector {
    /// A condition on `pg_stat_activity`.
    Postgres(String),
    /// The name of a lock that only this session holds. A proxy releases it before it gives the server's connection to
    /// another client. The process list cannot be used, because reading it fails while a statement has binary parameters.
    MySql(String),
}

impl Connector {
    pub(super) fn new(dialect: Dialect, address: Address) -> Self {
        let Address::Server(options) = &address else {
            return Self { dialect, address, host: None, in_transactions: false, is_pooled: false.into() };
        };
        install_default_drivers();
        // The statement cache must be disabled behind PgBouncer in transaction mode.
        let in_transactions = dialect == Dialect::Postgres
            && options
                .database_url
                .query_pairs()
                .any(|(name, value)| name == "statement-cache-capacity" && value == "0");
        Self { dialect, host: Host::of(dialect, options), address, in_transactions, is_pooled: in_transactions.into() }
    }

    /// Opens a connection and sets it up for statements on Ringhold's tables.
    pub(super) async fn open(&self) -> Result<Session, Error> {
        let mut session = self.open_bare().await?;
        in_time(self.set_up(&mut session)).await.map_err(|error| not_connected(error, self.dialect))?;
        Ok(session)
    }

    /// Opens a connection without setting it up.
    pub(super) async fn open_bare(&self) -> Result<Session, Error> {
        Ok(Session {
            connection: self.connect().await.map_err(|error| not_connected(error, self.dialect))?,
            opened_at: Instant::now(),
            bytes_max: BYTES_MAX,
            selector: None,
            tag: String::new(),
            in_transactions: self.in_transactions,
        })
    }

    async fn connect(&self) -> sqlx::Result<Connection> {
        match &self.address {
            Address::Server(options) => self.connect_to_server(options).await.map(Connection::Server),
            Address::File(path) => in_time(SqliteThread::open(path.clone(), true)).await.map(Connection::Sqlite),
        }
    }

    async fn connect_to_server(&self, options: &AnyConnectOptions) -> sqlx::Result<AnyConnection> {
        if self.dialect != Dialect::Postgres || self.is_pooled.load(Relaxed) {
            return self.connect_with(options).await;
        }
        // The URL's own options come last, so that they take precedence.
        let mut limited = options.clone();
        let given = options.database_url.query().unwrap_or_default();
        limited.database_url.set_query(Some(&format!("options=-c+lock_timeout%3D{LOCK_TIMEOUT}&{given}")));
        // These SQLSTATE classes concern the credentials, the database, or a server that is full or starting.
        let is_unrelated = |code: &str| ["28", "3D", "53", "57"].iter().any(|class| code.starts_with(class));
        match self.connect_with(&limited).await {
            Err(sqlx::Error::Database(error)) if !is_unrelated(&error.code().unwrap_or_default()) => {}
            connected => return connected,
        }
        let connection = self.connect_with(options).await?;
        self.is_pooled.store(true, Relaxed);
        Ok(connection)
    }

    async fn connect_with(&self, options: &AnyConnectOptions) -> sqlx::Result<AnyConnection> {
        in_time(async {
            let copies = PemCopies::of(options).await?;
            match &self.host {
                Some(host) => Box::pin(host.connect(&copies.options)).await,
                None => AnyConnection::connect_with(&copies.options).await,
            }
        })
        .await
    }

    async fn set_up(&self, session: &mut Session) -> sqlx::Result<()> {
        match self.dialect {
            Dialect::Sqlite => Ok(()),
            Dialect::Postgres => session.set_up_postgres(self.is_pooled.load(Relaxed)).await,
            Dialect::MySql => session.set_up_mysql().await,
        }
    }
}

impl Session {
    async fn set_up_postgres(&mut self, is_pooled: bool) -> sqlx::Result<()> {
        let identity = "md5(pid || ' ' || extract(epoch FROM backend_start))";
        // The server process belongs to this connection alone if the startup parameter has reached it.
        let ask = format!(
            "SELECT {identity} FROM pg_stat_activity \
             WHERE pid = pg_backend_pid() AND current_setting('lock_timeout') = '{LOCK_TIMEOUT}'"
        );
        let rows = if is_pooled { Vec::new() } else { self.all_if_allowed(&ask).await? };
        let condition = match rows.first().and_then(|row| row.get::<&str>(0).ok()) {
            Some(own) => format!("{identity} = '{own}'"),
            None => {
                self.tag = format!("/* ringhold {:016x} */ ", RandomState::new().hash_one(0));
                format!("state <> 'idle' AND query LIKE '{}%'", self.tag)
            }
        };
        self.selector = Some(Arc::new(Selector::Postgres(condition)));
        Ok(())
    }

    async fn set_up_mysql(&mut self) -> sqlx::Result<()> {
        let bytes: i64 = self.one(MYSQL_SETUP).await?.get(0)?;
        self.bytes_max = u64::try_from(bytes).unwrap_or(0);
        let lock = format!("ringhold_{:016x}", RandomState::new().hash_one(0));
        // This is a statement of its own, so that a proxy recognises it and keeps the session on one connection.
        let rows = self.all_if_allowed(&format!("SELECT GET_LOCK('{lock}', 0)")).await?;
        self.selector = (!rows.is_empty()).then(|| Arc::new(Selector::MySql(lock)));
        Ok(())
    }

    /// Like [`Self::all`], but returns no rows if the server rejects the query.
    async fn all_if_allowed(&mut self, sql: &str) -> sqlx::Result<Vec<Record>> {
        match self.all(sql).await {
            Err(sqlx::Error::Database(_)) => Ok(Vec::new()),
            rows => rows,
        }
    }

    /// Runs one or more statements without parameters in one round trip.
    pub(super) async fn all(&mut self, sql: &str) -> sqlx::Result<Vec<Record>> {
        match &mut self.connection {
            Connection::Server(server) => {
                server.fetch_all(raw_sql(AssertSqlSafe(format!("{}{sql}", self.tag)))).await.map(records)
            }
            Connection::Sqlite(sqlite) => sqlite.fetch(Statement::new(Dialect::Sqlite, sql)).await,
        }
    }

    /// Like [`Self::all`], but returns only the last row.
    pub(super) async fn one(&mut self, sql: &str) -> sqlx::Result<Record> {
        self.all(sql).await?.pop().ok_or(sqlx::Error::RowNotFound)
    }

    /// Runs a statement. If the server rejects it, the session is left without an open transaction.
    pub(super) async fn fetch(&mut self, statement: Statement) -> sqlx::Result<Vec<Record>> {
        if self.in_transactions {
            self.all(&format!("BEGIN; SET LOCAL lock_timeout = '{LOCK_TIMEOUT}'")).await?;
        }
        let has_transaction = self.in_transactions || statement.as_script().is_some_and(|sql| sql.starts_with("BEGIN"));
        let rows = match (&mut self.connection, statement.as_script()) {
            (Connection::Sqlite(sqlite), _) => sqlite.fetch(statement).await,
            (Connection::Server(_), Some(sql)) => self.all(sql).await,
            (Connection::Server(server), None) => statement.query(&self.tag).fetch_all(server).await.map(records),
        };
        match rows {
            Ok(_) if self.in_transactions => self.all("COMMIT").await.and(rows),
            Err(sqlx::Error::Database(_)) if has_transaction => self.all("ROLLBACK").await.and(rows),
            rows => rows,
        }
    }

    /// Returns whether the connection still works.
    pub(super) async fn responds(&mut self) -> bool {
        let Connection::Server(server) = &mut self.connection else { return true };
        matches!(tokio::time::timeout(CONNECT_TIMEOUT, server.ping()).await, Ok(Ok(())))
    }

    pub(super) async fn close(self) {
        match self.connection {
            Connection::Server(server) => drop(server.close().await),
            Connection::Sqlite(sqlite) => sqlite.close().await,
        }
    }
}

fn records(rows: Vec<AnyRow>) -> Vec<Record> {
    rows.into_iter().map(Record::Server).collect()
}

/// Applies the connect timeout to one step of opening a connection.
async fn in_time<T>(step: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    let limit = (time_limit::current() / 2).clamp(CONNECT_TIMEOUT, CONNECT_TIMEOUT_MAX);
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no connection within {} ms", limit.as_millis()));
    tokio::time::timeout(limit, step).await.map_err(late)?
}
