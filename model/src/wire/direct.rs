//! Hand-written encoders and decoders for the most frequent messages: single-key gets and sets, and their results.
//!
//! They produce and accept exactly the same bytes as serde, and fall back to serde for all other messages.

use super::{
    codec::{WireError, decode, decode_next, encode_onto},
    outcome::{ItemRef, PointResult},
    parts::{Parts, append, bytes, number, optional, version},
    point::{Action, NewRecord, PointFrame, PointOp, PointRequest},
    ttl::Ttl,
};

/// The size in bytes from which a value is sent from where it is stored, instead of being copied into its frame.
pub const SHARED_BYTES_MIN: usize = 128 << 10;
use crate::{
    config::{Backend, Strategy},
    ids::{Epoch, NamespaceId, RouterId},
    value::Kind,
};

/// The maximum number of operations for which the decoder preallocates, because the count in a frame is untrusted.
const PREALLOCATED_OPS_MAX: usize = 1_024;

impl<'a> PointRequest<'a> {
    /// Decodes a complete request. Trailing bytes are an error.
    pub fn read(bytes: &'a [u8]) -> Result<Self, WireError> {
        let (request, rest) = Self::read_next(bytes)?;
        decode::<()>(rest).map(|()| request)
    }

    /// Like [`Self::read`], and also returns the bytes that follow the request, such as an
    /// [`Attribution`](super::Attribution).
    pub fn read_next(bytes: &'a [u8]) -> Result<(Self, &'a [u8]), WireError> {
        let (head, mut rest) = PointFrame::read_head(bytes)?;
        let PointFrame { view, namespace, backend, router, lowest_open, retry, any_copy, ops: count } = head;
        let mut ops = Vec::with_capacity(count.min(PREALLOCATED_OPS_MAX));
        for _ in 0..count {
            let (op, after) = PointOp::read(rest)?;
            ops.push(op);
            rest = after;
        }
        Ok((Self { view, namespace, backend, router, lowest_open, retry, any_copy, ops }, rest))
    }
}

/// The header of a frame. `ops` is the number of operations, which postcard writes before the list's elements.
impl PointFrame<usize> {
    /// Decodes the header, and returns the bytes that follow it.
    pub fn read_head(bytes: &[u8]) -> Result<(Self, &[u8]), WireError> {
        let mut parts = Parts(bytes);
        parts.head().map_or_else(|| decode_next(bytes), |head| Ok((head, parts.0)))
    }

    /// Appends the header to `out`. The caller then appends the operations.
    pub fn write(&self, out: &mut Vec<u8>) {
        for word in [self.view, self.namespace.0, self.backend as u64, self.router.0, self.lowest_open] {
            number(out, word);
        }
        out.extend_from_slice(&[self.retry.into(), self.any_copy.into()]);
        number(out, self.ops as u64);
    }
}

/// The namespace, backend and hash of the only key in a frame. The node decodes them early, so that it can prefetch the
/// record into the CPU cache. The rest of the frame is not validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Glimpse {
    /// The key's namespace and backend.
    pub space: (NamespaceId, Backend),
    /// The hash of the namespace and the key.
    pub hash: u64,
    /// Whether the action is [`Action::Get`].
    pub is_get: bool,
}

impl Glimpse {
    /// Decodes the start of a frame. Returns `None` unless the frame has exactly one operation.
    pub fn of(bytes: &[u8]) -> Option<Self> {
        let mut parts = Parts(bytes);
        let head = parts.head().filter(|head| head.ops == 1)?;
        let (hash, _epoch, _key) = (parts.number()?, parts.number()?, parts.bytes()?);
        Some(Self { space: (head.namespace, head.backend), hash, is_get: parts.number()? == 0 })
    }
}

impl<'a> PointOp<'a> {
    /// Decodes one operation from the start of `bytes`, and returns it with the remaining bytes.
    #[inline]
    pub fn read(bytes: &'a [u8]) -> Result<(Self, &'a [u8]), WireError> {
        let mut parts = Parts(bytes);
        match parts.operation() {
            Some(op) => Ok((op, parts.0)),
            None => decode_next(bytes),
        }
    }
}

