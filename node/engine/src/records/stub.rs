//! The encoding of a stub, which refers to a record's row in a backend. The cached value, if any, follows it.
//!
//! ```text
//! | tier 1 | epoch 8 | number 8 | size 8 | value |
//! ```
//!
//! The table decides which items exist, and the backend only holds their bytes. A row is current only while a stub
//! refers to it; any other row is an orphan.

use ringhold_model::{
    Epoch, Version,
    value::{Stub, Tier},
};

/// The size of an encoded stub.
pub const STUB_BYTES: usize = 25;
pub(super) const TIERS: [Tier; 4] = [Tier::Backend, Tier::Both, Tier::Passing, Tier::Dirty];

/// Encodes a stub.
pub(crate) fn to_bytes(stub: Stub) -> [u8; STUB_BYTES] {
    let mut bytes = [stub.tier as u8; STUB_BYTES];
    bytes[1..9].copy_from_slice(&stub.stamp.epoch.0.to_be_bytes());
    bytes[9..17].copy_from_slice(&stub.stamp.seq.to_be_bytes());
    bytes[17..].copy_from_slice(&stub.size.to_be_bytes());
    bytes
}

/// Decodes the stub at the start of `bytes`, or returns `None` if there is none.
pub(crate) fn read(bytes: &[u8]) -> Option<Stub> {
    let head = bytes.first_chunk::<STUB_BYTES>()?;
    let number = |at: usize| u64::from_be_bytes(head[at..at + 8].try_into().expect("eight bytes"));
    let tier = *TIERS.get(usize::from(head[0]))?;
    Some(Stub { stamp: Version { epoch: Epoch(number(1)), seq: number(9) }, size: number(17), tier })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stub_is_the_bytes_that_1168c6a_knows() {
        let stub = Stub { stamp: Version { epoch: Epoch(u64::MAX), seq: 7 }, size: 1 << 40, tier: Tier::Passing };
        let bytes = to_bytes(stub);
        assert_eq!(bytes, *b"\x02\xff\xff\xff\xff\xff\xff\xff\xff\0\0\0\0\0\0\0\x07\0\0\x01\0\0\0\0\0");
        assert_eq!((read(&bytes), read(&bytes[..24]), read(&[4; 25])), (Some(stub), None, None));
    }
}
