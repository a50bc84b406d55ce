//! The reasons for refusing a credential that its holder is told.

/// The reason why a JSON web token or an API key is refused.
///
/// A reason about a claim is given only once the signature has been verified. The others reveal nothing but the kinds of
/// tokens that the router accepts, and the provider's key ids, which are public.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialRefusal {
    /// The token is signed with a private key, but the router has no identity provider.
    NoProvider,
    /// The header names an algorithm that is not supported, or not that of the signature.
    Algorithm,
    /// None of the provider's keys has signed the token.
    UnknownKey,
    /// The token's key is not known, and the provider's keys cannot be fetched.
    KeysUnavailable,
    /// The token could not be verified in time, because its address sends many forged ones.
    Busy,
    /// The header demands an extension.
    Critical,
    /// The header or the claims are no JSON object.
    Malformed,
    /// `exp` is missing or no number.
    Expiry,
    /// `exp` has passed.
    Expired,
    /// `nbf` is no number.
    Start,
    /// `nbf` has not come yet.
    Early,
    /// `iss` is not the provider's.
    Issuer,
    /// An HS256 token has another audience.
    Audience,
    /// A provider's token has another audience, or none.
    ProviderAudience,
    /// `sub` of an HS256 token is no string.
    Subject,
    /// `scope` of an HS256 token is no string.
    Scope,
    /// `scopes` of an HS256 token is no list of strings.
    Scopes,
    /// `namespaces` is no list of strings.
    Namespaces,
    /// `key_patterns` is no list of patterns.
    KeyPatterns,
    /// The claims of a provider's token grant no scope.
    NoScope,
    /// The configured claim of a provider's token grants no namespace.
    NoNamespace,
    /// The token's key is not known, and the next fetch of the provider's keys comes too late for this request.
    KeysPending,
    /// The router skips the token's key because of its `kid`.
    KeyId,
    /// The router skips the token's key because of its `kty`.
    KeyType,
    /// The router skips the token's key because of its `crv`.
    KeyCurve,
    /// The router skips the token's key because of its `use`.
    KeyPurpose,
    /// The router skips the token's key because of its `key_ops`.
    KeyOperations,
    /// The router skips the token's key because of its `alg`.
    KeyAlgorithm,
    /// The router skips the token's key because of its `n`.
    KeyModulus,
    /// The router skips the token's key because of its `e`.
    KeyExponent,
    /// The router skips the token's key because of its `x`.
    KeyX,
    /// The router skips the token's key because of its `y`.
    KeyY,
    /// A pattern in `key_patterns` contains `[^`.
    CaretInToken,
    /// A pattern of the API key contains `[^`, which earlier releases accepted.
    CaretInApiKey,
}

/// Builds the message for a token whose key the provider has, but the router does not use.
macro_rules! skipped_key {
    ($reason:literal) => {
        concat!("The token's key in CACHE_JWT_JWKS is not used, because ", $reason)
    };
}

impl CredentialRefusal {
    /// The text that precedes the reason in each message about a skipped key.
    pub(crate) const SKIPPED_KEY: &str = skipped_key!("");

    /// Returns whether the same token may be accepted shortly, so that the client should retry.
    pub const fn is_retryable(self) -> bool {
        matches!(self, Self::KeysUnavailable | Self::KeysPending | Self::Busy)
    }

    /// Returns the message for the client. Each starts with "The token" or "The API key's", by which the console
    /// recognises it.
    pub const fn text(self) -> &'static str {
        match self {
            Self::NoProvider => {
                "The token is from an identity provider (RS256 or ES256), but this router has no CACHE_JWT_JWKS"
            }
            Self::Algorithm => {
                "The token's header `alg` must be HS256 for CACHE_JWT_SECRET, or RS256 or ES256 for CACHE_JWT_JWKS"
            }
            Self::UnknownKey => {
                "The token's key (header `kid`) is not among the RS256 and ES256 keys of CACHE_JWT_JWKS: it has been \
                 removed, or belongs to another issuer"
            }
            Self::KeysUnavailable => {
                "The token cannot be verified, because the router cannot fetch the keys of CACHE_JWT_JWKS; /health says why"
            }
            Self::KeyId => skipped_key!("its `kid` is no string"),
            Self::KeyType => skipped_key!("its `kty` is neither RSA nor EC"),
            Self::KeyCurve => skipped_key!("its `crv` is not P-256"),
            Self::KeyPurpose => skipped_key!("its `use` is not sig"),
            Self::KeyOperations => skipped_key!("its `key_ops` is no list with verify"),
            Self::KeyAlgorithm => skipped_key!("its `alg` is neither RS256 for an RSA key nor ES256 for an EC key"),
            Self::KeyModulus => skipped_key!("its `n` is no modulus of 2,048 to 8,192 bits in base64url"),
            Self::KeyExponent => skipped_key!("its `e` is no number in base64url"),
            Self::KeyX => skipped_key!("its `x` is no coordinate of P-256 in base64url"),
            Self::KeyY => skipped_key!("its `y` is no coordinate of P-256 in base64url"),
            Self::KeysPending => {
                "The token's key (header `kid`) is not known yet; the router fetches the keys of CACHE_JWT_JWKS again within \
                 seconds, so try again"
            }
            Self::Busy => {
                "The token was not verified in time, because its address sends many tokens with bad signatures"
            }
            Self::Critical => "The token's header `crit` demands extensions, and none is supported",
            Self::Malformed => "The token's header and claims must be JSON objects without repeated names",
            Self::Expiry => "The token needs the claim `exp`, as a number of seconds since 1970",
            Self::Expired => "The token has expired (claim `exp`)",
            Self::Start => "The token's claim `nbf` must be a number of seconds since 1970",
            Self::Early => "The token is not valid yet (claim `nbf`); compare the clocks of its issuer and the router",
            Self::Issuer => "The token's claim `iss` must equal CACHE_JWT_ISSUER exactly, including a trailing slash",
            Self::Audience => {
                "The token is for another audience: its claim `aud` must name one of CACHE_JWT_AUDIENCE, or be left out"
            }
            Self::ProviderAudience => {
                "The token is for another audience: its claim `aud` must name one of CACHE_JWT_AUDIENCE. If it has no \
                 `aud`, the claim of CACHE_JWT_AUDIENCE_CLAIM must do so"
            }
            Self::Subject => "The token's claim `sub` must be a string",
            Self::Scope => "The token's claim `scope` must be a space-separated string; a list belongs in `scopes`",
            Self::Scopes => "The token's claim `scopes` must be a list of strings; a string belongs in `scope`",
            Self::Namespaces => "The token's claim `namespaces` must be a list of names",
            Self::KeyPatterns => "The token's claim `key_patterns` must be a list of valid patterns",
            Self::CaretInToken => {
                "The token's claim `key_patterns` contains `[^`, which does not negate a class here; write `[!`"
            }
            Self::CaretInApiKey => {
                "The API key's patterns contain `[^`, which does not negate a class here; replace the key by one with `[!`"
            }
            Self::NoScope => {
                "The token grants no scope: it needs `read`, `write` or `admin` in the claim of CACHE_JWT_SCOPES_CLAIM, or a \
                 role of CACHE_JWT_ROLE_SCOPES in the claim of CACHE_JWT_ROLES_CLAIM. If neither claim is set, `scope`, \
                 `scopes` and `scp` are read"
            }
            Self::NoNamespace => {
                "The token grants no namespace: the claim of CACHE_JWT_NAMESPACES_CLAIM is missing, or is not a name or a \
                 list of names"
            }
        }
    }
}
