//! The query parameters of the raw route, and the metadata that a `PUT` stores.

use std::borrow::Cow;

use ringhold_model::{
    config::{Backend, Strategy},
    key::{METADATA_BYTES_MAX, TAGS_MAX, TAGS_TOTAL_BYTES_MAX},
    wire::Ttl,
};
use serde::Serialize;

use crate::{
    error::{ApiError, FieldFault},
    parse::{
        Limits, key, lifetime,
        names::Names,
        options::Purpose,
        query::{Params, QUERY},
        scalar,
    },
};

/// The parameter names that `GET` and `HEAD` accept.
pub(super) const READ: Names<'static> = Names::lenient(&["backend"], &[]).of(Purpose::RawGet).with_key_in_path(true);
/// The parameter names that `PUT` accepts.
const STORE: Names<'static> =
    Names::lenient(&["ttl", "tag", "backend", "strategy"], &[]).of(Purpose::RawPut).with_key_in_path(true);

/// The parsed query parameters of `PUT`.
pub(super) struct StoreQuery<'q> {
    pub(super) ttl: Ttl,
    /// The tags, without duplicates.
    pub(super) tags: Vec<Cow<'q, str>>,
    pub(super) backend: Option<Backend>,
    pub(super) strategy: Option<Strategy>,
}

#[derive(Serialize)]
struct Metadata<'m> {
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<&'m str>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    tags: &'m [Cow<'m, str>],
}

/// Parses the query string of `PUT`.
pub(super) fn store<'q>(query: Option<&'q str>, limits: &Limits) -> Result<StoreQuery<'q>, ApiError> {
    let mut params = Params::read_with_list(query, &STORE, Some("tag"));
    let tags = distinct_tags(params.take_all("tag")).map_err(|fault| params.faults.push(fault)).unwrap_or_default();
    let (ttl, backend) = (params.number("ttl", 0, limits.ttl_seconds).map_or(Ttl::Default, lifetime), params.backend());
    let strategy = params.take("strategy").map(|name| scalar::strategy(&name, &QUERY)).transpose();
    let strategy = strategy.map_err(|fault| params.faults.push(fault)).unwrap_or_default();
    params.done(StoreQuery { ttl, tags, backend, strategy })
}

fn distinct_tags(given: Vec<Cow<'_, str>>) -> Result<Vec<Cow<'_, str>>, FieldFault> {
    if given.len() > TAGS_MAX {
        return Err(too_long(format!("There are {} tags; at most {TAGS_MAX} are allowed", given.len())));
    }
    let mut tags = Vec::with_capacity(given.len());
    for tag in given {
        key::tag(&tag, &QUERY, &["tag"])?;
        if !tags.contains(&tag) {
            tags.push(tag);
        }
    }
    let bytes: usize = tags.iter().map(|tag| tag.len()).sum();
    if bytes > TAGS_TOTAL_BYTES_MAX {
        return Err(too_long(format!(
            "The tags are {bytes} bytes long together; at most {TAGS_TOTAL_BYTES_MAX} are allowed"
        )));
    }
    Ok(tags)
}

fn too_long(message: String) -> FieldFault {
    QUERY.fault("too_long", &["tag"], message)
}

impl StoreQuery<'_> {
    /// Returns the metadata to store. An item without a type and without tags has none, and so takes no more memory than
    /// a Redis string.
    pub(super) fn metadata(&self, content_type: Option<&str>) -> Result<Option<Vec<u8>>, ApiError> {
        if content_type.is_none() && self.tags.is_empty() {
            return Ok(None);
        }
        // Serialising strings cannot fail.
        let text = serde_json::to_vec(&Metadata { content_type, tags: &self.tags }).unwrap_or_default();
        if text.len() > METADATA_BYTES_MAX {
            let message = format!("The tags are longer than {METADATA_BYTES_MAX} bytes once they are escaped as JSON");
            return Err(ApiError::invalid(too_long(message)));
        }
        Ok(Some(text))
    }
}
