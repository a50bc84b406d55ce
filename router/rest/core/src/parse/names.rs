//! Handles unknown query parameters and body fields.
//!
//! A filter or condition must never be ignored: `clear` with a misspelled `pattern` would delete everything. Endpoints
//! that delete, grant, limit or configure are therefore strict, and reject every unknown name.
//!
//! Endpoints that read or store are lenient, because clients send extra fields of their own. They reject only a
//! misspelling of a known name, a known name in the wrong place, or a common synonym.

use strsim::osa_distance;

use super::{body, query};
use crate::{
    error::{ApiError, FieldFault, Location, field},
    json::{self, Member},
};

/// The parameter and field names that an endpoint accepts, and its policy for other names.
#[derive(Clone, Copy, Debug)]
pub struct Names<'n> {
    /// The names of the query parameters.
    pub(crate) query: &'n [&'n str],
    body: &'n [&'n str],
    is_strict: bool,
}

/// The maximum number of unknown names that one response reports.
pub(crate) const UNKNOWN_NAMES_MAX: usize = 20;
/// The length to which names are truncated for matching and in error messages, in characters.
const CHARS_MAX: usize = 64;
/// When an unknown name is compared with a known one, one typo is tolerated per this many letters.
const LETTERS_PER_TYPO: usize = 6;

/// Groups of names that different APIs use for the same thing, in lower case and without separators.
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

/// The words for a lifetime, and the endings with which other APIs combine them, as in `expiration_ttl`.
const LIFETIMES: [&str; 9] =
    ["ttl", "expire", "expires", "expiry", "expiration", "lifetime", "lifespan", "timetolive", "maxage"];
const LIFETIME_ENDINGS: [&str; 17] = [
    "",
    "ttl",
    "time",
    "date",
    "at",
    "in",
    "after",
    "inseconds",
    "afterseconds",
    "seconds",
    "secs",
    "sec",
    "s",
    "milliseconds",
    "millis",
    "ms",
    "minutes",
];

impl<'n> Names<'n> {
    /// Creates the names of an endpoint that rejects all unknown names.
    pub const fn strict(query: &'n [&'n str], body: &'n [&'n str]) -> Self {
        Self { query, body, is_strict: true }
    }

    /// Creates the names of an endpoint that ignores unknown names, unless they resemble a known one.
    pub const fn lenient(query: &'n [&'n str], body: &'n [&'n str]) -> Self {
        Self { query, body, is_strict: false }
    }

    /// Checks the query string of an endpoint that has no query parameters.
    pub fn check_query(&self, text: Option<&str>) -> Result<(), ApiError> {
        if text.is_none() { Ok(()) } else { query::none(text, self) }
    }

    /// Checks the body of an endpoint that accepts none. An empty body, `null`, `[]` and `{}` pass. `None` stands for a
    /// body that was too long to read.
    pub fn check_no_body(&self, bytes: Option<&[u8]>) -> Result<(), ApiError> {
        let text = bytes.map_or("...".into(), String::from_utf8_lossy);
        match json::members(&text, UNKNOWN_NAMES_MAX) {
            Ok((members, _)) => body::into_result(self.faults(members, &Location::BODY)),
            Err(_) if matches!(text.trim(), "" | "null" | "[]") => Ok(()),
            Err(_) => {
                let msg = format!("This call takes no body; {}", listed("query", self.query));
                Err(ApiError::invalid(Location::BODY.fault("extra_forbidden", &[], msg).with_text(&text)))
            }
        }
    }

    /// Returns the error for the unknown name `given` at `location`, or `None` if the name is ignored.
    pub(crate) fn fault(&self, given: &str, location: &Location<'_>) -> Option<FieldFault> {
        let (part, here, there, elsewhere) = match location.part {
            "query" => ("query", self.query, self.body, "body"),
            _ => ("body", self.body, self.query, "query"),
        };
        let hint = match (suggestion(given, here), suggestion(given, there)) {
            (Some(name), _) => format!("; did you mean `{name}`?"),
            (None, Some(name)) => format!("; `{name}` belongs in the {elsewhere}"),
            (None, None) if self.is_strict => String::new(),
            (None, None) => return None,
        };
        let given = field::shortened(given, CHARS_MAX);
        let msg = format!("`{given}` is not known in the {part}{hint} ({})", listed(part, here));
        Some(location.fault("extra_forbidden", &[given], msg))
    }

    /// Returns the errors for the unknown members of a body.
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

