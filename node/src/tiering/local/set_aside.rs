//! Deletes the files of a removed node and corrupt SQLite files, when their room is needed and their `holdings` are spare.
//!
//! The copy of an outdated store is never deleted, because it is made only when no other node has its ranges.

use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::OnceLock,
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_backends::{DiskSpace, OUTDATED_MARK};
use ringhold_model::{NodeId, cluster::NodeState, wire::DiskRoom};
use tokio::{task::spawn_blocking, time::sleep};

use super::{
    holdings::{self, Holdings},
    progress::save,
    room::stores_beside,
};
use crate::tiering::{LOW_ROOM, Tiering};

const INTERVAL: Duration = Duration::from_millis(500);
/// Besides [`LOW_ROOM`], rows need this fraction of a volume, up to the maximum, so that none is refused before a deletion has begun.
const MARGIN_DIVISOR: u64 = 20;
const MARGIN_MAX: DiskRoom = DiskRoom { bytes: 1 << 30, inodes: 1 << 16 };

/// The folders of set-aside files on this node's disks.
#[derive(Debug, Default)]
pub(crate) struct SetAside {
    /// The data folder, and whether the node saves its items there at a stop. A simulated node has none.
    data: OnceLock<(PathBuf, bool)>,
    folders: Mutex<Vec<Folder>>,
}

#[derive(Clone, Debug)]
struct Folder {
    path: PathBuf,
    volume: u64,
    content: Content,
    holdings: Option<Holdings>,
}

/// A summary of a folder and all its subfolders. A removed node's folder includes the files that the node had set aside before.
#[derive(Clone, Debug, Default)]
struct Content {
    size: DiskRoom,
    records: Vec<Holdings>,
    has_outdated_store: bool,
}

impl Content {
    /// Adds a file or a whole folder. Links are not followed. Blocking.
    fn add(&mut self, path: &Path) {
        let Ok(own) = path.symlink_metadata() else { return };
        self.size = self.size + DiskRoom { bytes: own.blocks() * 512, inodes: 1 };
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        self.has_outdated_store |= name.contains(OUTDATED_MARK);
        self.records.extend(path.parent().filter(|_| name == holdings::FILE).and_then(Holdings::read));
        let entries = own.is_dir().then(|| fs::read_dir(path).ok()).flatten().into_iter().flatten().flatten();
        entries.for_each(|entry| self.add(&entry.path()));
    }
}

impl SetAside {
    pub(crate) fn set_data_folder(&self, folder: &Path, persists: bool) {
        self.data.get_or_init(|| (folder.to_owned(), persists));
    }
}

impl Tiering {
    /// Returns the room of the files on a volume that may be deleted.
    pub(super) fn spare_room(&self, volume: u64) -> DiskRoom {
        let folders = self.set_aside.folders.lock();
        let spare = folders.iter().filter(|folder| folder.volume == volume && is_spare(self, folder, |_| true));
        spare.map(|folder| folder.content.size).sum()
    }
}

pub(super) async fn run(tiering: &Tiering) {
    let Some((data, persists)) = tiering.set_aside.data.get() else { return };
    let (mut known_damage, mut recorded_at, mut recorded) = (None, 0, None);
    let beside_save = if *persists { stores_beside(tiering, data).await } else { Vec::new() };
    loop {
        let stores = tiering.stores.disks().map(|store| store.driver());
        let damage = Some(stores.filter_map(|driver| Some(driver.sqlite()?.rebuilds())).sum::<u64>());
        if std::mem::replace(&mut known_damage, damage) != damage {
            find(tiering, data).await;
        }
        let applied = *tiering.base.applied_index().borrow();
        if applied != recorded_at && record(tiering, data, &mut recorded).await {
            recorded_at = applied;
        }
        let saved_bytes = tiering.engine().filter(|_| *persists).map_or(0, |engine| engine.occupancy().1);
        beside_save.iter().for_each(|store| store.disk.set_saved_bytes(saved_bytes));
        let folders = tiering.set_aside.folders.lock().clone();
        for folder in folders {
            if delete_if_needed(tiering, &folder, saved_bytes).await {
                tiering.set_aside.folders.lock().retain(|other| other.path != folder.path);
            }
        }
        sleep(INTERVAL).await;
    }
}

