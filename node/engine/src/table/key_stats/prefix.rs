//! Counts operations by key prefix, which is the part of a key before its first `:`.
//!
//! Two kinds of keys would have no useful prefix by that rule. Django begins keys with a version, as in `:1:user:7`, so the
//! prefix of such a key reaches to the next `:`, if it has one. `@cached` begins keys with a function's full name, so a prefix
//! with a `.` may be longer than others. Long prefixes without one are usually ids, which would fill the table.
//!
//! A prefix is identified by a 64-bit fingerprint: its own bytes if it is short, and otherwise a hash. Two long
//! prefixes whose fingerprints collide share a row. The number of rows is bounded, and all further prefixes are counted
//! together.

use ringhold_model::wire::KeyUse;

/// The most prefixes that one shard tracks separately for a space.
pub(crate) const PREFIXES_MAX: usize = 64;
/// The number of prefixes on the fast path, where each is matched with a single comparison.
const FAST_PREFIXES: usize = 4;
/// A key has a prefix only if its first `:` is within this many bytes, unless they contain a `.`.
const PREFIX_BYTES_MAX: usize = 32;
/// The limit that applies instead to a dotted name.
const DOTTED_BYTES_MAX: usize = 128;
/// The most digits of the version with which a Django key begins.
const VERSION_DIGITS_MAX: usize = 20;
/// The initial number of rows. The size is always a power of two, and at least half of the rows are free.
const ROWS_MIN: usize = 4;

const ONES: u64 = 0x0101_0101_0101_0101;
const HIGHS: u64 = ONES * 0x80;
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
/// The fingerprint of keys without a prefix. It cannot be a short prefix, because UTF-8 never contains the byte `0xff`.
const NONE: u64 = u64::MAX;
/// The fingerprint that marks a free row. Like `NONE`, it is not valid UTF-8.
const FREE: u64 = u64::MAX - 1;

/// The counters by prefix of one space in one shard.
#[derive(Debug, Default)]
pub(crate) struct PrefixTable {
    /// A hash table of prefixes, with linear probing.
    rows: Vec<Row>,
    used: usize,
    other: KeyUse,
    /// The prefixes that are checked before the hash table. At first they are the first ones seen, and later the
    /// busiest ones of the previous statistics window.
    fast: [FastPrefix; FAST_PREFIXES],
    /// The number of used entries in `fast`.
    fast_len: usize,
    /// The operations on keys without a prefix that have not been added to `rows` yet.
    plain: KeyUse,
    /// Whether keys without a prefix have a row.
    has_plain: bool,
}

/// A fast-path entry for a prefix of fewer than eight bytes.
#[derive(Clone, Copy, Debug)]
struct FastPrefix {
    /// The mask that selects the prefix and its `:` from the first eight bytes of a key.
    mask: u64,
    word: u64,
    /// The fingerprint of the prefix's row.
    fingerprint: u64,
    /// The operations on this prefix that have not been added to its entry in the hash table yet.
    keys: KeyUse,
}

impl Default for FastPrefix {
    /// Returns an entry that matches no key.
    fn default() -> Self {
        Self { mask: 0, word: 1, fingerprint: FREE, keys: KeyUse { hits: 0, misses: 0, writes: 0 } }
    }
}

impl FastPrefix {
    /// Creates the entry for a row. Returns `None` if the row has no prefix, if its prefix is too long, or if a key that
    /// begins with it can have a longer one, as `:1:user:7` begins with `:1` and with the empty prefix.
    fn of(row: &Row) -> Option<Self> {
        let is_final = |name: &str| !name.is_empty() && name.rfind(':') != Some(0);
        let name = row.name.as_deref().filter(|name| name.len() < 8 && is_final(name))?;
        let mut word = [0; 8];
        word[..name.len()].copy_from_slice(name.as_bytes());
        word[name.len()] = b':';
        let mask = u64::MAX >> (56 - 8 * name.len());
        Some(Self { mask, word: u64::from_le_bytes(word), fingerprint: row.fingerprint, ..Self::default() })
    }
}

#[derive(Debug)]
#[repr(align(64))]
struct Row {
    fingerprint: u64,
    keys: KeyUse,
    name: Option<Box<str>>,
    /// The prefix's total number of operations when the current statistics window began.
    operations_before: u64,
}

impl Row {
    const fn free() -> Self {
        Self { fingerprint: FREE, keys: KeyUse { hits: 0, misses: 0, writes: 0 }, name: None, operations_before: 0 }
    }
}

