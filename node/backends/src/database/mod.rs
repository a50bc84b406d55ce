//! The SQL backend, which stores rows in the table `ringhold_items` of SQLite (a file on the node), PostgreSQL, MySQL
//! or MariaDB.
//!
//! A batch is one statement, up to a size limit. The writing statement itself compares stamps, so an older row never
//! replaces a newer one. Rows expire by the server's clock, or by the node's in SQLite. Scans delete the expired rows
//! that they find.
//!
//! Reading order: this file → `dialect` → `url` → `statement` → `record` → `sqlite_thread` → `refusal` → `session` →
//! `schema` → `reaper` → `connections` → `writes` → `incarnation` → `sqlite`.

use std::{
    collections::HashSet,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use ringhold_model::wire::DiskRoom;
use sqlx::ConnectOptions as _;
use tokio::sync::Mutex;

mod connections;
mod dialect;
mod host;
mod incarnation;
mod pem_copies;
mod reaper;
mod record;
mod refusal;
mod schema;
mod session;
mod sqlite;
mod sqlite_paths;
mod sqlite_thread;
mod statement;
mod url;
mod writes;

pub use self::sqlite::Sqlite;
pub(crate) use self::url::ServerUrl;
use self::{
    connections::{Access, Connections},
    dialect::Dialect,
    incarnation::Incarnation,
    record::{Column, Record},
    session::Address,
    statement::{Id, Statement, id},
    writes::{ROWS_MAX, Writes},
};
use super::{
    clock::TimeSource,
    driver::{CallFuture, DeleteIf, DiskSpace, Driver, Put, RowPage, ScanPage},
    error::Error,
    file::make_folder,
    migrations,
    row::{Row, RowKey, Stamp},
    settings::DatabaseSettings,
    url_options::invalid,
};

/// The driver for SQLite, PostgreSQL, MySQL and MariaDB.
pub struct Database {
    connections: Arc<Connections>,
    writes: Arc<Writes>,
    sqlite: Option<Sqlite>,
    /// The incarnation of the server at the last health check, and how often it has changed.
    incarnation: Mutex<Option<Incarnation>>,
    restarts: AtomicU64,
    /// The number of SQLite's rows whose key or stamp was damaged.
    damaged: AtomicU64,
}

impl std::fmt::Debug for Database {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Database({:?})", self.connections.dialect)
    }
}

impl Database {
    /// Creates the driver, which connects on its first call. For SQLite, the folder is created now and the file on that
    /// first call.
    ///
    /// # Errors
    /// The folder cannot be created, or the URL is invalid.
    pub fn new(settings: &DatabaseSettings) -> io::Result<Self> {
        let (dialect, address, file) = match settings {
            DatabaseSettings::Sqlite(file) => {
                let file = sqlite_file(file)?;
                (Dialect::Sqlite, Address::File(file.clone()), Some(file))
            }
            DatabaseSettings::Server(url) => {
                let url = ServerUrl::parse(url).map_err(|expected| invalid("DATABASE_URL", &expected))?;
                (url.dialect, Address::Server(url.options.disable_statement_logging()), None)
            }
        };
        let connections = Arc::new(Connections::new(dialect, address));
        let (incarnation, restarts, damaged) = Default::default();
        let sqlite = file.map(|file| Sqlite::new(file, connections.clone()));
        Ok(Self {
            writes: Arc::new(Writes::new(connections.clone())),
            connections,
            sqlite,
            incarnation,
            restarts,
            damaged,
        })
    }

    /// Waits until the connections are closed. A driver that is merely dropped closes them on other threads, where SQLite
    /// deletes its `-wal` and `-shm` files at some later time.
    pub async fn close(self) {
        self.connections.close_all().await;
    }

    /// Passes on the columns of a row. In SQLite, only corruption gives one of them another type.
    fn decoded<T>(&self, columns: Result<T, Error>) -> Result<T, Error> {
        columns.inspect_err(|_| self.connections.set_corrupt(self.sqlite.is_some()))
    }

    fn file(&self) -> Result<&Sqlite, Error> {
        self.sqlite.as_ref().ok_or_else(|| Error::Refused("it is not on this node".into()))
    }

    /// Notices a restart of the server. The connections cannot show one, because a pooler keeps them open.
    async fn check_incarnation(&self) -> Result<(), Error> {
        let dialect = self.connections.dialect;
        let Some(query) = Incarnation::query(dialect) else { return Ok(()) };
        let mut known = self.incarnation.lock().await;
        let rows = match self.connections.run(Access::Optional, || Statement::new(dialect, query)).await {
            Err(error) if error.is_outage() => return Err(error),
            rows => rows.unwrap_or_default(),
        };
        if let Some(current) = Incarnation::parse(&rows) {
            self.restarts.fetch_add(known.as_ref().is_some_and(|known| !current.continues(known)).into(), Relaxed);
            *known = Some(current);
        }
        Ok(())
    }

