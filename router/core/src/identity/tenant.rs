//! The tenants among which a router shares its connection slots.

use xxhash_rust::xxh3::xxh3_64;

use super::Caller;

/// The owner of a connection for the fair sharing of connection slots: a credential and its group, both as hashes of
/// their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Tenant {
    /// The first namespace that the credential is restricted to. Grouping by namespace keeps a namespace from gaining
    /// connection slots by having more API keys. An unrestricted credential is a group of its own.
    pub group: u64,
    /// The API key, or the subject of the token.
    pub credential: u64,
}

impl Caller {
    /// Returns the caller's tenant, or `None` if it has no valid credential.
    pub fn tenant(&self) -> Option<Tenant> {
        let grant = self.grant()?;
        let credential = xxh3_64(grant.holder.as_bytes());
        let namespace = grant.namespaces.as_ref().and_then(|names| names.first());
        Some(Tenant { group: namespace.map_or(credential, |name| xxh3_64(name.as_bytes())), credential })
    }
}
