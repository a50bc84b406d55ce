//! Seals the values of single members. A member has no header and may hold any bytes, so its first stored byte says
//! whether it is sealed.

use std::borrow::Cow;

use super::{
    associated_data::AssociatedData,
    form::MARK,
    sealer::{Sealer, Unsealable, Wants},
};

/// The escape byte. It is prefixed to a plain value that starts with `MARK` or with this byte, so that the value is not
/// mistaken for a sealed or an escaped one.
const PLAIN: u8 = 0x0f;

impl Sealer {
    /// Seals or escapes a member's value for storage.
    ///
    /// # Errors
    /// Those of [`Sealer::seal`].
    pub(crate) fn seal_member<'a>(
        &self,
        plain: &'a [u8],
        wants: Wants,
        associated_data: AssociatedData<'_>,
    ) -> Result<Cow<'a, [u8]>, Unsealable> {
        Ok(match self.seal(plain, wants, associated_data)? {
            Cow::Borrowed([MARK | PLAIN, ..]) => [&[PLAIN], plain].concat().into(),
            kept => kept,
        })
    }

    /// Reverses [`Sealer::seal_member`].
    ///
    /// # Errors
    /// Those of [`Sealer::open`].
    pub(crate) fn open_member<'a>(
        &self,
        kept: &'a [u8],
        associated_data: AssociatedData<'_>,
    ) -> Result<Cow<'a, [u8]>, Unsealable> {
        match kept {
            [MARK, ..] => self.open(kept, associated_data).map(Cow::Owned),
            [PLAIN, plain @ ..] => Ok(plain.into()),
            plain => Ok(plain.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use ringhold_model::{NamespaceId, config::Backend};

    use super::*;
    use crate::seal::{Keys, Settings};

    #[test]
    fn any_value_of_a_member_comes_back_in_its_place() {
        let keys = Keys::parse(&format!("1:{}", "ab".repeat(32))).unwrap();
        let sealer = Sealer::new(&Settings { keys, threshold: 100 }).unwrap();
        let place =
            |member| AssociatedData::Member { namespace: NamespaceId(1), backend: Backend::Memory, key: "k", member };
        for (compression, encryption) in [(false, false), (true, false), (false, true), (true, true)] {
            for first in 0..=u8::MAX {
                for length in [0, 1, 300] {
                    let (plain, wants) = (vec![first; length], Wants { compression, encryption });
                    let kept = sealer.seal_member(&plain, wants, place(b"a")).unwrap();
                    assert_eq!(sealer.open_member(&kept, place(b"a")).unwrap(), plain);
                    assert_eq!(sealer.open_member(&kept, place(b"b")).is_err(), encryption);
                    assert!(encryption || kept.len() <= length + 1);
                }
            }
        }
    }
}
