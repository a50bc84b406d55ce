//! The members of an item in JSON, and the short responses of the reads that select some of them with `fields`.

use ringhold_commands::Value;
use ringhold_model::{config::Backend, value::Kind, wire::ItemRef};

use crate::respond::{
    ItemResponse,
    splice::{number, raw, timestamp, ttl, version},
};

/// The most bytes that the members of an item take, apart from its value and metadata.
const MEMBERS_BYTES_MAX: usize = 320;

/// A member of an item.
#[derive(Clone, Copy)]
enum Field {
    Value,
    DataType,
    Ttl,
    CreatedAt,
    AccessedAt,
    AccessCount,
    Size,
    Metadata,
    Version,
    Strategy,
    Backend,
}

/// The names of the members, in the order of [`Field`].
pub(crate) const NAMES: [&str; 11] = [
    "value",
    "data_type",
    "ttl",
    "created_at",
    "accessed_at",
    "access_count",
    "size",
    "metadata",
    "version",
    "strategy",
    "backend",
];

/// A set of an item's members, which is never empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fields(u16);

impl Fields {
    pub(crate) const ALL: Self = Self(u16::MAX);

    /// Parses names that are separated by commas. Returns `None` if one is unknown.
    pub(crate) fn parse(list: &str) -> Option<Self> {
        let bit = |name| NAMES.iter().position(|known| *known == name).map(|at| 1 << at);
        list.split(',').try_fold(0, |bits, name| Some(bits | bit(name)?)).map(Self)
    }

    const fn has(self, field: Field) -> bool {
        self.0 & 1 << field as u16 != 0
    }

    /// Returns about how many bytes [`Fields::write_object`] writes.
    pub(crate) fn bytes_of(self, item: &ItemRef<'_>) -> usize {
        MEMBERS_BYTES_MAX.min(32 * self.0.count_ones() as usize)
            + if self.has(Field::Value) { item.value.len() } else { 0 }
            + item.metadata.filter(|_| self.has(Field::Metadata)).map_or(0, <[u8]>::len)
    }

    /// Writes an object with these members of an item.
    pub(crate) fn write_object(self, out: &mut Vec<u8>, item: &ItemRef<'_>, backend: Backend) {
        let first_comma = out.len();
        self.write_members(out, item, backend);
        out[first_comma] = b'{';
        out.push(b'}');
    }

    /// Writes these members of an item, each after a comma. It is inlined, so that [`Fields::ALL`] costs no checks.
    #[inline(always)]
    pub(crate) fn write_members(self, out: &mut Vec<u8>, item: &ItemRef<'_>, backend: Backend) {
        if self.has(Field::Value) {
            raw(out, ",\"value\":");
            out.extend_from_slice(&item.json());
        }
        if self.has(Field::DataType) {
            word(out, ",\"data_type\":\"", item.data_type.data_type().as_str());
        }
        if self.has(Field::Ttl) {
            ttl(out, ",\"ttl\":", item.ttl_ms);
        }
        if self.has(Field::CreatedAt) {
            timestamp(out, ",\"created_at\":", item.created_at_ms);
        }
        if self.has(Field::AccessedAt) {
            timestamp(out, ",\"accessed_at\":", item.accessed_at_ms);
        }
        if self.has(Field::AccessCount) {
            number(out, ",\"access_count\":", item.access_count);
        }
        if self.has(Field::Size) {
            number(out, ",\"size\":", item.size);
        }
        if self.has(Field::Metadata) {
            raw(out, ",\"metadata\":");
            out.extend_from_slice(item.metadata.unwrap_or(b"null"));
        }
        if self.has(Field::Version) {
            version(out, ",\"version\":", item.version);
        }
        if self.has(Field::Strategy) {
            word(out, ",\"strategy\":\"", item.strategy.as_str());
        }
        if self.has(Field::Backend) {
            word(out, ",\"backend\":\"", backend.as_str());
        }
    }

    /// Returns the response of `get` for an item that was found.
    pub(super) fn hit(self, item: &ItemRef<'_>, backend: Backend) -> ItemResponse {
        ItemResponse::json(self.bytes_of(item), |out| {
            raw(out, "{\"item\":");
            self.write_object(out, item, backend);
            out.push(b'}');
        })
    }
}

/// Returns the response of `get` with `fields` for a key that was not found.
pub(super) fn miss() -> ItemResponse {
    const MISS: &str = "{\"item\":null}";
    ItemResponse::json(MISS.len(), |out| raw(out, MISS))
}

/// Returns the response of `get` with `bytes=true`, if the item's value is binary.
pub(super) fn as_bytes(item: &ItemRef<'_>) -> Option<ItemResponse> {
    matches!(item.data_type, Kind::Binary | Kind::Bytes)
        .then(|| ItemResponse::bytes(Value { kind: item.data_type, stored: item.value }.bytes().into_owned()))
}

/// Appends a label that ends with a quote, and a string that needs no escapes.
#[inline(always)]
fn word(out: &mut Vec<u8>, label: &str, text: &str) {
    raw(out, label);
    raw(out, text);
    out.push(b'"');
}
