//! Converts valid JSON into its stored form, which has no insignificant whitespace and is otherwise unchanged.

use std::borrow::Cow;

use ringhold_model::json_text;
use thiserror::Error;

use super::reader::Value;

/// The maximum nesting depth of a value's arrays and objects. Common JSON parsers reject deeper values.
pub(crate) const DEPTH_MAX: usize = 128;

/// The reason why syntactically valid JSON is rejected as a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum JsonFault {
    /// Arrays and objects are nested too deeply.
    #[error("the value is nested deeper than {DEPTH_MAX} levels")]
    TooDeep,
    /// A `\u` escape is half of a surrogate pair, and the other half is missing.
    #[error("the text holds an unpaired surrogate escape at byte {at}")]
    Surrogate {
        /// The byte offset of the escape within the value.
        at: usize,
    },
}

/// Returns `raw` without whitespace outside of strings, borrowing when there is none.
///
/// `raw` must be syntactically valid JSON. Number text, escapes, key order and repeated keys stay as they are.
pub fn compact(raw: &str) -> Result<Cow<'_, [u8]>, JsonFault> {
    Value::of(raw).compact()
}

/// Decodes a valid raw JSON string, including its quotes. The result borrows from `raw` if there are no escapes.
#[inline]
pub fn unescape(raw: &str) -> Result<Cow<'_, str>, JsonFault> {
    json_text::unescape(raw).ok_or_else(|| escape_fault(raw))
}

#[cold]
fn escape_fault(raw: &str) -> JsonFault {
    // The syntax was already checked, so the only possible error is an unpaired surrogate.
    compact(raw).err().unwrap_or(JsonFault::Surrogate { at: 0 })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn compacted(raw: &str) -> String {
        String::from_utf8(compact(raw).unwrap().into_owned()).unwrap()
    }

    #[test]
    fn only_whitespace_is_removed() {
        for same in [
            "12345678901234567890",
            "1.50",
            "1E5",
            "-0",
            r#"{"b":1,"a":2,"b":3}"#,
            r#""a b\u00e9 \"x\" \\""#,
            "\"\u{1f600} \u{fc}\"",
            r#""\ud83d\ude00""#,
            "null",
            "[]",
        ] {
            assert!(matches!(compact(same), Ok(Cow::Borrowed(_))), "{same}");
            assert_eq!(compacted(same), same);
        }
        assert_eq!(compacted("{ \"a b\" :\t[ 1 ,\r\n 2.0 ] }"), r#"{"a b":[1,2.0]}"#);
    }

    #[test]
    fn half_a_surrogate_pair_is_refused_wherever_it_stands() {
        for bad in [
            r#""\ud800""#,
            r#""\udc00""#,
            r#""\ud800x""#,
            r#""\ud800\u0041""#,
            r#""\ud800\ud800\udc00""#,
            r#"{"\uDFFF":1}"#,
            r#"["\\\ud83d"]"#,
        ] {
            assert!(matches!(compact(bad), Err(JsonFault::Surrogate { .. })), "{bad}");
        }
        assert_eq!(compacted(r#""\\ud800""#), r#""\\ud800""#);
    }

    #[test]
    fn nesting_is_bounded_without_recursion() {
        let deep = |levels: usize| format!("{}{}", "[".repeat(levels), "]".repeat(levels));
        assert!(compact(&deep(128)).is_ok());
        assert_eq!(compact(&deep(129)), Err(JsonFault::TooDeep));
        assert_eq!(compact(&deep(100_000)), Err(JsonFault::TooDeep));
    }

    fn any_json() -> impl Strategy<Value = serde_json::Value> {
        let leaf = prop_oneof![
            Just(serde_json::Value::Null),
            any::<bool>().prop_map(Into::into),
            any::<i64>().prop_map(Into::into),
            any::<f64>().prop_map(Into::into),
            ".*".prop_map(|text: String| text.into()),
        ];
        leaf.prop_recursive(4, 32, 6, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..6).prop_map(Into::into),
                prop::collection::vec((".*", inner), 0..6)
                    .prop_map(|pairs| serde_json::Value::Object(pairs.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn pretty_text_compacts_to_what_serde_writes(value in any_json()) {
            let pretty = serde_json::to_string_pretty(&value).unwrap();
            prop_assert_eq!(compacted(&pretty), serde_json::to_string(&value).unwrap());
        }
    }
}
