//! Seals and opens values, with LZ4 for compression and AES-256-GCM for encryption.

use std::{
    borrow::Cow,
    fmt,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use lz4_flex::block::{compress_into, decompress_into, get_maximum_output_size};
use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    error::Unspecified,
    rand::{SecureRandom, SystemRandom},
};
use ringhold_model::wire::Fault;
use thiserror::Error;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{
    associated_data::AssociatedData,
    form::{HEAD_BYTES, Head, PLAIN_BYTES_MAX},
    keys::Keys,
};

const CHECKSUM_BYTES: usize = 8;
const MARK_BYTES: usize = 4;
/// The offset of the ciphertext in an encrypted value.
const CIPHER_AT: usize = HEAD_BYTES + MARK_BYTES + NONCE_LEN;
/// The largest factor by which LZ4 data can expand.
const EXPANSION_MAX: usize = 255;

/// A node's settings for compression and encryption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The encryption keys, which never leave the node.
    pub keys: Keys,
    /// The minimum size in bytes of a value that is compressed.
    pub threshold: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self { keys: Keys::default(), threshold: 1_024 }
    }
}

/// The kinds of sealing that a config enables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wants {
    /// Compress values if that makes them smaller.
    pub compression: bool,
    /// Encrypt values.
    pub encryption: bool,
}

impl Wants {
    /// Whether values are stored unchanged.
    #[inline]
    pub const fn is_nothing(self) -> bool {
        !self.compression && !self.encryption
    }
}

/// The reason that a value cannot be sealed or opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unsealable {
    /// Encryption is enabled, but the node has no key.
    #[error("it is to be encrypted, but the node has no key: set CACHE_ENCRYPTION_KEY on every node")]
    NoKey,
    /// The value is longer than the maximum that can be opened again.
    #[error("it is longer than what can be encrypted")]
    TooLong,
    /// The value was encrypted with a key that the node does not have.
    #[error(
        "it was encrypted with a key that the node does not have: add that key to CACHE_ENCRYPTION_KEY on every node"
    )]
    UnknownKey,
    /// The value is corrupt, or belongs to another location.
    #[error("its bytes were damaged or exchanged: delete the item or write it again")]
    Damaged,
}

impl From<Unsealable> for Fault {
    fn from(why: Unsealable) -> Self {
        match why {
            Unsealable::NoKey | Unsealable::TooLong => Self::Unsupported(format!("the value was not written: {why}")),
            Unsealable::UnknownKey | Unsealable::Damaged => Self::Unreadable(why.to_string()),
        }
    }
}

/// Compresses and encrypts values, and reverses both. Each node has one, which its threads share.
pub struct Sealer {
    /// The keys with their fingerprints. The first one encrypts.
    keys: Vec<(u32, LessSafeKey)>,
    threshold: usize,
    nonces: Nonces,
    /// The number of values that could not be opened, for the metrics.
    unsealable: AtomicU64,
}

/// Generates nonces by counting up from a random start. A process never repeats one, and the chance that the sequences
/// of two processes overlap is negligible for any number of values that nodes can write.
struct Nonces {
    start: u128,
    /// The counter. It is relaxed, because only uniqueness matters.
    next: AtomicU64,
}

