//! The snapshot of `ringhold dev --persist`: a backup that a clean stop writes and the next start consumes.
//!
//! The snapshot is deleted or renamed before the public router serves its first request, whether it was loaded or not.
//! So a later start never loads data that is older than what a client has seen, even after a crash. It is deleted only
//! if it was loaded completely. Otherwise either the start fails, or the file is set aside under another name.
//!
//! Loading and saving go through a private router, so no client can write while they are in progress.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow};
use ringhold_model::config::Backend;
use ringhold_node::Handle;
use ringhold_router::Options;
use tokio_util::sync::CancellationToken;

use super::private_router::with_router;
use crate::{
    cli::Conflict,
    client::Retrying,
    commands::backup::{Restore, Rules, counted, is_down, save},
    failure::Failure,
    terminal::print_note,
};

const FILE: &str = "snapshot.backup";
const SET_ASIDE: &str = "snapshot.backup.set-aside";
/// The timeout for the nodes to become ready. It is long because they first read the items on their disks.
const START_MAX: Duration = Duration::from_secs(600);
/// How long the cluster must appear to be encrypted before a missing encryption key fails the start.
const KEYLESS_MAX: Duration = Duration::from_secs(1);
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// The snapshot of one data folder, whose nodes this process has locked.
pub(super) struct Snapshot {
    folder: PathBuf,
    /// The options of the public router.
    router: Options,
    has_encryption_key: bool,
}

/// The non-fatal outcomes of loading the snapshot.
enum Loaded {
    /// The snapshot was loaded completely. Holds the summary to print.
    Fully(String),
    /// Some items were not loaded. Holds the reason.
    Partly(String),
    Cancelled,
}

impl Snapshot {
    pub(super) fn new(folder: &Path, router: Options, has_encryption_key: bool) -> Self {
        Self { folder: folder.to_owned(), router, has_encryption_key }
    }

    /// Consumes the snapshot, if there is one: loads it if `is_wanted`, and otherwise renames it. Returns false if
    /// `cancel` interrupted the loading. After that, or after an error, the snapshot is still in place, and the caller
    /// must neither serve clients nor save a new snapshot.
    pub(super) fn consume(
        &self,
        is_wanted: bool,
        nodes: &[Handle],
        cancel: &CancellationToken,
    ) -> anyhow::Result<bool> {
        let file = self.folder.join(FILE);
        // Remove the partial file that an interrupted save leaves behind.
        let _ = fs::remove_file(file.with_added_extension("partial"));
        if !file.try_exists().with_context(|| format!("{} cannot be read", file.display()))? {
            return Ok(true);
        }
        if !is_wanted {
            self.set_aside("The items of the last run are not loaded, because --persist is not given")?;
            return Ok(true);
        }
        print_note(&format!("Loading {}.", file.display()));
        let loaded = with_router(&self.router, async |api| {
            let usable = async {
                self.wait_for(nodes).await?;
                Restore::check_encryption_key(api, &file).await
            };
            let Some(usable) = cancel.run_until_cancelled(usable).await else { return Ok(Loaded::Cancelled) };
            usable?;
            Ok(load(api, &file, cancel).await.unwrap_or_else(|failure| Loaded::Partly(failure.text())))
        });
        let loaded = loaded.map_err(|failure| {
            anyhow!(
                "{} cannot be loaded: {}. The snapshot stays for the next start; move it away to start without its items",
                file.display(),
                failure.text()
            )
        })?;
        match loaded {
            Loaded::Cancelled => {
                print_note("Stopped while loading; the snapshot stays for the next start.");
                return Ok(false);
            }
            Loaded::Fully(summary) => {
                let removed = fs::remove_file(&file).and_then(|()| File::open(&self.folder)?.sync_all());
                removed.with_context(|| format!("{} cannot be removed", file.display()))?;
                print_note(&summary);
            }
            Loaded::Partly(reason) => {
                self.set_aside(&format!("The items of the last run were not all loaded: {reason}"))?;
            }
        }
        Ok(true)
    }

    /// Writes the snapshot. The public router must have stopped.
    pub(super) fn save(&self) -> anyhow::Result<()> {
        let file = self.folder.join(FILE);
        if file.exists() {
            self.set_aside("A snapshot appeared while the cluster was running")?;
        }
        print_note("Saving the items; a second Ctrl-C stops at once and loses them.");
        let saved = with_router(&self.router, async |api| {
            // Skip backends that are down. They keep their own items, and must not prevent the items in memory from
            // being saved.
            let saved = async { save(api, &file, &backends_that_respond(api).await?).await };
            match saved.await {
                Ok(saved) => Ok(saved),
                Err(failure) => {
                    print_note(&format!("warning: saving only the items in memory: {}", failure.text()));
                    save(api, &file, &[Backend::Memory]).await
                }
            }
        });
        let saved = saved.map_err(|failure| anyhow!("the items were not saved: {}", failure.text()))?;
        print_note(&format!("Saved {} to {}.", counted(saved.items, "item"), file.display()));
        saved.check().map_err(|failure| anyhow!(failure.text()))
    }

