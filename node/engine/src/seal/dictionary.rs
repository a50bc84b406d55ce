//! Compresses small values with Zstandard and a trained dictionary (decision 40).
//!
//! ```text
//! | marker 1 | flags 1 | plaintext length 2 | checksum 4 | zstd frame without its magic number | dictionary 8 |
//! ```
//!
//! The last field belongs to the record's block. In memory it holds a counted reference to the dictionary, and in
//! messages and files the dictionary's hash.

use std::{cell::RefCell, fmt, ops::RangeInclusive, sync::Arc};

use ring::digest::{Context, SHA256};
use ringhold_model::{Generation, NamespaceId};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;
use zstd::zstd_safe::{CCtx, CDict, CParameter, DCtx, DDict, DParameter, FrameFormat};

use super::{
    form::{DICTIONARY, MARK},
    sealer::Unsealable,
};

/// The sizes of the values that are compressed with a dictionary. Larger values gain little from one, and programs
/// decompress them under a shard's lock, so they use the faster LZ4.
pub(crate) const DICTIONARY_VALUE_BYTES: RangeInclusive<usize> = 64..=32 << 10;
/// The size of the field that refers to the dictionary.
pub(crate) const REFERENCE_BYTES: usize = 8;
/// The size of the largest dictionary.
pub(super) const DICTIONARY_BYTES_MAX: usize = 64 << 10;
const HEAD_BYTES: usize = 8;
/// The tables of this level fit into a core's cache. Level 3 holds 3 % more items, with tables that are twelve times as
/// large.
const LEVEL: i32 = 1;

thread_local! {
    static COMPRESSION: RefCell<CCtx<'static>> = RefCell::new(compression_context());
    static DECOMPRESSION: RefCell<DCtx<'static>> = RefCell::new(decompression_context());
}

/// Identifies a dictionary by its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DictionaryId {
    pub(crate) namespace: NamespaceId,
    pub(crate) hash: u64,
}

/// Everything about a dictionary except its bytes. Within a space, a greater label supersedes a lesser one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DictionaryLabel {
    /// The generation whose values the dictionary was trained on.
    pub(crate) generation: Generation,
    /// One more than the number of the newest dictionary that the training node knew.
    pub(crate) number: u64,
    pub(crate) id: DictionaryId,
}

/// A dictionary in the form in which it is sent and saved.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DictionaryRef<'a> {
    pub(crate) label: DictionaryLabel,
    #[serde(serialize_with = "ringhold_model::wire::raw::bytes")]
    pub(crate) bytes: &'a [u8],
}

/// An immutable dictionary of one namespace. It contains fragments of values, so its bytes are never printed.
pub(crate) struct Dictionary {
    pub(crate) label: DictionaryLabel,
    bytes: Arc<[u8]>,
    decoder: DDict<'static>,
}

/// A dictionary with the tables for compressing, which only a space's current dictionary needs.
pub(crate) struct Compressor {
    pub(crate) dictionary: Arc<Dictionary>,
    encoder: CDict<'static>,
}

impl Dictionary {
    /// Labels a newly trained dictionary. Returns `None` if zstd rejects the bytes.
    pub(crate) fn new(namespace: NamespaceId, generation: Generation, number: u64, bytes: &[u8]) -> Option<Self> {
        let mut digest = Context::new(&SHA256);
        [namespace.0, generation.0, number].iter().for_each(|word| digest.update(&word.to_le_bytes()));
        digest.update(bytes);
        let hash = u64::from_le_bytes(*digest.finish().as_ref().first_chunk()?);
        let label = DictionaryLabel { generation, number, id: DictionaryId { namespace, hash } };
        Some(Self { label, bytes: bytes.into(), decoder: DDict::try_create(bytes)? })
    }

    /// Copies a dictionary from a message or a file. Returns `None` if its bytes do not match its label.
    pub(crate) fn from_ref(&DictionaryRef { label, bytes }: &DictionaryRef<'_>) -> Option<Self> {
        let bytes = Some(bytes).filter(|bytes| bytes.len() <= DICTIONARY_BYTES_MAX)?;
        Self::new(label.id.namespace, label.generation, label.number, bytes).filter(|copy| copy.label == label)
    }