impl Sealer {
    /// Creates a sealer with these keys and this compression threshold.
    ///
    /// # Errors
    /// The system's random number generator failed.
    pub fn new(settings: &Settings) -> Result<Self, Unspecified> {
        let key =
            |key: &super::keys::Key| Ok((key.mark(), LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key.secret)?)));
        let mut start = [0; 16];
        if !settings.keys.is_empty() {
            SystemRandom::new().fill(&mut start)?;
        }
        Ok(Self {
            keys: settings.keys.iter().map(key).collect::<Result<_, Unspecified>>()?,
            threshold: settings.threshold,
            nonces: Nonces { start: u128::from_le_bytes(start), next: AtomicU64::new(0) },
            unsealable: AtomicU64::new(0),
        })
    }

    /// Seals `plain` for the location in `associated_data`. Returns it unchanged if no sealing is wanted, or if only
    /// compression is wanted and gains nothing.
    ///
    /// # Errors
    /// `NoKey` or `TooLong`.
    pub fn seal<'a>(
        &self,
        plain: &'a [u8],
        wants: Wants,
        associated_data: AssociatedData<'_>,
    ) -> Result<Cow<'a, [u8]>, Unsealable> {
        if wants.is_nothing() {
            return Ok(Cow::Borrowed(plain));
        }
        let plain_bytes = u32::try_from(plain.len()).ok().filter(|_| plain.len() <= PLAIN_BYTES_MAX);
        let plain_bytes = plain_bytes.ok_or(Unsealable::TooLong)?;
        let is_long = plain.len() >= self.threshold;
        let compressed = if wants.compression && is_long { compressed(plain) } else { None };
        let head = Head { is_compressed: compressed.is_some(), is_encrypted: wants.encryption, plain_bytes };
        match compressed {
            _ if wants.encryption => {
                self.encrypted(head, compressed.as_deref().unwrap_or(plain), associated_data).map(Cow::Owned)
            }
            Some(body) => {
                let head = head.to_bytes();
                Ok(Cow::Owned([&head[..], &checksum(&head, &body), &body].concat()))
            }
            None => Ok(Cow::Borrowed(plain)),
        }
    }

    /// Opens a value that was sealed for the location in `associated_data`.
    ///
    /// # Errors
    /// The value is corrupt or misplaced, or its key is missing. Such failures are counted.
    #[inline]
    pub fn open(&self, value: &[u8], associated_data: AssociatedData<'_>) -> Result<Vec<u8>, Unsealable> {
        self.counted(self.opened(value, associated_data))
    }

    /// Counts a failure to open a value.
    #[inline]
    pub(crate) fn counted(&self, opened: Result<Vec<u8>, Unsealable>) -> Result<Vec<u8>, Unsealable> {
        if opened.is_err() {
            self.unsealable.fetch_add(1, Relaxed);
        }
        opened
    }

    /// Encrypts the data key of a backup file.
    ///
    /// # Errors
    /// `NoKey`.
    pub fn wrap_key(&self, key: &[u8]) -> Result<Vec<u8>, Unsealable> {
        self.seal(key, Wants { compression: false, encryption: true }, AssociatedData::DataKey).map(Cow::into_owned)
    }

    /// Reverses [`Self::wrap_key`].
    ///
    /// # Errors
    /// The bytes are not a wrapped key, or its encryption key is missing. This is not counted as an unreadable value.
    pub fn unwrap_key(&self, wrapped: &[u8]) -> Result<Vec<u8>, Unsealable> {
        let head = Head::read(wrapped)?;
        if !head.is_encrypted {
            return Err(Unsealable::Damaged);
        }
        self.decrypted(wrapped, AssociatedData::DataKey)
    }

    /// Returns whether this node has an encryption key.
    pub fn has_key(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Returns the number of values that could not be opened.
    #[inline]
    pub fn unsealable(&self) -> u64 {
        self.unsealable.load(Relaxed)
    }

    fn opened(&self, value: &[u8], associated_data: AssociatedData<'_>) -> Result<Vec<u8>, Unsealable> {
        let head = Head::read(value)?;
        let plain_bytes = head.plain_bytes as usize;
        if plain_bytes > PLAIN_BYTES_MAX {
            return Err(Unsealable::Damaged);
        }
        if head.is_encrypted {
            let body = self.decrypted(value, associated_data)?;
            return match head.is_compressed {
                true => decompressed(&body, plain_bytes),
                false if body.len() == plain_bytes => Ok(body),
                false => Err(Unsealable::Damaged),
            };
        }
        let (head, rest) = value.split_at(HEAD_BYTES);
        let (sum, body) = rest.split_at_checked(CHECKSUM_BYTES).ok_or(Unsealable::Damaged)?;
        if sum != checksum(head, body) {
            return Err(Unsealable::Damaged);
        }
        decompressed(body, plain_bytes)
    }

    fn encrypted(&self, head: Head, body: &[u8], associated_data: AssociatedData<'_>) -> Result<Vec<u8>, Unsealable> {
        let (mark, key) = self.keys.first().ok_or(Unsealable::NoKey)?;
        let (head, nonce) = (head.to_bytes(), self.nonces.next());
        let mut sealed = Vec::with_capacity(CIPHER_AT + body.len() + AES_256_GCM.tag_len());
        for part in [&head[..], &mark.to_le_bytes(), &nonce, body] {
            sealed.extend_from_slice(part);
        }
        let (nonce, associated_data) = (Nonce::assume_unique_for_key(nonce), Aad::from(associated_data.after(&head)));
        let tag = key.seal_in_place_separate_tag(nonce, associated_data, &mut sealed[CIPHER_AT..]);
        // Encryption fails only for inputs of many gigabytes, which the length limit rules out.
        sealed.extend_from_slice(tag.map_err(|_| Unsealable::Damaged)?.as_ref());
        Ok(sealed)
    }

    fn decrypted(&self, value: &[u8], associated_data: AssociatedData<'_>) -> Result<Vec<u8>, Unsealable> {
        let (names, cipher) = value.split_at_checked(CIPHER_AT).ok_or(Unsealable::Damaged)?;
        let (head, names) = names.split_at(HEAD_BYTES);
        let (mark, nonce) = names.split_at(MARK_BYTES);
        let (_, key) =
            self.keys.iter().find(|(known, _)| known.to_le_bytes() == *mark).ok_or(Unsealable::UnknownKey)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(|_| Unsealable::Damaged)?;
        let mut body = cipher.to_vec();
        let length = key
            .open_in_place(nonce, Aad::from(associated_data.after(head)), &mut body)
            .map_err(|_| Unsealable::Damaged)?
            .len();
        body.truncate(length);
        Ok(body)
    }
}

