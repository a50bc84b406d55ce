//! Overwrites part of a string, with at most one copy of the rest.

use ringhold_model::value::Kind;

use super::{Block, Head, spare};

impl Block {
    /// Returns whether the block holds a string's own bytes, as opposed to JSON, a sealed value or a backend's stub.
    pub(crate) fn is_patchable(&self) -> bool {
        matches!(self.data_type(), Kind::Text | Kind::Bytes) && !self.is_sealed() && !self.is_in_tiers()
    }

    /// Returns a copy of a [patchable](Self::is_patchable) record with `bytes` written at `offset`. Any gap is filled
    /// with zeros. The caller assigns its version.
    pub(crate) fn patched(&self, offset: usize, bytes: &[u8]) -> Option<Self> {
        let (all, value) = (self.0.bytes(), self.value());
        let (kept, end) = (offset.min(value.len()), (offset + bytes.len()).min(value.len()));
        let parts = [&all[..self.value_at() + kept], &vec![0; offset - kept], bytes, &value[end..]];
        let shared = (offset == value.len()).then(|| self.shared_with(bytes)).flatten();
        let build = |head: Head| match &shared {
            Some(shared) => Self::sharing(head, shared.clone()),
            None => Self(spare::filled(head.into(), parts)),
        };
        let block = build(self.head());
        // Text stays text if whole characters are replaced by whole characters, which spares a scan of the value.
        let starts_character = |at: usize| value.get(at).is_none_or(|byte| byte & 0xc0 != 0x80);
        let stays_text = self.data_type() == Kind::Text && starts_character(kept) && starts_character(end);
        let kind = if stays_text && Kind::of(bytes).0 == Kind::Text { Kind::Text } else { Kind::of(block.value()).0 };
        if kind == self.data_type() {
            return Some(block);
        }
        let head = Head::new(self.head().shape(), (kind, self.strategy()), self.created_at_ms())?;
        let head = Head([head.0[0] | self.head().0[0] & super::HAS_STALE_WINDOW, head.0[1], head.0[2]]);
        Some(build(head.with_version(self.version())))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use ringhold_commands::Value;
    use ringhold_model::wire::{NewRecord, Ttl};

    use super::*;

    fn block(value: &[u8]) -> Block {
        let (ttl, tags) = (Ttl::ThenStale { ttl_ms: None, stale_ms: 500 }, vec!["tag"]);
        Block::build("k", &NewRecord { ttl, tags, ..NewRecord::new(value, Kind::of(value).0) }, 7).unwrap()
    }

    fn pieces() -> impl Strategy<Value = Vec<u8>> {
        let piece = prop::sample::select(vec![&b"a"[..], "é".as_bytes(), "€".as_bytes(), b"\xc3", b"\xa9"]);
        prop::collection::vec(piece, 1..4).prop_map(|pieces| pieces.concat())
    }

    proptest! {
        #[test]
        fn a_patched_block_equals_one_that_is_built_from_the_result(value in pieces(), offset in 0..12_usize, bytes in pieces()) {
            let patched = block(&value).patched(offset, &bytes).unwrap();
            let expected = block(&Value::patched(Some(Value { kind: Kind::Bytes, stored: &value }), offset, &bytes));
            prop_assert_eq!((patched.head_words(), patched.payload()), (expected.head_words(), expected.payload()));
        }
    }
}