    async fn get_some(&self, keys: &[RowKey]) -> Result<Vec<Option<Bytes>>, Error> {
        let ids: Vec<Id> = keys.iter().map(id).collect();
        let rows = self
            .connections
            .run(Access::Read, || Statement::get(self.connections.dialect, &self.connections.clock, &ids))
            .await?;
        let mut bodies = std::collections::HashMap::with_capacity(rows.len());
        for row in &rows {
            bodies.insert(self.decoded(id_in(row))?, Bytes::copy_from_slice(self.decoded(column(row, 1))?));
        }
        Ok(ids.iter().map(|id| bodies.get(id).cloned()).collect())
    }

    fn delete_if<'a>(
        &'a self,
        rows: &'a [(RowKey, Stamp)],
        condition: DeleteIf,
    ) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        Box::pin(async move {
            let mut gone = Vec::with_capacity(rows.len());
            for some in rows.chunks(ROWS_MAX) {
                match self.delete_some(some, condition).await {
                    Ok(some) => gone.extend(some.into_iter().map(Ok)),
                    Err(error) if gone.is_empty() => return Err(error),
                    // Earlier chunks of the batch are already deleted, so keep their results and report the error only
                    // for the remaining rows.
                    Err(error) => {
                        gone.resize(rows.len(), Err(error));
                        break;
                    }
                }
            }
            Ok(gone)
        })
    }

    async fn delete_some(&self, rows: &[(RowKey, Stamp)], condition: DeleteIf) -> Result<Vec<bool>, Error> {
        let dialect = self.connections.dialect;
        let mut named: Vec<(Id, Stamp)> = rows.iter().map(|(key, stamp)| (id(key), *stamp)).collect();
        named.sort_unstable_by_key(|(id, _)| *id);
        let mut gone = Vec::new();
        if !dialect.has_returning() {
            // Without `RETURNING`, first select the rows that will be deleted. If another caller deletes one in
            // between, it is still reported as deleted, which is harmless.
            gone = self.connections.run(Access::Read, || Statement::deletable(dialect, &named, condition)).await?;
        }
        gone.extend(self.connections.run(Access::Write, || Statement::delete(dialect, &named, condition)).await?);
        let gone: HashSet<Id> = gone.iter().map(id_in).collect::<Result<_, _>>()?;
        Ok(rows.iter().map(|(key, _)| gone.contains(&id(key))).collect())
    }

    /// Returns a page of one namespace, or of all.
    async fn page(&self, namespace: Option<&str>, after: Option<&str>, rows_max: usize) -> Result<RowPage, Error> {
        let rows_max = rows_max.clamp(1, ROWS_MAX);
        let after = after.and_then(parse_cursor);
        let Connections { dialect, clock, .. } = &*self.connections;
        let select = || Statement::page(*dialect, clock, namespace, after, rows_max);
        let found = self.connections.run(Access::Read, select).await?;
        let (mut page, mut ended) = (RowPage::default(), Vec::new());
        for row in &found {
            let columns = || Ok((id_in(row)?, column(row, 1)?, column(row, 2)?, column(row, 3)?, column(row, 5)?));
            let (found_id, key, stamp, expires_at, namespace): (_, &str, &str, i64, &str) = self.decoded(columns())?;
            let (key, now) = (RowKey { namespace: namespace.into(), key: key.into() }, column(row, 4)?);
            if *dialect == Dialect::Sqlite && (found_id != id(&key) || Stamp::from_text(stamp).is_none()) {
                self.damaged.fetch_add(1, Relaxed);
                // After a failure, the next scan finds the row again.
                drop(self.connections.run(Access::Write, || Statement::delete_damaged(found_id, stamp)).await);
                continue;
            }
            let Some(stamp) = Stamp::from_text(stamp) else { continue };
            if (1..=now).contains(&expires_at) { &mut ended } else { &mut page.rows }.push((key, stamp));
        }
        // A read-only database can still be scanned.
        if !ended.is_empty()
            && let Err(error) = self.delete_some(&ended, DeleteIf::Unchanged).await
            && error.is_outage()
        {
            return Err(error);
        }
        if let Some(last) = found.last().filter(|_| found.len() == rows_max) {
            page.next = Some(id_in(last)?.map(|byte| format!("{byte:02x}")).concat());
        }
        Ok(page)
    }
}

