//! The reasons for which a key of a provider's set is not used. Each names the field that excludes the key.

use crate::identity::CredentialRefusal;

/// Why a key is skipped. Neither text quotes the key, because `/health` is public.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Exclusion {
    /// The clause that follows "because".
    pub(super) reason: &'static str,
    /// The refusal of a token that names the key.
    pub(super) refusal: CredentialRefusal,
}

impl Exclusion {
    pub(super) const ID: Self = Self::of(CredentialRefusal::KeyId);
    pub(super) const TYPE: Self = Self::of(CredentialRefusal::KeyType);
    pub(super) const CURVE: Self = Self::of(CredentialRefusal::KeyCurve);
    pub(super) const PURPOSE: Self = Self::of(CredentialRefusal::KeyPurpose);
    pub(super) const OPERATIONS: Self = Self::of(CredentialRefusal::KeyOperations);
    pub(super) const ALGORITHM: Self = Self::of(CredentialRefusal::KeyAlgorithm);
    pub(super) const MODULUS: Self = Self::of(CredentialRefusal::KeyModulus);
    pub(super) const EXPONENT: Self = Self::of(CredentialRefusal::KeyExponent);
    pub(super) const X: Self = Self::of(CredentialRefusal::KeyX);
    pub(super) const Y: Self = Self::of(CredentialRefusal::KeyY);

    const fn of(refusal: CredentialRefusal) -> Self {
        Self { reason: refusal.text().split_at(CredentialRefusal::SKIPPED_KEY.len()).1, refusal }
    }
}
