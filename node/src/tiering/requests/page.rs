//! Reads the rows for a page of a scan.

use std::collections::HashMap;

use ringhold_backends::{RowKey, Stamp};
use ringhold_engine::{Block, Item, Outcome, Page, RecordLocation};
use ringhold_model::{
    NamespaceId,
    config::Backend,
    wire::{Fault, ScanContent, ScanNote},
};
use ringhold_rpc::Deadline;

use super::rows::filled;
use crate::tiering::{Store, Tiering, fault_of, form::row_fingerprint, local::LocalKey};

/// The notes on the records of a page, by key.
pub(crate) type Notes = HashMap<Box<str>, ScanNote>;

/// A page that needs rows from an external backend.
pub(crate) struct ExternalPage<'a> {
    pub(crate) page: &'a mut Page,
    pub(crate) notes: &'a mut Notes,
    pub(crate) content: ScanContent,
    pub(crate) namespace: NamespaceId,
    pub(crate) backend: Backend,
}

impl ExternalPage<'_> {
    /// Adds the values or the encryption keys of the rows to the page.
    pub(crate) async fn read_rows(self, tiering: &Tiering, deadline: Deadline) -> Result<(), Fault> {
        if self.page.items.is_empty() {
            return Ok(());
        }
        let store = tiering.stores.require(self.backend)?;
        match self.content {
            ScanContent::EncryptionKeys => self.note_encryption_keys(tiering, store, deadline).await,
            _ => self.load_values(tiering, store, deadline).await,
        }
    }

    /// Loads the values that are not in memory. Items whose rows are gone are left out, and unreadable ones get a note.
    async fn load_values(self, tiering: &Tiering, store: &Store, deadline: Deadline) -> Result<(), Fault> {
        let cluster = tiering.base.control.state().cluster;
        let keys = self.row_keys(tiering, |block| block.absent().is_some())?;
        let mut bodies = store.get_each(&keys, deadline).await.into_iter();
        for item in std::mem::take(&mut self.page.items) {
            let Some(stub) = item.block.absent() else {
                self.page.items.push(item);
                continue;
            };
            let stamp = Stamp { cluster, number: stub.stamp };
            let body = bodies.next().ok_or(Fault::Malformed)?;
            if item.block.is_placeholder() && matches!(body, Ok(Some(_))) {
                // The row can be read now, so its placeholder is about to be replaced.
                return Err(Fault::Busy);
            }
            let loaded = match body.map(|body| filled(store, &item, &body?, stamp)) {
                Ok(None) if !store.is_shared() => self.read_again(tiering, store, &item, deadline).await,
                Ok(loaded) => Ok(loaded),
                Err(error) => {
                    self.key_of(tiering, &item)?.read_elsewhere(store, &item, error, deadline).await.map(Some)
                }
            };
            match loaded {
                Err(Fault::Unreadable(why)) => {
                    self.notes.insert(item.block.key().into(), ScanNote::Unreadable(why));
                    self.page.items.push(item);
                }
                loaded => self.page.items.extend(loaded?),
            }
        }
        Ok(())
    }

    /// Notes the key of each encrypted row. A value that is also in memory may have another key there, or none.
    async fn note_encryption_keys(self, tiering: &Tiering, store: &Store, deadline: Deadline) -> Result<(), Fault> {
        let keys = self.row_keys(tiering, |block| self.backend != Backend::Memory || block.is_in_tiers())?;
        let bodies = store.get_encoded(&keys, deadline).await;
        for (row, body) in keys.into_iter().zip(bodies.map_err(|error| fault_of(store.backend(), error, false))?) {
            if let Some(fingerprint) = body.as_deref().and_then(row_fingerprint) {
                self.notes.insert(row.key, ScanNote::Encrypted([fingerprint].into()));
            }
        }
        Ok(())
    }

    fn row_keys(&self, tiering: &Tiering, is_wanted: impl Fn(&Block) -> bool) -> Result<Vec<RowKey>, Fault> {
        let state = tiering.base.control.state();
        let name = tiering.stores.name_of(self.namespace, &state).ok_or(Fault::UnknownNamespace)?;
        let key = |block: &Block| RowKey {
            namespace: tiering.stores.folder(&name, self.backend, block.is_in_tiers()),
            key: block.key().into(),
        };
        Ok(self.page.items.iter().map(|item| &item.block).filter(|block| is_wanted(block)).map(key).collect())
    }

    fn key_of<'a>(&self, tiering: &'a Tiering, item: &'a Item) -> Result<LocalKey<'a>, Fault> {
        let location = RecordLocation { namespace: self.namespace, backend: self.backend, hash: item.hash };
        Ok(LocalKey { tiering, engine: tiering.engine().ok_or(Fault::NotFormed)?, location, key: item.block.key() })
    }

    /// Re-reads an item whose local row has been lost, or overwritten since the page was built.
    async fn read_again(
        &self,
        tiering: &Tiering,
        store: &Store,
        item: &Item,
        deadline: Deadline,
    ) -> Result<Option<Item>, Fault> {
        match self.key_of(tiering, item)?.read(store, deadline).await? {
            Outcome::Hit(item) => Ok(Some(item)),
            Outcome::Failed(fault) => Err(fault),
            _ => Ok(None),
        }
    }
}