impl PrefixTable {
    /// Returns the counters for a key's prefix. The busiest prefixes take one comparison each.
    #[inline(always)]
    pub(crate) fn of(&mut self, key: &[u8]) -> &mut KeyUse {
        if let Some(first) = key.first_chunk() {
            let word = u64::from_le_bytes(*first);
            for at in 0..self.fast_len.min(FAST_PREFIXES) {
                if word & self.fast[at].mask == self.fast[at].word {
                    return &mut self.fast[at].keys;
                }
            }
            if self.has_plain && key.len() <= PREFIX_BYTES_MAX && !has_colon(key) {
                return &mut self.plain;
            }
        }
        self.find(key)
    }

    #[inline(never)]
    fn find(&mut self, key: &[u8]) -> &mut KeyUse {
        let (fingerprint, length) = fingerprint(key);
        let mask = self.rows.len().wrapping_sub(1);
        let mut at = place(fingerprint) & mask;
        while let Some(row) = self.rows.get(at) {
            if row.fingerprint == fingerprint {
                return &mut self.rows[at].keys;
            }
            if row.fingerprint == FREE {
                break;
            }
            at = (at + 1) & mask;
        }
        self.open(fingerprint, &key[..length])
    }

    /// Adds a row for a new prefix and returns its counters, or the shared counters if the table is full. The prefix
    /// also joins the fast path if that has a free entry.
    #[cold]
    fn open(&mut self, fingerprint: u64, prefix: &[u8]) -> &mut KeyUse {
        if self.used >= PREFIXES_MAX {
            return &mut self.other;
        }
        if (self.used + 1) * 2 > self.rows.len() {
            let size = (self.rows.len() * 2).max(ROWS_MIN);
            self.rebuild(size);
        }
        let name = (fingerprint != NONE).then(|| String::from_utf8_lossy(prefix).into());
        self.used += 1;
        let row = Row { fingerprint, name, ..Row::free() };
        if let (Some(free), Some(fast)) = (self.fast.get_mut(self.fast_len), FastPrefix::of(&row)) {
            *free = fast;
            self.fast_len += 1;
        }
        self.has_plain |= fingerprint == NONE;
        let at = self.put(row);
        &mut self.rows[at].keys
    }

    fn rebuild(&mut self, size: usize) {
        let rows = std::mem::take(&mut self.rows);
        self.rows.resize_with(size, Row::free);
        for row in rows.into_iter().filter(|row| row.fingerprint != FREE) {
            self.put(row);
        }
    }

    fn put(&mut self, row: Row) -> usize {
        let mask = self.rows.len() - 1;
        let mut at = place(row.fingerprint) & mask;
        while self.rows[at].fingerprint != FREE {
            at = (at + 1) & mask;
        }
        self.rows[at] = row;
        at
    }

    /// Starts a new window, and moves the busiest prefixes to the fast path. If the table is full, rows that were idle
    /// in the last window are freed, so that one-off prefixes cannot keep others out forever.
    pub(crate) fn start_window(&mut self) {
        self.flush();
        if self.used >= PREFIXES_MAX {
            for row in self.rows.iter_mut().filter(|row| row.fingerprint != FREE) {
                if row.keys.operations() == row.operations_before {
                    self.other.add(row.keys);
                    self.used -= 1;
                    *row = Row::free();
                }
            }
            self.rebuild(self.rows.len());
        }
        let recent_uses = |row: &Row| row.keys.operations() - row.operations_before;
        let mut known: Vec<(u64, FastPrefix)> =
            self.rows.iter().filter_map(|row| Some((recent_uses(row), FastPrefix::of(row)?))).collect();
        known.sort_by_key(|(recent_uses, _)| std::cmp::Reverse(*recent_uses));
        self.fast_len = known.len().min(FAST_PREFIXES);
        for (fast, (_, most)) in self.fast.iter_mut().zip(known) {
            *fast = most;
        }
        self.has_plain = self.rows.iter().any(|row| row.fingerprint == NONE);
        for row in &mut self.rows {
            row.operations_before = row.keys.operations();
        }
    }

