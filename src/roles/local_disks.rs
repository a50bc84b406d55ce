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

/// Returns whether one node has an item on its disk. Its files are closed afterwards, so that they can be moved.
async fn search(settings: Settings) -> anyhow::Result<bool> {
    if let Some(folder) = settings.file.filter(|folder| folder.exists())
        && has_item(&Files::new(&folder)?).await?
    {
        return Ok(true);
    }
    for database in settings.database.into_iter().chain([DatabaseSettings::Sqlite(settings.journal)]) {
        if matches!(&database, DatabaseSettings::Sqlite(file) if file.exists()) {
            let database = Database::new(&database)?;
            let found = has_item(&database).await;
            database.close().await;
            if found? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

async fn has_item(disk: &dyn Driver) -> anyhow::Result<bool> {
    let mut after = None;
    loop {
        let page = disk.scan_all(after.as_deref(), PAGE_ROWS).await?;
        if page.rows.iter().any(|(key, _)| !is_bookkeeping(&key.namespace)) {
            return Ok(true);
        }
        let Some(next) = page.next else { return Ok(false) };
        after = Some(next);
    }
}

/// Returns whether a group of rows is the node's ledger, which has no name, or belongs to its health check.
fn is_bookkeeping(name: &str) -> bool {
    name.is_empty() || (name.starts_with('@') && !name.contains('.'))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn a_search_has_closed_its_databases_when_it_returns() {
        let folder = tempfile::tempdir().unwrap();
        let journal = folder.path().join("journal.db");
        fs::write(&journal, "").unwrap();
        for _ in 0..20 {
            assert!(!search(Settings { journal: journal.clone(), ..Settings::default() }).await.unwrap());
            let names: Vec<_> = fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
            assert_eq!(names, ["journal.db"]);
        }
    }
}
