//! Ties a compressed value to its dictionary.
//!
//! A block counts as a reference to the dictionary. So a dictionary lives exactly as long as any record, effect, staged
//! value or response uses it, and whoever holds a block can open it and can send its dictionary (rule D1).

use std::sync::Arc;

use ringhold_model::{structure::size_class, value::Form};

use super::Block;
use crate::{
    records::BLOCK_HEAD_BYTES,
    seal::{Compressor, Dictionary, dictionary_hash},
};

impl Block {
    /// Returns the dictionary with which the value is compressed, if any.
    #[inline]
    pub(crate) fn dictionary(&self) -> Option<&Dictionary> {
        self.0.dictionary()
    }

    /// Returns the hash of the dictionary that a block from [`Block::from_parts`] needs.
    #[inline]
    pub(crate) fn needed_dictionary(&self) -> Option<u64> {
        if self.is_sealed() { dictionary_hash(self.value()) } else { None }
    }

    /// Attaches its dictionary to a new block.
    pub(crate) fn attach(&mut self, dictionary: Arc<Dictionary>) {
        self.0.attach(dictionary);
    }

    /// Returns a copy of the record whose value is `plain`, compressed. Returns `None` if it would take as much memory as
    /// with `plain` itself.
    pub(crate) fn compressed(&self, plain: &[u8], compressor: &Compressor) -> Option<Self> {
        let value = compressor.compress(plain)?;
        let others = BLOCK_HEAD_BYTES + self.own_bytes() - self.value().len();
        let memory = |value: &[u8]| size_class((others + value.len()) as u64);
        (memory(&value) < memory(plain)).then(|| {
            let mut block = self.with(Form { stub: self.stub(), is_sealed: true }, &value);
            block.attach(compressor.dictionary.clone());
            block
        })
    }

    /// Returns a copy of the record, with the same version, whose value needs no dictionary. Returns `None` if this one
    /// needs none either, or is damaged.
    pub(crate) fn without_dictionary(&self) -> Option<Self> {
        let plain = self.dictionary()?.decompress(self.value()).ok()?;
        Some(self.with(Form { stub: self.stub(), is_sealed: false }, &plain))
    }
}
