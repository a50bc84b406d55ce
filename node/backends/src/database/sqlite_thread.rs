//! A connection to SQLite, on a thread of its own.
//!
//! A whole statement crosses to the thread, and its whole result comes back. sqlx's driver hands each row over by itself,
//! which costs more than finding the row.

use std::{
    fs, io,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use rusqlite::{
    Batch, Connection, OpenFlags, Rows, ToSql, TransactionBehavior,
    fallible_iterator::FallibleIterator as _,
    params_from_iter,
    types::{ToSqlOutput, ValueRef},
};
use tokio::sync::{mpsc, oneshot};

use super::{
    record::{Cell, Record},
    sqlite_paths::{is_on_btrfs, resolved, with_suffix},
    statement::{Statement, Value},
};

/// How long a statement waits for the lock of another connection.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of prepared statements that a connection keeps. One for many rows takes up to a few hundred kilobytes.
const STATEMENTS_MAX: usize = 8;

type Job = Box<dyn FnOnce(&mut Connection) + Send>;

/// An open connection. If it is dropped, its thread finishes the current statement and then closes it.
pub(super) struct SqliteThread {
    jobs: mpsc::Sender<Job>,
    /// Reports an error once the thread has closed the connection.
    closed: oneshot::Receiver<()>,
}

impl SqliteThread {
    /// Opens a file, and creates it if it is missing and `creates` is true.
    pub(super) async fn open(path: PathBuf, creates: bool) -> sqlx::Result<Self> {
        let mut flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        flags.set(OpenFlags::SQLITE_OPEN_CREATE, creates);
        let ((jobs, mut queue), (alive, closed)) = (mpsc::channel::<Job>(1), oneshot::channel());
        let (report, opened) = oneshot::channel();
        thread::Builder::new().name("sqlite".into()).spawn(move || {
            let _alive = alive;
            match connect(&path, flags) {
                Ok(mut connection) => {
                    connection.set_prepared_statement_cache_capacity(STATEMENTS_MAX);
                    drop(report.send(connection.busy_timeout(BUSY_TIMEOUT)));
                    while let Some(job) = queue.blocking_recv() {
                        job(&mut connection);
                    }
                }
                Err(error) => drop(report.send(Err(error))),
            }
        })?;
        received(opened).await.map(|()| Self { jobs, closed })
    }

    /// Waits until the connection is closed.
    pub(super) async fn close(self) {
        drop(self.jobs);
        _ = self.closed.await;
    }

    /// Runs a statement and returns its rows.
    pub(super) async fn fetch(&self, statement: Statement) -> sqlx::Result<Vec<Record>> {
        self.with(move |connection| match statement.as_script() {
            Some(script) => run_script(connection, script),
            None if statement.runs > 0 => run_repeatedly(connection, &statement),
            None => records(connection.prepare_cached(&statement.text)?.query(params_from_iter(&statement.values))?),
        })
        .await
    }

    /// Runs `work` on the connection's thread.
    pub(super) async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> sqlx::Result<T> {
        let (report, result) = oneshot::channel();
        // If the thread has ended, the job is dropped, and the receiver says so.
        drop(self.jobs.send(Box::new(move |connection| drop(report.send(work(connection))))).await);
        received(result).await
    }
}

/// SQLite maps the index of its log (`-shm`) into memory, and even a read changes it. btrfs needs a new block for that, so
/// on a full volume the kernel would kill the process with SIGBUS. There the index is kept on the heap, which locks other
/// processes out of the database.
fn connect(path: &Path, flags: OpenFlags) -> rusqlite::Result<Connection> {
    if !is_on_btrfs(path) {
        return Connection::open_with_flags(path, flags);
    }
    // An index that a crash has left would never be updated, and a later start would take it for proof of lost commits.
    drop(fs::remove_file(with_suffix(&resolved(path), "-shm")));
    Connection::open_with_flags_and_vfs(path, flags, "unix-excl")
}

async fn received<T>(result: oneshot::Receiver<rusqlite::Result<T>>) -> sqlx::Result<T> {
    let result = result.await.map_err(|_| io::Error::other("the thread of SQLite has ended"))?;
    result.map_err(|error| sqlx::Error::AnyDriverError(error.into()))
}

fn run_script(connection: &Connection, script: &str) -> rusqlite::Result<Vec<Record>> {
    let (mut statements, mut all) = (Batch::new(connection, script), Vec::new());
    while let Some(mut statement) = statements.next()? {
        all.extend(records(statement.query([])?)?);
    }
    Ok(all)
}

/// Runs a write of one row for each of its rows, in one transaction. Returns the id of each row that it has changed.
fn run_repeatedly(connection: &mut Connection, statement: &Statement) -> rusqlite::Result<Vec<Record>> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let (mut prepared, mut changed) = (transaction.prepare_cached(&statement.text)?, Vec::new());
    for values in statement.values.chunks(statement.values.len() / statement.runs) {
        if let (1.., Value::Id(id)) = (prepared.execute(params_from_iter(values))?, &values[0]) {
            changed.push(Record::Sqlite(vec![Cell::Bytes(id.to_vec())]));
        }
    }
    drop(prepared);
    transaction.commit().map(|()| changed)
}

fn records(rows: Rows<'_>) -> rusqlite::Result<Vec<Record>> {
    rows.map(record).collect()
}

pub(super) fn record(row: &rusqlite::Row<'_>) -> rusqlite::Result<Record> {
    let cell = |at: usize| {
        Ok(match row.get_ref(at)? {
            ValueRef::Integer(number) => Cell::Number(number),
            ValueRef::Text(text) => Cell::Text(text.to_vec()),
            ValueRef::Blob(bytes) => Cell::Bytes(bytes.to_vec()),
            ValueRef::Null | ValueRef::Real(_) => Cell::Other,
        })
    };
    (0..row.as_ref().column_count()).map(cell).collect::<Result<_, _>>().map(Record::Sqlite)
}

impl ToSql for Value {
    fn to_sql(&self) -> rusqlite::Result<ToSqlOutput<'_>> {
        Ok(ToSqlOutput::Borrowed(match self {
            Self::Bytes(bytes) => ValueRef::Blob(bytes),
            Self::Id(id) => ValueRef::Blob(id),
            Self::Text(text) => ValueRef::Text(text.as_bytes()),
            Self::Number(number) => ValueRef::Integer(*number),
        }))
    }
}
