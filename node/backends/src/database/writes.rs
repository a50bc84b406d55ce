//! Group commit: puts that are queued at the same time are combined into one statement, so that they share one round
//! trip and one disk sync.

use std::{
    collections::{HashSet, VecDeque},
    ops::Range,
    sync::Arc,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio_util::task::TaskTracker;

use super::{
    column,
    connections::{Access, Connections},
    id_in,
    statement::{Id, Statement, id},
};
use crate::{
    driver::{CallFuture, Put},
    error::Error,
    row::Row,
    time_limit,
};

/// Maximum number of rows in one statement. SQLite allows 32,766 parameters and conditions with 1,000 terms.
pub(super) const ROWS_MAX: usize = 500;
const BYTES_MAX: u64 = 4 << 20;
/// Upper estimate of a row's size in a statement besides its key and body, in bytes.
const ROW_BYTES: u64 = 512;

pub(super) struct Writes {
    connections: Arc<Connections>,
    waiting: Mutex<VecDeque<QueuedPut>>,
    /// Limits concurrent statements to the number of writers that the database allows.
    writers: Semaphore,
    tasks: TaskTracker,
}

/// A queued put: its rows, and the channel for its results.
struct QueuedPut {
    rows: Vec<Row>,
    caller: oneshot::Sender<Result<Vec<Put>, Error>>,
}

/// The result channel of one put, and the positions of its rows in the combined batch.
type Caller = (oneshot::Sender<Result<Vec<Put>, Error>>, Range<usize>);

impl Writes {
    pub(super) fn new(connections: Arc<Connections>) -> Self {
        let writers = Semaphore::new(connections.dialect.writers_max());
        Self { connections, waiting: Mutex::default(), writers, tasks: TaskTracker::new() }
    }

    /// Queues rows and waits for their results. If the caller cancels before its batch starts, the rows are not
    /// written.
    pub(super) async fn put(self: &Arc<Self>, rows: &[Row]) -> Result<Vec<Put>, Error> {
        let (caller, outcome) = oneshot::channel();
        self.waiting.lock().push_back(QueuedPut { rows: rows.to_vec(), caller });
        // The batch runs in its own task, so that one caller's cancellation does not affect the rows of others. Every
        // put spawns a task and every task takes at least one queued put, so none is left behind.
        let writes = self.clone();
        self.tasks.spawn(time_limit::extended(time_limit::current(), async move { writes.write_next_batch().await }));
        outcome.await.unwrap_or_else(|_| Err(Error::Silent("the node ended meanwhile".into())))
    }

    async fn write_next_batch(&self) {
        let Ok(_permit) = self.writers.acquire().await else { return };
        let (mut rows, mut callers) = (Vec::new(), Vec::new());
        for call in self.next() {
            callers.push((call.caller, rows.len()..rows.len() + call.rows.len()));
            rows.extend(call.rows);
        }
        let Some(puts) = self.put_for(&mut callers, &rows).await else { return };
        let is_alone = callers.len() == 1;
        for (caller, range) in callers {
            let mut caller = [(caller, range.clone())];
            let puts = match &puts {
                Ok(puts) => Some(Ok(puts[range].to_vec())),
                // The error may be caused by only one caller's rows, so retry each caller separately.
                Err(error) if !error.is_outage() && !is_alone => self.put_for(&mut caller, &rows[range]).await,
                Err(error) => Some(Err(error.clone())),
            };
            let [(caller, _)] = caller;
            if let Some(puts) = puts {
                // The caller may have stopped waiting, in which case the result is dropped.
                let _ = caller.send(puts);
            }
        }
    }

    /// Writes a batch. If all its callers cancel first, returns `None` and abandons the statement.
    async fn put_for(&self, callers: &mut [Caller], rows: &[Row]) -> Option<Result<Vec<Put>, Error>> {
        let cancelled = join_all(callers.iter_mut().map(|(caller, _)| caller.closed()));
        tokio::select! {
            puts = self.put_all(rows) => Some(puts),
            _ = cancelled => None,
        }
    }

    /// Takes the queued puts for the next batch, in order and without duplicate keys. A put that exceeds the limits
    /// forms a batch of its own.
    fn next(&self) -> Vec<QueuedPut> {
        // The database's statement size limit reads as zero until the first connection is open. Until then, each batch
        // has only one put.
        let bytes_max = self.connections.known_bytes_max().min(BYTES_MAX);
        let (mut calls, mut ids, mut bytes) = (Vec::new(), HashSet::<Id>::new(), 0);
        let mut waiting = self.waiting.lock();
        while let Some(call) = waiting.pop_front() {
            if call.caller.is_closed() {
                continue;
            }
            bytes += call.rows.iter().map(bytes_of).sum::<u64>();
            let is_too_much = bytes > bytes_max || ids.len() + call.rows.len() > ROWS_MAX;
            if !calls.is_empty() && (is_too_much || call.rows.iter().any(|row| ids.contains(&id(&row.key)))) {
                waiting.push_front(call);
                break;
            }
            ids.extend(call.rows.iter().map(|row| id(&row.key)));
            calls.push(call);
        }
        calls
    }

    async fn put_all(&self, rows: &[Row]) -> Result<Vec<Put>, Error> {
        let bytes_max = self.connections.bytes_max().await?;
        let mut puts = Vec::with_capacity(rows.len());
        while let Some(row) = rows.get(puts.len()) {
            if bytes_of(row) > bytes_max {
                puts.push(Put::Refused(Error::TooLarge { bytes: bytes_of(row), max: bytes_max }));
                continue;
            }
            let some = first(&rows[puts.len()..], bytes_max.min(BYTES_MAX));
            match self.put_some(some).await {
                Ok(some) => puts.extend(some),
                Err(error) if puts.is_empty() => return Err(error),
                // Earlier statements have already stored their rows, so keep those results and report the error only
                // for the remaining rows.
                Err(error) => puts.resize(rows.len(), Put::Refused(error)),
            }
        }
        Ok(puts)
    }

    /// Writes rows in one statement. If a row makes it fail, retries in ever smaller groups until each offending row is
    /// isolated.
    fn put_some<'a>(&'a self, rows: &'a [Row]) -> CallFuture<'a, Vec<Put>> {
        Box::pin(async move {
            match self.put_together(rows).await {
                Err(error @ (Error::Unfit(_) | Error::TooLarge { .. })) if rows.len() == 1 => {
                    Ok(vec![Put::Refused(error)])
                }
                Err(Error::Unfit(_) | Error::TooLarge { .. }) => {
                    let groups = || rows.chunks(rows.len().isqrt());
                    let puts = join_all(groups().map(|group| self.put_some(group))).await;
                    let each = |(group, puts): (&[Row], Result<_, Error>)| {
                        puts.unwrap_or_else(|error| vec![Put::Refused(error); group.len()])
                    };
                    Ok(groups().zip(puts).flat_map(each).collect())
                }
                puts => puts,
            }
        })
    }

    async fn put_together(&self, rows: &[Row]) -> Result<Vec<Put>, Error> {
        let (connections, dialect) = (&self.connections, self.connections.dialect);
        let mut named: Vec<(Id, &Row)> = rows.iter().map(|row| (id(&row.key), row)).collect();
        // Locking rows in a consistent order avoids deadlocks between statements.
        named.sort_unstable_by_key(|(id, _)| *id);
        let returned = connections.run(Access::Write, || Statement::put(dialect, &connections.clock, &named)).await?;
        let kept: HashSet<Id> = if dialect.has_returning() {
            returned.iter().map(id_in).collect::<Result<_, _>>()?
        } else {
            let ids: Vec<Id> = named.iter().map(|(id, _)| *id).collect();
            let there = connections.run(Access::Read, || Statement::stamps(dialect, &ids)).await;
            // The rows are already written, so no error may claim that nothing was applied.
            let there = there.map_err(|error| Error::Silent(error.to_string()))?;
            let there: HashSet<(Id, &str)> =
                there.iter().map(|row| Ok((id_in(row)?, column(row, 1)?))).collect::<Result<_, Error>>()?;
            named.iter().filter(|(id, row)| there.contains(&(*id, &row.stamp.to_text()))).map(|(id, _)| *id).collect()
        };
        Ok(rows.iter().map(|row| if kept.contains(&id(&row.key)) { Put::Stored } else { Put::Outdated }).collect())
    }
}

/// Returns the longest prefix of `rows` that fits into one statement, but at least one row.
fn first(rows: &[Row], bytes_max: u64) -> &[Row] {
    let mut bytes = 0;
    let fits = |row: &&Row| {
        bytes += bytes_of(row);
        bytes <= bytes_max
    };
    let count = rows.iter().take(ROWS_MAX).take_while(fits).count();
    &rows[..count.max(1)]
}

pub(super) fn bytes_of(row: &Row) -> u64 {
    (row.key.key.len() + row.body.len()) as u64 + ROW_BYTES
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use ringhold_model::{ClusterId, Epoch, Version};

    use super::*;
    use crate::{
        database::Database,
        driver::Driver,
        row::{RowKey, Stamp},
        settings::DatabaseSettings,
    };

    fn row(key: &str, seq: u64) -> Row {
        let stamp = Stamp { cluster: ClusterId(1), number: Version { epoch: Epoch(1), seq } };
        let body = format!("{{\"ver\":\"{}\"}}", stamp.to_text()).into();
        Row { key: RowKey { namespace: "n".into(), key: key.into() }, stamp, ttl_ms: None, body }
    }

    async fn database(folder: &tempfile::TempDir) -> Database {
        let database = Database::new(&DatabaseSettings::Sqlite(folder.path().join("rows.db"))).unwrap();
        database.check().await.unwrap();
        database
    }

    #[tokio::test]
    async fn calls_that_wait_go_together_but_no_key_twice() {
        let folder = tempfile::tempdir().unwrap();
        let writes = database(&folder).await.writes;
        let wait = |key: &str, seq| {
            let (caller, outcome) = oneshot::channel();
            writes.waiting.lock().push_back(QueuedPut { rows: vec![row(key, seq)], caller });
            outcome
        };
        let waiting = [wait("a", 1), wait("b", 2), wait("a", 3), wait("c", 4)];
        drop(wait("d", 5));
        let keys =
            |calls: Vec<QueuedPut>| calls.iter().map(|call| call.rows[0].key.key.to_string()).collect::<String>();
        assert_eq!([keys(writes.next()), keys(writes.next()), keys(writes.next())], ["ab", "ac", ""]);
        drop(waiting);
    }

    #[tokio::test]
    async fn a_rejected_row_does_not_fail_the_other_callers_of_its_batch() {
        let folder = tempfile::tempdir().unwrap();
        let database = database(&folder).await;
        let trigger = "CREATE TRIGGER refuses BEFORE INSERT ON ringhold_items WHEN NEW.item_key LIKE 'bad%' \
            BEGIN SELECT RAISE(ABORT, 'not this one'); END";
        rusqlite::Connection::open(folder.path().join("rows.db")).unwrap().execute_batch(trigger).unwrap();
        let rows: Vec<[Row; 1]> =
            ["good", "bad", "fine", "good"].iter().zip(1..).map(|(key, seq)| [row(key, seq)]).collect();
        let puts = join_all(rows.iter().map(|row| database.put(row))).await;
        let refused = Put::Refused(Error::Unfit("not this one".into()));
        assert_eq!(puts[1], Ok(vec![refused.clone()]));
        assert!([0, 2, 3].iter().all(|at| puts[*at] == Ok(vec![Put::Stored])), "{puts:?}");
        let bodies = database.get(&["good", "bad", "fine"].map(|key| row(key, 0).key)).await.unwrap();
        let expected = [Some(rows[3][0].body.clone()), None, Some(rows[2][0].body.clone())];
        assert_eq!(bodies, expected);
        let mut rows: Vec<Row> = (0..300).map(|n| row(&format!("k{n}"), 10 + n)).collect();
        (rows[7], rows[299]) = (row("bad", 5), row("bad too", 6));
        let puts = database.put(&rows).await.unwrap();
        for (at, put) in puts.iter().enumerate() {
            assert_eq!(*put, if [7, 299].contains(&at) { refused.clone() } else { Put::Stored }, "{at}");
        }
    }
}