impl PointOp<'_> {
    /// Appends the encoded operation to `out`. After an error, `out` may end in a partial operation.
    pub fn write(&self, out: &mut Vec<u8>) -> Result<(), WireError> {
        self.write_with(out, append)
    }

    /// Like [`PointOp::write`], but calls `put_value` in place of appending the value of an unconditional write.
    #[inline]
    pub fn write_with(&self, out: &mut Vec<u8>, put_value: impl FnOnce(&mut Vec<u8>, &[u8])) -> Result<(), WireError> {
        number(out, self.hash);
        number(out, self.epoch.0);
        bytes(out, self.key.as_bytes());
        match &self.action {
            Action::Get => out.push(0),
            Action::Set { n, record } if record.history.is_none() && record.when.is_empty() => {
                out.push(2);
                number(out, *n);
                number(out, record.value.len() as u64);
                put_value(out, record.value);
                out.push(u8::from(record.metadata.is_some()));
                record.metadata.into_iter().for_each(|metadata| bytes(out, metadata));
                number(out, record.tags.len() as u64);
                record.tags.iter().for_each(|tag| bytes(out, tag.as_bytes()));
                out.push(record.data_type as u8);
                out.push(u8::from(record.strategy.is_some()));
                record.strategy.into_iter().for_each(|strategy| out.push(strategy as u8));
                match record.ttl {
                    Ttl::Default => out.push(0),
                    Ttl::Never => out.push(1),
                    Ttl::Millis(ms) => {
                        out.push(2);
                        number(out, ms);
                    }
                    Ttl::Until(ms) => {
                        out.push(3);
                        number(out, ms);
                    }
                    Ttl::ThenStale { ttl_ms, stale_ms } => {
                        out.push(4);
                        optional(out, ttl_ms);
                        number(out, stale_ms);
                    }
                    rare => encode_onto(&rare, out)?,
                }
                // The record's last two fields, `history: None` and an empty list of conditions, each encode as a zero
                // byte.
                out.extend_from_slice(&[0, 0]);
            }
            action => encode_onto(action, out)?,
        }
        Ok(())
    }
}

impl ItemRef<'_> {
    /// Appends the part of an encoded [`PointResult::Hit`] that precedes the value.
    #[inline(always)]
    pub fn write_before_value(&self, out: &mut Vec<u8>) {
        out.push(0);
        number(out, self.value.len() as u64);
    }

    /// Appends the part of an encoded [`PointResult::Hit`] that follows the value.
    #[inline(always)]
    pub fn write_after_value(&self, out: &mut Vec<u8>) {
        number(out, self.size);
        out.push(u8::from(self.metadata.is_some()));
        self.metadata.into_iter().for_each(|metadata| bytes(out, metadata));
        out.extend_from_slice(&[self.data_type as u8, self.strategy as u8]);
        optional(out, self.ttl_ms);
        number(out, self.created_at_ms);
        number(out, self.accessed_at_ms);
        number(out, self.access_count);
        version(out, self.version);
    }
}

impl PointResult<'_> {
    /// Appends the encoded result to `out`. After an error, `out` may end in a partial result.
    pub fn write(&self, out: &mut Vec<u8>) -> Result<(), WireError> {
        match self {
            Self::Hit(item) => {
                item.write_before_value(out);
                append(out, item.value);
                item.write_after_value(out);
            }
            Self::Stored { version: stored, ttl_ms, strategy, copies } => {
                out.push(2);
                version(out, *stored);
                optional(out, *ttl_ms);
                out.extend_from_slice(&[*strategy as u8, *copies]);
            }
            result => encode_onto(result, out)?,
        }
        Ok(())
    }
}

impl<'a> PointResult<'a> {
    /// Decodes one result from the start of `bytes`, and returns it with the remaining bytes.
    #[inline]
    pub fn read(bytes: &'a [u8]) -> Result<(Self, &'a [u8]), WireError> {
        let mut parts = Parts(bytes);
        match parts.result() {
            Some(result) => Ok((result, parts.0)),
            None => decode_next(bytes),
        }
    }
}

impl<'a> Parts<'a> {
    #[inline(always)]
    fn head(&mut self) -> Option<PointFrame<usize>> {
        Some(PointFrame {
            view: self.number()?,
            namespace: NamespaceId(self.number()?),
            backend: self.one_of(Backend::ALL)?,
            router: RouterId(self.number()?),
            lowest_open: self.number()?,
            retry: self.flag()?,
            any_copy: self.flag()?,
            ops: self.number()?.try_into().ok()?,
        })
    }

