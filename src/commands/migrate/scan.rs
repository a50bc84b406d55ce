//! Walks through the databases of the source, and passes their keys on in batches of bounded size.

use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use redis::cmd;
use tokio::sync::mpsc::Sender;

use super::{
    item::{Item, Problem},
    source::Source,
    survey::Database,
    throttle::Throttle,
    values::{Found, REPLY_BYTES, Values, scan_page},
};
use crate::failure::Failure;

/// A batch is passed on when it has reached any of these.
const BATCH_KEYS: usize = 1_000;
const BATCH_BYTES: usize = 2 << 20;
const BATCH_AGE: Duration = Duration::from_secs(1);

/// Keys of one database.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) database: u32,
    pub(super) items: Vec<Item>,
    pub(super) problems: Vec<(Vec<u8>, Problem)>,
    bytes: usize,
    begun: Option<Instant>,
}

/// Reads the source.
pub(super) struct Scanner<'a> {
    pub(super) source: &'a Source,
    pub(super) pattern: Option<&'a str>,
    pub(super) value_bytes_max: u64,
    pub(super) throttle: Throttle,
    pub(super) bar: &'a ProgressBar,
    pub(super) batches: Sender<Batch>,
}

impl Scanner<'_> {
    /// Reads one database. If it has no namespace, its keys are only counted.
    pub(super) async fn scan(&mut self, database: &Database, has_namespace: bool) -> Result<(), Failure> {
        let mut server = self.source.connect(&database.server).await?;
        if database.number > 0 {
            server.call(cmd("SELECT").arg(database.number)).await?;
        }
        let mut values =
            Values { server, value_bytes_max: self.value_bytes_max, may_have_field_ttls: database.may_have_field_ttls };
        let (mut batch, mut cursor) = (Batch { database: database.number, ..Batch::default() }, 0);
        let (step, end) = (self.throttle.step(), self.bar.position() + database.keys);
        loop {
            let mut scan = cmd("SCAN");
            scan.arg(cursor).arg("COUNT").arg(step).arg(self.pattern.map(|pattern| ("MATCH", pattern)));
            let reply = values.server.call(&scan).await?;
            let (next, names) = scan_page(reply).ok_or_else(|| values.server.unexpected())?;
            // The keys that do not match the pattern cost the source time too.
            let examined = u32::try_from(names.len()).unwrap_or(u32::MAX).max(if next == 0 { 0 } else { step });
            self.throttle.admit(examined).await;
            if has_namespace {
                self.read(&mut values, names, &mut batch).await?;
            } else {
                let found = names.into_iter().map(|name| (name, Err(Problem::Database(database.number))));
                self.add(&mut batch, found.collect()).await?;
            }
            self.bar.set_position(if next == 0 { end } else { end.min(self.bar.position() + u64::from(examined)) });
            cursor = next;
            if cursor == 0 {
                return self.send(&mut batch).await;
            }
        }
    }

    async fn read(&mut self, values: &mut Values, names: Vec<Vec<u8>>, batch: &mut Batch) -> Result<(), Failure> {
        let mut unfit = Vec::new();
        let keys = values.inspect(names, &mut unfit).await?;
        self.add(batch, unfit).await?;
        let (mut small, mut bytes) = (Vec::new(), 0);
        for key in keys {
            if key.page.is_some() {
                let found = values.read_pages(key, &mut self.throttle).await?;
                self.add(batch, vec![found]).await?;
                continue;
            }
            bytes = key.bytes.saturating_add(bytes);
            small.push(key);
            if bytes >= REPLY_BYTES {
                self.add(batch, values.read_whole(std::mem::take(&mut small)).await?).await?;
                bytes = 0;
            }
        }
        self.add(batch, values.read_whole(small).await?).await
    }

    async fn add(&self, batch: &mut Batch, found: Vec<Found>) -> Result<(), Failure> {
        for (name, item) in found {
            batch.begun.get_or_insert_with(Instant::now);
            batch.bytes += item.as_ref().map_or(name.len(), Item::bytes);
            match item {
                Ok(item) => batch.items.push(item),
                Err(problem) => batch.problems.push((name, problem)),
            }
            if batch.items.len() + batch.problems.len() >= BATCH_KEYS || batch.bytes >= BATCH_BYTES {
                self.send(batch).await?;
            }
        }
        if batch.begun.is_some_and(|begun| begun.elapsed() >= BATCH_AGE) {
            self.send(batch).await?;
        }
        Ok(())
    }

    async fn send(&self, batch: &mut Batch) -> Result<(), Failure> {
        let full = std::mem::replace(batch, Batch { database: batch.database, ..Batch::default() });
        self.batches.send(full).await.map_err(|_| Failure::failed("the import has stopped"))
    }
}
