//! An item's immutable bytes: a single reference-counted allocation with its key, metadata, tags and value.
//!
//! ```text
//! | refcount 4 | length 4 | head 24 | key | metadata | tags (length byte + text, each)
//! | stale window 5, if any | stub, if it has a row | value |
//! ```
//!
//! The members of a small hash or set are packed at the end of the block. Those of any other structure are in a tree
//! that the head points to. Either way the block has no value; for a response, the members are encoded as the value of
//! a copy of the block. Such a copy is *flat*. A structure whose value no memory caches is flat in the table too, until
//! its row is written.
//!
//! A read clones the pointer under the shard's lock and copies the bytes out after unlocking. Fields that change with
//! every access are in the slot, not here.

use ringhold_model::{
    Version,
    config::Strategy,
    text::utf8,
    value::{Form, Kind},
    wire::{History, NewRecord, Ttl},
};
use smallvec::SmallVec;

use super::{
    Contents, ContentsRef, Structure,
    allocation::Allocation,
    head::{HAS_ROW, HAS_STALE_WINDOW, Head, IS_PACKED, IS_SEALED, LOW_48, Outside, STALE_BYTES, Shape, StoredHead},
    spare, stub,
};

mod dictionary;
mod fields;
mod patch;
mod relocation;
mod sharing;
mod stale;
mod stored;
mod wire;

/// The longest stale window that a block can store, in milliseconds.
const STALE_MS_MAX: u64 = (1 << (8 * STALE_BYTES)) - 1;

/// An item's immutable bytes. Cloning only increments a reference count.
#[derive(Clone, Debug)]
pub struct Block(Allocation);

const WORDS_CHECKED: &str = "the words of a block were checked when it was made";

impl Block {
    /// Copies a record into one allocation, without a version yet. Returns `None` if a part is longer than the protocol
    /// allows.
    pub fn build(key: &str, record: &NewRecord<'_>, created_at_ms: u64) -> Option<Self> {
        Self::build_as(key, record, created_at_ms, false)
    }

    /// Like [`Block::build`]. With `is_flat`, the members of a structure stay encoded as its value.
    pub(crate) fn build_as(key: &str, record: &NewRecord<'_>, created_at_ms: u64, is_flat: bool) -> Option<Self> {
        let metadata = record.metadata.unwrap_or_default();
        let shape =
            Shape { key: key.len(), metadata: metadata.len(), tags: record.tags.iter().map(|tag| tag.len() + 1).sum() };
        let mut head = Head::new(shape, (record.data_type, record.strategy), created_at_ms)?;
        let stale_ms = record.ttl.stale_ms();
        let mut more = SmallVec::<u8, 128>::new();
        for tag in &record.tags {
            more.push(u8::try_from(tag.len()).ok()?);
            more.extend(tag.as_bytes());
        }
        if stale_ms > 0 {
            head.0[0] |= HAS_STALE_WINDOW;
            more.extend(&stale_ms.min(STALE_MS_MAX).to_le_bytes()[..STALE_BYTES]);
        }
        let before = [key.as_bytes(), metadata, &more];
        if record.data_type.is_structure() && !is_flat {
            let block = Self::holding(head, Contents::read(record.data_type, record.value)?, &before.concat());
            return Some(block.with_stub(record.form.stub));
        }
        Some(Self::finished(head, before, record.form, record.value))
    }

    /// Builds a structure's block. `before` is everything that precedes the value.
    #[inline]
    fn holding(mut head: Head, contents: Contents, before: &[u8]) -> Self {
        head.0[0] = head.0[0] & !IS_PACKED | if matches!(contents, Contents::Packed(_)) { IS_PACKED } else { 0 };
        Self(match contents {
            Contents::Packed(members) => spare::filled(head.into(), [before, &members]),
            Contents::Tree(tree) => {
                Allocation::new(StoredHead::Outside(Box::new((head, Outside::Tree(tree)))), [before])
            }
        })
    }

    /// Builds a structure without metadata or tags. Returns `None` if the key is too long.
    #[inline]
    pub(crate) fn of_members(key: &str, kind: Kind, contents: Contents, created_at_ms: u64) -> Option<Self> {
        let head = Head::new(Shape { key: key.len(), metadata: 0, tags: 0 }, (kind, None), created_at_ms)?;
        Some(Self::holding(head, contents, key.as_bytes()))
    }

