//! Members of structures: hashes, sets, sorted sets and lists.
//!
//! A member is a name and a value, both any bytes: a set's have no value, a sorted set's have a [`Score`] in its place. All members of one
//! structure, in any order, are its value wherever it stands as a whole: in answers, exports and on the way to other nodes.

use serde::{Deserialize, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64;

/// Bits of a [`place`]: it is a cursor, and clients keep those in doubles.
const PLACE_BITS: u32 = 52;

/// A member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member<'a> {
    /// What it is found by.
    #[serde(serialize_with = "bytes")]
    pub name: &'a [u8],
    /// A hash's value, a list's element, a sorted set's [`Score::to_bytes`], nothing in a set.
    #[serde(serialize_with = "bytes")]
    pub value: &'a [u8],
}

/// Left alone, serde writes them one by one.
fn bytes<S: Serializer>(bytes: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

impl Member<'_> {
    /// What it takes in the value of a structure.
    pub fn bytes(&self) -> usize {
        let length = |part: &[u8]| (part.len().max(1).ilog2() / 7 + 1) as usize + part.len();
        length(self.name) + length(self.value)
    }
}

/// What a sorted set orders its members by: a number, infinities included.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct Score(f64);

impl Score {
    /// `None`: it is not a number. There is one zero.
    pub fn new(score: f64) -> Option<Self> {
        (!score.is_nan()).then_some(Self(score + 0.0))
    }

    /// The number.
    pub const fn get(self) -> f64 {
        self.0
    }

    /// Eight bytes that are ordered as scores are.
    pub fn to_bytes(self) -> [u8; 8] {
        let bits = self.0.to_bits();
        let ordered = if bits >> 63 == 0 { bits | 1 << 63 } else { !bits };
        ordered.to_be_bytes()
    }

    /// The score that has these bytes. `None`: none has.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let ordered = u64::from_be_bytes(bytes.try_into().ok()?);
        let bits = if ordered >> 63 == 0 { !ordered } else { ordered & !(1 << 63) };
        Self::new(f64::from_bits(bits)).filter(|score| score.to_bytes() == bytes)
    }
}

/// Where a member stands among those of its structure, whatever others there are: a walk that goes on from a place misses nobody who is
/// there all the time. Below 2^52.
pub fn place(name: &[u8]) -> u64 {
    xxh3_64(name) >> (u64::BITS - PLACE_BITS)
}

/// Appends a member to the value of a structure.
pub fn append(out: &mut Vec<u8>, member: Member<'_>) {
    for part in [member.name, member.value] {
        let mut length = part.len();
        while length >= 0x80 {
            out.push(length as u8 | 0x80);
            length >>= 7;
        }
        out.push(length as u8);
        out.extend_from_slice(part);
    }
}

/// The members in the value of a structure; `None` where the bytes are none, and it ends there.
pub fn members(value: &[u8]) -> impl Iterator<Item = Option<Member<'_>>> {
    let mut rest = value;
    std::iter::from_fn(move || {
        (!rest.is_empty()).then(|| {
            let member = next(&mut rest);
            if member.is_none() {
                rest = &[];
            }
            member
        })
    })
}

/// Takes the member that these bytes begin with. `None`: they do not begin with one.
pub fn next<'a>(bytes: &mut &'a [u8]) -> Option<Member<'a>> {
    Some(Member { name: take(bytes)?, value: take(bytes)? })
}

fn take<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut length = 0;
    for shift in (0..35).step_by(7) {
        let byte = *rest.split_off_first()?;
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return rest.split_off(..length);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_bytes_of_scores_are_ordered_as_they_are(one in any::<f64>(), other in any::<f64>()) {
            let all = [one, other, 0.0, -0.0, f64::INFINITY, f64::NEG_INFINITY];
            let scores: Vec<_> = all.into_iter().filter_map(Score::new).collect();
            for one in &scores {
                prop_assert_eq!(Score::from_bytes(&one.to_bytes()), Some(*one));
                for other in &scores {
                    prop_assert_eq!(one.partial_cmp(other), Some(one.to_bytes().cmp(&other.to_bytes())));
                }
            }
        }

        #[test]
        fn any_bytes_are_members_or_end_there(value in any::<Vec<u8>>()) {
            let all: Vec<_> = members(&value).collect();
            prop_assert!(all.iter().rev().skip(1).all(Option::is_some));
        }
    }
}
