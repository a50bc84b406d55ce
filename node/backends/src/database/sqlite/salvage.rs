//! Copies the readable rows of a corrupt SQLite file into a new one.

use std::{fs::File, io, os::unix::fs::FileExt as _, path::Path, sync::Arc};

use crate::{
    database::{
        Database,
        record::Record,
        refusal::{is_corruption, is_missing_table, text},
        sqlite_thread::{SqliteThread, record},
        statement::id,
        writes::ROWS_MAX,
    },
    driver::{Driver as _, Put},
    error::Error,
    row::{Row, RowKey, Stamp},
};

/// The bytes at which the rows that have been read are written.
const BATCH_BYTES_MAX: usize = 1 << 20;
const BLOCK_BYTES: usize = 4_096;

/// The way in which one read of consecutive rows has ended.
#[derive(PartialEq, Eq)]
enum End {
    Table,
    Batch,
    Damage,
}

/// Copies all rows that can be reached in the table of `damaged`. The index is not used, because it may be the damaged part.
pub(super) async fn copy_rows(damaged: &Path, copy: &Database) -> Result<(), Error> {
    // With this clock, a row's time of expiry is its TTL.
    copy.set_clock(Arc::new(|| Some(0)));
    let source = match SqliteThread::open(damaged.to_owned(), false).await {
        Err(error) if is_corruption(&error) => return Ok(()),
        source => source.map_err(|error| Error::Down(text(error)))?,
    };
    // After damage, `skipped` doubles until a read gets past it, and the search then continues from the last failure.
    let (mut after, mut skipped) = (0_i64, Some(0));
    while let Some((gap, from)) = skipped.and_then(|gap| Some((gap, after.checked_add(gap)?))) {
        let (rows, last, end) = read(&source, from).await?;
        if last == from && end == End::Damage {
            skipped = gap.checked_mul(2).map(|gap: i64| gap.max(1));
        } else if gap > 1 {
            (after, skipped) = (after + gap / 2, Some(1));
        } else {
            for put in copy.put(&rows).await? {
                if let Put::Refused(error) = put {
                    return Err(error);
                }
            }
            (after, skipped) = (last, (end != End::Table).then_some(0));
        }
    }
    source.close().await;
    Ok(())
}

/// Reads the rows after a row number. Returns the intact ones, and the number of the last.
async fn read(source: &SqliteThread, after: i64) -> Result<(Vec<Row>, i64, End), Error> {
    let reading = source.with(move |connection| {
        let (mut rows, mut last) = (Vec::new(), after);
        let end = read_into(connection, &mut rows, &mut last);
        Ok((rows, last, end))
    });
    let (rows, last, end) = reading.await.map_err(|error| Error::Down(text(error)))?;
    match end.map_err(|error| sqlx::Error::AnyDriverError(error.into())) {
        Ok(end) => Ok((rows, last, end)),
        Err(error) if is_corruption(&error) || is_missing_table(&error) => Ok((rows, last, End::Damage)),
        Err(error) => Err(Error::Down(text(error))),
    }
}

/// Appends the intact rows after the number `last`, and advances it. Both keep what was read before an error. Blocking.
fn read_into(source: &rusqlite::Connection, rows: &mut Vec<Row>, last: &mut i64) -> rusqlite::Result<End> {
    // With `>`, SQLite would begin at the page of the row `after`, which may be the bad one.
    let query = "SELECT rowid, id, namespace, item_key, stamp, expires_at, body FROM ringhold_items \
        WHERE rowid >= ? + 1 ORDER BY rowid";
    let (mut statement, after, mut bytes) = (source.prepare_cached(query)?, *last, 0);
    let mut found = statement.query([after])?;
    while rows.len() < ROWS_MAX && bytes < BATCH_BYTES_MAX {
        let Some(row) = found.next()?.map(record).transpose()? else { return Ok(End::Table) };
        let Some(number) = row.get(0).ok().filter(|number: &i64| *number > after) else { return Ok(End::Damage) };
        *last = number;
        rows.extend(intact(&row).inspect(|row| bytes += row.body.len()));
    }
    Ok(End::Batch)
}

fn intact(row: &Record) -> Option<Row> {
    let text = |at: usize| row.get::<&str>(at).ok();
    let (key, stamp) = (RowKey { namespace: text(2)?.into(), key: text(3)?.into() }, Stamp::from_text(text(4)?)?);
    let (expires_at, body): (i64, &[u8]) = (row.get(5).ok()?, row.get(6).ok()?);
    let ttl_ms = u64::try_from(expires_at).ok().filter(|at| *at > 0);
    (row.get::<&[u8]>(1).ok()? == id(&key)).then(|| Row { key, stamp, ttl_ms, body: body.to_vec().into() })
}

/// Fails if most of a file cannot be read. SQLite reports that as corruption too, but the rows may return with the disk. Blocking.
pub(super) fn check_disk(path: &Path) -> io::Result<()> {
    let (file, mut block) = (File::open(path)?, [0; BLOCK_BYTES]);
    let blocks = file.metadata()?.len().div_ceil(BLOCK_BYTES as u64);
    let mut errors = (0..blocks).filter_map(|number| file.read_at(&mut block, number * BLOCK_BYTES as u64).err());
    errors.nth(blocks as usize / 2).map_or(Ok(()), Err)
}
