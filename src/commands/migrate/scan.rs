//! Scans the source's databases, and sends their keys to the importer in batches of bounded size.

use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use redis::cmd;
use tokio::sync::mpsc::Sender;

use super::{
    databases::{Census, Database},
    doubts::Doubts,
    item::{Item, Problem},
    pages::REPLY_BYTES,
    replication::Replication,
    source::Source,
    throttle::Throttle,
    values::{KeyResult, Values, scan_page},
};
use crate::{cli::Doubt, failure::Failure};

/// The maximum number of attempts to read a key that keeps changing its type.
const ATTEMPTS_MAX: u32 = 5;
/// A batch is sent when it reaches this many keys, this many bytes or this age.
const BATCH_KEYS: usize = 1_000;
const BATCH_BYTES: usize = 2 << 20;
const BATCH_AGE: Duration = Duration::from_secs(1);

/// A batch of keys from one database.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) database: u32,
    pub(super) items: Vec<Item>,
    pub(super) problems: Vec<(Vec<u8>, Problem)>,
    /// Keys that changed their type while they were read. They stay behind when the batch is sent, and are read again.
    retyped: Vec<(Vec<u8>, Problem)>,
    bytes: usize,
    begun: Option<Instant>,
}

/// The part of a migration that reads keys from the source and sends them on in batches.
pub(super) struct Scanner<'a> {
    pub(super) source: &'a Source,
    pub(super) pattern: Option<&'a str>,
    pub(super) value_bytes_max: u64,
    pub(super) throttle: Throttle,
    pub(super) bar: &'a ProgressBar,
    pub(super) batches: Sender<Batch>,
    pub(super) doubts: &'a mut Doubts,
}

impl Scanner<'_> {
    /// Reads one database. If it has no namespace, its keys are only counted.
    pub(super) async fn scan(&mut self, database: &Database, has_namespace: bool) -> Result<(), Failure> {
        let server = self.source.connect(&database.server).await?;
        let mut values = Values::open(server, database, self.value_bytes_max).await?;
        let before = Census::take(&mut values.server, database.number).await?;
        let listed = self.walk(&mut values, database, has_namespace).await?;
        if let Some(before) = before.filter(|before| self.pattern.is_none() && listed < before.lasting_keys)
            && Census::take(&mut values.server, database.number).await?.as_ref() == Some(&before)
        {
            let (Database { server, number, .. }, keys) = (database, before.lasting_keys);
            let reason = format!("database {number} of {server} holds at least {keys} keys, but SCAN listed {listed}");
            self.doubts.add(Doubt::HiddenKeys, reason);
        }
        Ok(())
    }

    /// Scans the selected database, and returns the number of keys that the scan has listed.
    async fn walk(&mut self, values: &mut Values, database: &Database, has_namespace: bool) -> Result<u64, Failure> {
        let mut replication = Replication::start(&mut values.server, self.doubts).await?;
        let (mut batch, mut cursor, mut listed) = (Batch { database: database.number, ..Batch::default() }, 0, 0);
        let (step, end) = (self.throttle.step(), self.bar.position() + database.keys);
        loop {
            let mut scan = cmd("SCAN");
            scan.arg(cursor).arg("COUNT").arg(step).arg(self.pattern.map(|pattern| ("MATCH", pattern)));
            let reply = values.server.call(&scan).await?;
            let (next, names) = scan_page(reply).ok_or_else(|| values.server.unexpected())?;
            listed += names.len() as u64;
            // Keys that do not match the pattern also cost the source time, so they count against the rate limit.
            let examined = u32::try_from(names.len()).unwrap_or(u32::MAX).max(if next == 0 { 0 } else { step });
            self.throttle.admit(examined).await;
            if has_namespace {
                self.read(values, names, &mut batch).await?;
            } else {
                let found = names.into_iter().map(|name| (name, Err(Problem::Database(database.number))));
                self.add(&mut batch, found.collect()).await?;
            }
            self.bar.set_position(if next == 0 { end } else { end.min(self.bar.position() + u64::from(examined)) });
            cursor = next;
            if cursor == 0 || replication.is_due() {
                replication.check(&mut values.server, self.doubts).await?;
            }
            if cursor == 0 {
                return self.send(&mut batch).await.map(|()| listed);
            }
        }
    }

    async fn read(&mut self, values: &mut Values, mut names: Vec<Vec<u8>>, batch: &mut Batch) -> Result<(), Failure> {
        for _ in 0..ATTEMPTS_MAX {
            self.read_once(values, names, batch).await?;
            names = batch.retyped.iter().map(|(name, _)| name.clone()).collect();
            if names.is_empty() {
                return Ok(());
            }
        }
        batch.problems.append(&mut batch.retyped);
        Ok(())
    }

    async fn read_once(&mut self, values: &mut Values, names: Vec<Vec<u8>>, batch: &mut Batch) -> Result<(), Failure> {
        batch.retyped.clear();
        let mut unfit = Vec::new();
        let keys = values.inspect(names, &mut unfit).await?;
        self.add(batch, unfit).await?;
        let (mut small, mut bytes) = (Vec::new(), 0);
        for key in keys {
            if let Some(size) = key.large {
                let found = values.read_pages(key, size, &mut self.throttle).await?;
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

    async fn add(&self, batch: &mut Batch, found: Vec<KeyResult>) -> Result<(), Failure> {
        for (name, item) in found {
            batch.begun.get_or_insert_with(Instant::now);
            batch.bytes += item.as_ref().map_or(name.len(), Item::bytes);
            match item {
                Ok(item) => batch.items.push(item),
                Err(problem) if problem.is_type_change() => batch.retyped.push((name, problem)),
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
        let retyped = std::mem::take(&mut batch.retyped);
        let full = std::mem::replace(batch, Batch { database: batch.database, retyped, ..Batch::default() });
        self.batches.send(full).await.map_err(|_| Failure::failed("the import has stopped"))
    }
}
