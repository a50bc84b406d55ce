//! Parses an endpoint's query parameters and body, and validates them against the schemas in the OpenAPI document.

use std::{fmt::Display, str::FromStr};

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http::request::Parts;
use ringhold_model::config::Backend;
use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeOwned},
};
use utoipa::ToSchema;

use crate::{
    context::state::{ApiState, namespace_name},
    error::ApiError,
    parse::{
        names::Names,
        options::{Purpose, Surroundings},
        shape::Shape,
    },
};

/// The schemas against which an endpoint's query parameters and body are validated.
#[derive(Default)]
pub struct Validator {
    pub(super) query: Shape,
    pub(super) body: Shape,
    /// Whether a missing body is treated as `{}`.
    pub(super) is_body_optional: bool,
    /// Whether every unknown parameter or field is rejected.
    pub(super) is_strict: bool,
    /// Whether the route's path ends with a cache key.
    pub(super) has_key_in_path: bool,
    /// Selects the misplaced options that a lenient endpoint rejects.
    pub(super) purpose: Purpose,
}

/// A request body in the form in which a handler receives it.
pub trait FromBody: Sized + Send + 'static {
    /// Returns the validator for the body's fields.
    fn shape() -> Shape;

    /// Reads and validates the body. Also returns the JSON text that it was parsed from.
    fn read(
        validator: &Validator,
        api: &ApiState,
        head: &Parts,
        body: Body,
    ) -> impl Future<Output = Result<(Self, Bytes), ApiError>> + Send;
}

/// No fields and no parameters.
#[derive(Deserialize, ToSchema)]
pub struct Nothing {}

/// An unread body, which the handler reads and parses itself.
pub(crate) struct Raw(pub(crate) Body);

/// A query whose only parameter is `backend`.
#[derive(Deserialize)]
pub struct BackendParam {
    /// The backend, or `None` for the default one.
    #[serde(default, deserialize_with = "word")]
    pub backend: Option<Backend>,
}

/// Deserialises an optional string with `FromStr`. The schema has already checked that it is one of the enum's values.
pub fn word<'d, T, D>(deserializer: D) -> Result<Option<T>, D::Error>
where
    T: FromStr<Err: Display>,
    D: Deserializer<'d>,
{
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| text.parse().map_err(de::Error::custom)).transpose()
}

impl<B: DeserializeOwned + ToSchema + Send + 'static> FromBody for B {
    fn shape() -> Shape {
        Shape::of::<B>()
    }

    async fn read(
        validator: &Validator,
        api: &ApiState,
        head: &Parts,
        mut body: Body,
    ) -> Result<(Self, Bytes), ApiError> {
        let mut bytes = Bytes::new();
        if !validator.body.is_empty() {
            bytes = api.json_body(&head.headers, &mut body).await?;
        } else if validator.is_strict {
            let unwanted = api.unwanted_body(&mut body).await?;
            validator.names(|names| names.check_no_body(unwanted.as_deref()))?;
        } else if validator.purpose != Purpose::Other && !body.is_end_stream() {
            let ignored = api.ignored_body(&mut body).await;
            validator.names_within(api, head, |names| names.check_ignored_body(&ignored))?;
        }
        let is_optional = validator.is_body_optional || validator.body.is_empty();
        if bytes.is_empty() && is_optional {
            bytes = Bytes::from_static(b"{}");
        }
        Ok((validator.json(&bytes)?, bytes))
    }
}

impl FromBody for Raw {
    fn shape() -> Shape {
        Shape::default()
    }

    async fn read(_: &Validator, _: &ApiState, _: &Parts, body: Body) -> Result<(Self, Bytes), ApiError> {
        Ok((Self(body), Bytes::new()))
    }
}

impl Validator {
    pub(super) fn query<Q: DeserializeOwned>(&self, text: Option<&str>) -> Result<Q, ApiError> {
        self.names(|names| self.query.query(text, names))
    }

    /// Parses the query string of a request, whose headers decide which misplaced options are harmless.
    pub(super) fn query_of<Q: DeserializeOwned>(&self, api: &ApiState, head: &Parts) -> Result<Q, ApiError> {
        self.names_within(api, head, |names| self.query.query(head.uri.query(), names))
    }

    pub(super) fn json<B: DeserializeOwned>(&self, bytes: &[u8]) -> Result<B, ApiError> {
        self.names(|names| self.body.body(bytes, names))
    }

    fn names<T>(&self, read: impl FnOnce(&Names<'_>) -> T) -> T {
        let (query, body) = (self.query.names(), self.body.names());
        let names =
            if self.is_strict { Names::strict(&query, &body) } else { Names::lenient(&query, &body).of(self.purpose) };
        read(&names.with_key_in_path(self.has_key_in_path))
    }

    fn names_within<T>(&self, api: &ApiState, head: &Parts, read: impl FnOnce(&Names<'_>) -> T) -> T {
        // A listing of the whole cluster is in no namespace, whatever the header says.
        let has_namespace = self.purpose != Purpose::ClusterListing;
        let namespace = namespace_name(&head.headers).ok().filter(|_| has_namespace).unwrap_or_default();
        let surroundings = Surroundings::new(&api.shared, namespace, head.uri.query());
        self.names(|names| read(&names.within(&surroundings)))
    }
}
