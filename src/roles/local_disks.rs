//! The backends that the nodes of `ringhold dev` keep on their own disks.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
};

use ringhold_node::backend::{DatabaseSettings, Driver, Settings, database::Database, file::Files};

use crate::settings::NodeSettings;

const PAGE_ROWS: usize = 100;

/// Returns the settings of the node in `folder`, with paths that no other local node shares.
pub(super) fn settings_of(folder: &Path, shared: &NodeSettings) -> NodeSettings {
    let mut node = shared.clone();
    if let Some(name) = folder.file_name().and_then(OsStr::to_str) {
        node.backends = node.backends.apart(name);
    }
    node
}

/// Returns whether any of these stopped nodes has an item on its disk. A disk that cannot be read may have some.
pub(super) async fn has_items(folders: &[PathBuf], shared: &NodeSettings) -> bool {
    for folder in folders {
        if search(settings_of(folder, shared).backends.in_folder(folder)).await.unwrap_or(true) {
            return true;
        }
    }
    false
}

async fn search(settings: Settings) -> anyhow::Result<bool> {
    let mut disks = Vec::<Box<dyn Driver>>::new();
    if let Some(folder) = settings.file.filter(|folder| folder.exists()) {
        disks.push(Box::new(Files::new(&folder)?));
    }
    for database in settings.database.into_iter().chain([DatabaseSettings::Sqlite(settings.journal)]) {
        if matches!(&database, DatabaseSettings::Sqlite(file) if file.exists()) {
            disks.push(Box::new(Database::new(&database)?));
        }
    }
    for disk in disks {
        let mut after = None;
        loop {
            let page = disk.scan_all(after.as_deref(), PAGE_ROWS).await?;
            if page.rows.iter().any(|(key, _)| !is_bookkeeping(&key.namespace)) {
                return Ok(true);
            }
            let Some(next) = page.next else { break };
            after = Some(next);
        }
    }
    Ok(false)
}

/// Returns whether a group of rows is the node's ledger, which has no name, or belongs to its health check.
fn is_bookkeeping(name: &str) -> bool {
    name.is_empty() || (name.starts_with('@') && !name.contains('.'))
}