/// Finds and measures the folders. A corrupt file's folder gets a copy of the data folder's record.
async fn find(tiering: &Tiering, data: &Path) {
    let mut damaged = Vec::new();
    for sqlite in tiering.stores.disks().filter_map(|store| store.driver().sqlite()) {
        damaged.extend(sqlite.damaged_copies().await.unwrap_or_default());
    }
    let data = data.to_owned();
    let measure = move || {
        for record in damaged.iter().map(|folder| folder.join(holdings::FILE)).filter(|record| !record.exists()) {
            // Without a record, the worst case is assumed.
            drop(fs::copy(data.join(holdings::FILE), record));
        }
        let found = |path: PathBuf| {
            let mut content = Content::default();
            content.add(&path);
            Some(Folder { volume: DiskSpace::of(&path)?.volume, content, holdings: Holdings::read(&path), path })
        };
        ringhold_raft::removed_folders(&data).into_iter().chain(damaged).filter_map(found).collect()
    };
    let folders = spawn_blocking(measure).await.unwrap_or_default();
    *tiering.set_aside.folders.lock() = folders;
}

/// Writes the data folder's record, unless it is `recorded` already. Returns whether it is current.
async fn record(tiering: &Tiering, data: &Path, recorded: &mut Option<Holdings>) -> bool {
    let (control, state) = (&tiering.base.control, tiering.base.control.state());
    // A removal takes a node's ranges without deleting its items.
    let is_member = |id: &NodeId| state.nodes.get(id).is_some_and(|node| node.state != NodeState::Gone);
    let Some(held) = control.node_id().filter(is_member).map(|me| Holdings::of(&state, me)) else { return false };
    if recorded.as_ref() != Some(&held) {
        let file = data.join(holdings::FILE);
        *recorded = spawn_blocking(move || save(&file, &held).ok().map(|()| held)).await.ok().flatten();
    }
    recorded.is_some()
}

/// Returns whether the folder is gone.
async fn delete_if_needed(tiering: &Tiering, folder: &Folder, saved_bytes: u64) -> bool {
    let path = folder.path.clone();
    let Ok(Some(space)) = spawn_blocking(move || DiskSpace::of(&path)).await else { return true };
    let margin = DiskRoom {
        bytes: (space.total.bytes / MARGIN_DIVISOR).min(MARGIN_MAX.bytes) + saved_bytes,
        inodes: (space.total.inodes / MARGIN_DIVISOR).min(MARGIN_MAX.inodes),
    };
    if space.free().covers(LOW_ROOM + margin) || !is_spare(tiering, folder, |_| true) {
        return false;
    }
    // A node that has died stays a member of its ranges for a while.
    let leases = tiering.base.leases().await.into_iter().flat_map(|leases| leases.nodes);
    let living: BTreeSet<_> = leases.filter(|lease| lease.is_held).map(|lease| lease.node).collect();
    if living.is_empty() || !is_spare(tiering, folder, |node| living.contains(&node)) {
        return false;
    }
    let (path, name) = (folder.path.clone(), folder.path.display());
    match spawn_blocking(move || fs::remove_dir_all(path)).await.unwrap_or_else(|error| Err(error.into())) {
        Ok(()) => {
            tracing::warn!(folder = %name, "deleted quarantined files, because their room is needed and other nodes have all their ranges");
        }
        Err(error) => {
            tracing::error!(folder = %name, %error, "cannot delete quarantined files; delete them to make room")
        }
    }
    true
}

fn is_spare(tiering: &Tiering, folder: &Folder, is_alive: impl Fn(NodeId) -> bool) -> bool {
    let (control, state) = (&tiering.base.control, tiering.base.control.state());
    let Some(me) = control.node_id().filter(|_| state.plan.is_some()) else { return false };
    let is_whole = tiering.stores.disks().all(|store| store.disk.is_whole(store.driver()));
    let assumed = || ringhold_raft::is_removed_from(&folder.path, state.cluster).then(|| Holdings::assumed(&state));
    let holdings = folder.holdings.clone().or_else(assumed);
    let are_spare = |held: &Holdings| held.are_spare(&state, me, |node| is_alive(node) && (node != me || is_whole));
    let Content { records, has_outdated_store, .. } = &folder.content;
    !has_outdated_store && holdings.as_ref().is_some_and(are_spare) && records.iter().all(are_spare)
}
