//! The query parameters of `get` and `get-batch`.

use ringhold_model::{config::Backend, wire::Action};

use crate::rest::{
    fault::ApiError,
    limits::{LEASE_S_MAX, WAIT_MS_MAX},
    names::Names,
    query::{FALSE_OR_TRUE, Params, QUERY},
};

/// What get and get-batch take.
const READ: Names<'static> =
    Names::lenient(&["backend", "consistency", "peek", "lease", "wait", "early", "stale"], &[]);

/// Parameters of get and get-batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadQuery {
    /// `None`: the default backend.
    pub backend: Option<Backend>,
    /// The replicas that may answer.
    pub consistency: Consistency,
    /// Whether it is only a look, which changes no counts and no order of eviction.
    pub is_peek: bool,
    /// For how many seconds one caller may load what is missing; `None`: everybody loads it.
    pub lease_s: Option<u64>,
    /// For how many milliseconds the others wait.
    pub wait_ms: u64,
    /// One caller may load an item anew that has fewer seconds left.
    pub early_s: u64,
    /// Whether a stale item is better than none.
    pub takes_stale: bool,
}

impl ReadQuery {
    /// The action to send to the node.
    pub const fn action(&self) -> Action<'static> {
        match self {
            Self { takes_stale: true, .. } => Action::Latest,
            Self { is_peek: true, .. } => Action::Peek,
            _ => Action::Get,
        }
    }
}

/// Who may answer a read. No read is ever older than an acknowledged write or an earlier read. While ranges have one copy,
/// their primary answers both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The primary, or another copy in step when it does not answer.
    #[default]
    Fresh,
    /// The primary only.
    Strict,
}

/// Reads the query of get and get-batch.
pub fn read(query: Option<&str>) -> Result<ReadQuery, ApiError> {
    if query.is_none() {
        return Ok(ReadQuery::default());
    }
    let mut params = Params::read(query, &READ);
    let backend = params.backend();
    let consistency = match params.one_of("consistency", ["fresh", "strict"]) {
        Some(1) => Consistency::Strict,
        _ => Consistency::Fresh,
    };
    let is_peek = params.one_of("peek", FALSE_OR_TRUE) == Some(1);
    let takes_stale = params.one_of("stale", FALSE_OR_TRUE) == Some(1);
    let has_lease = params.has("lease");
    let lease_s = params.number("lease", 1, LEASE_S_MAX);
    let [wait_ms, early_s] = [("wait", WAIT_MS_MAX), ("early", LEASE_S_MAX)].map(|(name, max)| {
        let value = params.number(name, 0, max).unwrap_or_default();
        // Generated clients send the default, 0, with every read.
        if !has_lease && value > 0 {
            let msg = "This parameter needs `lease`, which lets one caller load the item while the others wait";
            params.faults.push(QUERY.fault("value_error", &[name], msg));
        }
        value
    });
    params.done(ReadQuery { backend, consistency, is_peek, lease_s, wait_ms, early_s, takes_stale })
}
