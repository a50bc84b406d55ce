//! Handles unknown query parameters and body fields.
//!
//! A filter or condition must never be ignored: `clear` with a misspelled `pattern` would delete everything. Endpoints
//! that delete, grant, limit or configure are therefore strict, and reject every unknown name.
//!
//! Endpoints that read or store are lenient, because clients send extra fields of their own. They reject only a
//! misspelling of a known name, a known name in the wrong place, a common synonym, or an option of another endpoint. An
//! option passes if ignoring it changes nothing.
//!
//! A route with a key in its path rejects every unknown query parameter, because it may be the rest of a key with an
//! unescaped `?`. Ignoring it would make `profile?user=1` and `profile?user=2` the same item.

use strsim::osa_distance;

use super::{
    body,
    options::{self, Given, Purpose, Surroundings},
    query::{self, QUERY},
};
use crate::{
    error::{ApiError, FieldFault, Location, field},
    json::{self, Member},
};

/// The parameter and field names that an endpoint accepts, and its policy for other names.
#[derive(Clone, Copy, Debug)]
pub struct Names<'n> {
    /// The names of the query parameters.
    pub(crate) query: &'n [&'n str],
    pub(super) body: &'n [&'n str],
    is_strict: bool,
    has_key_in_path: bool,
    pub(super) purpose: Purpose,
    pub(super) surroundings: Option<&'n Surroundings<'n>>,
}

/// The maximum number of unknown names that one response reports.
pub(crate) const UNKNOWN_NAMES_MAX: usize = 20;
/// The length to which names are truncated for matching and in error messages, in characters.
pub(crate) const CHARS_MAX: usize = 64;
/// The parameter with which libraries such as jQuery keep a response out of HTTP caches.
const CACHE_BUSTER: &str = "_";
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
    &["min", "minimum", "minvalue", "lowerbound", "floor"],
    &["max", "maximum", "maxvalue", "upperbound", "ceiling"],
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
const LIFETIME_ENDINGS: [&str; 19] = [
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
    "hours",
    "days",
];

