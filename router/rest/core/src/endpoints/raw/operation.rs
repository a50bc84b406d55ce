//! The one operation of a raw request. A large value passes between the client and the node without being copied.

use std::sync::OnceLock;

use axum::response::Response;
use bytes::Bytes;
use ringhold_model::wire::{Action, PointOptions};
use ringhold_router_core::cache::{Call, One, Operation, Operations, Outcome, Subject};

use crate::{
    context::state::ApiState,
    error::{ApiError, CallKind},
};

/// An operation, with the buffers that hold its value.
pub(super) struct RawOperation<'a> {
    one: One<'a>,
    /// The request's body, if the action stores it.
    body: Option<&'a Bytes>,
    /// The node's response, if it is large.
    response: OnceLock<Bytes>,
}

impl<'a> RawOperation<'a> {
    pub(super) const fn new(one: One<'a>) -> Self {
        Self { one, body: None, response: OnceLock::new() }
    }

    /// Lets the call to the node share `body`, which must be the value that the action stores.
    pub(super) fn sharing(self, body: &'a Bytes) -> Self {
        Self { body: Some(body), ..self }
    }

    /// Returns bytes of the outcome in a form that outlives it. They are copied only if the response is not shared.
    pub(super) fn keep(&self, bytes: &[u8]) -> Bytes {
        match self.response.get().filter(|response| response.as_ptr_range().contains(&bytes.as_ptr())) {
            Some(response) => response.slice_ref(bytes),
            None => Bytes::copy_from_slice(bytes),
        }
    }

    /// Executes the operation, and lets `respond` build the response from its outcome.
    pub(super) async fn run(
        &self,
        api: &ApiState,
        call: Call<'_>,
        kind: CallKind,
        respond: impl Fn(Outcome<'_>) -> Result<Response, ApiError> + Send + Sync,
    ) -> Result<Response, ApiError> {
        let mut response = None;
        let done = api.cache.run(call, self, &mut |_, outcome| response = Some(respond(outcome))).await;
        api.to_api_error(done, kind)?;
        response.unwrap_or_else(|| Err(api.unexpected::<()>(None, kind)))
    }
}

impl Operations for RawOperation<'_> {
    fn places(&self) -> usize {
        1
    }

    fn subject(&self, _: usize) -> Option<Subject<'_>> {
        self.one.subject()
    }

    fn action(&self, _: usize) -> Option<Action<'_>> {
        self.one.action()
    }

    fn options(&self) -> PointOptions {
        PointOptions { omits_members: true, ..PointOptions::default() }
    }

    fn shared_value(&self, _: usize) -> Option<Bytes> {
        self.body.cloned()
    }

    fn share_response(&self, response: &Bytes) {
        self.response.get_or_init(|| response.clone());
    }
}
