//! Parses query strings into typed parameters.
//!
//! Names and values are percent-decoded, and `+` is a space, as in HTML forms. A known parameter may occur only once.
//! Unknown parameters are handled by [`Names`].

mod params;

use ringhold_model::config::Backend;

use super::names::Names;
use crate::error::{ApiError, Location};

pub(crate) use self::params::Params;
pub(super) use self::params::decoded;

/// The parameter names that `delete-batch` accepts.
pub(crate) const DELETE_BATCH: Names<'static> = Names::strict(&["backend"], &[]);
/// The parameter names that the deletion of one key accepts.
pub const DELETE: Names<'static> = DELETE_BATCH.with_key_in_path(true);
pub(crate) const FALSE_OR_TRUE: [&str; 2] = ["false", "true"];
pub(crate) const QUERY: Location<'static> = Location { part: "query", index: None, name: None };

/// The query parameters of `delete` and `delete-batch`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BackendQuery {
    /// The backend, or `None` for the default one.
    pub backend: Option<Backend>,
}

/// Parses a query string whose only parameter is `backend`. `names` decides how unknown parameters are handled.
pub(crate) fn backend_of(query: Option<&str>, names: &Names<'_>) -> Result<BackendQuery, ApiError> {
    let mut params = Params::read(query, names);
    let backend = params.backend();
    params.done(BackendQuery { backend })
}

/// Checks the query string of an endpoint that has no query parameters.
pub(crate) fn none(query: Option<&str>, names: &Names<'_>) -> Result<(), ApiError> {
    Params::read(query, names).done(())
}
