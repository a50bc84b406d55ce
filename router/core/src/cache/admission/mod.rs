//! Who calls, and what is theirs to do.
//!
//! ```text
//! credential ─▶ gate ─▶ keys · tokens ─▶ Caller ── may it? ──▶ need · grant
//! ```
//!
//! A front settles who calls by the credential that it was shown: per request, or once a connection. What a call needs the front says;
//! what a caller may, its grant. Keys come from the replicated state, so that they hold and end on all routers alike; their texts are
//! compared as hashes, in constant time. Who is not recognised hears the same whatever is wrong with the credential; only a good token for
//! another audience is told so.

mod caller;
mod gate;
mod grant;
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
