//! The operator's endpoints: cluster status, plans and membership changes.
//!
//! Every change is a proposal that the replicated state machine accepts or rejects. Plans are computed from the
//! router's view, after it has caught up with the nodes.

mod change;
mod example;
mod gather;
mod maintenance;
mod nodes;
mod plan;
pub(crate) mod report;
pub mod response;
mod settings;
mod status;

use ringhold_rest_core::definition::Endpoint;
use ringhold_router_core::cache::{Permission, Reach, Scope};

use self::change::Change;
pub(super) use self::plan::moves_of;

/// The permission for the read-only cluster endpoints.
const READ_CLUSTER: Permission = Permission::Granted(Scope::Read, Reach::Cluster);
/// The documented errors of a cluster change. 4040 is the 404 for an unknown node, and 4093 the 409 for a change that
/// the cluster's state does not allow.
const CHANGE_ERRORS: &[u16] = &[400, 4040, 408, 4093, 413, 415, 422, 500, 503, 504];

pub(super) fn definitions() -> impl Iterator<Item = Endpoint> {
    status::definitions()
        .into_iter()
        .chain(plan::definitions())
        .chain(settings::definitions())
        .chain([maintenance::definition()])
        .chain(nodes::definitions())
}
