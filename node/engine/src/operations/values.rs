//! Values on their way into records and out of them: kept as the config of their space says, and told as they came.
//!
//! Whatever else happens to a record (copies, moves, new times to live) leaves its value's bytes as they are.

use std::borrow::Cow;

use ringhold_model::{NamespaceId, config::Backend, value::Form, wire::Fault};

use crate::{
    records::Block,
    seal::AssociatedData,
    table::{Engine, Item, Sealing, SpaceInfo},
};

impl Engine {
    /// How values of a space are to be kept; `None`: there is no such space.
    pub fn sealing(&self, namespace: NamespaceId, backend: Backend) -> Option<Sealing> {
        self.view.load().space(namespace, backend).map(|info| info.sealing.clone())
    }

    /// Puts what was written into the place of a sealed value, or of members that lie apart.
    ///
    /// # Errors
    /// The value cannot be read: its key is missing, or its bytes are not those that were written.
    pub fn open(&self, space: (NamespaceId, Backend), item: &mut Item) -> Result<(), Fault> {
        item.block = self.opened(space, &item.block)?;
        Ok(())
    }

    /// The record with its value as it was written.
    pub(crate) fn opened(&self, (namespace, backend): (NamespaceId, Backend), block: &Block) -> Result<Block, Fault> {
        if block.structure().is_some() {
            return self.whole_structure((namespace, backend), block);
        }
        if !block.is_sealed() {
            return Ok(block.clone());
        }
        let associated_data = AssociatedData::Record { namespace, backend, key: block.key() };
        Ok(block.with_value(&self.shared.sealer.open(block.value(), associated_data)?))
    }

    /// A value as a record is to hold it, of which memory has this much; owned if it is sealed.
    #[inline(always)]
    pub(crate) fn sealed<'a>(
        &self,
        info: &SpaceInfo,
        key: &str,
        (form, value): (Form, &'a [u8]),
    ) -> Result<(Form, Cow<'a, [u8]>), Fault> {
        let wants = info.sealing.wants;
        // What a backend outside keeps is sealed on its way there.
        let is_here = if form.stub.is_some() { !value.is_empty() } else { info.backend == Backend::Memory };
        if wants.is_nothing() || !is_here {
            return Ok((form, Cow::Borrowed(value)));
        }
        let associated_data = AssociatedData::Record { namespace: info.namespace, backend: info.backend, key };
        let sealed = self.shared.sealer.seal(value, wants, associated_data)?;
        info.sealing.note(value.len(), sealed.len());
        Ok((Form { is_sealed: matches!(sealed, Cow::Owned(_)), ..form }, sealed))
    }

    /// A record with another value, held as it is to be.
    pub(crate) fn holding(&self, info: &SpaceInfo, block: &Block, kept: (Form, &[u8])) -> Result<Block, Fault> {
        let (form, value) = self.sealed(info, block.key(), kept)?;
        Ok(block.with(form, &value))
    }
}
