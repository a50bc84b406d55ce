//! `migrate`: copies the keys of a running Redis or Valkey into Ringhold.
//!
//! It is a client of both. It reads the source with `SCAN` and ordinary read commands, which replicas, managed services and read-only users
//! allow, and writes through the import endpoint. One batch is read while the previous one is stored.
//!
//! Reading order: `source` → `info` → `doubts` → `replication` → `slots` → `databases` → `survey` → `item` → `throttle` → `pages` →
//! `values` → `lists` → `scan` → `capacity` → `report` → `target`.

mod capacity;
mod databases;
mod doubts;
mod info;
mod item;
mod lists;
mod pages;
mod replication;
mod report;
mod scan;
mod slots;
mod source;
mod survey;
mod target;
mod throttle;
mod values;

use std::collections::BTreeMap;

use tokio::sync::mpsc;

use self::{
    doubts::Doubts,
    report::Report,
    scan::Scanner,
    source::{PASSWORD_VARIABLE, Source},
    survey::Survey,
    target::Target,
    throttle::Throttle,
};
use super::{backup::counted, progress, schedule::until_signal};
use crate::{
    cli::{MigrateArgs, Output},
    client::Client,
    failure::Failure,
    output::print_line,
    terminal::print_note,
};

pub(super) async fn migrate(arguments: &MigrateArgs, client: &Client, namespace: Option<&str>) -> Result<(), Failure> {
    let source = Source::new(arguments, std::env::var(PASSWORD_VARIABLE).ok(), client.timeout)?;
    let mut doubts = Doubts::new(&arguments.accept);
    let survey = Survey::take(&source, &mut doubts).await?;
    let mut sizes = BTreeMap::<u32, u64>::new();
    survey.databases.iter().for_each(|database| *sizes.entry(database.number).or_default() += database.keys);
    let numbers: Vec<u32> = sizes.keys().copied().collect();
    let target = Target::prepare(client, arguments, &numbers, namespace).await?;
    announce(&source, &survey, &sizes, &target);

    let mut report = Report::new(arguments.dry_run);
    let copied = until_signal(copy(arguments, &source, &survey, &target, &mut report, &mut doubts)).await?;
    let copied = copied.unwrap_or_else(|| Err(Failure::failed("interrupted")));
    let printed = print_line(&match client.output {
        Output::Json => report.to_json(&survey, &doubts, copied.is_ok()).to_string(),
        Output::Table => report.to_text(&survey),
    });
    let subject = match arguments.dry_run {
        true => "the check is incomplete",
        false if copied.as_ref().is_err_and(Failure::is_foreign) => "the copy is incomplete",
        false => "the copy is incomplete, and running it again adds the missing keys",
    };
    copied.map_err(|failure| failure.about(subject))?;
    report.check(arguments.allow_eviction, &doubts).and(printed)
}

/// Prints to standard error which databases will be read, and the namespace that each maps to.
fn announce(source: &Source, survey: &Survey, sizes: &BTreeMap<u32, u64>, target: &Target<'_>) {
    let cluster = match survey.slots.primaries().len() {
        0 => String::new(),
        shards => format!(", a cluster of {}", counted(shards as u64, "shard")),
    };
    print_note(&format!("Reading {}{cluster}", source.address));
    for (number, keys) in sizes {
        let namespace = target.namespaces.get(number).map_or("no namespace".into(), |name| format!("namespace {name}"));
        print_note(&format!("  database {number} ({}) maps to {namespace}", counted(*keys, "key")));
    }
    survey.warnings.iter().for_each(|warning| print_note(&format!("warning: {warning}")));
    print_note(
        "note: changes at the source are not followed; whatever is written or deleted during or after the copy may be missed.",
    );
}

async fn copy(
    arguments: &MigrateArgs,
    source: &Source,
    survey: &Survey,
    target: &Target<'_>,
    report: &mut Report,
    doubts: &mut Doubts,
) -> Result<(), Failure> {
    let verb = if arguments.dry_run { "check" } else { "migrate" };
    let bar = progress::items(verb, survey.databases.iter().map(|database| database.keys).sum());
    let (batches, mut waiting) = mpsc::channel(1);
    let (pattern, throttle) = (arguments.pattern.as_deref(), Throttle::new(arguments.rate));
    let mut scanner = Scanner {
        source,
        pattern,
        value_bytes_max: target.value_bytes_max,
        throttle,
        bar: &bar,
        batches,
        doubts: &mut *doubts,
    };
    // This future owns the scanner, so that the channel closes when the last database has been read.
    let read = async move {
        for database in &survey.databases {
            scanner.scan(database, target.namespaces.contains_key(&database.number)).await?;
        }
        Ok(())
    };
    let write = async {
        while let Some(batch) = waiting.recv().await {
            target.take(batch, report).await?;
        }
        Ok(())
    };
    let copied: Result<_, Failure> = tokio::try_join!(read, write);
    bar.finish_and_clear();
    copied?;
    survey.confirm(source, doubts).await
}