impl<'n> Names<'n> {
    /// Creates the names of an endpoint that rejects all unknown names.
    pub const fn strict(query: &'n [&'n str], body: &'n [&'n str]) -> Self {
        Self { is_strict: true, ..Self::lenient(query, body) }
    }

    /// Creates the names of an endpoint that ignores unknown names, unless they resemble a known one.
    pub const fn lenient(query: &'n [&'n str], body: &'n [&'n str]) -> Self {
        Self { query, body, is_strict: false, has_key_in_path: false, purpose: Purpose::Other, surroundings: None }
    }

    /// Makes a lenient endpoint reject the misplaced options that matter for this purpose.
    pub(crate) const fn of(self, purpose: Purpose) -> Self {
        Self { purpose, ..self }
    }

    /// Marks the endpoint as one whose path ends with a cache key, if `is_so`.
    pub(crate) const fn with_key_in_path(self, is_so: bool) -> Self {
        Self { has_key_in_path: is_so, ..self }
    }

    /// Adds the request against which misplaced options are judged.
    pub(crate) fn within(self, surroundings: impl Into<Option<&'n Surroundings<'n>>>) -> Self {
        Self { surroundings: surroundings.into(), ..self }
    }

    /// Checks the query string of an endpoint that has no query parameters.
    pub(crate) fn check_query(&self, text: Option<&str>) -> Result<(), ApiError> {
        if text.is_none() { Ok(()) } else { query::none(text, self) }
    }

    /// Checks the body of an endpoint that accepts none. An empty body, `null`, `[]` and `{}` pass. `None` stands for a
    /// body that was too long to read.
    pub(crate) fn check_no_body(&self, bytes: Option<&[u8]>) -> Result<(), ApiError> {
        let text = bytes.map_or("...".into(), String::from_utf8_lossy);
        match json::members(&text, UNKNOWN_NAMES_MAX) {
            Ok((members, _)) => body::into_result(self.faults(&text, &members, &Location::BODY)),
            Err(_) if matches!(text.trim(), "" | "null" | "[]") => Ok(()),
            Err(_) => {
                let msg = format!("This call takes no body; {}", listed("query", self.query));
                Err(ApiError::invalid(Location::BODY.fault("extra_forbidden", &[], msg).with_text(&text)))
            }
        }
    }

    /// Checks the body of a read for misplaced options, and ignores anything else in it.
    pub(crate) fn check_ignored_body(&self, bytes: &[u8]) -> Result<(), ApiError> {
        let members = Given::members(json::utf8(bytes).unwrap_or_default());
        let query = self.surroundings.and_then(|around| around.query);
        body::into_result(self.judge(&members, &Location::BODY, (query, &[])))
    }

    /// Returns the errors for the unknown parameters of a query string.
    #[cold]
    pub(super) fn query_faults(&self, query: Option<&str>) -> Vec<FieldFault> {
        let mut unknown = Given::parameters(query);
        unknown.retain(|given| !self.query.contains(&&*given.name));
        if self.has_key_in_path {
            unknown.retain(|given| given.name != CACHE_BUSTER);
            let fault = |given: &Given<'_>| {
                let advice = || options::advice(self, &given.name).map(|advice| format!("; {advice}"));
                let hint = self.hint(&given.name, &QUERY).or_else(advice);
                let hint = hint.as_deref().unwrap_or("; if it is part of the key, write the key's `?` as %3F");
                given.echoed_in(self.refusal(&given.name, &QUERY, hint))
            };
            return unknown.iter().take(UNKNOWN_NAMES_MAX).map(fault).collect();
        }
        unknown.retain(|given| !given.name.is_empty());
        self.judge(&unknown, &QUERY, (query, self.surroundings.map_or(&[], |around| around.body)))
    }

    /// Returns the errors for the unknown members of `object`, of which `others` are the first few.
    #[cold]
    pub(crate) fn faults(&self, object: &str, others: &[Member<'_>], location: &Location<'_>) -> Vec<FieldFault> {
        if !self.is_strict && self.body.is_empty() && self.query.is_empty() {
            return Vec::new();
        }
        let mut unknown: Vec<_> = others.iter().map(Given::member).collect();
        if !self.is_strict {
            if others.len() == UNKNOWN_NAMES_MAX {
                // Many fields of the client's own must not hide an option that follows them.
                let first = unknown;
                unknown = Given::members(object);
                unknown
                    .retain(|given| first.iter().any(|one| one.name == given.name) || options::is_option(&given.name));
            }
            unknown.retain(|given| !self.body.contains(&&*given.name));
        }
        self.judge(&unknown, location, (self.surroundings.and_then(|around| around.query), object.as_bytes()))
    }

    fn judge(&self, unknown: &[Given<'_>], location: &Location<'_>, request: (Option<&str>, &[u8])) -> Vec<FieldFault> {
        if !self.is_strict && self.purpose != Purpose::Other {
            return options::faults(self, unknown, location, request);
        }
        let fault = |given: &Given<'_>| Some(given.echoed_in(self.fault(&given.name, location)?));
        unknown.iter().take(UNKNOWN_NAMES_MAX).filter_map(fault).collect()
    }

    /// Returns whether `name` is one of the endpoint's parameters or fields.
    pub(super) fn takes(&self, name: &str) -> bool {
        self.query.contains(&name) || self.body.contains(&name)
    }

    /// Returns whether a near miss of any known name is an error at `location`. In the items of an import and in the
    /// body of a read, only options are.
    pub(super) fn reports_misspellings(&self, location: &Location<'_>) -> bool {
        location.part == "query" || (self.purpose != Purpose::Import && !self.body.is_empty())
    }

    /// Returns the error for the unknown name `given` at `location`, whatever its value, or `None` if the name is ignored.
    pub(crate) fn fault(&self, given: &str, location: &Location<'_>) -> Option<FieldFault> {
        let hint = self.hint(given, location).or_else(|| self.is_strict.then(String::new))?;
        Some(self.refusal(given, location, &hint))
    }

    /// Returns a clause that names the known name which `given` resembles, if there is one.
    pub(super) fn hint(&self, given: &str, location: &Location<'_>) -> Option<String> {
        let [(_, here), (elsewhere, there)] = self.parts(location);
        let misplaced = || suggestion(given, there).map(|name| format!("; `{name}` belongs in the {elsewhere}"));
        suggestion(given, here).map(|name| format!("; did you mean `{name}`?")).or_else(misplaced)
    }

    pub(super) fn refusal(&self, given: &str, location: &Location<'_>, hint: &str) -> FieldFault {
        let ([(part, here), _], given) = (self.parts(location), field::shortened(given, CHARS_MAX));
        let msg = match self.purpose {
            // An import repeats the error for many items, and most of its fields are of use only to exports.
            Purpose::Import => format!("`{given}` is not known in the {part}{hint}"),
            _ => format!("`{given}` is not known in the {part}{hint} ({})", listed(part, here)),
        };
        location.fault("extra_forbidden", &[given], msg)
    }

    /// Returns the part of the request that `location` is in and then the other one, each with its known names.
    fn parts(&self, location: &Location<'_>) -> [(&'static str, &'n [&'n str]); 2] {
        let (query, body) = (("query", self.query), ("body", self.body));
        if location.part == "query" { [query, body] } else { [body, query] }
    }
}

/// Returns the known name of which `given` is probably a misspelling or a synonym.
fn suggestion<'n>(given: &str, names: &[&'n str]) -> Option<&'n str> {
    let given = plain(given);
    let find = |is_meant: fn(&str, &str) -> bool| names.iter().copied().find(|name| is_meant(&plain(name), &given));
    let tags = || (names.contains(&"metadata") && matches!(&*given, "tags" | "tag")).then_some("metadata.tags");
    let ttl = || (names.contains(&"ttl") && is_lifetime(&given)).then_some("ttl");
    find(is_spelled).or_else(|| find(is_synonym)).or_else(tags).or_else(ttl)
}

/// Returns whether `given` is `name` or a misspelling of it. Both must be [`plain`].
pub(super) fn is_spelled(name: &str, given: &str) -> bool {
    let typos = name.len() / LETTERS_PER_TYPO;
    name.len().abs_diff(given.chars().count()) <= typos && osa_distance(name, given) <= typos
}

/// Returns whether two [`plain`] names mean the same.
pub(super) fn is_synonym(name: &str, given: &str) -> bool {
    SYNONYMS.iter().any(|words| words.contains(&name) && words.contains(&given))
}

/// Returns whether a [`plain`] name is a word for a lifetime, with or without an ending.
pub(super) fn is_lifetime(given: &str) -> bool {
    LIFETIMES.iter().filter_map(|word| given.strip_prefix(word)).any(|ending| LIFETIME_ENDINGS.contains(&ending))
}

/// Returns whether a name resembles a lifetime without being a synonym of `ttl`. Beside `ttl`, it may be the client's own.
pub(super) fn is_compound_lifetime(given: &str) -> bool {
    let given = plain(given);
    is_lifetime(&given) && !is_synonym("ttl", &given)
}

/// Returns a name in lower case and without separators.
pub(super) fn plain(name: &str) -> String {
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
