//! The caller, connection and id of a request, which travel in its extensions and are recorded in the audit log.

use http::Extensions;
use ringhold_model::cluster::{Caller, Command};
use ringhold_router_core::{cache, connections::Peer};

use crate::{error::ApiError, respond::RequestId};

/// The connection and id of a request. It is attached to every request that axum routes.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The client's address and connection.
    pub peer: Peer,
    /// The request's id.
    pub id: RequestId,
}

/// Returns the caller that admission has attached to a request.
pub fn admitted_caller(extensions: &Extensions) -> Result<&cache::Caller, ApiError> {
    extensions.get().ok_or_else(|| ApiError::Internal("nobody has settled who calls".into()))
}

/// Returns the caller in the form that the audit log records.
pub fn caller(extensions: &Extensions) -> Option<Caller> {
    let (origin, caller) = (extensions.get::<Origin>()?, extensions.get::<cache::Caller>()?);
    Some(caller.for_audit(origin.id.as_str().to_owned()))
}

/// Attaches the request's caller to `command`, so that the command is recorded in the audit log.
pub(crate) fn audited(command: Command, extensions: &Extensions) -> Command {
    match caller(extensions) {
        Some(caller) => command.audited(caller),
        None => command,
    }
}
