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
//! Reading order: `keys`, `associated_data`, `form`, `sealer`, `member`, then `dictionary` and `training`.

mod associated_data;
mod dictionary;
mod form;
mod keys;
mod member;
mod reply;
mod sealer;
#[cfg(test)]
mod tests;
mod training;

pub use self::{
    associated_data::AssociatedData,
    dictionary::{DictionaryId, DictionaryLabel, DictionaryRef},
    form::{is_plain, key_fingerprint, plain_bytes},
    keys::{BadKeys, Keys},
    sealer::{Sealer, Settings, Unsealable, Wants},
};
pub(crate) use self::{
    dictionary::{Compressor, DICTIONARY_VALUE_BYTES, Dictionary, REFERENCE_BYTES, dictionary_hash},
    training::train,
};
