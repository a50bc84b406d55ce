//! Authentication and authorisation: identifies callers and checks their permissions.
//!
//! ```text
//! credential ─▶ gate ─▶ API key or token ─▶ Caller ── check ──▶ required Permission against the caller's Grant
//! ```
//!
//! A front end identifies the caller by its credential, once per request or once per connection. The front end states
//! the permission that each call requires, and the caller's grant decides whether the call is allowed.
//!
//! API keys are part of the cluster state, so they become valid and invalid on all routers alike. Secrets are compared
//! as hashes, in constant time. All invalid credentials get the same error, except that the holder of a
//! token is told why it is refused (`CredentialRefusal`).
//!
//! Reading order: `crate::identity` → `identify` → `gate` → `token` → `verified` and `claims`, and for an identity
//! provider `provider` → `key_set` → `claim_rules` → `lanes`.

mod claim_rules;
mod claims;
mod exclusion;
mod gate;
mod identify;
mod key_set;
mod lanes;
mod provider;
#[cfg(test)]
mod tests;
mod token;
mod verified;

pub use claim_rules::ClaimRules;
pub use gate::Admission;
pub use gate::Authentication;
pub use provider::Provider;