    #[inline(always)]
    fn operation(&mut self) -> Option<PointOp<'a>> {
        Some(PointOp {
            hash: self.number()?,
            epoch: Epoch(self.number()?),
            key: self.text()?,
            action: match self.number()? {
                0 => Action::Get,
                1 => Action::Peek,
                2 => Action::Set { n: self.number()?, record: self.record()? },
                _ => return None,
            },
        })
    }

    /// Decodes a record that has no history and no conditions. Returns `None` for other records, which serde decodes.
    #[inline(always)]
    fn record(&mut self) -> Option<NewRecord<'a>> {
        let (value, metadata) = (self.bytes()?, self.optional(Self::bytes)?);
        let mut tags = Vec::new();
        for _ in 0..self.number()? {
            tags.push(self.text()?);
        }
        let data_type = self.one_of(&Kind::ALL)?;
        let strategy = self.optional(|parts| parts.one_of(Strategy::ALL))?;
        let ttl = match self.number()? {
            0 => Ttl::Default,
            1 => Ttl::Never,
            2 => Ttl::Millis(self.number()?),
            3 => Ttl::Until(self.number()?),
            4 => Ttl::ThenStale { ttl_ms: self.optional(Self::number)?, stale_ms: self.number()? },
            _ => return None,
        };
        let is_plain = self.0.split_off(..2)? == [0, 0];
        is_plain.then(|| NewRecord { metadata, tags, strategy, ttl, ..NewRecord::new(value, data_type) })
    }

    #[inline(always)]
    fn result(&mut self) -> Option<PointResult<'a>> {
        Some(match self.number()? {
            0 => PointResult::Hit(ItemRef {
                value: self.bytes()?,
                size: self.number()?,
                metadata: self.optional(Self::bytes)?,
                data_type: self.one_of(&Kind::ALL)?,
                strategy: self.one_of(Strategy::ALL)?,
                ttl_ms: self.optional(Self::number)?,
                created_at_ms: self.number()?,
                accessed_at_ms: self.number()?,
                access_count: self.number()?,
                version: self.version()?,
            }),
            2 => PointResult::Stored {
                version: self.version()?,
                ttl_ms: self.optional(Self::number)?,
                strategy: self.one_of(Strategy::ALL)?,
                copies: *self.0.split_off_first()?,
            },
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::{
        prelude::{any, prop, prop_assert_eq, proptest},
        strategy::Strategy as Generated,
    };

    use super::*;
    use crate::{
        ids::Version,
        wire::{Condition, Fault, History, encode},
    };

    /// Generates numbers of every encoded length.
    fn numbers() -> impl Generated<Value = u64> {
        (any::<u64>(), 0..64_u32).prop_map(|(bits, shift)| bits >> shift)
    }

    #[test]
    fn a_glimpse_tells_of_the_only_operation_of_a_frame() {
        let space @ (namespace, backend) = (NamespaceId(7), Backend::Redis);
        let glimpse = |action: Action<'_>, count| {
            let ops = vec![PointOp { hash: u64::MAX, epoch: Epoch(300), key: "key", action }; count];
            let (router, retry, any_copy) = (RouterId(2), false, false);
            let frame = PointFrame { view: 1, namespace, backend, router, lowest_open: 3, retry, any_copy, ops };
            Glimpse::of(&encode(&frame).unwrap())
        };
        let expected = |is_get| Some(Glimpse { space, hash: u64::MAX, is_get });
        assert_eq!(glimpse(Action::Get, 1), expected(true));
        assert_eq!(glimpse(Action::Delete { n: 0, when: Vec::new() }, 1), expected(false));
        assert_eq!((glimpse(Action::Get, 0), glimpse(Action::Get, 2)), (None, None));
    }

    proptest! {
        #[test]
        fn operations_are_written_as_serde_writes_them(
            (hash, epoch, n, ms) in (numbers(), numbers(), numbers(), numbers()),
            (key, value) in (".{1,200}", prop::collection::vec(any::<u8>(), 1..300)),
            tags in prop::collection::vec(".{1,9}", 0..3),
            (is_given, has_more) in any::<(bool, bool)>(),
            (at, byte, cut) in any::<(prop::sample::Index, u8, prop::sample::Index)>(),
        ) {
            let frame = PointFrame {
                view: n,
                namespace: NamespaceId(ms),
                backend: Backend::Memory,
                router: RouterId(hash),
                lowest_open: epoch,
                retry: is_given,
                any_copy: has_more,
                ops: Vec::new(),
            };
            let (kind, ttl) = if is_given { (Kind::Text, Ttl::Millis(ms)) } else { (Kind::String, Ttl::Never) };
            let stale = Ttl::ThenStale { ttl_ms: is_given.then_some(ms), stale_ms: n };
            let record = NewRecord {
                metadata: is_given.then_some(&value[..]),
                tags: tags.iter().map(AsRef::as_ref).collect(),
                strategy: is_given.then_some(Strategy::Gdsf),
                ttl,
                history: has_more.then_some(History { created_at_ms: ms, accessed_at_ms: n, access_count: 1 }),
                when: if has_more { vec![Condition::Absent] } else { Vec::new() },
                ..NewRecord::new(&value, kind)
            };
            let actions = [
                Action::Get,
                Action::Peek,
                Action::Set { n, record: NewRecord { ttl: Ttl::Default, ..record.clone() } },
                Action::Set { n, record: NewRecord { ttl: Ttl::Until(ms), ..record.clone() } },
                Action::Set { n, record: record.clone() },
                Action::Set { n, record: NewRecord { ttl: stale, ..record.clone() } },
                Action::Swap { n, record },
                Action::Delete { n, when: Vec::new() },
            ];
            for action in actions {
                let op = PointOp { hash, epoch: Epoch(epoch), key: &key, action };
                let mut written = b"before".to_vec();
                op.write(&mut written).unwrap();
                prop_assert_eq!(&written[6..], encode(&op).unwrap());
                let mut bytes = written.split_off(6);
                let frame = PointFrame { ops: vec![op.clone(), op.clone()], ..frame.clone() };
                let whole = encode(&frame).unwrap();
                let (head, _) = decode_next::<PointFrame<usize>>(&whole).unwrap();
                let mut begun = Vec::new();
                head.write(&mut begun);
                prop_assert_eq!(begun, encode(&head).unwrap());
                prop_assert_eq!(PointRequest::read(&whole), Ok(frame));
                let mut whole = whole;
                let place = at.index(whole.len());
                whole[place] = byte;
                prop_assert_eq!(PointRequest::read(&whole).ok(), decode(&whole).ok());
                bytes.extend(b"after");
                prop_assert_eq!(PointOp::read(&bytes), Ok((op, &b"after"[..])));
                // The decoder must also agree with serde on corrupt and truncated input.
                let place = at.index(bytes.len());
                bytes[place] = byte;
                prop_assert_eq!(PointOp::read(&bytes), decode_next(&bytes));
                bytes.truncate(cut.index(bytes.len()));
                prop_assert_eq!(PointOp::read(&bytes), decode_next(&bytes));
            }
        }

        #[test]
        fn results_are_read_as_serde_reads_them(
            (size, ms, count, epoch) in (numbers(), numbers(), numbers(), numbers()),
            value in prop::collection::vec(any::<u8>(), 0..200),
            (kind, strategy) in (prop::sample::select(&Kind::ALL), prop::sample::select(Strategy::ALL)),
            (is_given, copies, cut) in any::<(bool, u8, prop::sample::Index)>(),
            (at, byte) in any::<(prop::sample::Index, u8)>(),
        ) {
            let (version, ttl_ms) = (Version { epoch: Epoch(epoch), seq: count }, is_given.then_some(ms));
            let item = ItemRef {
                value: &value,
                size,
                metadata: is_given.then_some(&value[..]),
                data_type: kind,
                strategy,
                ttl_ms,
                created_at_ms: ms,
                accessed_at_ms: size,
                access_count: count,
                version,
            };
            let stored = PointResult::Stored { version, ttl_ms, strategy, copies };
            for result in [PointResult::Hit(item), stored, PointResult::Miss, PointResult::Failed(Fault::Busy)] {
                let mut bytes = encode(&result).unwrap();
                let mut written = Vec::new();
                result.write(&mut written).unwrap();
                prop_assert_eq!(&written, &bytes);
                bytes.extend(b"after");
                prop_assert_eq!(PointResult::read(&bytes), Ok((result, &b"after"[..])));
                // The decoder must also agree with serde on corrupt and truncated input.
                let place = at.index(bytes.len());
                bytes[place] = byte;
                prop_assert_eq!(PointResult::read(&bytes), decode_next(&bytes));
                bytes.truncate(cut.index(bytes.len()));
                prop_assert_eq!(PointResult::read(&bytes), decode_next(&bytes));
            }
        }
    }
}
