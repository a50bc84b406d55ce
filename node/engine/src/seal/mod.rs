//! Compresses and encrypts values before they are stored. A value that is compressed, encrypted or both is *sealed*.
//!
//! ```text
//! value ─► seal (compress if it gets smaller, then encrypt) ─► bytes in memory, at replicas and in rows
//!                                                                     └─► open, for a response ─► value
//! ```
//!
//! Plain and sealed values coexist, and a record's header says which it has. An encrypted value opens only at its own
//! location (`associated_data`) and with its key. Any corruption of a sealed value gives an error, never a different
//! value.
//!
//! This module uses no clock or IO. It draws randomness once, when a [`Sealer`] with keys is created.
//!
//! Reading order: `keys`, `associated_data`, `form`, `sealer`, `member`.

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
    form::{is_plain, key_fingerprint, plain_bytes},
    keys::{BadKeys, Keys},
    sealer::{Sealer, Settings, Unsealable, Wants},
};
