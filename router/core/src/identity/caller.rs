//! The identity of a client, and the permission checks on it.

use std::{
    net::IpAddr,
    sync::{Arc, Weak},
};

use ringhold_model::{
    KeyId,
    cluster::{self, SecretHash},
};

use super::{CredentialRefusal, Grant, Keys, Payer, Permission, Prepaid, network_of};
use crate::{
    clock::wall_ms,
    failure::{Failure, Reason},
};

/// A client that makes requests, as identified by its credential and address.
#[derive(Clone, Debug)]
pub struct Caller {
    address: IpAddr,
    identity: Identity,
    /// The prepaid charges of the transaction that the caller is executing. The reference is weak, so the prepayment
    /// ends when the transaction does.
    pub(crate) prepaid: Weak<Prepaid>,
}

/// The result of authentication.
#[derive(Clone, Debug)]
pub(crate) enum Identity {
    /// Authentication is off, so everything is allowed.
    Anyone,
    /// A caller with a valid API key or token. The fields are its grant, its expiry in milliseconds since the Unix
    /// epoch, and for an API key the id and secret hash with which it is revalidated.
    Holder(Arc<Grant>, Option<u64>, Option<(KeyId, SecretHash)>),
    /// The credential is missing or invalid.
    Unknown,
    /// The credential is refused for a reason that its holder is told.
    Refused(CredentialRefusal),
}

impl Caller {
    /// Returns a caller that may do everything, for a router without authentication.
    #[inline]
    pub const fn anyone(address: IpAddr) -> Self {
        Self::new(address, Identity::Anyone)
    }

    pub(crate) const fn new(address: IpAddr, identity: Identity) -> Self {
        Self { address, identity, prepaid: Weak::new() }
    }

    /// Checks that the caller has the permission `need`. `namespace` is the call's namespace, or `None` if the call
    /// names no valid one.
    pub fn check(&self, need: Permission, namespace: Option<&str>) -> Result<(), Failure> {
        match (&self.identity, need) {
            (_, Permission::Public) | (Identity::Anyone, _) | (Identity::Holder(..), Permission::Known) => Ok(()),
            (Identity::Holder(grant, ..), Permission::Granted(scope, reach)) => grant.check(scope, reach, namespace),
            (Identity::Refused(CredentialRefusal::Audience), _) => Err(Failure::not_applied(Reason::MisdirectedToken)),
            (Identity::Unknown | Identity::Refused(_), _) => Err(Failure::not_applied(Reason::UnknownCaller)),
        }
    }

    /// Returns why the caller's credential was refused, if it may be told. A front end reports this in place of the failure of
    /// [`Self::check`].
    #[inline]
    pub const fn refusal(&self) -> Option<CredentialRefusal> {
        match self.identity {
            Identity::Refused(refusal) => Some(refusal),
            _ => None,
        }
    }

    /// Returns whether the credential has been revoked or has expired since it was accepted. `now_ms` tells the
    /// agreed time.
    pub(crate) fn has_lapsed(&self, keys: &Keys, now_ms: impl FnOnce() -> u64) -> bool {
        match &self.identity {
            Identity::Holder(_, _, Some((id, hash))) => !keys.accepts(*id, hash, now_ms()),
            Identity::Holder(grant, Some(ends_at_ms), None) => now_ms() >= *ends_at_ms || grant.is_withdrawn(),
            _ => false,
        }
    }

    /// Turns the caller into an unauthenticated one.
    pub(crate) fn log_out(&mut self) {
        self.identity = Identity::Unknown;
    }

    /// Returns the caller's audit log identity for a request that is made now.
    #[inline]
    pub fn for_audit(&self, request_id: String) -> cluster::Caller {
        cluster::Caller { who: self.payer().to_string(), request_id, at_ms: wall_ms() }
    }

    /// Returns the payer that the caller's requests are charged to. It also names the caller in the audit log.
    #[inline]
    pub fn payer(&self) -> Payer {
        self.grant().map_or_else(|| Payer::from_address(self.address), |grant| Payer::Holder(grant.holder.clone()))
    }

    /// Returns whether `payer` is the caller's [payer](Self::payer), without building it.
    #[inline]
    pub(crate) fn is(&self, payer: &Payer) -> bool {
        match (self.grant(), payer) {
            (Some(grant), Payer::Holder(holder)) => grant.holder == *holder,
            (None, Payer::Address(address)) => *address == self.address || *address == network_of(self.address),
            _ => false,
        }
    }

    /// Returns whether the caller is authenticated, if that is required, and has some access to this namespace.
    pub(crate) fn may_use(&self, namespace: &str) -> bool {
        self.check(Permission::Known, None).is_ok() && self.sees(namespace)
    }

    /// Returns the permissions of the caller's API key or token, or `None` if it has no valid one or authentication is
    /// off.
    #[inline]
    pub fn grant(&self) -> Option<&Grant> {
        match &self.identity {
            Identity::Holder(grant, ..) => Some(grant),
            _ => None,
        }
    }

    /// Returns the expiry of the caller's API key or token in milliseconds since the Unix epoch, or `None` if it never
    /// expires.
    #[inline]
    pub const fn ends_at_ms(&self) -> Option<u64> {
        match self.identity {
            Identity::Holder(_, ends_at_ms, _) => ends_at_ms,
            _ => None,
        }
    }

    /// Returns whether the caller's grant includes this namespace.
    #[inline]
    pub fn sees(&self, namespace: &str) -> bool {
        self.grant().is_none_or(|grant| grant.sees(namespace))
    }

    /// Returns whether the caller is restricted to keys that match certain patterns.
    #[inline]
    pub fn is_bound_to_keys(&self) -> bool {
        self.grant().is_some_and(|grant| grant.patterns.is_some())
    }

    /// Checks that a cache key matches the caller's key patterns, if it has any.
    pub fn check_key(&self, key: &str) -> Result<(), Failure> {
        if self.grant().is_none_or(|grant| grant.allows_key(key)) {
            return Ok(());
        }
        let detail = "The cache key matches none of the patterns to which the API key is limited";
        Err(Failure::not_applied(Reason::Forbidden(detail.into())))
    }
}
