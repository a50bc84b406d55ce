//! The stored encodings of rows: JSON or MessagePack, optionally sealed (compressed or encrypted) as the space's config
//! requires.
//!
//! A node reads all encodings, whichever one it writes. The rest of `tiering` sees only JSON.
//!
//! ```text
//! {"ver":"   stamp 48   ",…}                 JSON
//! 8? a3 ver da 00 30   stamp 48   …          MessagePack
//! sealed1:   stamp 48   sealed bytes         either of the above, compressed or encrypted as a whole
//! sealed2:   stamp 48   namespace id 8   generation 8   sealed bytes      the same, encrypted on a node's own disk
//! ```

use std::{borrow::Cow, collections::HashMap, fmt, str::FromStr, sync::Arc};

use arc_swap::ArcSwap;
use bytes::Bytes;
use ringhold_backends::{
    error::Error,
    packed::{is_head, packed, unpacked},
    row::{DATED_HEAD, Envelope, HEAD_BYTES, Row, RowKey, SEALED_HEAD},
};
use ringhold_engine::{
    Engine, Sealing,
    seal::{AssociatedData, Sealer, Unsealable, Wants, key_fingerprint},
};
use ringhold_model::{
    Generation, NamespaceId,
    cluster::{ClusterState, Namespace},
    config::{Backend, UnknownWord},
};

use super::folder::separate_folder;

/// The serialization format of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// JSON.
    #[default]
    Json,
    /// MessagePack.
    Msgpack,
}

impl FromStr for Format {
    type Err = UnknownWord;

    fn from_str(text: &str) -> Result<Self, UnknownWord> {
        match text {
            "json" => Ok(Self::Json),
            "msgpack" => Ok(Self::Msgpack),
            _ => Err(UnknownWord),
        }
    }
}

/// Converts rows between JSON and their stored encoding. Each node has one instance.
#[derive(Default)]
pub(crate) struct RowCodec {
    format: Format,
    sealer: Arc<Sealer>,
    /// The compression and encryption settings. They are replaced before the node reports that it has applied a new
    /// config.
    sealings: ArcSwap<Sealings>,
}

/// The compression and encryption settings of each folder. Empty if no config enables either.
#[derive(Default)]
struct Sealings {
    by_space: HashMap<(Backend, Box<str>), Sealing>,
    /// The settings for rows whose namespace is unknown. Compression and encryption are each on if any config enables
    /// them.
    fallback: Wants,
}

impl RowCodec {
    pub(crate) fn new(format: Format, sealer: Arc<Sealer>) -> Self {
        Self { format, sealer, sealings: ArcSwap::default() }
    }

    /// Loads the sealing settings from `state`, which the engine must already have applied.
    pub(crate) fn apply_state(&self, state: &ClusterState, engine: &Engine) {
        let configs = || state.configs.values().map(|record| &record.config);
        let fallback = Wants {
            compression: configs().any(|config| config.compression_enabled),
            encryption: configs().any(|config| config.encryption_enabled),
        };
        if fallback.is_nothing() && self.sealings.load().fallback.is_nothing() {
            return;
        }
        let spaces = state
            .namespaces
            .iter()
            .flat_map(|(id, record)| Backend::ALL.iter().map(move |backend| (*id, record, *backend)));
        let sealing = |(id, record, backend): (_, &Namespace, _)| {
            let sealing = engine.sealing(id, backend)?;
            let plain = ((backend, record.name.as_str().into()), sealing.clone());
            Some([plain, ((backend, separate_folder(&record.name, backend).into()), sealing)])
        };
        let by_space = spaces.filter_map(sealing).flatten().collect();
        self.sealings.store(Arc::new(Sealings { by_space, fallback }));
    }

