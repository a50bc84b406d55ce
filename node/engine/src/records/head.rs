//! A block's header: the version, creation time, type, strategy, flags and part lengths, packed into three words.

use std::num::NonZeroU8;

use ringhold_model::{
    Epoch, Version,
    config::Strategy,
    key::{TAGS_MAX, TAGS_TOTAL_BYTES_MAX},
    structure::Structure,
    value::Kind,
};

use super::shared_bytes::SharedBytes;

pub(super) const LOW_48: u64 = (1 << 48) - 1;
const LOW_40: u64 = (1 << 40) - 1;
/// Two flags in the header's first word. `HAS_ROW` says that the record has a stub, and `IS_SEALED` that its in-memory
/// value is sealed.
pub(super) const HAS_ROW: u64 = 1 << 40;
pub(super) const IS_SEALED: u64 = 1 << 41;
/// The bit offset, in the header's first word, of the two high bits of the value's [`Kind`].
const KIND_AT: u32 = 42;
/// The item has a stale window, whose length is stored after the tags.
pub(super) const HAS_STALE_WINDOW: u64 = 1 << 44;
/// The members of a small structure are packed in place of the value. This bit is never sent to other nodes.
pub(super) const IS_PACKED: u64 = 1 << 45;
/// In a header that is sent to another node, the bit of `IS_PACKED` says that the structure is [flat](super::Block::is_flat).
pub(super) const IS_FLAT: u64 = IS_PACKED;
/// A bit that the kinds of all structures have, which spares most records the decoding of their kind.
pub(super) const MAY_BE_STRUCTURE: u64 = 1 << KIND_AT;
const _: () = assert!(Kind::Hash as u64 >> KIND_BITS == 1 && Kind::Sequence as u64 >> KIND_BITS == 1);
/// The block's last bytes hold a counted reference to a dictionary. Only a [`StoredHead`] has this bit, and only
/// `Allocation::attach` sets it.
pub(super) const HAS_DICTIONARY: u64 = 1 << 46;
/// The bits of the first word that must be zero in a header that is sent to another node.
pub(super) const FREE: u64 = 0xe << 44;
/// The size of the encoded stale window. Five bytes of milliseconds last for 34 years.
pub(super) const STALE_BYTES: usize = 5;
const KEY_BITS: u32 = 13;
const METADATA_BITS: u32 = 15;
const TAGS_BITS: u32 = 13;
const KIND_BITS: u32 = 3;
const STRATEGY_BITS: u32 = 4;
const WORDS_BITS: u32 = KIND_BITS + STRATEGY_BITS;
const _: () = assert!(TAGS_TOTAL_BYTES_MAX + TAGS_MAX < 1 << TAGS_BITS, "the tags and their length bytes must fit");

/// The packed header. The low 48 bits of its three words hold the version's epoch (40 bits, plus 8 flag bits), the
/// version's sequence number, and the creation time in wall clock milliseconds. The high 16 bits of each together hold
/// the part lengths, kind and strategy. 40 bits of epoch last for 300 years at 100 log entries per second.
#[derive(Clone, Copy, Debug)]
pub(super) struct Head(pub(super) [u64; 3]);

/// The lengths of the parts that precede the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) key: usize,
    pub(super) metadata: usize,
    pub(super) tags: usize,
}

/// The value's kind and the item's own strategy.
type Words = (Kind, Option<Strategy>);

impl Head {
    /// Packs a header without a version. Returns `None` if a part is too long.
    #[inline]
    pub(super) fn new(shape: Shape, (kind, strategy): Words, created_at_ms: u64) -> Option<Self> {
        let packed = shape.pack((kind, strategy))?;
        let (created, kind) = (created_at_ms & LOW_48, (kind as u64 >> KIND_BITS) << KIND_AT);
        Some(Self([kind | packed << 48, (packed >> 16) << 48, created | ((packed >> 32) << 48)]))
    }

    #[inline]
    fn packed(self) -> u64 {
        let Self([a, b, c]) = self;
        (a >> 48) | ((b >> 48) << 16) | ((c >> 48) << 32)
    }

    pub(super) fn shape(self) -> Shape {
        let lengths = self.packed() >> WORDS_BITS;
        let part = |shift: u32, bits: u32| ((lengths >> shift) & ((1 << bits) - 1)) as usize;
        Shape {
            key: part(TAGS_BITS + METADATA_BITS, KEY_BITS),
            metadata: part(TAGS_BITS, METADATA_BITS),
            tags: part(0, TAGS_BITS),
        }
    }

    #[inline]
    pub(super) fn version(self) -> Version {
        Version { epoch: Epoch(self.0[0] & LOW_40), seq: self.0[1] & LOW_48 }
    }

    #[inline]
    pub(super) fn with_version(self, version: Version) -> Self {
        let [first, second, third] = self.0;
        Self([(first & !LOW_40) | (version.epoch.0 & LOW_40), (second & !LOW_48) | (version.seq & LOW_48), third])
    }

    /// Returns the offset of the value, or of the stub if one precedes it.
    #[inline]
    pub(super) fn value_at(self) -> usize {
        let Shape { key, metadata, tags } = self.shape();
        key + metadata + tags + if self.0[0] & HAS_STALE_WINDOW == 0 { 0 } else { STALE_BYTES }
    }

