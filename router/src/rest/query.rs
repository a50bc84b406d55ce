//! Query strings: parameters and their typed forms.
//!
//! Names and values are percent-decoded and `+` is a space, as in forms. A parameter that is known may come once; what becomes of
//! others is said in `names`.

mod params;

use ringhold_model::{config::Backend, wire::Action};

pub(super) use self::params::Params;
use super::{
    fault::ApiError,
    field::Location,
    limits::{LEASE_S_MAX, WAIT_MS_MAX},
    names::Names,
    set,
};

/// What delete takes.
pub const DELETE: Names<'static> = Names::strict(&["backend"], &[]);
/// What get and get-batch take.
const READ: Names<'static> =
    Names::lenient(&["backend", "consistency", "peek", "lease", "wait", "early", "stale"], &[]);
const FALSE_OR_TRUE: [&str; 2] = ["false", "true"];
pub(super) const QUERY: Location<'static> = Location { part: "query", index: None, name: None };

/// Parameters of get and get-batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadQuery {
    /// `None`: the default backend.
    pub backend: Option<Backend>,
    /// Who may answer.
    pub consistency: Consistency,
    /// Whether it is only a look, which changes no counts and no order of eviction.
    pub is_peek: bool,
    /// For how many seconds one caller may load what is missing; `None`: everybody loads it.
    pub lease_s: Option<u64>,
    /// For how many milliseconds the others wait.
    pub wait_ms: u64,
    /// One caller may load an item anew that has fewer seconds left.
    pub early_s: u64,
    /// Whether a stale item is better than none.
    pub takes_stale: bool,
}

impl ReadQuery {
    /// What nodes are asked to do.
    pub const fn action(&self) -> Action<'static> {
        match self {
            Self { takes_stale: true, .. } => Action::Latest,
            Self { is_peek: true, .. } => Action::Peek,
            _ => Action::Get,
        }
    }
}

/// Who may answer a read. No read is ever older than an acknowledged write or an earlier read. While ranges have one copy,
/// their primary answers both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The primary, or another copy in step when it does not answer.
    #[default]
    Fresh,
    /// The primary only.
    Strict,
}

/// Parameters of set: the properties of an existing item that the write keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Keep {
    /// Its remaining TTL.
    pub ttl: bool,
    /// Its raw form, if it holds bytes rather than JSON text.
    pub kind: bool,
}

/// Parameters of delete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BackendQuery {
    /// `None`: the default backend.
    pub backend: Option<Backend>,
}

/// Reads the query of get and get-batch.
pub fn read(query: Option<&str>) -> Result<ReadQuery, ApiError> {
    if query.is_none() {
        return Ok(ReadQuery::default());
    }
    let mut params = Params::read(query, &READ);
    let backend = params.backend();
    let consistency = match params.one_of("consistency", ["fresh", "strict"]) {
        Some(1) => Consistency::Strict,
        _ => Consistency::Fresh,
    };
    let is_peek = params.one_of("peek", FALSE_OR_TRUE) == Some(1);
    let takes_stale = params.one_of("stale", FALSE_OR_TRUE) == Some(1);
    let has_lease = params.has("lease");
    let lease_s = params.number("lease", 1, LEASE_S_MAX);
    let [wait_ms, early_s] = [("wait", WAIT_MS_MAX), ("early", LEASE_S_MAX)].map(|(name, max)| {
        let value = params.number(name, 0, max).unwrap_or_default();
        // Generated clients send the default, 0, with every read.
        if !has_lease && value > 0 {
            let msg = "Only with `lease` does one caller load an item while others wait";
            params.faults.push(QUERY.fault("value_error", &[name], msg));
        }
        value
    });
    params.done(ReadQuery { backend, consistency, is_peek, lease_s, wait_ms, early_s, takes_stale })
}

/// Reads the query of set.
pub fn keep(query: Option<&str>) -> Result<Keep, ApiError> {
    let mut params = Params::read(query, &set::ONE);
    let ttl = params.one_of("keep_ttl", FALSE_OR_TRUE) == Some(1);
    let kind = params.one_of("keep_kind", FALSE_OR_TRUE) == Some(1);
    params.done(Keep { ttl, kind })
}

/// Reads the query of set, and returns whether an existing item keeps its TTL.
#[deprecated(since = "0.2.0", note = "use `keep`")]
pub fn keeps_ttl(query: Option<&str>) -> Result<bool, ApiError> {
    keep(query).map(|keep| keep.ttl)
}

/// Reads the query of a call that takes these names, such as delete.
pub fn backend_of(query: Option<&str>, names: &Names<'_>) -> Result<BackendQuery, ApiError> {
    let mut params = Params::read(query, names);
    let backend = params.backend();
    params.done(BackendQuery { backend })
}

/// Refuses the parameters of a call that takes none.
pub(super) fn none(query: Option<&str>, names: &Names<'_>) -> Result<(), ApiError> {
    Params::read(query, names).done(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds<T: std::fmt::Debug>(result: Result<T, ApiError>) -> Vec<&'static str> {
        match result {
            Err(ApiError::Invalid(faults)) => faults.into_iter().map(|fault| fault.kind).collect(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn words_are_checked_and_other_parameters_stepped_over() {
        assert_eq!(read(Some("consistency=strict&_=1767323045")).unwrap().consistency, Consistency::Strict);
        assert_eq!(read(Some("consistency=fresh")), read(None));
        assert!(read(Some("peek=true")).unwrap().is_peek && !read(Some("peek=false")).unwrap().is_peek);
        assert_eq!(kinds(read(Some("backend=floppy&consistency=eventual&peek=yes"))), ["enum", "enum", "enum"]);
        let loading = read(Some("lease=30&wait=5000&early=9&stale=true")).unwrap();
        assert_eq!((loading.lease_s, loading.wait_ms, loading.early_s), (Some(30), 5_000, 9));
        assert_eq!((loading.action(), read(None).unwrap().action()), (Action::Latest, Action::Get));
        assert_eq!(kinds(read(Some("wait=5000&early=1"))), ["value_error", "value_error"], "for whom?");
        assert_eq!(kinds(read(Some("lease=0&wait=60001"))), ["greater_than_equal", "less_than_equal"]);
        assert_eq!(read(Some("wait=0&early=0")), read(None), "a default is the same as no parameter");
        assert!(keep(Some("keep_ttl=true")).unwrap().ttl && keep(None).unwrap() == Keep::default());
        assert_eq!(kinds(keep(Some("ttl=5"))), ["extra_forbidden"], "it belongs in the body");
        assert_eq!(kinds(backend_of(Some("backend=&backnd=file"), &DELETE)), ["extra_forbidden", "enum"]);
        assert!(none(Some("max_items=1"), &Names::strict(&[], &[])).is_err());
    }

    #[test]
    #[expect(deprecated, reason = "earlier releases export it")]
    fn keeps_ttl_still_reads_its_parameter() {
        assert_eq!([Some("keep_ttl=true"), None].map(|query| keeps_ttl(query).unwrap()), [true, false]);
    }
}
