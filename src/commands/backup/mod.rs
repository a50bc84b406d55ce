//! `backup` and `restore`: the configuration and all items of a cluster in one file. `ringhold dev --persist` uses them too.
//!
//! Both are clients of the REST API, built on export and import.
//!
//! Reading order: `file` → `source` → `data_key` → `save` → `contents` → `target` → `step` → `plan` → `load` → `evictions` → `restore`.

mod contents;
mod data_key;
mod dictionaries;
mod evictions;
mod file;
mod load;
mod plan;
mod restore;
mod save;
mod source;
mod step;
mod target;

use std::{path::Path, time::Duration};

use ringhold_model::config::Backend;
use serde_json::json;
use time::OffsetDateTime;

pub(super) use self::{
    file::{MAGIC, Space},
    source::{check_coverage, spaces},
};
use self::{load::Counts, save::Saved};
pub(crate) use self::{
    restore::{Restore, Rules},
    save::save,
    source::is_down,
};
use super::{
    export_folder::{ExportFolder, Summary},
    schedule::{repeat, until_second_signal, until_signal},
};
use crate::{
    cli::{BackupArgs, Output, RestoreBackupArgs},
    client::{Client, Retrying},
    failure::Failure,
    output::{print_line, table},
    terminal::print_note,
    units,
};

pub(super) async fn backup(arguments: &BackupArgs, client: &Client, namespace: Option<&str>) -> Result<(), Failure> {
    let BackupArgs { path, keep, every, run_id } = arguments;
    check_path(path, namespace)?;
    if path.as_os_str().as_encoded_bytes().ends_with(b"/") && !path.is_dir() {
        return Err(Failure::usage(format!("there is no folder {}; create it first", path.display())));
    }
    let api = Retrying::new(client.clone());
    let write = async |file: &Path| {
        save(&api, file, Backend::ALL).await.map_err(|failure| failure.about("no backup was written"))
    };
    let take = async |file: &Path| {
        let saved = write(file).await?;
        let printed = print_saved(&saved, client.output);
        saved.check().and(printed)
    };
    let folder = ExportFolder::of_backups(path);
    let add = async || {
        let file = folder.next_file(OffsetDateTime::now_utc());
        let saved = write(&file).await?;
        // A print error, such as a closed pipe, is returned last, so that old backups are still deleted.
        let printed = print_saved(&saved, client.output);
        let written = Summary { has_items: saved.items > 0, is_complete: saved.omitted.is_empty() };
        folder.keep(*keep, &file, |other| if other == file { Some(written) } else { file::summary(other) })?;
        saved.check().and(printed)
    };
    let interrupted = || Err(Failure::failed("interrupted; no backup was written"));
    match every {
        Some(every) if path.is_dir() => {
            // Wait until the next backup is due. After a full restart the cache is empty, and an immediate, empty
            // backup would make `--keep` delete a good one.
            let first = folder.age_of_newest().map_or(Duration::ZERO, |age| every.saturating_sub(age));
            if !first.is_zero() {
                print_note(&format!("the next backup is due in {}", units::span(first.as_secs())));
            }
            repeat(first, *every, add).await
        }
        None if path.is_dir() => until_signal(folder.once(run_id.as_deref(), add())).await?.unwrap_or_else(interrupted),
        None if keep.is_none() => until_signal(take(path)).await?.unwrap_or_else(interrupted),
        _ => Err(Failure::usage(format!("--keep and --every need an existing folder, not {}", path.display()))),
    }
}

pub(super) async fn restore(
    arguments: &RestoreBackupArgs,
    client: &Client,
    namespace: Option<&str>,
) -> Result<(), Failure> {
    let RestoreBackupArgs { path, on_conflict, allow_eviction, skip_missing_backends, skip_api_keys, dry_run } =
        arguments.clone();
    check_path(&path, namespace)?;
    let file = if path.is_dir() { ExportFolder::of_backups(&path).newest_backup(file::has_items)? } else { path };
    let api = Retrying::new(client.clone());
    let rules = Rules {
        on_conflict,
        allows_eviction: allow_eviction,
        skips_missing_backends: skip_missing_backends,
        skips_api_keys: skip_api_keys,
        keeps_own_configuration: false,
    };
    let prepared = Restore::prepare(&api, &file, rules).await;
    let mut restore = prepared.map_err(|failure| failure.about("nothing was changed"))?;
    // Print the plan before the first change, so that the user sees which API keys come back even if the restore is
    // interrupted.
    ignore_broken_pipe(print_plan(&restore, &file, dry_run, client.output))?;

    let counts = if dry_run { None } else { Some(run(&mut restore).await?) };
    let printed = match (client.output, &counts) {
        (Output::Json, _) => {
            let summary = json!({
                "file": file.to_string_lossy(),
                "created_at": restore.header.created_at,
                "items": restore.items(),
                "namespaces": restore.namespaces(),
                "api_keys": restore.api_keys(),
                "warnings": restore.warnings(),
                "omitted": restore.omissions(),
                "result": counts,
            });
            print_line(&summary.to_string())
        }
        (Output::Table, Some(counts)) => print_line(&summary(counts, restore.items())),
        (Output::Table, None) if !restore.takes_all_values() => Ok(()),
        (Output::Table, None) if !restore.omissions().is_empty() => {
            print_line("The backup can be restored, but it omits unreadable items. Nothing was changed.")
        }
        (Output::Table, None) => print_line("The backup is intact and can be restored. Nothing was changed."),
    };
    ignore_broken_pipe(printed)?;
    match counts {
        Some(counts) => counts.check(allow_eviction),
        None if restore.takes_all_values() => Ok(()),
        None => {
            Err(Failure::failed("the backup is intact, but some of its items would be rejected. Nothing was changed"))
        }
    }
}

