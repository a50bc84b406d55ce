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
//! as hashes, in constant time. All invalid credentials get the same error, except that a valid token for another
//! audience is reported as such.
//!
//! Reading order: `permission` and `grant` → `caller` → `identify` → `gate` → `keys`, `secret` and `token` → `tenant`.

mod caller;
mod gate;
mod grant;
mod identify;
mod keys;
mod permission;
mod secret;
mod tenant;
mod token;

pub use caller::Caller;
pub(super) use caller::Identity;
pub use gate::Admission;
pub use gate::Authentication;
pub(crate) use keys::Keys;
pub use permission::{ADMIN, Permission, Reach, Scope};
pub use secret::Secret;
pub(super) use secret::id_in;
pub use secret::{hash, id_text, new_id, new_text, parse_id};
pub(crate) use tenant::Tenant;
