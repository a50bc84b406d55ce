//! Stampede protection and stale reads: the `lease` and `stale` parameters of `get` and `get-batch`.

use std::time::Duration;

use ringhold_model::{FeatureLevel, Version, wire::Ttl};
use ringhold_router_core::cache::{Call, Loading, One, Outcome, Permission, Reach, Scope};

use super::{query::ReadQuery, response::Loader};
use crate::{
    api::{respond::Reply, state::ApiState},
    endpoints::set::request::SetRequest,
    rest::{self, ApiError, CallKind},
};

impl ApiState {
    /// The parameters of a read. While some nodes know no stale items, there are none.
    pub(crate) async fn read_query(&self, query: Option<&str>) -> Result<ReadQuery, ApiError> {
        let query = rest::query::read(query)?;
        let takes_stale = query.takes_stale && self.has_stale_items(CallKind::Read).await?;
        Ok(ReadQuery { takes_stale, ..query })
    }

    /// While some nodes know no stale items, an item ends with its time.
    pub(crate) async fn settle_ttl(&self, set: &mut SetRequest<'_>) -> Result<(), ApiError> {
        if let Ttl::ThenStale { ttl_ms, .. } = set.ttl
            && !self.has_stale_items(CallKind::Write).await?
        {
            set.ttl = ttl_ms.map_or(Ttl::Default, Ttl::Millis);
        }
        Ok(())
    }

    async fn has_stale_items(&self, kind: CallKind) -> Result<bool, ApiError> {
        self.to_api_error(self.cache.supports(FeatureLevel::V2, self.deadline()).await, kind)
    }

    /// How the items of a request are to be loaded; `None`: by whoever misses them.
    pub(crate) fn loading(&self, call: Call<'_>, query: &ReadQuery) -> Result<Option<Loading<'_>>, ApiError> {
        let Some(lease_s) = query.lease_s else { return Ok(None) };
        let need = Permission::Granted(Scope::Write, Reach::Keys);
        self.to_api_error(call.caller.check(need, Some(call.namespace)), CallKind::Read)?;
        let (lease, early) = (Duration::from_secs(lease_s), Duration::from_secs(query.early_s));
        Ok(Some(Loading { lease, early, wait: Duration::from_millis(query.wait_ms), leaving: &self.shared.leaving }))
    }
}

/// Reads one item; `answer` makes the response.
pub(crate) async fn get(
    api: &ApiState,
    call: Call<'_>,
    op: &One<'_>,
    loading: Loading<'_>,
    answer: impl FnOnce(Outcome<'_>, Loader) -> Result<Reply, ApiError> + Send,
) -> Result<Reply, ApiError> {
    let (mut answer, mut told) = (Some(answer), None);
    let mut on_outcome = |_: usize, outcome: Outcome<'_>, token: Option<Version>| {
        told = answer.take().map(|answer| answer(outcome, loader(token)));
    };
    let reads = std::slice::from_ref(op);
    api.to_api_error(api.cache.read_or_claim(call, &reads, loading, &mut on_outcome).await, CallKind::Read)?;
    told.expect("each operation has an outcome")
}

/// The loader of a missing item: the caller if it has a token, otherwise another client.
pub(crate) fn loader(token: Option<Version>) -> Loader {
    token.map_or(Loader::Another, Loader::Caller)
}