    /// Waits until all nodes are ready. Fails early if the cluster encrypts its values and no key is set, because the
    /// nodes would never become ready.
    async fn wait_for(&self, nodes: &[Handle]) -> Result<(), Failure> {
        let is_encrypted = |node: &Handle| node.state().configs.values().any(|record| record.config.encryption_enabled);
        // Fail only after the key has been missing for a while. A node that is still replaying the Raft log may briefly
        // show an old configuration in which encryption was on.
        let mut keyless_since = None;
        let start = Instant::now();
        while !nodes.iter().all(Handle::is_ready) {
            let lacks_key = !self.has_encryption_key
                && nodes.iter().all(|node| node.status().leader.is_some() && is_encrypted(node));
            keyless_since = lacks_key.then(|| keyless_since.unwrap_or_else(Instant::now));
            if keyless_since.is_some_and(|since| since.elapsed() > KEYLESS_MAX) {
                return Err(Failure::failed("the cluster encrypts its values, and CACHE_ENCRYPTION_KEY is not set"));
            }
            if start.elapsed() > START_MAX {
                return Err(Failure::failed("the nodes did not start in time"));
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
        Ok(())
    }

    /// Renames the snapshot, and never replaces one that was set aside earlier.
    fn set_aside(&self, why: &str) -> anyhow::Result<()> {
        let (file, mut aside) = (self.folder.join(FILE), self.folder.join(SET_ASIDE));
        for number in 2_u64.. {
            if aside.symlink_metadata().is_err() {
                break;
            }
            aside = self.folder.join(format!("{SET_ASIDE}-{number}"));
        }
        let renamed = fs::rename(&file, &aside).and_then(|()| File::open(&self.folder)?.sync_all());
        renamed.with_context(|| format!("the snapshot {} cannot be renamed", file.display()))?;
        let aside = aside.display();
        print_note(&format!(
            "{why}. The snapshot is set aside as {aside}, and no start loads it. To load it yourself: \
             ringhold restore {aside} --on-conflict skip"
        ));
        Ok(())
    }
}

/// Returns the backends that are not down. It does not wait for a backend to recover, because the service manager may
/// kill a process whose shutdown takes too long.
async fn backends_that_respond(api: &Retrying) -> Result<Vec<Backend>, Failure> {
    let mut backends = Vec::new();
    for &backend in Backend::ALL {
        if backend != Backend::Memory && is_down(api, backend).await? {
            print_note(&format!("warning: backend {backend} does not respond, so its items are not in the snapshot"));
        } else {
            backends.push(backend);
        }
    }
    Ok(backends)
}

/// Restores the snapshot.
async fn load(api: &Retrying, file: &Path, cancel: &CancellationToken) -> Result<Loaded, Failure> {
    // Skip existing items, because those that survived in a backend are as new as the snapshot's.
    let rules = Rules {
        on_conflict: Some(Conflict::Skip),
        allows_eviction: true,
        skips_missing_backends: true,
        skips_api_keys: false,
        // The Raft log has the configuration of the last run too, and the settings of this start may have changed it.
        keeps_own_configuration: true,
    };
    let prepared = cancel.run_until_cancelled(Restore::prepare(api, file, rules)).await;
    let Some(prepared) = prepared else { return Ok(Loaded::Cancelled) };
    let mut restore = prepared?;
    restore.warnings().iter().for_each(|warning| print_note(&format!("warning: {warning}")));
    let Some(counts) = cancel.run_until_cancelled(restore.run()).await else {
        return restore.abandon().await.map(|()| Loaded::Cancelled);
    };
    let counts = counts?;
    counts.check(true)?;
    let mut summary = format!("Loaded {} of the last run", counted(counts.restored_count, "item"));
    for (count, outcome) in [(counts.expired_count, "had expired"), (counts.evicted_count, "were evicted")] {
        if count > 0 {
            summary += &format!("; {count} {outcome}");
        }
    }
    if restore.leaves_out_items {
        print_note(&format!("{summary}."));
        return Ok(Loaded::Partly("a backend is missing or does not respond".into()));
    }
    Ok(Loaded::Fully(summary + "."))
}
