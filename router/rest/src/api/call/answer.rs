//! What handlers answer whose bodies have a type.

use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::ToSchema;

use super::super::respond;
use crate::{
    openapi::schema::{AnySchema, derived},
    rest::Coverage,
};

/// A body that is written, and shown in the document, as its type says.
pub(crate) trait Answer: IntoResponse {
    type Body: Serialize + ToSchema;
    const IS_COVERED: bool = false;

    /// The schema of the whole body, made of that of its type.
    fn whole(told: AnySchema) -> AnySchema {
        derived::answer(told, Self::IS_COVERED)
    }

    fn json(&self) -> Vec<u8>;
}

/// `"success": true`, and the members of a type.
pub(crate) struct Success<T>(pub(crate) T);
/// A successful response that also says which nodes contributed to it.
pub(crate) struct Covered<T>(pub(crate) T, pub(crate) Coverage);
/// Only the members of a type.
pub(crate) struct Plain<T>(pub(crate) T);

impl<T: Serialize + ToSchema> Answer for Success<T> {
    type Body = T;

    fn json(&self) -> Vec<u8> {
        successful(&self.0, None)
    }
}

impl<T: Serialize + ToSchema> Answer for Covered<T> {
    type Body = T;
    const IS_COVERED: bool = true;

    fn json(&self) -> Vec<u8> {
        successful(&self.0, Some(&self.1))
    }
}

impl<T: Serialize + ToSchema> Answer for Plain<T> {
    type Body = T;

    fn whole(told: AnySchema) -> AnySchema {
        told
    }

    fn json(&self) -> Vec<u8> {
        // Our own types cannot fail to be written.
        serde_json::to_vec(&self.0).unwrap_or_default()
    }
}

fn successful(told: &impl Serialize, coverage: Option<&Coverage>) -> Vec<u8> {
    let mut out = b"{\"success\":true".to_vec();
    let start = out.len();
    let _ = serde_json::to_writer(&mut out, told);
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
