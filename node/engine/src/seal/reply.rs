//! Seals the replies that a node keeps for retries, because they may contain values.

use bytes::Bytes;
use ringhold_model::{NamespaceId, OpId, config::Backend};

use super::{
    associated_data::AssociatedData,
    sealer::{Sealer, Wants},
};

/// The largest reply that is kept for a retry, in bytes.
pub(crate) const KEPT_REPLY_BYTES_MAX: usize = 256 * 1024;

/// Calls `act` with associated data that binds an encrypted reply to its operation id. The data is that of a
/// structure's member with an empty key. No record has an empty key, so a reply cannot pass for a stored value.
fn with_place<T>(namespace: NamespaceId, id: OpId, act: impl FnOnce(AssociatedData<'_>) -> T) -> T {
    let member = [id.router.0.to_le_bytes(), id.n.to_le_bytes()];
    act(AssociatedData::Member { namespace, backend: Backend::Memory, key: "", member: member.as_flattened() })
}

impl Sealer {
    /// Seals an operation's reply for storage. Returns `None` if it is too large or cannot be encrypted.
    pub(crate) fn seal_reply(&self, reply: &[u8], wants: Wants, namespace: NamespaceId, id: OpId) -> Option<Bytes> {
        let reply = Some(reply).filter(|reply| reply.len() <= KEPT_REPLY_BYTES_MAX)?;
        let wants = Wants { compression: false, ..wants };
        with_place(namespace, id, |place| self.seal_member(reply, wants, place))
            .ok()
            .map(|kept| kept.into_owned().into())
    }

    /// Reverses [`Sealer::seal_reply`].
    pub(crate) fn open_reply(&self, kept: &[u8], namespace: NamespaceId, id: OpId) -> Option<Bytes> {
        with_place(namespace, id, |place| self.open_member(kept, place)).ok().map(|reply| reply.into_owned().into())
    }
}
