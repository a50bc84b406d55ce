//! What a backend is given to keep: rows, each with a stamp that orders it among the rows of its key.

use std::{borrow::Cow, sync::Arc, time::Duration};

use bytes::Bytes;
use ringhold_model::{
    ClusterId, Epoch, Generation, MembershipId, NamespaceId, RouterId, Version, config::Strategy, value::Kind,
    wire::NewRecord,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::packed;

/// What a row begins with, before its stamp; one in another notation with something else that is as long.
const HEAD: &[u8; 8] = b"{\"ver\":\"";
/// What a sealed row begins with, before its stamp.
pub const SEALED_HEAD: &[u8] = b"sealed1:";
/// Digits of a stamp as text.
pub const STAMP_DIGITS: usize = 48;
/// Bytes of a row up to the end of its stamp.
pub const HEAD_BYTES: usize = 8 + STAMP_DIGITS;
/// What follows the stamp in a row that stands for a removal.
const REMOVED: &[u8] = b"\",\"removed\":true}";

/// Names a row's item.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RowKey {
    /// Name of the namespace.
    pub namespace: Arc<str>,
    /// The key.
    pub key: Box<str>,
}

/// Orders the rows of one key. Of rows of different clusters neither is older: the one that is written stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// Who wrote it.
    pub cluster: ClusterId,
    /// Epoch of the range, and a number that its primary gave out once.
    pub number: Version,
}

/// A row to be kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Its item.
    pub key: RowKey,
    /// Its stamp, which the body holds too.
    pub stamp: Stamp,
    /// Milliseconds that the backend is to keep it; `None`: until it is removed.
    pub ttl_ms: Option<u64>,
    /// JSON text that begins with the stamp; see [`Envelope`].
    pub body: Bytes,
}

/// The body of a row: an item with all that is known of it.
#[derive(Debug, Deserialize, Serialize)]
pub struct Envelope<'a> {
    /// The stamp; first, in a place that backends find without reading the rest.
    pub ver: Box<str>,
    /// The key.
    pub key: Box<str>,
    /// What the value is.
    pub data_type: Kind,
    /// The item's own strategy.
    pub strategy: Option<Strategy>,
    /// The write that made the row; `None`: it was made by an older version, or lies on a node's own disk.
    pub maker: Option<Maker>,
    /// Where it belongs; `None`: it was made by an older version, and is of no use after a restart of all nodes.
    #[serde(default)]
    pub home: Option<Home>,
    /// Wall clock, milliseconds since 1970.
    pub created_at_ms: u64,
    /// Wall clock at which it ends; `None`: it does not expire.
    pub expires_at_ms: Option<u64>,
    /// Its tags.
    pub tags: Vec<Box<str>>,
    /// JSON object.
    #[serde(borrow)]
    pub metadata: Option<&'a RawValue>,
    /// The value, as JSON.
    #[serde(borrow)]
    pub value: &'a RawValue,
}

/// Which namespace of this name a row is of, and which generation of it: clears and deletions of namespaces are told by that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Home {
    /// Id of the namespace.
    pub namespace: NamespaceId,
    /// Generation of the record that the row was written for.
    pub generation: Generation,
    /// On a node's own disk, which membership in its range the node wrote it in; else zero.
    #[serde(default)]
    pub since: MembershipId,
}

/// Names the write that made a row, so that it is known when it is sent again after its node was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Maker {
    /// First half of its operation id.
    pub router: RouterId,
    /// Second half.
    pub n: u64,
    /// What it was.
    pub kind: WriteKind,
}

/// What a write did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum WriteKind {
    /// It stored a value that was given.
    Set,
    /// It added to a number.
    Increment,
    /// It gave a new time to live.
    Touch,
}

impl Stamp {
    /// The stamp as text: digits whose order is that of the stamps of a cluster.
    pub fn to_text(self) -> String {
        format!("{:016x}{:016x}{:016x}", self.cluster.0, self.number.epoch.0, self.number.seq)
    }

    /// The stamp of such a text.
    pub fn from_text(text: &str) -> Option<Self> {
        let digits = |at: usize| u64::from_str_radix(text.get(at..at + 16)?, 16).ok();
        (text.len() == STAMP_DIGITS).then_some(())?;
        let number = Version { epoch: Epoch(digits(16)?), seq: digits(32)? };
        Some(Self { cluster: ClusterId(digits(0)?), number })
    }

    /// The stamp of a row; `None`: the bytes are none.
    pub fn of(body: &[u8]) -> Option<Self> {
        let (head, rest) = body.split_first_chunk()?;
        let is_row = head == HEAD || head == SEALED_HEAD || packed::is_head(head);
        let text = rest.get(..STAMP_DIGITS).filter(|_| is_row)?;
        Self::from_text(std::str::from_utf8(text).ok()?)
    }

    /// Whether this row must not take the place of one with the stamp `there`.
    pub fn is_older_than(self, there: Self) -> bool {
        self.cluster == there.cluster && self.number < there.number
    }
}

impl Row {
    /// A row that only keeps older ones from coming back, for so long.
    pub fn removal(key: RowKey, stamp: Stamp, ttl: Duration) -> Self {
        let body = [HEAD, stamp.to_text().as_bytes(), REMOVED].concat();
        Self { key, stamp, ttl_ms: Some(ttl.as_millis() as u64), body: body.into() }
    }
}

/// Whether a row's body stands for a removal.
pub fn is_removal(body: &[u8]) -> bool {
    body.get(HEAD_BYTES..) == Some(REMOVED)
}

