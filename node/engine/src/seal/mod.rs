//! What becomes of a value before it is kept: compressed, encrypted, both, or nothing.
//!
//! ```text
//! value ─► seal (compress if it gets smaller, then encrypt) ─► bytes that memory, copies and rows carry as they are
//!                                                                     └─► open, where an answer is made ─► value
//! ```
//!
//! Plain and sealed values live side by side: a record's head says which it is. A sealed value opens only in its own place
//! (`associated_data`), only with its key, and only if no bit of it changed; anything else is an error, never another value. No clock, no IO; randomness is drawn once, when a [`Sealer`] with keys is made.
//!
//! Reading order: `keys` → `associated_data` → `form` → `sealer` → `member`.

mod associated_data;
mod form;
mod keys;
mod member;
mod reply;
mod sealer;
#[cfg(test)]
mod tests;

pub use self::{
    associated_data::AssociatedData,
    form::{is_plain, plain_bytes},
    keys::{BadKeys, Keys},
    sealer::{Sealer, Settings, Unsealable, Wants},
};
