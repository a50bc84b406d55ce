//! Seals values when they are stored, as their space's config requires, and opens them when they are read.
//!
//! Replication, moves between tiers and TTL changes leave the stored bytes as they are.

use std::{borrow::Cow, collections::BTreeSet};

use ringhold_model::{NamespaceId, config::Backend, value::Form, wire::Fault};

use super::members::has_sealed_values;
use crate::{
    records::Block,
    seal::{AssociatedData, Unsealable, key_fingerprint},
    table::{Engine, Item, Sealing, SpaceInfo},
};

impl Engine {
    /// Returns a space's compression and encryption settings, or `None` if the space does not exist.
    pub fn sealing(&self, namespace: NamespaceId, backend: Backend) -> Option<Sealing> {
        self.view.load().space(namespace, backend).map(|info| info.sealing.clone())
    }

    /// Restores an item's value to the form in which it was written: decrypted, decompressed and, for a structure,
    /// encoded as one value.
    ///
    /// # Errors
    /// The encryption key is missing, or the stored bytes are corrupt.
    pub fn open(&self, space: (NamespaceId, Backend), item: &mut Item) -> Result<(), Fault> {
        item.block = self.opened(space, &item.block)?;
        Ok(())
    }

    /// Returns the record with its value decrypted and decompressed.
    pub(crate) fn opened(&self, (namespace, backend): (NamespaceId, Backend), block: &Block) -> Result<Block, Fault> {
        if block.structure().is_some() {
            return self.whole_structure((namespace, backend), block);
        }
        if !block.is_sealed() {
            return Ok(block.clone());
        }
        Ok(block.with_value(&self.unsealed((namespace, backend), block)?))
    }

    /// Returns the original bytes of a sealed value.
    pub(crate) fn unsealed(
        &self,
        (namespace, backend): (NamespaceId, Backend),
        block: &Block,
    ) -> Result<Vec<u8>, Unsealable> {
        let sealer = &self.shared.sealer;
        match block.dictionary() {
            Some(dictionary) => sealer.counted(dictionary.decompress(block.value())),
            None => sealer.open(block.value(), AssociatedData::Record { namespace, backend, key: block.key() }),
        }
    }

    /// Seals the in-memory part of a value for storage. The result is owned if it was sealed, and borrowed otherwise.
    #[inline(always)]
    pub(crate) fn sealed<'a>(
        &self,
        info: &SpaceInfo,
        key: &str,
        (form, value): (Form, &'a [u8]),
    ) -> Result<(Form, Cow<'a, [u8]>), Fault> {
        let wants = info.sealing.wants;
        // A value that only an external backend holds is sealed by the tiering code instead.
        let is_here = if form.stub.is_some() { !value.is_empty() } else { info.backend == Backend::Memory };
        if wants.is_nothing() || !is_here {
            return Ok((form, Cow::Borrowed(value)));
        }
        let associated_data = AssociatedData::Record { namespace: info.namespace, backend: info.backend, key };
        let sealed = self.shared.sealer.seal(value, wants, associated_data)?;
        info.sealing.note(value.len(), sealed.len());
        Ok((Form { is_sealed: matches!(sealed, Cow::Owned(_)), ..form }, sealed))
    }

    /// Returns a copy of `block` with a new value, sealed as the space requires.
    pub(crate) fn with_sealed_value(
        &self,
        info: &SpaceInfo,
        block: &Block,
        kept: (Form, &[u8]),
    ) -> Result<Block, Fault> {
        let (form, value) = self.sealed(info, block.key(), kept)?;
        Ok(block.with(form, &value))
    }
}

impl Item {
    /// Returns the fingerprints of the keys that encrypt the value in memory. Each member of a structure has its own.
    pub fn key_fingerprints(&self) -> BTreeSet<u32> {
        match self.block.structure() {
            Some(structure) if has_sealed_values(self.block.data_type()) => {
                structure.members().filter_map(|member| key_fingerprint(member.value)).collect()
            }
            None if self.block.is_sealed() => key_fingerprint(self.block.value()).into_iter().collect(),
            _ => BTreeSet::new(),
        }
    }
}
