//! The router's typed cluster responses, re-exported under shorter names.

use serde::de::DeserializeOwned;

pub(in crate::commands) use ringhold_rest_admin::endpoints::cluster::response::{
    ClusterNode as Node, ClusterRanges as Ranges, ClusterResponse as Status, ClusterTransfers as Transfers, Plan,
    PlanResponse as Planned, SafeToStopResponse as Safety,
};

use crate::{client::ApiResponse, failure::Failure};

/// Deserialises a response. If that fails, the error suggests that the router has another version.
pub(in crate::commands) fn read<T: DeserializeOwned>(response: &ApiResponse) -> Result<T, Failure> {
    serde_json::from_str(response.text()).map_err(|error| {
        Failure::failed(format!(
            "the response has an unexpected format ({error}); are the router and `ringhold` of the same version?"
        ))
    })
}