/// Returns the known name of which `given` is probably a misspelling or a synonym.
fn suggestion<'n>(given: &str, names: &[&'n str]) -> Option<&'n str> {
    let given = plain(given);
    let is_spelled = |name: &str| osa_distance(name, &given) <= name.len() / LETTERS_PER_TYPO;
    let is_called = |name: &str| SYNONYMS.iter().any(|words| words.contains(&name) && words.contains(&&*given));
    let find = |is_meant: &dyn Fn(&str) -> bool| names.iter().copied().find(|name| is_meant(&plain(name)));
    let tags = || (names.contains(&"metadata") && matches!(&*given, "tags" | "tag")).then_some("metadata.tags");
    let ttl = || (names.contains(&"ttl") && is_compound_lifetime(&given)).then_some("ttl");
    find(&is_spelled).or_else(|| find(&is_called)).or_else(tags).or_else(ttl)
}

/// Returns whether an unknown name probably means `ttl`.
pub(crate) fn means_ttl(given: &str) -> bool {
    suggestion(given, &["ttl"]).is_some()
}

/// Returns whether a name resembles a lifetime without being a synonym of `ttl`. Beside `ttl`, it may be the client's own.
pub(crate) fn is_compound_lifetime(given: &str) -> bool {
    let given = plain(given);
    let mut endings = LIFETIMES.iter().filter_map(|word| given.strip_prefix(word));
    endings.any(|ending| LIFETIME_ENDINGS.contains(&ending)) && !SYNONYMS.iter().any(|words| words.contains(&&*given))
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

    fn message(names: &Names<'_>, given: &str, location: &Location<'_>) -> Option<String> {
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
            assert_eq!(message(&CLEAR, given, &query), Some(expected));
        }
        let expected =
            "`pattern` is not known in the body; `pattern` belongs in the query (nothing is taken in the body)";
        assert_eq!(message(&CLEAR, "pattern", &Location::BODY).as_deref(), Some(expected));
        assert!(message(&CLEAR, &"x".repeat(9_000), &query).is_some_and(|msg| msg.len() < 300));
    }

    #[test]
    fn a_lenient_endpoint_rejects_only_near_misses_of_known_names() {
        for given in ["expire", "TTL", "ifAbsent", "if-absent", "nx", "tags", "Metadata", "metdata"] {
            assert!(message(&SET, given, &Location::BODY).is_some(), "{given}");
        }
        let fields_of_answers =
            ["value", "size", "version", "copies", "created_at", "accessed_at", "access_count", "strategy_from"];
        for given in fields_of_answers.into_iter().chain(["source", "keys", "id", "type", "", "\u{1f600}"]) {
            assert_eq!(message(&SET, given, &Location::BODY), None, "{given}");
        }
    }

    #[test]
    fn an_empty_body_counts_as_no_body() {
        for empty in ["", " ", "{}", " { } ", "null", "[]"] {
            assert_eq!(CLEAR.check_no_body(Some(empty.as_bytes())), Ok(()), "{empty:?}");
        }
        for full in ["{\"pattern\": \"a*\"}", "pattern=a*", "[1]", "0", "\"a*\"", "\u{ff}", "{\"x\": 1}"] {
            let refused = CLEAR.check_no_body(Some(full.as_bytes())).map_err(|error| error.status().as_u16());
            assert_eq!(refused, Err(422), "{full:?}");
        }
    }
}
