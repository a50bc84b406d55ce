//! Parses query strings into typed parameters.
//!
//! Names and values are percent-decoded, and `+` is a space, as in HTML forms. A known parameter may occur only once.
//! Unknown parameters are handled by [`Names`].

mod params;

use ringhold_model::config::Backend;

use super::{fault::ApiError, field::Location, names::Names, set};

pub(crate) use self::params::Params;
pub use crate::endpoints::get::query::{Consistency, ReadQuery, read};

/// The parameter names that `delete` and `delete-batch` accept.
pub const DELETE: Names<'static> = Names::strict(&["backend"], &[]);
pub(crate) const FALSE_OR_TRUE: [&str; 2] = ["false", "true"];
pub(crate) const QUERY: Location<'static> = Location { part: "query", index: None, name: None };

/// The query parameters of `set`, which select the properties of an existing item that the write keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Keep {
    /// Whether to keep the item's remaining TTL.
    pub ttl: bool,
    /// Whether to keep the item's raw form, if it holds bytes rather than JSON text.
    pub kind: bool,
}

/// The query parameters of `delete` and `delete-batch`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BackendQuery {
    /// The backend, or `None` for the default one.
    pub backend: Option<Backend>,
}

/// Parses the query string of `set`.
pub fn keep(query: Option<&str>) -> Result<Keep, ApiError> {
    let mut params = Params::read(query, &set::ONE);
    let ttl = params.one_of("keep_ttl", FALSE_OR_TRUE) == Some(1);
    let kind = params.one_of("keep_kind", FALSE_OR_TRUE) == Some(1);
    params.done(Keep { ttl, kind })
}

/// Parses the query string of `set`, and returns whether an existing item keeps its TTL.
#[deprecated(since = "0.2.0", note = "use `keep`")]
pub fn keeps_ttl(query: Option<&str>) -> Result<bool, ApiError> {
    keep(query).map(|keep| keep.ttl)
}

/// Parses a query string whose only parameter is `backend`. `names` decides how unknown parameters are handled.
pub fn backend_of(query: Option<&str>, names: &Names<'_>) -> Result<BackendQuery, ApiError> {
    let mut params = Params::read(query, names);
    let backend = params.backend();
    params.done(BackendQuery { backend })
}

/// Checks the query string of an endpoint that has no query parameters.
pub(crate) fn none(query: Option<&str>, names: &Names<'_>) -> Result<(), ApiError> {
    Params::read(query, names).done(())
}

#[cfg(test)]
mod tests {
    use ringhold_model::wire::Action;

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
