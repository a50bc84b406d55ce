//! The positions that serve as the member names of a list's elements.
//!
//! An element keeps its name while others are added and removed, so a change to a list is an ordinary edit of a few
//! members. A name is a 64-bit counter, followed by up to 8 bytes of fraction for an element that was inserted between
//! two others. Names sort in the order of the list.

const COUNTER_BYTES: usize = 8;
/// The distance between the positions of two consecutively pushed elements.
const ONE: u128 = 1 << 64;
/// The minimum distance between positions when list elements are renumbered to make space. It allows 32 more insertions
/// between any two of them.
const RENUMBERED_GAP_MIN: u128 = 1 << 32;

/// The position of an element in a list, as a 64.64 fixed-point number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(u128);

impl Position {
    /// The position of the first element of a new list. There is room for 2^63 pushes on either side.
    pub const START: Self = Self(1 << 127);

    /// Decodes the name of a member. Returns `None` unless [`Position::name`] produces it.
    pub fn from_name(name: &[u8]) -> Option<Self> {
        let mut bytes = [0; 16];
        bytes.get_mut(..name.len())?.copy_from_slice(name);
        (name.get(COUNTER_BYTES..)?.last() != Some(&0)).then_some(Self(u128::from_be_bytes(bytes)))
    }

    /// Encodes this position as a member name, without the trailing zero bytes of the fraction.
    pub fn name(self) -> Vec<u8> {
        let zeros = (self.0 as u64).trailing_zeros() as usize / 8;
        self.0.to_be_bytes()[..16 - zeros].to_vec()
    }

    /// Returns the position for an element pushed after this one, or `None` if the counter is exhausted.
    pub fn next(self) -> Option<Self> {
        (self.0 & !(ONE - 1)).checked_add(ONE).map(Self)
    }

    /// Returns the position for an element pushed before this one, or `None` if the counter is exhausted.
    pub fn previous(self) -> Option<Self> {
        (self.0 & !(ONE - 1)).checked_sub(ONE).map(Self)
    }

    /// Returns evenly spaced positions for `count` elements between the neighbours `before` and `after`. A neighbour of
    /// `None` stands for an end of the list.
    ///
    /// Returns `None` if the neighbours are too close together. The caller then retries with neighbours that are
    /// further apart, and renumbers the elements between them.
    pub fn spread(before: Option<Self>, after: Option<Self>, count: usize) -> Option<Vec<Self>> {
        let count = count as u128;
        let room = after.map_or(u128::MAX, |after| after.0).checked_sub(before.map_or(0, |before| before.0))?;
        // Use a power of two as the gap. The positions then end in zero bytes, which their encoding as member names
        // omits.
        let gap = ONE.min(1 << (room / (count + 1)).checked_ilog2()?);
        let first = match (before, after) {
            _ if count > 1 && gap < RENUMBERED_GAP_MIN => return None,
            (Some(before), _) => before.0 + gap,
            (None, Some(after)) => after.0 - count * gap,
            (None, None) => Self::START.0,
        };
        Some((0..count).map(|at| Self(first + at * gap)).collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn names_sort_like_positions(one: u128, distance: u64, shifts in (0..80_u32, 0..64_u32)) {
            let one = Position(one >> shifts.0 << shifts.0);
            let other = Position(one.0.wrapping_add(u128::from(distance) << shifts.1));
            prop_assert_eq!(one.name().cmp(&other.name()), one.cmp(&other));
            prop_assert_eq!(Position::from_name(&one.name()), Some(one));
        }

        #[test]
        fn spread_positions_lie_between_their_neighbours(low: u128, shift in 0..100_u32, count in 1..9_usize) {
            let (before, after) = (Position(low), Position(low.saturating_add(1_u128 << shift)));
            for (before, after) in [(Some(before), Some(after)), (Some(before), None), (None, Some(after))] {
                let spread = Position::spread(before, after, count);
                prop_assert!(spread.as_ref().map_or(shift < 36, |spread| spread.len() == count));
                let all: Vec<_> = before.into_iter().chain(spread.into_iter().flatten()).chain(after).collect();
                prop_assert!(all.is_sorted_by(|one, other| one < other));
            }
        }
    }

    #[test]
    fn a_position_has_exactly_one_name() {
        assert_eq!(Position::START.name(), [0x80, 0, 0, 0, 0, 0, 0, 0]);
        for name in [&[1; 7][..], &[1; 17], &[0; 9]] {
            assert_eq!(Position::from_name(name), None);
        }
    }
}
