//! Stampede protection and stale reads: the `lease` and `stale` parameters of `get` and `get-batch`. The API's "lease"
//! is a claim in the code.

use std::time::Duration;

use ringhold_model::Version;
use ringhold_router_core::cache::{Call, Loading, One, Outcome, Permission, Reach, Scope};

use super::{
    query::{self, ReadQuery},
    response::Loader,
};
use crate::{
    context::{parsed_headers::ParsedHeaders, state::ApiState},
    error::{ApiError, CallKind},
    parse::names::Names,
    respond::ItemResponse,
};

impl ApiState {
    /// Parses the query of a read.
    pub(crate) fn read_query(
        &self,
        query: Option<&str>,
        names: &Names<'_>,
        parsed: &ParsedHeaders,
    ) -> Result<ReadQuery, ApiError> {
        if query.is_none() {
            return Ok(ReadQuery::default());
        }
        query::read_with(query, &names.within(&parsed.surroundings(self, query)))
    }

    /// Returns the claim settings of a read with `lease`, which also needs the scope `write`. Returns `None` for a read
    /// without `lease`.
    pub(crate) fn loading(&self, call: Call<'_>, query: &ReadQuery) -> Result<Option<Loading<'_>>, ApiError> {
        let Some(lease_s) = query.lease_s else { return Ok(None) };
        let permission = Permission::Granted(Scope::Write, Reach::Keys);
        self.to_api_error(call.caller.check(permission, Some(call.namespace)), CallKind::Read)?;
        let (lease, early) = (Duration::from_secs(lease_s), Duration::from_secs(query.early_s));
        Ok(Some(Loading { lease, early, wait: Duration::from_millis(query.wait_ms), leaving: &self.shared.leaving }))
    }
}

/// Reads one item, or claims it if it needs loading. `respond` builds the response.
pub(crate) async fn get(
    api: &ApiState,
    call: Call<'_>,
    op: &One<'_>,
    loading: Loading<'_>,
    respond: impl FnOnce(Outcome<'_>, Loader) -> Result<ItemResponse, ApiError> + Send,
) -> Result<ItemResponse, ApiError> {
    let (mut respond, mut response) = (Some(respond), None);
    let mut on_outcome = |_: usize, outcome: Outcome<'_>, token: Option<Version>| {
        response = respond.take().map(|respond| respond(outcome, loader(token)));
    };
    let reads = std::slice::from_ref(op);
    api.to_api_error(api.cache.read_or_claim(call, &reads, loading, &mut on_outcome).await, CallKind::Read)?;
    response.expect("each operation has an outcome")
}

/// Returns the loader of a missing item: the caller if it was given a token, and otherwise another client.
pub(crate) fn loader(token: Option<Version>) -> Loader {
    token.map_or(Loader::Another, Loader::Caller)
}