    /// Encodes rows for the backend. Rows that need encryption while no key is configured are left out, and returned as
    /// errors with their ascending indexes.
    pub(crate) fn encode<'a>(&self, backend: Backend, rows: &'a [Row]) -> (Cow<'a, [Row]>, Vec<(usize, Error)>) {
        let sealings = self.sealings.load();
        if sealings.fallback.is_nothing() && self.format == Format::Json {
            return (Cow::Borrowed(rows), Vec::new());
        }
        let (mut sent, mut refused) = (Vec::with_capacity(rows.len()), Vec::new());
        for (at, row) in rows.iter().enumerate() {
            match self.encode_row(&sealings, backend, row) {
                Ok(body) => sent.push(Row { body, ..row.clone() }),
                Err(error) => refused.push((at, error)),
            }
        }
        (Cow::Owned(sent), refused)
    }

    fn encode_row(&self, sealings: &Sealings, backend: Backend, row: &Row) -> Result<Bytes, Error> {
        let body = match self.format {
            Format::Json => row.body.clone(),
            Format::Msgpack => packed(&row.body).map_or_else(|| row.body.clone(), Bytes::from),
        };
        // The node's own bookkeeping rows stay unsealed. They hold no user data, and are read before the node knows
        // which encryption keys it needs.
        if row.key.namespace.is_empty() {
            return Ok(body);
        }
        let of = |backend: Backend| sealings.by_space.get(&(backend, (*row.key.namespace).into()));
        // Write-through and write-behind items of the `memory` backend use the settings of `memory`, whichever store
        // holds their rows.
        let sealing = of(backend).or_else(|| of(Backend::Memory));
        let (wants, stamp) = (sealing.map_or(sealings.fallback, |sealing| sealing.wants), row.stamp.to_text());
        let sealed = self
            .sealer
            .seal(&body, wants, associated_data(&stamp, &row.key))
            .map_err(|why| Error::Refused(why.to_string()))?;
        if let Some(sealing) = sealing {
            sealing.note(body.len(), sealed.len());
        }
        let Cow::Owned(sealed) = sealed else { return Ok(body) };
        let home = || serde_json::from_slice::<Envelope<'_>>(&row.body).ok()?.home;
        // Only the rows on a node's own disk name a membership.
        Ok(match wants.encryption.then(home).flatten().filter(|home| home.since.0 != 0) {
            Some(home) => {
                let date = [home.namespace.0, home.generation.0].map(u64::to_be_bytes);
                [DATED_HEAD, stamp.as_bytes(), date.as_flattened(), &sealed].concat().into()
            }
            None => [SEALED_HEAD, stamp.as_bytes(), &sealed].concat().into(),
        })
    }

    /// Decodes a stored row, in any encoding, to JSON.
    ///
    /// # Errors
    /// `Unreadable` if a sealed row is truncated or cannot be opened.
    pub(crate) fn decode(&self, key: &RowKey, body: Bytes) -> Result<Bytes, Error> {
        let Some(sealed_at) = sealed_at(&body) else { return Ok(as_json(body)) };
        let damaged = || Error::Unreadable("the row is cut off".into());
        let (head, sealed) = body.split_at_checked(sealed_at).ok_or_else(damaged)?;
        let stamp = std::str::from_utf8(&head[SEALED_HEAD.len()..HEAD_BYTES]).map_err(|_| damaged())?;
        let opened =
            self.sealer.open(sealed, associated_data(stamp, key)).map_err(|why| Error::Unreadable(why.to_string()))?;
        Ok(as_json(opened.into()))
    }
}

/// Returns whether a row that is unreadable for this reason is corrupt. Otherwise the right encryption key opens it.
pub(super) fn is_corrupt(reason: &str) -> bool {
    reason != Unsealable::UnknownKey.to_string()
}

impl fmt::Debug for RowCodec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RowCodec").field("format", &self.format).finish_non_exhaustive()
    }
}

/// Returns the fingerprint of the key that encrypted a stored row, or `None` if the row is not encrypted.
pub(super) fn row_fingerprint(body: &[u8]) -> Option<u32> {
    key_fingerprint(body.get(sealed_at(body)?..)?)
}

/// Returns the namespace and the generation that an encrypted row was written in, if it shows them.
pub(super) fn row_generation(body: &[u8]) -> Option<(NamespaceId, Generation)> {
    let (namespace, rest) = body.get(HEAD_BYTES..).filter(|_| body.starts_with(DATED_HEAD))?.split_first_chunk()?;
    let namespace = NamespaceId(u64::from_be_bytes(*namespace));
    Some((namespace, Generation(u64::from_be_bytes(*rest.first_chunk()?))))
}

/// Returns the offset of a row's sealed bytes, or `None` if it is not sealed.
fn sealed_at(body: &[u8]) -> Option<usize> {
    let dated = body.starts_with(DATED_HEAD).then_some(HEAD_BYTES + 2 * size_of::<u64>());
    dated.or(body.starts_with(SEALED_HEAD).then_some(HEAD_BYTES))
}

fn associated_data<'a>(stamp: &'a str, key: &'a RowKey) -> AssociatedData<'a> {
    AssociatedData::Row { stamp, namespace: &key.namespace, key: &key.key }
}

