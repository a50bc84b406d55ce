//! Names that a call does not know.
//!
//! What narrows a call must never be dropped: `clear` with its pattern under another name would remove everything. So calls that
//! remove, grant, limit or configure refuse every name that is not theirs. Calls that read or store refuse one of theirs in another
//! spelling or place, and common words for it; all else they step over, as clients send fields of their own.

use strsim::osa_distance;

use super::{
    body,
    fault::ApiError,
    field,
    field::{FieldFault, Location},
    query,
};
use crate::json::{self, Member};

/// What a call takes by name, and what becomes of other names.
#[derive(Clone, Copy, Debug)]
pub struct Names<'n> {
    /// Its parameters.
    pub(crate) query: &'n [&'n str],
    body: &'n [&'n str],
    is_strict: bool,
}

/// Most names that one answer tells of.
pub(crate) const TOLD_MAX: usize = 20;
/// Longer names are cut off, in characters.
const CHARS_MAX: usize = 64;
/// Letters of a name among which one slip is allowed.
const LETTERS_A_SLIP: usize = 6;

/// Words that APIs have for the same thing, in small letters alone.
const SYNONYMS: &[&[&str]] = &[
    &["ttl", "expire", "expires", "expirein", "expiresin", "expireat", "expiresat", "expiry", "expiration", "ex"],
    &["ttl", "px", "ttlms", "ttlseconds", "timetolive", "maxage", "lifetime"],
    &["expiresin", "ttl", "lifetime", "expires", "expiry", "expiration", "expiresat"],
    &["ifabsent", "nx", "ifnotexists", "onlyifabsent", "onlyifnotexists"],
    &["ifversion", "ifmatch", "expectedversion", "cas"],
    &["tags", "tag"],
    &["by", "amount", "delta", "increment", "step", "value"],
    &["initial", "start", "default"],
    &["pattern", "match", "prefix", "glob", "filter", "search"],
    &["keypatterns", "pattern", "patterns", "prefix", "prefixes", "keys"],
    &["namespaces", "tenant", "tenants"],
    &["limit", "count", "pagesize", "perpage"],
    &["offset", "skip"],
    &["cursor", "nextcursor", "after"],
];

impl<'n> Names<'n> {
    /// Of a call that refuses all others.
    pub const fn strict(query: &'n [&'n str], body: &'n [&'n str]) -> Self {
        Self { query, body, is_strict: true }
    }

    /// Of a call that steps over what is none of its own.
    pub const fn lenient(query: &'n [&'n str], body: &'n [&'n str]) -> Self {
        Self { query, body, is_strict: false }
    }

    /// Refuses parameters of a call that has none.
    pub fn check_query(&self, text: Option<&str>) -> Result<(), ApiError> {
        if text.is_none() { Ok(()) } else { query::none(text, self) }
    }

    /// Refuses what is in the body of a call that takes none, `None`: too much to look at. What holds nothing is as good as none.
    pub fn check_no_body(&self, bytes: Option<&[u8]>) -> Result<(), ApiError> {
        let text = bytes.map_or("...".into(), String::from_utf8_lossy);
        match json::members(&text, TOLD_MAX) {
            Ok((members, _)) => body::verdict(self.faults(members, &Location::BODY)),
            Err(_) if matches!(text.trim(), "" | "null" | "[]") => Ok(()),
            Err(_) => {
                let msg = format!("This call takes no body; {}", listed("query", self.query));
                Err(ApiError::invalid(Location::BODY.fault("extra_forbidden", &[], msg).with_text(&text)))
            }
        }
    }

    /// What is wrong with a name that the call does not know at this place; `None`: it is stepped over.
    pub(crate) fn fault(&self, given: &str, location: &Location<'_>) -> Option<FieldFault> {
        let (part, here, there, elsewhere) = match location.part {
            "query" => ("query", self.query, self.body, "body"),
            _ => ("body", self.body, self.query, "query"),
        };
        let hint = match (meant(given, here), meant(given, there)) {
            (Some(name), _) => format!("; did you mean `{name}`?"),
            (None, Some(name)) => format!("; `{name}` belongs in the {elsewhere}"),
            (None, None) if self.is_strict => String::new(),
            (None, None) => return None,
        };
        let given = field::shortened(given, CHARS_MAX);
        let msg = format!("`{given}` is not known in the {part}{hint} ({})", listed(part, here));
        Some(location.fault("extra_forbidden", &[given], msg))
    }

    /// The faults of fields that came beside those that the call knows.
    pub(crate) fn faults<'a>(
        &self,
        others: impl IntoIterator<Item = Member<'a>>,
        location: &Location<'_>,
    ) -> Vec<FieldFault> {
        let fault = |(name, value): Member<'_>| {
            let name = json::unescape(name).unwrap_or_default();
            Some(self.fault(&name, location)?.with_raw(value.raw))
        };
        others.into_iter().filter_map(fault).collect()
    }
}

