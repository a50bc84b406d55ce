//! Seals and opens.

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
/// Where the ciphertext begins.
const CIPHER_AT: usize = HEAD_BYTES + MARK_BYTES + NONCE_LEN;
/// A byte of compressed text stands for at most so many.
const EXPANSION_MAX: usize = 255;

/// What a node is told of sealing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The keys; they are nowhere else.
    pub keys: Keys,
    /// Shorter texts are not compressed, in bytes.
    pub threshold: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self { keys: Keys::default(), threshold: 1_024 }
    }
}

/// What a config asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wants {
    /// Smaller where it can be.
    pub compression: bool,
    /// Readable with a key only.
    pub encryption: bool,
}

impl Wants {
    /// True when values are kept as they come.
    #[inline]
    pub const fn is_nothing(self) -> bool {
        !self.compression && !self.encryption
    }
}

/// Why a value is not sealed or opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unsealable {
    /// It is to be encrypted, and there is no key.
    #[error("it is to be encrypted, but the node has no key: set CACHE_ENCRYPTION_KEY on every node")]
    NoKey,
    /// It is longer than what is opened again.
    #[error("it is longer than what can be encrypted")]
    TooLong,
    /// It was encrypted with a key that is not there.
    #[error(
        "it was encrypted with a key that the node does not have: add that key to CACHE_ENCRYPTION_KEY on every node"
    )]
    UnknownKey,
    /// The bytes are not those that were sealed, or not in this place.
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

/// Compresses and encrypts values, and reverses both.
///
/// One a node; shared by its threads.
pub struct Sealer {
    /// With the marks by which values name them; the first one writes.
    keys: Vec<(u32, LessSafeKey)>,
    threshold: usize,
    nonces: Nonces,
    /// Values that could not be opened. Relaxed: a mere count.
    unsealable: AtomicU64,
}

/// Nonces that no other process draws and this one never repeats: a random number, counted up. With a random start for each process
/// the chance that two ever meet stays small for as many values as nodes can write.
struct Nonces {
    start: u128,
    /// Relaxed: only that no number comes twice counts.
    next: AtomicU64,
}

impl Sealer {
    /// # Errors
    /// The system has no random numbers.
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

    /// `plain` as it is to be kept in `associated_data`; itself if nothing is wanted, or nothing is gained.
    ///
    /// # Errors
    /// `NoKey`, `TooLong`.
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

    /// The text that was sealed into `value` for `associated_data`.
    ///
    /// # Errors
    /// It is not what was sealed there, or the key is missing. That is counted.
    #[inline]
    pub fn open(&self, value: &[u8], associated_data: AssociatedData<'_>) -> Result<Vec<u8>, Unsealable> {
        let opened = self.opened(value, associated_data);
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
    /// It is no wrapped key, or its encryption key is missing. That is not counted as an unreadable value.
    pub fn unwrap_key(&self, wrapped: &[u8]) -> Result<Vec<u8>, Unsealable> {
        let head = Head::read(wrapped)?;
        if !head.is_encrypted {
            return Err(Unsealable::Damaged);
        }
        self.decrypted(wrapped, AssociatedData::DataKey)
    }

    /// How many values could not be opened.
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
        // It fails for texts of many gigabytes only.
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
    /// Without keys, with which nothing random is needed.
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

/// `None`: it does not get smaller.
fn compressed(plain: &[u8]) -> Option<Vec<u8>> {
    let mut body = vec![0; get_maximum_output_size(plain.len())];
    let length = compress_into(plain, &mut body).ok()?;
    body.truncate(length);
    (HEAD_BYTES + CHECKSUM_BYTES + length < plain.len()).then_some(body)
}

/// Gives no room to a text that `body` cannot stand for.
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
