//! A caller's identity, its permissions, and the payer of its requests. The cache layer's `admission` authenticates
//! callers, and its `rate_limit` charges them.
//!
//! Reading order: `permission` and `grant` → `caller` and `refusal` → `keys` and `secret` → `payer`, `prepaid` and `tenant`.

mod caller;
mod grant;
mod keys;
mod payer;
mod permission;
mod prepaid;
mod refusal;
pub(crate) mod secret;
mod tenant;

pub use caller::Caller;
pub(crate) use caller::Identity;
pub(crate) use grant::Grant;
pub(crate) use keys::Keys;
pub(crate) use payer::{Payer, network_of};
pub use permission::{ADMIN, Permission, Reach, Scope};
pub(crate) use prepaid::Prepaid;
pub use refusal::CredentialRefusal;
pub use secret::{Secret, hash, id_text, new_id, new_text, parse_id};
pub(crate) use tenant::Tenant;