impl Default for Sealer {
    /// Creates a sealer without keys, which needs no randomness and so cannot fail.
    fn default() -> Self {
        Self::new(&Settings::default()).expect("nothing is drawn without keys")
    }
}

impl fmt::Debug for Sealer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sealer").field("keys", &self.keys.len()).finish_non_exhaustive()
    }
}

impl Nonces {
    fn next(&self) -> [u8; NONCE_LEN] {
        let number = self.start.wrapping_add(self.next.fetch_add(1, Relaxed).into());
        number.to_le_bytes()[..NONCE_LEN].try_into().expect("a nonce is shorter than the number")
    }
}

/// Compresses `plain`, or returns `None` if the sealed value would not be smaller.
fn compressed(plain: &[u8]) -> Option<Vec<u8>> {
    let mut body = vec![0; get_maximum_output_size(plain.len())];
    let length = compress_into(plain, &mut body).ok()?;
    body.truncate(length);
    (HEAD_BYTES + CHECKSUM_BYTES + length < plain.len()).then_some(body)
}

/// Decompresses `body` to `plain_bytes` bytes. If that is more than LZ4 can produce from `body`, it fails before
/// allocating anything.
fn decompressed(body: &[u8], plain_bytes: usize) -> Result<Vec<u8>, Unsealable> {
    if plain_bytes > body.len().saturating_mul(EXPANSION_MAX) {
        return Err(Unsealable::Damaged);
    }
    let mut plain = vec![0; plain_bytes];
    match decompress_into(body, &mut plain) {
        Ok(length) if length == plain_bytes => Ok(plain),
        _ => Err(Unsealable::Damaged),
    }
}

fn checksum(head: &[u8], body: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let seed = head.iter().fold(0, |seed, byte| seed << 8 | u64::from(*byte));
    xxh3_64_with_seed(body, seed).to_le_bytes()
}