    pub(crate) fn to_ref(&self) -> DictionaryRef<'_> {
        DictionaryRef { label: self.label, bytes: &self.bytes }
    }

    /// Returns the memory that the dictionary takes, in bytes.
    pub(crate) fn memory(&self) -> u64 {
        (self.bytes.len() + self.decoder.sizeof()) as u64
    }

    /// Returns a copy of bytes that end in a reference to this dictionary, with its hash in place of that reference.
    pub(crate) fn named_in(&self, bytes: &[u8]) -> Vec<u8> {
        [&bytes[..bytes.len() - REFERENCE_BYTES], &self.label.id.hash.to_le_bytes()].concat()
    }

    /// Reverses [`Compressor::compress`].
    pub(crate) fn decompress(&self, value: &[u8]) -> Result<Vec<u8>, Unsealable> {
        let (&[MARK, DICTIONARY, low, high, a, b, c, d], rest) =
            value.split_first_chunk().ok_or(Unsealable::Damaged)?
        else {
            return Err(Unsealable::Damaged);
        };
        let (frame, _) = rest.split_last_chunk::<REFERENCE_BYTES>().ok_or(Unsealable::Damaged)?;
        let length = u16::from_le_bytes([low, high]);
        if self.checksum(length, frame) != [a, b, c, d] {
            return Err(Unsealable::Damaged);
        }
        let mut plain = Vec::with_capacity(length.into());
        let written =
            DECOMPRESSION.with_borrow_mut(|context| context.decompress_using_ddict(&mut plain, frame, &self.decoder));
        if written == Ok(length.into()) { Ok(plain) } else { Err(Unsealable::Damaged) }
    }

    /// The checksum depends on the dictionary, because another one could decode the frame into a different value.
    fn checksum(&self, length: u16, frame: &[u8]) -> [u8; 4] {
        (xxh3_64_with_seed(frame, self.label.id.hash ^ u64::from(length)) as u32).to_le_bytes()
    }
}

impl Compressor {
    pub(crate) fn new(dictionary: Arc<Dictionary>) -> Option<Self> {
        let encoder = CDict::try_create_by_reference_owned(dictionary.bytes.clone(), LEVEL)?;
        Some(Self { dictionary, encoder })
    }

    /// Returns the memory that the tables take in addition to the dictionary, in bytes.
    pub(crate) fn memory(&self) -> u64 {
        self.encoder.sizeof() as u64
    }

    /// Compresses a value. Returns `None` if its size is unsuitable, or if the result would not be smaller.
    pub(crate) fn compress(&self, plain: &[u8]) -> Option<Vec<u8>> {
        let length = u16::try_from(plain.len()).ok().filter(|_| DICTIONARY_VALUE_BYTES.contains(&plain.len()))?;
        // zstd needs some slack in its output, even for a frame that turns out small.
        let mut value = vec![0; HEAD_BYTES + plain.len() + REFERENCE_BYTES];
        let (head, frame) = value.split_at_mut(HEAD_BYTES);
        let written =
            COMPRESSION.with_borrow_mut(|context| context.compress_with_cdict(frame, plain, &self.encoder)).ok()?;
        let ([low, high], [a, b, c, d]) = (length.to_le_bytes(), self.dictionary.checksum(length, &frame[..written]));
        head.copy_from_slice(&[MARK, DICTIONARY, low, high, a, b, c, d]);
        value.truncate(HEAD_BYTES + written);
        value.extend_from_slice(&self.dictionary.label.id.hash.to_le_bytes());
        (value.len() < plain.len()).then_some(value)
    }
}

/// Returns the hash of the dictionary that a sealed value from a message or a file needs, if it needs one.
pub(crate) fn dictionary_hash(sealed: &[u8]) -> Option<u64> {
    let [MARK, DICTIONARY, rest @ ..] = sealed else { return None };
    rest.last_chunk().copied().map(u64::from_le_bytes)
}

/// The value's header has its length and a checksum, so the frame needs neither.
fn compression_context() -> CCtx<'static> {
    let mut context = CCtx::create();
    let format = CParameter::Format(FrameFormat::Magicless);
    for parameter in [format, CParameter::ContentSizeFlag(false), CParameter::DictIdFlag(false)] {
        context.set_parameter(parameter).expect("zstd knows these parameters");
    }
    context
}

fn decompression_context() -> DCtx<'static> {
    let mut context = DCtx::create();
    context.set_parameter(DParameter::Format(FrameFormat::Magicless)).expect("zstd knows this parameter");
    context
}

impl fmt::Debug for DictionaryRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.label.fmt(f)
    }
}

impl fmt::Debug for Dictionary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.label.fmt(f)
    }
}

impl fmt::Debug for Compressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.dictionary.fmt(f)
    }
}
