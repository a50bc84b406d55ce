//! The query parameters of `set`.

use crate::{
    error::ApiError,
    parse::{
        names::Names,
        query::{FALSE_OR_TRUE, Params},
    },
};

/// The query parameters of `set`, which select the properties of an existing item that the write keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Keep {
    /// Whether to keep the item's remaining TTL.
    pub ttl: bool,
    /// Whether to keep the item's raw form, if it holds bytes rather than JSON text.
    pub kind: bool,
}

/// Parses the query string of `set`.
pub(crate) fn keep(query: Option<&str>, names: &Names<'_>) -> Result<Keep, ApiError> {
    if query.is_none() {
        return Ok(Keep::default());
    }
    let mut params = Params::read(query, names);
    let ttl = params.one_of("keep_ttl", FALSE_OR_TRUE) == Some(1);
    let kind = params.one_of("keep_kind", FALSE_OR_TRUE) == Some(1);
    params.done(Keep { ttl, kind })
}
