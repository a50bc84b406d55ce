//! The queries that routers send each other, and one router's responses to them.

use ringhold_model::{
    NamespaceId,
    wire::{WireError, encode},
};
use ringhold_rpc::process_times;
use serde::{Deserialize, Serialize};

use crate::{
    shared::Shared,
    usage::{ClientFilter, ClientProtocol, SlowLogPatch},
};

/// A query. `owner` is the name of a credential, and `None` stands for all callers. Variants are encoded by position, so
/// new ones must be appended. A router that cannot decode a query does not respond.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Query {
    /// The response is a [`RouterReport`].
    Describe,
    /// The response is a list of [`RateRow`](crate::usage::RateRow).
    Rates,
    /// The response is the [`CommandTotals`](crate::usage::CommandTotals) and the process's CPU time.
    Totals { owner: Option<String> },
    /// The response maps each minute to its numbers of requests and of errors.
    Minutes { namespace: String },
    /// The response is a list of [`SlowEntry`](crate::usage::SlowEntry).
    SlowLog { owner: Option<String> },
    /// The response is empty.
    ResetSlowLog { owner: Option<String> },
    /// The response is empty.
    ConfigureSlowLog { owner: Option<String>, patch: SlowLogPatch },
    /// The response is the number of selected connections, and the [`ClientReport`](crate::usage::ClientReport) of those
    /// with the most traffic.
    Clients { filter: ClientFilter, count_max: u64 },
    /// The response is the number of connections that were closed.
    Disconnect { filter: ClientFilter },
    /// The response is a list of [`Invalidation`](crate::usage::Invalidation).
    Invalidations { namespace: NamespaceId },
}

/// The state of a router.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouterReport {
    /// The seconds since the router started.
    pub uptime_seconds: u64,
    /// The number of open REST connections.
    pub rest_connections: u64,
    /// The number of open Redis connections.
    pub redis_connections: u64,
    /// Whether the router is shutting down.
    pub is_stopping: bool,
}

impl Query {
    /// Carries the query out on this router, and returns the encoded response.
    pub(super) fn respond(&self, shared: &Shared) -> Result<Vec<u8>, WireError> {
        let usage = &shared.usage;
        match self {
            Self::Describe => encode(&RouterReport {
                uptime_seconds: shared.uptime().as_secs(),
                rest_connections: usage.clients.counts(ClientProtocol::Rest).0,
                redis_connections: usage.clients.counts(ClientProtocol::Redis).0,
                is_stopping: shared.is_leaving(),
            }),
            Self::Rates => encode(&usage.rates()),
            Self::Totals { owner } => encode(&(usage.command_totals(owner.as_deref()), process_times())),
            Self::Minutes { namespace } => encode(&usage.minutes(namespace)),
            Self::SlowLog { owner } => encode(&usage.slow_entries(owner.as_deref())),
            Self::ResetSlowLog { owner } => encode(&usage.reset_slow_log(owner.as_deref())),
            Self::ConfigureSlowLog { owner, patch } => encode(&usage.configure_slow_log(owner.as_deref(), *patch)),
            Self::Clients { filter, count_max } => {
                let mut clients = usage.clients.list(filter);
                let total = clients.len() as u64;
                clients.sort_by_key(|client| std::cmp::Reverse(client.received + client.sent));
                clients.truncate(*count_max as usize);
                encode(&(total, clients))
            }
            Self::Disconnect { filter } => encode(&usage.clients.disconnect(filter)),
            Self::Invalidations { namespace } => encode(&usage.invalidations(*namespace)),
        }
    }
}
