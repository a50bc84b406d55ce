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

macro_rules! exclusions {
    ($($name:ident = $reason:literal,)+) => {
        impl Exclusion {
            $(pub(super) const $name: Self = Self {
                reason: $reason,
                refusal: TokenRefusal::SkippedKey(concat!("The token's key in CACHE_JWT_JWKS is not used, because ", $reason)),
            };)+
        }
    };
}

exclusions! {
    ID = "its `kid` is no string",
    TYPE = "its `kty` is neither RSA nor EC",
    CURVE = "its `crv` is not P-256",
    PURPOSE = "its `use` is not sig",
    OPERATIONS = "its `key_ops` is no list with verify",
    ALGORITHM = "its `alg` is neither RS256 for an RSA key nor ES256 for an EC key",
    MODULUS = "its `n` is no modulus of 2,048 to 8,192 bits in base64url",
    EXPONENT = "its `e` is no number in base64url",
    X = "its `x` is no coordinate of P-256 in base64url",
    Y = "its `y` is no coordinate of P-256 in base64url",
}
