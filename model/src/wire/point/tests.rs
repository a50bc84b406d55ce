use super::*;
use crate::wire::{decode, encode};

#[test]
fn byte_strings_are_written_as_serde_reads_them() {
    for metadata in [None, Some(&b"{\"a\":1}"[..])] {
        let record = NewRecord {
            metadata,
            tags: vec!["t"],
            ttl: Ttl::Millis(5),
            when: vec![Condition::Absent, Condition::OneOf(vec![Version::default()])],
            ..NewRecord::new(b"\"value\"", Kind::String)
        };
        let bytes = encode(&record).unwrap();
        assert_eq!(decode::<NewRecord<'_>>(&bytes).unwrap(), record);
    }
}

#[test]
fn conditions_hold_or_the_first_that_does_not_is_named() {
    let version = |seq| Version { epoch: Epoch(1), seq };
    let (one, other) = (Condition::OneOf(vec![version(1), version(2)]), Condition::NoneOf(vec![version(1)]));
    for (condition, none, first, third) in [
        (Condition::Absent, true, false, false),
        (Condition::Present, false, true, true),
        (one.clone(), false, true, false),
        (other.clone(), true, false, true),
        (Condition::OneOf(Vec::new()), false, false, false),
        (Condition::NoneOf(Vec::new()), true, true, true),
    ] {
        let held = [None, Some(version(1)), Some(version(3))].map(|there| condition.holds(there));
        assert_eq!(held, [none, first, third], "{condition:?}");
    }
    let all = [Condition::Present, one, other];
    assert_eq!(Condition::first_unmet(&all, Some(version(2))), None);
    assert_eq!(Condition::first_unmet(&all, Some(version(1))), Some(2));
    assert_eq!(Condition::first_unmet(&all, None), Some(0));
}
