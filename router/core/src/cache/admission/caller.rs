//! Who makes calls.

use std::{
    net::IpAddr,
    sync::{Arc, Weak},
};

use ringhold_model::{
    KeyId,
    cluster::{self, SecretHash},
};

use super::{grant::Grant, keys::Keys, permission::Permission};
use crate::cache::{
    Failure, Reason,
    rate_limit::{Payer, Prepaid},
    wall_ms,
};

/// Whoever makes a call: settled once, by what a front was shown.
#[derive(Clone, Debug)]
pub struct Caller {
    address: IpAddr,
    identity: Identity,
    /// The transaction that the caller is executing. The reference is weak so that it cannot outlive the transaction.
    pub(in crate::cache) prepaid: Weak<Prepaid>,
}

/// What is known of a caller.
#[derive(Clone, Debug)]
pub(in crate::cache) enum Identity {
    /// Callers are not told apart.
    Anyone,
    /// The holder of a key or a token; when that ends, in milliseconds since 1970; and, of an API key, its id and the hash
    /// of its text, by which it is looked up again.
    Holder(Arc<Grant>, Option<u64>, Option<(KeyId, SecretHash)>),
    /// Nobody who is known.
    Unknown,
    /// Who has a good token that is for somebody else.
    Misdirected,
}

impl Caller {
    /// Who comes from an address, where nobody asks for more.
    #[inline]
    pub const fn anyone(address: IpAddr) -> Self {
        Self::new(address, Identity::Anyone)
    }

    pub(in crate::cache) const fn new(address: IpAddr, identity: Identity) -> Self {
        Self { address, identity, prepaid: Weak::new() }
    }

    /// Refuses a call that is not the caller's to make. `namespace` is the one that it is about; `None`: it names none that can be.
    pub fn check(&self, need: Permission, namespace: Option<&str>) -> Result<(), Failure> {
        match (&self.identity, need) {
            (_, Permission::Public) | (Identity::Anyone, _) | (Identity::Holder(..), Permission::Known) => Ok(()),
            (Identity::Holder(grant, ..), Permission::Granted(scope, reach)) => grant.check(scope, reach, namespace),
            (Identity::Unknown, _) => Err(Failure::not_applied(Reason::UnknownCaller)),
            (Identity::Misdirected, _) => Err(Failure::not_applied(Reason::MisdirectedToken)),
        }
    }

    /// Whether the credential was valid when it was shown, and has been revoked or has expired since.
    pub(in crate::cache) fn has_lapsed(&self, keys: &Keys) -> bool {
        match &self.identity {
            Identity::Holder(_, _, Some((id, hash))) => !keys.accepts(*id, hash, wall_ms()),
            Identity::Holder(_, Some(ends_at_ms), None) => wall_ms() >= *ends_at_ms,
            _ => false,
        }
    }

    /// Makes the caller one without a credential.
    pub(in crate::cache) fn log_out(&mut self) {
        self.identity = Identity::Unknown;
    }

    /// The caller as the audit log names it, for a request that is made now.
    #[inline]
    pub fn for_audit(&self, request_id: String) -> cluster::Caller {
        cluster::Caller { who: self.payer().to_string(), request_id, at_ms: wall_ms() }
    }

    /// Whose account the caller's calls go to, by which name the audit log tells of them.
    #[inline]
    pub fn payer(&self) -> Payer {
        self.grant().map_or_else(|| Payer::from_address(self.address), |grant| Payer::Holder(grant.holder.clone()))
    }

    /// What the caller's key or token opens. `None`: there is none, or none is asked for.
    #[inline]
    pub fn grant(&self) -> Option<&Grant> {
        match &self.identity {
            Identity::Holder(grant, ..) => Some(grant),
            _ => None,
        }
    }

    /// When the caller's key or token ends, in milliseconds since 1970; `None`: never.
    #[inline]
    pub const fn ends_at_ms(&self) -> Option<u64> {
        match self.identity {
            Identity::Holder(_, ends_at_ms, _) => ends_at_ms,
            _ => None,
        }
    }

    /// Whether a namespace is the caller's.
    #[inline]
    pub fn sees(&self, namespace: &str) -> bool {
        self.grant().is_none_or(|grant| grant.sees(namespace))
    }

    /// Whether only some keys are the caller's.
    #[inline]
    pub fn is_bound_to_keys(&self) -> bool {
        self.grant().is_some_and(|grant| grant.patterns.is_some())
    }

    /// Refuses a key of the cache that is not the caller's.
    pub fn check_key(&self, key: &str) -> Result<(), Failure> {
        if self.grant().is_none_or(|grant| grant.opens(key)) {
            return Ok(());
        }
        let detail = "The cache key matches none of the patterns to which the API key is limited";
        Err(Failure::not_applied(Reason::Forbidden(detail.into())))
    }
}
