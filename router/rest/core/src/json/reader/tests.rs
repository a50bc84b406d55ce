use std::borrow::Cow;

use proptest::{prelude::*, sample::Index};
use serde_json::value::RawValue;

use super::*;
use crate::json::{Error, list, members};

/// Generates the whitespace that JavaScript, Python and editors put between JSON tokens.
fn blanks() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec!["", "", " ", "\n  ", "\t\r"])
}

/// Generates JSON text with all kinds of values, escapes and whitespace.
fn texts() -> impl Strategy<Value = String> {
    let string =
        || r#""([a-z\u{fc}\u{1f600} ]{1,9}|\\["\\/bfnrt]|\\u00[0-9a-fA-F]{2}|\\ud83d\\ude00|\\u[dD][8-f]00){0,4}""#;
    let number = r"-?(0|[1-9][0-9]{0,20})(\.[0-9]{1,3})?([eE][+-]?[0-9]{1,2})?";
    let leaf = prop_oneof![string(), number, "true|false|null"];
    leaf.prop_recursive(4, 40, 5, move |inner| {
        let element =
            (blanks(), inner.clone(), blanks()).prop_map(|(before, text, after)| [before, &text, after].concat());
        let member =
            (blanks(), string(), blanks(), inner, blanks()).prop_map(|(before, name, between, text, after)| {
                [before, &name, between, ":", between, &text, after].concat()
            });
        let joined = |parts: Vec<String>| parts.join(",");
        prop_oneof![
            prop::collection::vec(element, 0..5).prop_map(move |parts| format!("[{}]", joined(parts))),
            prop::collection::vec(member, 0..5).prop_map(move |parts| format!("{{{}}}", joined(parts))),
        ]
    })
}

/// Generates JSON text with up to two random corruptions.
fn damaged() -> impl Strategy<Value = String> {
    let slip = (
        any::<Index>(),
        prop::sample::select("\"\\,:{}[]0-.eEu \u{0}\u{1f}\u{fc}tn".chars().collect::<Vec<_>>()),
        0..3_usize,
    );
    (texts(), prop::collection::vec(slip, 0..3)).prop_map(|(text, slips)| {
        let mut chars: Vec<char> = text.chars().collect();
        for (at, char, removed) in slips {
            let at = at.index(chars.len() + 1);
            let end = (at + removed).min(chars.len());
            chars.splice(at..end, [char]);
        }
        chars.into_iter().collect()
    })
}

fn parsed(text: &str) -> Result<serde_json::Value, serde_json::Error> {
    serde_json::from_str(text)
}

#[test]
fn escapes_are_read_wherever_a_chunk_ends() {
    let pieces = [r"\\", r#"\""#, r"\n", r"\u00fc", r"\ud83d\ude00", r"\x", r"\", "\"", "\n"];
    for (first, second) in pieces.iter().flat_map(|first| pieces.map(|second| (first, second))) {
        for (before, after) in (0..36).flat_map(|before| [(before, 0), (before, 20)]) {
            let text = format!(r#""\t{}{first}{second}{}""#, "a".repeat(before), "a".repeat(after));
            let mut reader = Reader::new(&text);
            let is_taken = reader.value().is_some() && reader.is_at_end();
            assert_eq!(is_taken, serde_json::from_str::<&RawValue>(&text).is_ok(), "{text}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn a_text_is_taken_or_refused_as_serde_json_does_and_means_the_same(text in damaged()) {
        let mut reader = Reader::new(&text);
        let value = reader.value().filter(|_| reader.is_at_end());
        let known = serde_json::from_str::<&RawValue>(&text).ok();
        prop_assert_eq!(value.as_ref().map(|value| value.raw), known.map(RawValue::get));
        let Some((raw, compact)) = value.map(|value| (value.raw, value.compact())) else { return Ok(()) };
        match (compact, parsed(raw)) {
            (Ok(compact), Ok(meant)) => {
                let compact = std::str::from_utf8(&compact).unwrap();
                prop_assert_eq!(parsed(compact).unwrap(), meant);
                prop_assert!(matches!(Value::of(compact).compact(), Ok(Cow::Borrowed(_))), "nothing is left to drop");
            }
            (Ok(_), Err(fault)) => prop_assert!(fault.to_string().contains("out of range"), "{}", fault),
            (Err(_), meant) => prop_assert!(meant.is_err(), "{}", raw),
        }
    }

    #[test]
    fn a_string_full_of_escapes_ends_where_serde_json_says(
        inside in r#"(\\["nrt/]|[ant/]){0,40}([\\"\n]|\\[\\bx]){0,2}(\\["nrt/]|[ant/]){0,40}"#,
    ) {
        let text = format!(r#""{inside}","and more than a chunk after it""#);
        let known = <&RawValue as serde::Deserialize>::deserialize(&mut serde_json::Deserializer::from_str(&text));
        prop_assert_eq!(Reader::new(&text).value().map(|value| value.raw), known.ok().map(RawValue::get));
    }

    #[test]
    fn lists_and_objects_are_cut_where_serde_json_cuts_them(text in damaged()) {
        let is_valid = serde_json::from_str::<&RawValue>(&text).is_ok();
        match list(&text, 3) {
            Ok((items, total)) => {
                let known: Vec<&RawValue> = serde_json::from_str(&text).unwrap();
                prop_assert_eq!(total, known.len());
                let known = known.into_iter().take(3).map(RawValue::get);
                prop_assert_eq!(items.iter().map(|item| item.raw).collect::<Vec<_>>(), known.collect::<Vec<_>>());
            }
            Err(error) => prop_assert!(matches!(error, Error::Kind(kind) if kind != JsonKind::Array) == is_valid),
        }
        match members(&text, usize::MAX) {
            Ok((members, _)) => if let Ok(meant) = parsed(&text) {
                let pair = |(name, value): &Member<'_>| (unescape(name).unwrap().into_owned(), parsed(value.raw).unwrap());
                prop_assert_eq!(serde_json::Value::Object(members.iter().map(pair).collect()), meant);
            },
            Err(error) => prop_assert!(matches!(error, Error::Kind(kind) if kind != JsonKind::Object) == is_valid),
        }
    }
}
