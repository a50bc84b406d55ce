//! The query parameters of `get` and `get-batch`.

use ringhold_model::{config::Backend, wire::Action};

use super::fields::{self, Fields};
use crate::{
    error::ApiError,
    parse::{
        limits::{LEASE_S_MAX, WAIT_MS_MAX},
        names::Names,
        options::Purpose,
        query::{FALSE_OR_TRUE, Params, QUERY},
    },
};

/// The parameter names that `get` accepts.
pub(super) const READ: Names<'static> = Names::lenient(&PARAMETERS, &[]).of(Purpose::Read).with_key_in_path(true);
/// The parameter names that `get-batch` accepts, which are all but the last.
pub(crate) const READ_BATCH: Names<'static> =
    Names::lenient(PARAMETERS.split_at(PARAMETERS.len() - 1).0, &[]).of(Purpose::Read);
const PARAMETERS: [&str; 9] = ["backend", "consistency", "peek", "lease", "wait", "early", "stale", "fields", "bytes"];

/// The parsed query parameters of `get` and `get-batch`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadQuery {
    /// The backend, or `None` for the default one.
    pub backend: Option<Backend>,
    /// The replicas that may serve the read.
    pub consistency: Consistency,
    /// Whether the read leaves the item's access count and eviction order unchanged.
    pub is_peek: bool,
    /// The duration of the claim on a missing item, in seconds. `None` turns stampede protection off.
    pub lease_s: Option<u64>,
    /// The milliseconds to wait for an item that another client has claimed.
    pub wait_ms: u64,
    /// The remaining TTL, in seconds, below which one client is given a claim to refresh the item early.
    pub early_s: u64,
    /// Whether an expired item may be returned during its `stale_ttl`.
    pub takes_stale: bool,
    /// The members to which the response is cut down, or `None` for the whole response.
    pub fields: Option<Fields>,
    /// Whether a binary value is the whole response.
    pub takes_bytes: bool,
}

impl ReadQuery {
    /// Returns the action to send to the node.
    pub const fn action(&self) -> Action<'static> {
        match self {
            Self { takes_stale: true, is_peek: true, .. } => Action::PeekLatest,
            Self { takes_stale: true, .. } => Action::Latest,
            Self { is_peek: true, .. } => Action::Peek,
            _ => Action::Get,
        }
    }
}

/// The replicas that may serve a read. With either choice, a read is never older than an acknowledged write or an
/// earlier read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The primary, or another in-sync replica if the primary does not respond.
    #[default]
    Fresh,
    /// The primary only.
    Strict,
}

/// Parses the query string of `get`.
pub fn read(query: Option<&str>) -> Result<ReadQuery, ApiError> {
    read_with(query, &READ)
}

pub(super) fn read_with(query: Option<&str>, names: &Names<'_>) -> Result<ReadQuery, ApiError> {
    let mut params = Params::read(query, names);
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
        // 0 is allowed without `lease`, because generated clients send this default with every read.
        if !has_lease && value > 0 {
            let msg = "This parameter needs `lease`, which lets one caller load the item while the others wait";
            params.faults.push(QUERY.fault("value_error", &[name], msg));
        }
        value
    });
    let (fields, takes_bytes) = (selected_fields(&mut params), params.one_of("bytes", FALSE_OR_TRUE) == Some(1));
    if has_lease && (fields.is_some() || takes_bytes) {
        let msg = "A read with `lease` needs the whole response, which has the token";
        params.faults.push(QUERY.fault("value_error", &[if takes_bytes { "bytes" } else { "fields" }], msg));
    }
    params.done(ReadQuery {
        backend,
        consistency,
        is_peek,
        lease_s,
        wait_ms,
        early_s,
        takes_stale,
        fields,
        takes_bytes,
    })
}

fn selected_fields(params: &mut Params<'_>) -> Option<Fields> {
    let list = params.take("fields")?;
    let selected = Fields::parse(&list);
    if selected.is_none() {
        let msg = format!("Input should be some of these names, separated by commas: {}", fields::NAMES.join(", "));
        params.faults.push(QUERY.fault("enum", &["fields"], msg).with_text(&list));
    }
    selected
}