    /// Returns a copy of the record with different members. The caller assigns its version.
    #[inline]
    pub(crate) fn with_members(&self, contents: Contents) -> Self {
        Self::holding(self.head(), contents, &self.0.bytes()[..self.value_at() + self.stub_bytes()])
    }

    /// Returns the members, if the record is a structure.
    #[inline]
    pub(crate) fn structure(&self) -> Option<ContentsRef<'_>> {
        let packed = || self.0.head().has(IS_PACKED).then(|| ContentsRef::Packed(self.after_stub()));
        self.tree().map(ContentsRef::Tree).or_else(packed)
    }

    /// Returns the members, if they are stored in a tree outside the block.
    #[inline]
    pub(super) fn tree(&self) -> Option<&Structure> {
        if let Outside::Tree(tree) = self.0.head().outside()? { Some(tree) } else { None }
    }

    /// Whether the value must be opened (decrypted, decompressed or assembled from members) before it is sent to a
    /// client.
    #[inline]
    pub fn is_apart(&self) -> bool {
        self.is_sealed() || self.structure().is_some()
    }

    /// Returns a copy of the record with a different plain value. The caller assigns its version.
    #[inline]
    pub fn with_value(&self, value: &[u8]) -> Self {
        self.with(Form::default(), value)
    }

    /// Like [`Block::with_value`], for a value that is stored in the given form.
    #[inline]
    pub(crate) fn with(&self, form: Form, value: &[u8]) -> Self {
        Self::finished(self.head(), [&self.0.bytes()[..self.value_at()], &[], &[]], form, value)
    }

    /// Builds a block by concatenating the three given parts, the stub if `form` has one, and the value.
    #[inline(always)]
    fn finished(mut head: Head, [key, metadata, more]: [&[u8]; 3], form: Form, value: &[u8]) -> Self {
        head.0[0] &= !(HAS_ROW | IS_SEALED | IS_PACKED);
        let stub = form.stub.map(|stub| (stub::encoded(stub), stub::stub_bytes(head.kind().expect(WORDS_CHECKED))));
        if stub.is_some() {
            head.0[0] |= HAS_ROW;
        }
        if form.is_sealed {
            head.0[0] |= IS_SEALED;
        }
        Self(spare::filled(
            head.into(),
            [key, metadata, more, stub.as_ref().map_or(&[], |(stub, bytes)| &stub[..*bytes]), value],
        ))
    }

    /// Returns the item as a [`NewRecord`], for writing it again.
    pub fn record(&self) -> NewRecord<'_> {
        let created_at_ms = self.created_at_ms();
        NewRecord {
            metadata: self.metadata(),
            tags: self.tags().collect(),
            strategy: self.strategy(),
            ttl: match self.stale_ms() {
                0 => Ttl::Default,
                stale_ms => Ttl::ThenStale { ttl_ms: None, stale_ms },
            },
            history: Some(History { created_at_ms, accessed_at_ms: created_at_ms, access_count: 0 }),
            ..NewRecord::new(self.value(), self.data_type())
        }
    }

    /// Copies the block into a new allocation.
    #[inline]
    pub(crate) fn copied(&self) -> Self {
        Self(Allocation::new(self.0.head().clone(), [self.0.bytes()])).with_dictionary_of(self)
    }

    /// Attaches the dictionary of `original`, if it has one, to a new block with the same value.
    #[inline]
    pub(super) fn with_dictionary_of(mut self, original: &Self) -> Self {
        original.0.shared_dictionary().into_iter().for_each(|dictionary| self.0.attach(dictionary));
        self
    }

    /// Offers the memory of an overwritten record for reuse by this thread's next write.
    #[inline]
    pub fn recycle(self) {
        spare::keep(self.0);
    }

    /// Returns the block's address, for prefetching.
    #[inline]
    pub(crate) fn address(&self) -> *const u8 {
        self.0.address()
    }

    /// Sets the version of a block that is not shared yet.
    #[inline]
    pub(crate) fn set_version(&mut self, version: Version) {
        self.0.head_mut().expect("a new block has one owner").set_version(version);
    }

    /// The version of the record.
    #[inline]
    pub fn version(&self) -> Version {
        self.read(Head::version)
    }

    /// The item's creation time in milliseconds since 1970. An imported item keeps its original time.
    #[inline]
    pub fn created_at_ms(&self) -> u64 {
        self.read(|head| head.0[2] & LOW_48)
    }

    /// The type of the value.
    #[inline]
    pub fn data_type(&self) -> Kind {
        self.read(Head::kind).expect(WORDS_CHECKED)
    }

    /// The item's own strategy, or `None` if it uses the configured one.
    #[inline]
    pub fn strategy(&self) -> Option<Strategy> {
        self.read(Head::strategy).expect(WORDS_CHECKED)
    }

    /// The key's bytes.
    #[inline]
    pub fn key_bytes(&self) -> &[u8] {
        &self.0.bytes()[..self.read(|head| head.shape().key)]
    }

    /// The key.
    #[inline]
    pub fn key(&self) -> &str {
        std::str::from_utf8(self.key_bytes()).expect("the key was copied from a str")
    }

    /// The metadata as the text of a JSON object, or `None` if there is none.
    #[inline]
    pub fn metadata(&self) -> Option<&[u8]> {
        let shape = self.shape();
        (shape.metadata > 0).then(|| &self.0.bytes()[shape.key..shape.key + shape.metadata])
    }

    /// The in-memory value. Empty if only a backend holds it.
    #[inline]
    pub fn value(&self) -> &[u8] {
        if self.0.head().has(IS_PACKED) { &[] } else { self.after_stub() }
    }

    /// Returns the stub, if there is one, followed by the in-memory value or the packed members.
    #[inline]
    pub(crate) fn stored(&self) -> &[u8] {
        &self.0.bytes()[self.value_at()..]
    }

    #[inline]
    fn after_stub(&self) -> &[u8] {
        &self.0.bytes()[self.value_at() + self.stub_bytes()..]
    }

    /// Whether the record has a stub, which refers to a row in a backend.
    #[inline]
    pub(crate) fn has_row(&self) -> bool {
        self.0.head().has(HAS_ROW)
    }

    /// Whether the value is compressed or encrypted.
    #[inline]
    pub fn is_sealed(&self) -> bool {
        self.0.head().has(IS_SEALED)
    }

    /// The tags.
    #[inline]
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        self.each_tag().map(|tag| utf8(tag).expect("tags were copied from strs"))
    }

    /// Iterates over the tags as bytes.
    pub(super) fn each_tag(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.tag_bytes();
        std::iter::from_fn(move || {
            let (&length, after) = rest.split_first()?;
            let (tag, after) = after.split_at(usize::from(length));
            rest = after;
            Some(tag)
        })
    }

    /// Returns the encoded tags: a length byte and the text of each.
    #[inline]
    pub(super) fn tag_bytes(&self) -> &[u8] {
        let shape = self.shape();
        &self.0.bytes()[shape.key + shape.metadata..][..shape.tags]
    }

    /// The stale window: how many milliseconds after its expiry the item is still kept.
    pub fn stale_ms(&self) -> u64 {
        if !self.0.head().has(HAS_STALE_WINDOW) {
            return 0;
        }
        let (mut bytes, end) = ([0; 8], self.value_at());
        bytes[..STALE_BYTES].copy_from_slice(&self.0.bytes()[end - STALE_BYTES..end]);
        u64::from_le_bytes(bytes)
    }

    /// Whether the record has any tags.
    #[inline]
    pub(crate) fn is_tagged(&self) -> bool {
        self.read(|head| head.shape().tags > 0)
    }

    /// Returns the length of [`Block::payload`].
    #[inline]
    pub(crate) fn payload_bytes(&self) -> usize {
        self.0.bytes().len() + self.tree().map_or(0, |structure| structure.size() as usize)
    }

    /// Returns the number of bytes in the block itself, excluding a structure's tree.
    #[inline]
    pub(super) fn own_bytes(&self) -> usize {
        self.0.bytes().len()
    }

    #[inline]
    fn head(&self) -> Head {
        self.read(|head| head)
    }

    #[inline(always)]
    fn read<T>(&self, part: impl FnOnce(Head) -> T) -> T {
        self.0.head().read(part)
    }

    #[inline]
    fn shape(&self) -> Shape {
        self.read(Head::shape)
    }

    #[inline]
    fn value_at(&self) -> usize {
        self.read(Head::value_at)
    }
}

#[cfg(test)]
impl Block {
    /// Returns an arbitrary small record.
    pub(crate) fn any() -> Self {
        Self::build("key", &NewRecord::new(b"1", Kind::Number), 0).expect("it is within all bounds")
    }

    /// Returns an arbitrary small record with a binary value.
    pub(crate) fn any_bytes() -> Self {
        Self::build("key", &NewRecord::new(b"\xff", Kind::Bytes), 0).expect("it is within all bounds")
    }
}

#[cfg(test)]
mod tests;
