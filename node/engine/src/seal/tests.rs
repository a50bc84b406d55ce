use std::{borrow::Cow, collections::HashSet};

use proptest::{collection::vec, prelude::*};
use ringhold_model::{NamespaceId, config::Backend};

use super::*;

const ALL: Wants = Wants { compression: true, encryption: true };
const DATA: AssociatedData<'static> =
    AssociatedData::Record { namespace: NamespaceId(3), backend: Backend::Memory, key: "k" };

fn sealer(keys: &str) -> Sealer {
    let keys = if keys.is_empty() { Keys::default() } else { Keys::parse(keys).unwrap() };
    Sealer::new(&Settings { keys, threshold: 64 }).unwrap()
}

fn key(id: &str, byte: u8) -> String {
    format!("{id}:{}", format!("{byte:02x}").repeat(32))
}

/// Generates JSON strings, some compressible and some not.
fn text() -> impl Strategy<Value = Vec<u8>> {
    let repeated = (vec(b'a'..=b'z', 1..20), 1..200usize).prop_map(|(part, times)| part.repeat(times));
    prop_oneof![repeated, vec(b'a'..=b'z', 0..300)].prop_map(|text| [b"\"", &text[..], b"\""].concat())
}

fn wants() -> impl Strategy<Value = Wants> {
    any::<(bool, bool)>().prop_map(|(compression, encryption)| Wants { compression, encryption })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn what_is_sealed_opens_in_its_place_only_and_with_no_bit_changed(text in text(), wants in wants()) {
        let sealer = sealer(&key("a", 1));
        let sealed = match sealer.seal(&text, wants, DATA).unwrap() {
            Cow::Borrowed(kept) => {
                prop_assert!(!wants.encryption && kept == text && is_plain(kept) && plain_bytes(kept).is_none());
                return Ok(());
            }
            Cow::Owned(sealed) => sealed,
        };
        prop_assert!(!is_plain(&sealed));
        prop_assert!(wants.encryption || sealed.len() < text.len());
        prop_assert_eq!(plain_bytes(&sealed), Some(text.len() as u64));
        prop_assert_eq!(sealer.open(&sealed, DATA), Ok(text));
        for bit in 0..sealed.len() * 8 {
            let mut flipped = sealed.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(!is_plain(&flipped) && sealer.open(&flipped, DATA).is_err(), "bit {}", bit);
        }
        for length in 0..sealed.len() {
            prop_assert!(sealer.open(&sealed[..length], DATA).is_err(), "cut at {}", length);
        }
    }

    #[test]
    fn arbitrary_bytes_are_an_error_and_take_no_room(bytes in vec(any::<u8>(), 0..200), how in 0..5u8) {
        let hostile = [&[0x0e, how, 0xff, 0xff, 0xff, 3][..], &bytes].concat();
        prop_assert!(sealer(&key("a", 1)).open(&hostile, DATA).is_err());
        prop_assert!(sealer("").open(&bytes, DATA).is_err());
    }
}

#[test]
fn a_value_opens_in_no_other_place() {
    let sealer = sealer(&key("a", 1));
    let all = [
        DATA,
        AssociatedData::Record { namespace: NamespaceId(4), backend: Backend::Memory, key: "k" },
        AssociatedData::Record { namespace: NamespaceId(3), backend: Backend::File, key: "k" },
        AssociatedData::Record { namespace: NamespaceId(3), backend: Backend::Memory, key: "kk" },
        AssociatedData::Row { stamp: "1", namespace: "ab", key: "c" },
        AssociatedData::Row { stamp: "1", namespace: "a", key: "bc" },
        AssociatedData::Row { stamp: "2", namespace: "ab", key: "c" },
    ];
    for (at, associated_data) in all.into_iter().enumerate() {
        let sealed = sealer.seal(b"\"secret\"", ALL, associated_data).unwrap();
        for (other, elsewhere) in all.into_iter().enumerate() {
            assert_eq!(sealer.open(&sealed, elsewhere).is_ok(), at == other, "{associated_data:?} in {elsewhere:?}");
        }
    }
    assert_eq!(sealer.unsealable(), 42);
}

#[test]
fn the_first_key_writes_and_all_read() {
    let (old, new) = (key("old", 1), key("new", 2));
    let [before, between, after, last] =
        [old.clone(), format!("{old},{new}"), format!("{new},{old}"), new].map(|keys| sealer(&keys));
    let seal = |sealer: &Sealer| sealer.seal(b"1", ALL, DATA).unwrap().into_owned();
    for (writer, readers) in [(&before, [true, true, true, false]), (&after, [false, true, true, true])] {
        let value = seal(writer);
        let read = [&before, &between, &after, &last].map(|reader| reader.open(&value, DATA));
        let expected = readers.map(|reads| if reads { Ok(b"1".to_vec()) } else { Err(Unsealable::UnknownKey) });
        assert_eq!(read, expected);
    }
    assert_eq!(sealer("").seal(b"1", ALL, DATA), Err(Unsealable::NoKey));
}

#[test]
fn equal_texts_are_sealed_differently_every_time() {
    let sealers = [sealer(&key("a", 1)), sealer(&key("a", 1))];
    let sealed = (0..1_000).map(|at| sealers[at % 2].seal(b"\"same\"", ALL, DATA).unwrap().into_owned());
    let nonces: HashSet<Vec<u8>> = sealed.map(|value| value[10..22].to_vec()).collect();
    assert_eq!(nonces.len(), 1_000);
}

#[test]
fn short_and_incompressible_texts_stay_as_they_are() {
    let (sealer, wants) = (sealer(""), Wants { compression: true, encryption: false });
    let is_kept = |text: &[u8]| matches!(sealer.seal(text, wants, DATA), Ok(Cow::Borrowed(_)));
    assert!(is_kept(&[b'1'; 63]) && !is_kept(&[b'1'; 64]));
    let digits: Vec<u8> = (0..200u32).map(|at| b' ' + (at.wrapping_mul(2_654_435_761) >> 24) as u8 % 95).collect();
    assert!(is_kept(&digits));
}
