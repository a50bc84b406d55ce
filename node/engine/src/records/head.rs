//! What a block knows of its item besides the parts, in three words; and, of a structure, its members.

use std::num::NonZeroU8;

use ringhold_model::{Epoch, Version, config::Strategy, structure::Structure, value::Kind};

pub(super) const LOW_48: u64 = (1 << 48) - 1;
const LOW_40: u64 = (1 << 40) - 1;
/// Above the epoch: the value has a row; what memory has of it is sealed.
pub(super) const HAS_ROW: u64 = 1 << 40;
pub(super) const IS_SEALED: u64 = 1 << 41;
/// Above them the upper bits of the kind.
const KIND_AT: u32 = 42;
/// The item is kept for a while when it is stale; the length of that comes after the tags.
pub(super) const GETS_STALE: u64 = 1 << 44;
/// The members of a small structure lie in the place of the value. This bit never leaves the node.
pub(super) const IS_PACKED: u64 = 1 << 45;
/// The bits that are clear in every head that nodes exchange.
pub(super) const FREE: u64 = 0xe << 44;
/// Bytes of how long an item is stale, in milliseconds: enough for 34 years.
pub(super) const STALE_BYTES: usize = 5;
const KEY_BITS: u32 = 13;
const METADATA_BITS: u32 = 15;
const TAGS_BITS: u32 = 13;
const KIND_BITS: u32 = 3;
const STRATEGY_BITS: u32 = 4;
const WORDS_BITS: u32 = KIND_BITS + STRATEGY_BITS;

/// Three times 48 bits (epoch and seq of the version, creation in wall-clock milliseconds) and 48 bits of lengths and
/// words in what remains. 48 bits of milliseconds last for 8,900 years, 40 bits of log entries for 300 at 100 a second; above those is
/// how the value is held.
#[derive(Clone, Copy, Debug)]
pub(super) struct Head(pub(super) [u64; 3]);

/// Lengths of the parts, without the value's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) key: usize,
    pub(super) metadata: usize,
    pub(super) tags: usize,
}

/// What the value is, and the item's own strategy.
type Words = (Kind, Option<Strategy>);

impl Head {
    /// `None`: a part is too long.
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
    pub(super) fn stamped(self, version: Version) -> Self {
        let [first, second, third] = self.0;
        Self([(first & !LOW_40) | (version.epoch.0 & LOW_40), (second & !LOW_48) | (version.seq & LOW_48), third])
    }

    /// Where the value begins, and the stub before it.
    #[inline]
    pub(super) fn value_at(self) -> usize {
        let Shape { key, metadata, tags } = self.shape();
        key + metadata + tags + if self.0[0] & GETS_STALE == 0 { 0 } else { STALE_BYTES }
    }

    /// `None`: bytes that came from elsewhere name something that does not exist.
    #[inline]
    pub(super) fn kind(self) -> Option<Kind> {
        let kind = self.packed() & ((1 << KIND_BITS) - 1) | ((self.0[0] >> KIND_AT) & 0b11) << KIND_BITS;
        Kind::ALL.get(kind as usize).copied()
    }

    /// The item's own, if it has one; the outer `None`: as above.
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

/// How a block keeps its head. Which of the two it is takes no room: the byte with the form of a value is never zero.
#[derive(Clone, Debug)]
pub(super) enum Kept {
    /// The value, or the packed members, are among the block's bytes.
    Value { epoch: u32, epoch_high: u8, form: NonZeroU8, lengths: u16, rest: [u64; 2] },
    /// The value is members in a tree.
    Structure(Box<(Head, Structure)>),
}

const _: () = assert!(size_of::<Kept>() == size_of::<Head>(), "every item would pay for it");

/// Set in every byte with a form, among the free bits.
const FORM: NonZeroU8 = NonZeroU8::new(0x80).expect("it is not zero");

impl From<Head> for Kept {
    fn from(Head([first, second, third]): Head) -> Self {
        Self::Value {
            epoch: first as u32,
            epoch_high: (first >> 32) as u8,
            form: FORM | ((first >> 40) as u8 & !FORM.get()),
            lengths: (first >> 48) as u16,
            rest: [second, third],
        }
    }
}

impl Kept {
    /// A part of the head. Taken out where the head is read, so that the rest is not put together.
    #[inline(always)]
    pub(super) fn read<T>(&self, part: impl FnOnce(Head) -> T) -> T {
        match *self {
            Self::Value { epoch, epoch_high, form, lengths, rest: [second, third] } => {
                let (epoch, form) = (u64::from(epoch) | u64::from(epoch_high) << 32, form.get() & !FORM.get());
                part(Head([epoch | u64::from(form) << 40 | u64::from(lengths) << 48, second, third]))
            }
            Self::Structure(ref held) => part(held.0),
        }
    }

    /// Whether one of the bits above the epoch is set.
    #[inline(always)]
    pub(super) fn has(&self, bit: u64) -> bool {
        match self {
            Self::Value { form, .. } => form.get() & (bit >> 40) as u8 != 0,
            Self::Structure(held) => held.0.0[0] & bit != 0,
        }
    }

    #[inline]
    pub(super) fn stamp(&mut self, version: Version) {
        match self {
            Self::Value { .. } => *self = self.read(|head| head.stamped(version)).into(),
            Self::Structure(held) => held.0 = held.0.stamped(version),
        }
    }
}