/// The name that is meant by one in another spelling, or by a common word for it.
fn meant<'n>(given: &str, names: &[&'n str]) -> Option<&'n str> {
    let given = plain(given);
    let is_spelled = |name: &str| osa_distance(name, &given) <= name.len() / LETTERS_A_SLIP;
    let is_called = |name: &str| SYNONYMS.iter().any(|words| words.contains(&name) && words.contains(&&*given));
    let find = |is_meant: &dyn Fn(&str) -> bool| names.iter().copied().find(|name| is_meant(&plain(name)));
    let tags = || (names.contains(&"metadata") && matches!(&*given, "tags" | "tag")).then_some("metadata.tags");
    find(&is_spelled).or_else(|| find(&is_called)).or_else(tags)
}

fn plain(name: &str) -> String {
    let letters = name.chars().filter(|letter| letter.is_alphanumeric());
    letters.take(CHARS_MAX).flat_map(char::to_lowercase).collect()
}

fn listed(part: &str, names: &[&str]) -> String {
    match names {
        [] => format!("nothing is taken in the {part}"),
        _ => format!("the {part} takes `{}`", names.join("`, `")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAR: Names<'_> = Names::strict(&["backend", "pattern"], &[]);
    const SET: Names<'_> = Names::lenient(&[], &["key", "ttl", "if_absent", "metadata"]);

    fn said(names: &Names<'_>, given: &str, location: &Location<'_>) -> Option<String> {
        names.fault(given, location).map(|fault| fault.msg)
    }

    #[test]
    fn a_refusal_names_what_is_unknown_what_is_near_and_what_is_known() {
        let query = Location { part: "query", ..Location::BODY };
        let all = "(the query takes `backend`, `pattern`)";
        for (given, hint) in [
            ("patern", "; did you mean `pattern`?"),
            ("Pattern", "; did you mean `pattern`?"),
            ("prefix", "; did you mean `pattern`?"),
            ("colour", ""),
        ] {
            let expected = format!("`{given}` is not known in the query{hint} {all}");
            assert_eq!(said(&CLEAR, given, &query), Some(expected));
        }
        let expected =
            "`pattern` is not known in the body; `pattern` belongs in the query (nothing is taken in the body)";
        assert_eq!(said(&CLEAR, "pattern", &Location::BODY).as_deref(), Some(expected));
        assert!(said(&CLEAR, &"x".repeat(9_000), &query).is_some_and(|msg| msg.len() < 300));
    }

    #[test]
    fn who_stores_is_refused_only_another_word_for_what_there_is() {
        for given in ["expire", "TTL", "ifAbsent", "if-absent", "nx", "tags", "Metadata", "metdata"] {
            assert!(said(&SET, given, &Location::BODY).is_some(), "{given}");
        }
        let fields_of_answers =
            ["value", "size", "version", "copies", "created_at", "accessed_at", "access_count", "strategy_from"];
        for given in fields_of_answers.into_iter().chain(["source", "keys", "id", "type", "", "\u{1f600}"]) {
            assert_eq!(said(&SET, given, &Location::BODY), None, "{given}");
        }
    }

    #[test]
    fn a_body_that_holds_nothing_is_none() {
        for empty in ["", " ", "{}", " { } ", "null", "[]"] {
            assert_eq!(CLEAR.check_no_body(Some(empty.as_bytes())), Ok(()), "{empty:?}");
        }
        for full in ["{\"pattern\": \"a*\"}", "pattern=a*", "[1]", "0", "\"a*\"", "\u{ff}", "{\"x\": 1}"] {
            let refused = CLEAR.check_no_body(Some(full.as_bytes())).map_err(|error| error.status().as_u16());
            assert_eq!(refused, Err(422), "{full:?}");
        }
    }
}