impl<'a> Envelope<'a> {
    /// The row's body.
    ///
    /// # Errors
    /// The item is not what JSON can hold, which its checks exclude.
    pub fn to_body(&self) -> Result<Bytes, serde_json::Error> {
        serde_json::to_vec(self).map(Bytes::from)
    }

    /// The value as it was stored. `None`: it is not what the row says that it is.
    pub fn plain(&self) -> Option<Cow<'a, [u8]>> {
        self.data_type.from_json(self.value.get().as_bytes())
    }
}

/// The body of the row of an item that has so many milliseconds to live. `None`: it is not what JSON can hold, which its checks exclude.
pub fn body_of(
    (key, stamp): (&str, Stamp),
    record: &NewRecord<'_>,
    (maker, home): (Option<Maker>, Option<Home>),
    (wall_ms, ttl_ms): (u64, Option<u64>),
) -> Option<Bytes> {
    let value = record.data_type.to_json(record.value);
    let envelope = Envelope {
        ver: stamp.to_text().into(),
        key: key.into(),
        data_type: record.data_type,
        strategy: record.strategy,
        maker,
        home,
        created_at_ms: record.history.map_or(wall_ms, |history| history.created_at_ms),
        expires_at_ms: ttl_ms.map(|ttl| wall_ms.saturating_add(ttl)),
        tags: record.tags.iter().map(|tag| (*tag).into()).collect(),
        metadata: record.metadata.map(serde_json::from_slice).transpose().ok()?,
        value: serde_json::from_slice(&value).ok()?,
    };
    envelope.to_body().ok()
}

/// The value in a row's body, if the row has this stamp.
pub fn value_in(body: &[u8], stamp: Stamp) -> Option<Cow<'_, [u8]>> {
    let is_it = Stamp::of(body) == Some(stamp);
    is_it.then(|| serde_json::from_slice::<Envelope<'_>>(body).ok()?.plain()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(cluster: u64, epoch: u64, seq: u64) -> Stamp {
        Stamp { cluster: ClusterId(cluster), number: Version { epoch: Epoch(epoch), seq } }
    }

    #[test]
    fn stamps_are_ordered_as_their_texts_are() {
        let stamps = [stamp(1, 1, 1), stamp(1, 1, 2), stamp(1, 2, 0), stamp(1, 2, u64::MAX), stamp(1, 300, 4)];
        for pair in stamps.windows(2) {
            assert!(pair[0].is_older_than(pair[1]) && !pair[1].is_older_than(pair[0]));
            assert!(pair[0].to_text() < pair[1].to_text());
            assert_eq!(Stamp::from_text(&pair[0].to_text()), Some(pair[0]));
        }
        assert!(!stamp(1, 1, 1).is_older_than(stamp(2, 9, 9)), "rows of another cluster hold up nobody");
    }

    #[test]
    fn a_row_is_written_as_1168c6a_writes_it_and_bytes_as_a_json_string() {
        let body = |value, data_type| {
            let record = NewRecord { tags: vec!["t"], metadata: Some(b"{}"), ..NewRecord::new(value, data_type) };
            body_of(("k", stamp(1, 2, 3)), &record, (None, None), (5, Some(6))).unwrap()
        };
        let ver = "000000000000000100000000000000020000000000000003";
        for (value, kind, written) in [
            (&b"[1.50]"[..], Kind::List, r#""List",_"value":[1.50]"#),
            (b"{\"\n", Kind::Text, r#""Text",_"value":"{\"\n""#),
            (b"\x0e\xff", Kind::Bytes, r#""Bytes",_"value":"Dv8=""#),
        ] {
            let (kind_text, value_text) = written.split_once('_').unwrap();
            let rest = r#""strategy":null,"maker":null,"home":null,"created_at_ms":5,"expires_at_ms":11,"tags":["t"],"metadata":{},"#;
            let expected = format!(r#"{{"ver":"{ver}","key":"k","data_type":{kind_text}{rest}{value_text}}}"#);
            let body = body(value, kind);
            assert_eq!(std::str::from_utf8(&body).unwrap(), expected);
            assert_eq!(value_in(&body, stamp(1, 2, 3)).as_deref(), Some(value));
        }
    }

    #[test]
    fn a_body_shows_its_stamp_before_anything_else() {
        let stamp = stamp(7, 8, 9);
        let value = RawValue::from_string("[1, 2]".into()).unwrap();
        let envelope = Envelope {
            ver: stamp.to_text().into(),
            key: "k".into(),
            data_type: Kind::List,
            strategy: Some(Strategy::Lfu),
            maker: None,
            home: None,
            created_at_ms: 5,
            expires_at_ms: None,
            tags: vec!["t".into()],
            metadata: None,
            value: &value,
        };
        let body = envelope.to_body().unwrap();
        assert_eq!(Stamp::of(&body), Some(stamp));
        let read: Envelope<'_> = serde_json::from_slice(&body).unwrap();
        assert_eq!((read.value.get(), read.strategy, &*read.tags[0]), ("[1, 2]", Some(Strategy::Lfu), "t"));
        assert_eq!(Stamp::of(b"{\"ver\":\"1\"}"), None);
        let key = RowKey { namespace: "default".into(), key: "k".into() };
        let removal = Row::removal(key, stamp, Duration::from_secs(1)).body;
        assert_eq!((Stamp::of(&removal), is_removal(&removal), is_removal(&body)), (Some(stamp), true, false));
        assert!(serde_json::from_slice::<Envelope<'_>>(&removal).is_err(), "nobody takes it for an item");
    }
}
