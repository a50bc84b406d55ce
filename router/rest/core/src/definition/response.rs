//! Responses whose JSON body and OpenAPI schema are both derived from a Rust type.

use axum::response::{IntoResponse, Response};
use http::header::ETAG;
use serde::Serialize;
use utoipa::ToSchema;

use crate::{
    coverage::Coverage,
    openapi::schema::{AnySchema, derived},
    respond,
};

/// A response that is serialised and documented from its `Body` type.
pub trait JsonResponse: IntoResponse {
    /// The type whose fields the response contains.
    type Body: Serialize + ToSchema;
    /// Whether the response reports its coverage.
    const IS_COVERED: bool = false;
    /// Whether the response has an `ETag` header.
    const IS_TAGGED: bool = false;

    /// Returns the schema of the complete response, given the schema of `Body`.
    fn response_schema(body: AnySchema) -> AnySchema {
        derived::response(body, Self::IS_COVERED)
    }

    /// Serialises the complete response body.
    fn json(&self) -> Vec<u8>;
}

/// A response with `"success": true` and the fields of `T`.
pub struct Success<T>(pub T);
/// A response like [`Success`] that also reports how many nodes and ranges contributed to it.
pub struct Covered<T>(pub T, pub Coverage);
/// A response with only the fields of `T`.
pub struct Plain<T>(pub T);
/// The response `R` with an `ETag` header that holds this number.
pub struct Tagged<R>(pub R, pub u64);

impl<R: JsonResponse> JsonResponse for Tagged<R> {
    type Body = R::Body;
    const IS_COVERED: bool = R::IS_COVERED;
    const IS_TAGGED: bool = true;

    fn json(&self) -> Vec<u8> {
        self.0.json()
    }
}

impl<R: IntoResponse> IntoResponse for Tagged<R> {
    fn into_response(self) -> Response {
        ([(ETAG, format!("\"{}\"", self.1))], self.0).into_response()
    }
}

impl<T: Serialize + ToSchema> JsonResponse for Success<T> {
    type Body = T;

    fn json(&self) -> Vec<u8> {
        successful(&self.0, None)
    }
}

impl<T: Serialize + ToSchema> JsonResponse for Covered<T> {
    type Body = T;
    const IS_COVERED: bool = true;

    fn json(&self) -> Vec<u8> {
        successful(&self.0, Some(&self.1))
    }
}

impl<T: Serialize + ToSchema> JsonResponse for Plain<T> {
    type Body = T;

    fn response_schema(body: AnySchema) -> AnySchema {
        body
    }

    fn json(&self) -> Vec<u8> {
        // Serialising these types cannot fail.
        serde_json::to_vec(&self.0).unwrap_or_default()
    }
}

fn successful(body: &impl Serialize, coverage: Option<&Coverage>) -> Vec<u8> {
    let mut out = b"{\"success\":true".to_vec();
    let start = out.len();
    let _ = serde_json::to_writer(&mut out, body);
    out[start] = b',';
    out.pop();
    if let Some(coverage) = coverage {
        coverage.write_members(&mut out);
    }
    out.push(b'}');
    out
}

impl<T: Serialize + ToSchema> IntoResponse for Success<T> {
    fn into_response(self) -> Response {
        respond::json(0, |out| *out = self.json())
    }
}

impl<T: Serialize + ToSchema> IntoResponse for Covered<T> {
    fn into_response(self) -> Response {
        respond::json_covered(0, &self.1, |out| *out = self.json())
    }
}

impl<T: Serialize + ToSchema> IntoResponse for Plain<T> {
    fn into_response(self) -> Response {
        respond::json(0, |out| *out = self.json())
    }
}