/// Converts a MessagePack row to JSON. Any other bytes, even invalid ones, are returned unchanged for the caller to
/// parse.
fn as_json(body: Bytes) -> Bytes {
    match body.first_chunk() {
        Some(head) if is_head(head) => unpacked(&body).map_or(body, Bytes::from),
        _ => body,
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{ClusterId, Epoch, Version};

    use super::*;
    use ringhold_backends::{Envelope, Stamp};
    use ringhold_engine::seal::{Keys, Settings};

    const VALUE: &str = r#"{"canary":12345678901234567890123,"n":1.50,"list":["ä",null,1E5]}"#;

    fn codec(format: Format, wants: Wants) -> RowCodec {
        let keys = Keys::parse(&"07".repeat(32)).unwrap();
        let codec = RowCodec::new(format, Arc::new(Sealer::new(&Settings { keys, threshold: 10 }).unwrap()));
        codec.sealings.store(Arc::new(Sealings { by_space: HashMap::new(), fallback: wants }));
        codec
    }

    fn row() -> Row {
        let stamp = Stamp { cluster: ClusterId(7), number: Version { epoch: Epoch(8), seq: 8 } };
        let body = format!(
            r#"{{"ver":"{}","key":"k","data_type":"Dictionary","strategy":"Lfu","created_at_ms":2199023255552,
            "expires_at_ms":null,"tags":["canary"],"metadata":{{"canary":[1.0]}},"value":{VALUE}}}"#,
            stamp.to_text()
        );
        let key = RowKey { namespace: "tenant".into(), key: "k".into() };
        Row { key, stamp, ttl_ms: Some(5), body: body.into() }
    }

    fn shown(body: &Bytes) -> String {
        let envelope: Envelope<'_> = serde_json::from_slice(body).unwrap();
        assert_eq!(envelope.value.get(), VALUE);
        format!("{envelope:?}")
    }

    #[test]
    fn an_encrypted_row_on_a_disk_shows_its_generation() {
        let codec = codec(Format::Json, Wants { compression: false, encryption: true });
        for (since, shown) in [(5, Some((NamespaceId(3), Generation(9)))), (0, None)] {
            let home = format!(r#""home":{{"namespace":3,"generation":9,"since":{since}}},"tags""#);
            let row = Row { body: String::from_utf8_lossy(&row().body).replace(r#""tags""#, &home).into(), ..row() };
            let body = codec.encode(Backend::File, std::slice::from_ref(&row)).0[0].body.clone();
            assert_eq!((row_generation(&body), Stamp::of(&body)), (shown, Some(row.stamp)));
            assert!(row_fingerprint(&body).is_some());
            assert_eq!(codec.decode(&row.key, body), Ok(row.body));
        }
    }

    #[test]
    fn every_form_shows_its_stamp_and_is_read_whatever_is_written() {
        let row = row();
        let all = [false, true]
            .into_iter()
            .flat_map(|compression| [false, true].map(|encryption| Wants { compression, encryption }));
        let all: Vec<_> = all.flat_map(|wants| [(Format::Json, wants), (Format::Msgpack, wants)]).collect();
        for (format, wants) in &all {
            let encode = codec(*format, *wants).encode(Backend::Redis, std::slice::from_ref(&row)).0.into_owned();
            let body = &encode[0].body;
            assert_eq!(Stamp::of(body), Some(row.stamp), "{format:?} {wants:?}");
            let has_canary = body.windows(6).any(|part| part == b"canary");
            // Encryption must hide the marker text `canary`. Without encryption the text must be visible in the row,
            // unless compression has broken it up.
            assert!(
                if wants.encryption { !has_canary } else { has_canary || wants.compression },
                "{format:?} {wants:?}"
            );
            for (format, wants) in &all {
                let decode = codec(*format, *wants).decode(&row.key, body.clone()).unwrap();
                assert_eq!(shown(&decode), shown(&row.body));
            }
        }
    }

    #[test]
    fn bookkeeping_rows_are_readable_without_an_encryption_key() {
        let row = Row { key: RowKey { namespace: "".into(), key: "ranges".into() }, ..row() };
        let codec = codec(Format::Json, Wants { compression: false, encryption: true });
        assert_eq!(codec.encode(Backend::File, std::slice::from_ref(&row)).0[0].body, row.body);
    }

    #[test]
    fn a_row_that_cannot_be_encrypted_does_not_fail_the_others() {
        let other = Row { key: RowKey { namespace: "".into(), key: "ranges".into() }, ..row() };
        let codec = RowCodec::default();
        codec.sealings.store(Arc::new(Sealings {
            fallback: Wants { compression: false, encryption: true },
            ..Sealings::default()
        }));
        let rows = [row(), other.clone(), row()];
        let (sent, refused) = codec.encode(Backend::Redis, &rows);
        assert_eq!((&*sent, refused.iter().map(|(at, _)| *at).collect::<Vec<_>>()), (&[other][..], vec![0, 2]));
    }

    #[test]
    fn a_sealed_row_opens_under_its_key_and_stamp_only() {
        let (row, codec) = (row(), codec(Format::Json, Wants { compression: false, encryption: true }));
        let body = codec.encode(Backend::Redis, std::slice::from_ref(&row)).0[0].body.clone();
        let other = RowKey { key: "l".into(), ..row.key.clone() };
        assert!(matches!(codec.decode(&other, body.clone()), Err(Error::Unreadable(_))));
        let mut newer = body.to_vec();
        newer[HEAD_BYTES - 1] += 1;
        assert!(Stamp::of(&newer).is_some_and(|stamp| row.stamp.is_older_than(stamp)));
        assert!(matches!(codec.decode(&row.key, newer.into()), Err(Error::Unreadable(_))));
        for length in SEALED_HEAD.len()..body.len() {
            assert!(matches!(codec.decode(&row.key, body.slice(..length)), Err(Error::Unreadable(_))), "{length}");
        }
    }
}