impl Driver for Database {
    fn is_shared(&self) -> bool {
        self.connections.dialect != Dialect::Sqlite
    }

    fn check_size(&self, row: &Row) -> Result<(), Error> {
        let (bytes, max) = (writes::bytes_of(row), self.connections.known_bytes_max());
        if max != 0 && bytes > max { Err(Error::TooLarge { bytes, max }) } else { Ok(()) }
    }

    fn get<'a>(&'a self, keys: &'a [RowKey]) -> CallFuture<'a, Vec<Option<Bytes>>> {
        Box::pin(async move {
            let mut bodies = Vec::with_capacity(keys.len());
            for keys in keys.chunks(ROWS_MAX) {
                bodies.extend(self.get_some(keys).await?);
            }
            Ok(bodies)
        })
    }

    fn put<'a>(&'a self, rows: &'a [Row]) -> CallFuture<'a, Vec<Put>> {
        Box::pin(self.writes.put(rows))
    }

    fn delete<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.delete_if(rows, DeleteIf::NotNewer)
    }

    fn delete_unchanged<'a>(&'a self, rows: &'a [(RowKey, Stamp)]) -> CallFuture<'a, Vec<Result<bool, Error>>> {
        self.delete_if(rows, DeleteIf::Unchanged)
    }

    fn scan<'a>(&'a self, namespace: &'a str, after: Option<&'a str>, rows_max: usize) -> CallFuture<'a, ScanPage> {
        Box::pin(async move { Ok(self.page(Some(namespace), after, rows_max).await?.of(namespace)) })
    }

    fn scan_all<'a>(&'a self, after: Option<&'a str>, rows_max: usize) -> CallFuture<'a, RowPage> {
        Box::pin(self.page(None, after, rows_max))
    }

    fn set_clock(&self, source: TimeSource) {
        self.connections.clock.set(source);
    }

    fn check(&self) -> CallFuture<'_, ()> {
        Box::pin(async move {
            if let Some(sqlite) = &self.sqlite {
                sqlite.check_presence().await;
            }
            self.connections
                .run(Access::Read, || Statement::get(self.connections.dialect, &self.connections.clock, &[[0; 32]]))
                .await?;
            self.check_incarnation().await
        })
    }

    fn check_writes(&self) -> CallFuture<'_, ()> {
        Box::pin(async move {
            // In SQLite, the check would compete with the node's own writes for the only write lock.
            if self.is_shared() {
                // The check does not queue behind the writers, because a busy backend is not a failing one.
                self.connections.run(Access::Read, || Statement::empty_writes(self.connections.dialect)).await?;
            }
            Ok(())
        })
    }

    fn space(&self) -> CallFuture<'_, Option<DiskSpace>> {
        Box::pin(async move {
            let Some(sqlite) = &self.sqlite else { return Ok(None) };
            sqlite.space().await
        })
    }

    fn used(&self) -> CallFuture<'_, DiskRoom> {
        Box::pin(async move { Ok(DiskRoom { bytes: self.file()?.used_bytes().await?, inodes: 0 }) })
    }

    fn keep_copy(&self) -> CallFuture<'_, PathBuf> {
        Box::pin(async move { self.file()?.keep_copy().await })
    }

    fn sqlite(&self) -> Option<&Sqlite> {
        self.sqlite.as_ref()
    }

    fn damaged(&self) -> u64 {
        self.damaged.load(Relaxed) + self.sqlite.as_ref().map_or(0, Sqlite::rebuilds)
    }

    fn setbacks(&self) -> u64 {
        self.restarts.load(Relaxed) + self.connections.losses()
    }
}

/// Creates the folder of an SQLite file, and returns the file's absolute path.
fn sqlite_file(file: &Path) -> io::Result<PathBuf> {
    let file = std::path::absolute(file)?;
    if let Some(folder) = file.parent() {
        make_folder(folder)?;
    }
    Ok(migrations::misplaced_sqlite_file(&file).unwrap_or(file))
}

/// Parses the cursor of a scan: the id of the last row, in hexadecimal digits.
fn parse_cursor(cursor: &str) -> Option<Id> {
    let half = |at: usize| u128::from_str_radix(cursor.get(at..at + 32)?, 16).ok().map(u128::to_be_bytes);
    [half(0)?, half(32)?].concat().try_into().ok()
}

fn id_in(row: &Record) -> Result<Id, Error> {
    column::<&[u8]>(row, 0)?.try_into().map_err(|_| Error::Refused("its table is not as it was made".into()))
}

fn column<'r, T: Column<'r>>(row: &'r Record, at: usize) -> Result<T, Error> {
    row.get(at).map_err(|error| Error::Refused(error.to_string()))
}
