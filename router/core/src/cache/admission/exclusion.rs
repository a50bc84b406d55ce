//! The reasons for which a key of a provider's set is not used. Each names the field that excludes the key.

use crate::identity::TokenRefusal;

/// Why a key is skipped. Neither text quotes the key, because `/health` is public.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Exclusion {
    /// The clause that follows "because".
    pub(super) reason: &'static str,
    /// The refusal of a token that names the key.
    pub(super) refusal: TokenRefusal,
}

impl Exclusion {
    pub(super) const ID: Self = Self::of(TokenRefusal::KeyId);
    pub(super) const TYPE: Self = Self::of(TokenRefusal::KeyType);
    pub(super) const CURVE: Self = Self::of(TokenRefusal::KeyCurve);
    pub(super) const PURPOSE: Self = Self::of(TokenRefusal::KeyPurpose);
    pub(super) const OPERATIONS: Self = Self::of(TokenRefusal::KeyOperations);
    pub(super) const ALGORITHM: Self = Self::of(TokenRefusal::KeyAlgorithm);
    pub(super) const MODULUS: Self = Self::of(TokenRefusal::KeyModulus);
    pub(super) const EXPONENT: Self = Self::of(TokenRefusal::KeyExponent);
    pub(super) const X: Self = Self::of(TokenRefusal::KeyX);
    pub(super) const Y: Self = Self::of(TokenRefusal::KeyY);

    const fn of(refusal: TokenRefusal) -> Self {
        Self { reason: refusal.text().split_at(TokenRefusal::SKIPPED_KEY.len()).1, refusal }
    }
}