async fn run(restore: &mut Restore<'_>) -> Result<Counts, Failure> {
    let outcome = match until_signal(restore.run()).await? {
        Some(outcome) => outcome,
        None => {
            until_second_signal(restore.abandon()).await?;
            Err(Failure::failed("interrupted"))
        }
    };
    outcome.map_err(|failure| match failure.is_foreign() {
        true => failure.about(
            "the restore is incomplete; once its requests reach a router, finish it with --on-conflict skip or replace",
        ),
        false => failure.about("the restore is incomplete; repeat it with --on-conflict skip or replace"),
    })
}

/// Ignores a closed standard output, as after `| head`, which must neither stop a restore nor hide its failure.
fn ignore_broken_pipe(printed: Result<(), Failure>) -> Result<(), Failure> {
    if matches!(printed, Err(Failure::BrokenPipe)) { Ok(()) } else { printed }
}

fn check_path(path: &Path, namespace: Option<&str>) -> Result<(), Failure> {
    if path.as_os_str() == "-" {
        return Err(Failure::usage("a backup needs a file or a folder; it cannot be piped"));
    }
    if let Some(namespace) = namespace {
        print_note(&format!("note: backups always cover all namespaces, not only {namespace}"));
    }
    Ok(())
}

fn print_saved(saved: &Saved, output: Output) -> Result<(), Failure> {
    if output == Output::Json {
        return print_line(&serde_json::to_string(saved).map_err(anyhow::Error::new)?);
    }
    print_line(&format!(
        "Saved {}, {}, {} and the configuration to {} ({}{})",
        counted(saved.items, "item"),
        counted(saved.namespaces as u64, "namespace"),
        counted(saved.api_keys as u64, "API key"),
        saved.file.display(),
        units::bytes(saved.bytes),
        if saved.is_encrypted { ", encrypted" } else { "" }
    ))
}

fn print_plan(restore: &Restore<'_>, file: &Path, is_dry_run: bool, output: Output) -> Result<(), Failure> {
    restore.warnings().iter().for_each(|warning| print_note(&format!("warning: {warning}")));
    if output == Output::Json {
        return Ok(());
    }
    let (items, namespaces) = (counted(restore.items(), "item"), counted(restore.namespaces() as u64, "namespace"));
    print_line(&format!(
        "{} was taken at {} and holds {items} in {namespaces}.",
        file.display(),
        restore.header.created_at
    ))?;
    let rows: Vec<_> = restore.api_keys().into_iter().map(|key| vec![key.id, key.name, key.scopes.join(" ")]).collect();
    if rows.is_empty() {
        return Ok(());
    }
    print_line(&format!(
        "These API keys {} valid, with their old secrets:\n\n{}\n",
        if is_dry_run { "would become" } else { "become" },
        table(&["id", "name", "scopes"], rows)
    ))
}

fn summary(counts: &Counts, items: u64) -> String {
    let mut text = format!("Restored the configuration and {} of {}", counts.restored_count, counted(items, "item"));
    let were = |count| if count == 1 { "was" } else { "were" };
    for (count, outcome) in [
        (counts.skipped_count, "existed already".to_owned()),
        (counts.expired_count, "had expired".to_owned()),
        (counts.failed_count, format!("{} rejected", were(counts.failed_count))),
        (counts.evicted_count, format!("{} evicted", were(counts.evicted_count))),
    ] {
        if count > 0 {
            text += &format!("; {count} {outcome}");
        }
    }
    text
}

impl Counts {
    /// Fails if any item was rejected, or was evicted although evictions are not allowed.
    pub(crate) fn check(&self, allows_eviction: bool) -> Result<(), Failure> {
        if self.failed_count > 0 {
            let (items, first) = (counted(self.failed_count, "item"), self.errors.join("\n  "));
            return Err(Failure::failed(format!("the cluster rejected {items}, such as:\n  {first}")));
        }
        if self.evicted_count > 0 && !allows_eviction {
            return Err(Failure::failed(format!(
                "the cache is full and evicted {} during the restore. `ringhold stats` shows the limits; raise them and repeat with \
                 --on-conflict skip, or accept evictions with --allow-eviction",
                counted(self.evicted_count, "item")
            )));
        }
        Ok(())
    }
}

/// Formats a count with its noun, in the plural if needed.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