    /// Adds the fast path's counts to their rows.
    fn flush(&mut self) {
        for fast in std::mem::take(&mut self.fast) {
            if let Some(row) = self.rows.iter_mut().find(|row| row.fingerprint == fast.fingerprint) {
                row.keys.add(fast.keys);
            }
        }
        let plain = std::mem::take(&mut self.plain);
        if let Some(row) = self.rows.iter_mut().find(|row| row.fingerprint == NONE) {
            row.keys.add(plain);
        }
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = (Option<&str>, KeyUse)> {
        self.rows.iter().filter(|row| row.fingerprint != FREE).map(|row| {
            let mut keys = row.keys;
            if row.fingerprint == NONE {
                keys.add(self.plain);
            }
            self.fast.iter().filter(|fast| fast.fingerprint == row.fingerprint).for_each(|fast| keys.add(fast.keys));
            (row.name.as_deref(), keys)
        })
    }

    pub(crate) fn other(&self) -> KeyUse {
        self.other
    }
}

/// Returns a key's prefix, if it has one.
pub(crate) fn prefix_of(key: &str) -> Option<&str> {
    match fingerprint(key.as_bytes()) {
        (NONE, _) => None,
        (_, length) => key.get(..length),
    }
}

/// Returns the fingerprint and the length of a key's prefix.
#[inline]
fn fingerprint(key: &[u8]) -> (u64, usize) {
    match key {
        [b':', rest @ ..] => after_leading_colon(rest),
        _ => up_to_colon(key),
    }
}

/// Returns the fingerprint and the length of the prefix of a key that consists of a `:` and `rest`.
fn after_leading_colon(rest: &[u8]) -> (u64, usize) {
    let (mut version, mut digits) = (0u64, 0);
    for digit in rest.iter().take(VERSION_DIGITS_MAX).take_while(|byte| byte.is_ascii_digit()) {
        (version, digits) = (mixed(version, u64::from(*digit)), digits + 1);
    }
    match &rest[digits..] {
        [b':', name @ ..] if digits > 0 => match up_to_colon(name) {
            (NONE, _) => (version, 1 + digits),
            (own, length) => (mixed(mixed(version, u64::from(b':')), own), 2 + digits + length),
        },
        _ => (0, 0),
    }
}

/// Returns the fingerprint and the length of the part before the first `:`. It scans eight bytes at a time.
#[inline]
fn up_to_colon(key: &[u8]) -> (u64, usize) {
    let (mut mix, mut at, mut dots) = (0u64, 0, 0);
    while at < key.len() && (at < PREFIX_BYTES_MAX || (dots != 0 && at < DOTTED_BYTES_MAX)) {
        let word = word_at(key, at);
        if let Some((rest, length)) = before_colon(word) {
            return (mix ^ rest, at + length);
        }
        (mix, dots) = (mixed(mix, word), dots | marks(word, b'.'));
        at += 8;
    }
    (NONE, 0)
}

#[inline(always)]
const fn mixed(mix: u64, word: u64) -> u64 {
    (mix ^ word).wrapping_mul(SPREAD).rotate_left(29)
}

/// Returns the bytes of a word before its first `:`, and their number.
#[inline(always)]
fn before_colon(word: u64) -> Option<(u64, usize)> {
    let found = colons(word);
    if found == 0 {
        return None;
    }
    // The lowest set bit of `found` is the top bit of the first `:`, and `below` masks all bits under it. Shifting that
    // mask right by seven leaves only the bytes before the `:`.
    let below = found.isolate_lowest_one() - 1;
    Some((word & (below >> 7), found.trailing_zeros() as usize / 8))
}

#[inline(always)]
fn colons(word: u64) -> u64 {
    marks(word, b':')
}

/// Sets the high bit of each byte that equals `byte`. The lowest set bit is exact, but higher ones may be false positives.
#[inline(always)]
fn marks(word: u64, byte: u8) -> u64 {
    let zeros = word ^ (ONES * u64::from(byte));
    zeros.wrapping_sub(ONES) & !zeros & HIGHS
}

/// Returns whether a key of at least eight bytes contains a `:`.
#[inline]
fn has_colon(key: &[u8]) -> bool {
    let (words, rest) = key.as_chunks();
    let found = words.iter().fold(0, |found, word| found | colons(u64::from_le_bytes(*word)));
    let last = key.last_chunk().filter(|_| !rest.is_empty());
    found | last.map_or(0, |bytes| colons(u64::from_le_bytes(*bytes))) != 0
}

/// Returns the eight bytes of a key from `at` on, padded with zeros.
#[inline]
fn word_at(key: &[u8], at: usize) -> u64 {
    if let Some(bytes) = key.get(at..).and_then(<[u8]>::first_chunk) {
        return u64::from_le_bytes(*bytes);
    }
    let left = key.len() - at;
    match key.last_chunk() {
        Some(bytes) => u64::from_le_bytes(*bytes) >> (64 - 8 * left),
        None => key.iter().rev().fold(0, |word, byte| (word << 8) | u64::from(*byte)),
    }
}

#[inline]
fn place(fingerprint: u64) -> usize {
    (fingerprint.wrapping_mul(SPREAD) >> 48) as usize
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// A simple reference implementation of `prefix_of`.
    fn plain(key: &str) -> Option<&str> {
        let first = |text: &str| {
            let is_dotted = text.bytes().take(PREFIX_BYTES_MAX).any(|byte| byte == b'.');
            text.find(':').filter(|at| *at < if is_dotted { DOTTED_BYTES_MAX } else { PREFIX_BYTES_MAX })
        };
        let is_version = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let length = match key.strip_prefix(':').and_then(|rest| rest.split_once(':')) {
            Some((version, name)) if is_version(version) => 1 + version.len() + first(name).map_or(0, |at| 1 + at),
            _ => first(key)?,
        };
        Some(&key[..length])
    }

    #[test]
    fn keys_of_django_and_of_cached_functions_have_useful_prefixes() {
        for (key, prefix) in [
            (":1:user:7", Some(":1:user")),
            (":1:session", Some(":1")),
            (":user:7", Some("")),
            ("shop.catalog.services.load_product:0123", Some("shop.catalog.services.load_product")),
            ("123e4567-e89b-12d3-a456-426614174000:name", None),
        ] {
            assert_eq!(prefix_of(key), prefix);
        }
    }

    fn counted(table: &PrefixTable) -> BTreeMap<Option<String>, u64> {
        table.rows().map(|(name, keys)| (name.map(str::to_owned), keys.operations())).collect()
    }

    proptest! {
        #[test]
        fn uses_are_counted_under_the_prefix_of_the_key(
            keys in prop::collection::vec(
                "[a-c]{0,3}(:[a-c:]{0,9})?|[ab\u{e9}]{6,12}:?[a:]{0,12}|[ab]{28,36}:?x{0,9}|:[12]{0,2}:[a:]{0,3}x{0,8}|\
                 (:1:)?a{30,33}[.](a{3}|a{93,98}):?x",
                0..300,
            )
        ) {
            let (mut table, mut expected) = (PrefixTable::default(), BTreeMap::<_, u64>::new());
            for key in &keys {
                prop_assert_eq!(prefix_of(key), plain(key), "{}", key);
                table.of(key.as_bytes()).writes += 1;
                *expected.entry(plain(key).map(str::to_owned)).or_default() += 1;
            }
            let (rows, other) = (counted(&table), table.other().operations());
            if expected.len() <= PREFIXES_MAX {
                prop_assert_eq!((rows, other), (expected.clone(), 0));
                // A new window changes the fast path's prefixes, which must not change the counts.
                table.start_window();
                keys.iter().for_each(|key| table.of(key.as_bytes()).misses += 1);
                expected.values_mut().for_each(|uses| *uses *= 2);
                prop_assert_eq!(counted(&table), expected);
            } else {
                prop_assert_eq!(rows.len(), PREFIXES_MAX);
                prop_assert!(rows.iter().all(|(name, uses)| expected.get(name) == Some(uses)));
                prop_assert_eq!(rows.values().sum::<u64>() + other, keys.len() as u64);
            }
        }
    }

    #[test]
    fn prefixes_beyond_the_bound_are_counted_together_until_others_fall_idle() {
        let mut table = PrefixTable::default();
        let note = |table: &mut PrefixTable, prefix: &str| table.of(format!("{prefix}:1").as_bytes()).hits += 1;
        (0..PREFIXES_MAX).for_each(|at| note(&mut table, &format!("junk{at}")));
        note(&mut table, "user");
        assert_eq!((counted(&table).len(), table.other().operations()), (PREFIXES_MAX, 1));
        table.start_window();
        note(&mut table, "junk7");
        table.start_window();
        note(&mut table, "user");
        let rows = counted(&table);
        let expected = [(Some("junk7".to_owned()), 2), (Some("user".to_owned()), 1)];
        assert_eq!(rows, expected.into());
        assert_eq!(table.other().operations(), PREFIXES_MAX as u64, "63 idle ones and one of before");
    }
}