    /// Returns the value's kind, or `None` if a header from another node has an invalid one.
    #[inline]
    pub(super) fn kind(self) -> Option<Kind> {
        let kind = self.packed() & ((1 << KIND_BITS) - 1) | ((self.0[0] >> KIND_AT) & 0b11) << KIND_BITS;
        Kind::ALL.get(kind as usize).copied()
    }

    /// Returns the item's own strategy, if it has one. The outer `None` means that a header from another node has an
    /// invalid one.
    #[inline]
    pub(super) fn strategy(self) -> Option<Option<Strategy>> {
        match ((self.packed() >> KIND_BITS) & ((1 << STRATEGY_BITS) - 1)).checked_sub(1) {
            None => Some(None),
            Some(at) => Strategy::ALL.get(at as usize).copied().map(Some),
        }
    }
}

impl Shape {
    fn pack(self, (kind, strategy): Words) -> Option<u64> {
        let fits = self.key < 1 << KEY_BITS && self.metadata < 1 << METADATA_BITS && self.tags < 1 << TAGS_BITS;
        let strategy = strategy.map_or(0, |strategy| 1 + strategy as u64);
        let words = (kind as u64 & ((1 << KIND_BITS) - 1)) | (strategy << KIND_BITS);
        let lengths = (self.tags as u64)
            | ((self.metadata as u64) << TAGS_BITS)
            | ((self.key as u64) << (TAGS_BITS + METADATA_BITS));
        fits.then_some(words | (lengths << WORDS_BITS))
    }
}

/// The header as a block stores it. The enum is no larger than [`Head`]: the `form` byte is never zero, so the compiler
/// can use zero there as the discriminant of `Outside`.
#[derive(Debug)]
pub(super) enum StoredHead {
    /// The value, or the packed members, are in the block's bytes.
    Value { epoch: u32, epoch_high: u8, form: NonZeroU8, lengths: u16, rest: [u64; 2] },
    /// A part of the record is outside the block.
    Outside(Box<(Head, Outside)>),
}

/// The part of a record that its versions share.
#[derive(Clone, Debug)]
pub(super) enum Outside {
    /// The members of a structure.
    Tree(Structure),
    /// All bytes of a large record, in place of the block's own.
    Bytes(SharedBytes),
}

const _: () = assert!(size_of::<StoredHead>() == size_of::<Head>(), "every item would pay for it");

/// An otherwise unused bit that is always set in the `form` byte, to keep it non-zero.
const FORM: NonZeroU8 = NonZeroU8::new(0x80).expect("it is not zero");
/// The bits of the `form` byte that are exchanged with a [`Head`].
const FORM_OF_HEAD: u8 = !(FORM.get() | (HAS_DICTIONARY >> 40) as u8);

impl Clone for StoredHead {
    /// The copy lacks [`HAS_DICTIONARY`], because it does not count as a reference. It also lacks [`Outside::Bytes`],
    /// because its block gets bytes of its own.
    #[inline]
    fn clone(&self) -> Self {
        match self.outside() {
            Some(Outside::Tree(tree)) => Self::Outside(Box::new((self.read(|head| head), Outside::Tree(tree.clone())))),
            Some(Outside::Bytes(_)) | None => self.read(|head| head).into(),
        }
    }
}

impl From<Head> for StoredHead {
    fn from(Head([first, second, third]): Head) -> Self {
        Self::Value {
            epoch: first as u32,
            epoch_high: (first >> 32) as u8,
            form: FORM | ((first >> 40) as u8 & FORM_OF_HEAD),
            lengths: (first >> 48) as u16,
            rest: [second, third],
        }
    }
}

impl StoredHead {
    /// Calls `part` with the header to extract one field. The closure is inlined into each branch, so that the compiler
    /// rebuilds only those words of the header that the closure reads.
    #[inline(always)]
    pub(super) fn read<T>(&self, part: impl FnOnce(Head) -> T) -> T {
        match *self {
            Self::Value { epoch, epoch_high, form, lengths, rest: [second, third] } => {
                let (epoch, form) = (u64::from(epoch) | u64::from(epoch_high) << 32, form.get() & FORM_OF_HEAD);
                part(Head([epoch | u64::from(form) << 40 | u64::from(lengths) << 48, second, third]))
            }
            Self::Outside(ref held) => part(held.0),
        }
    }

    #[inline(always)]
    pub(super) fn outside(&self) -> Option<&Outside> {
        if let Self::Outside(held) = self { Some(&held.1) } else { None }
    }

    /// Whether the given flag bit is set.
    #[inline(always)]
    pub(super) fn has(&self, bit: u64) -> bool {
        match self {
            Self::Value { form, .. } => form.get() & (bit >> 40) as u8 != 0,
            Self::Outside(held) => held.0.0[0] & bit != 0,
        }
    }

    #[inline]
    pub(super) fn set_version(&mut self, version: Version) {
        match self {
            Self::Value { epoch, epoch_high, rest: [second, _], .. } => {
                (*epoch, *epoch_high) = (version.epoch.0 as u32, (version.epoch.0 >> 32) as u8);
                *second = (*second & !LOW_48) | (version.seq & LOW_48);
            }
            Self::Outside(held) => held.0 = held.0.with_version(version),
        }
    }
}
